/**
 * Keeps a run in step with its job's journal. One command is under way at a time, so the records that gather meanwhile
 * share the next, and the run receives every record once and in order. Only a `job.call` is sent ahead of its turn, or
 * the client's later writes would overtake it.
 * @module
 */

import { isTransient } from "../../../../kernel/client/retry.ts";
import type { Timer } from "../../../../kernel/protocol/environment.ts";
import { hasCode, ViewstampError } from "../../../../kernel/protocol/errors.ts";
import type { JobRef } from "../../machine/calls.ts";
import { type JournalInput, type RecordInput, recordOf } from "../../machine/journal/calls.ts";
import { MAX_BATCH, MAX_TIME_LIMIT_MS, MIN_QUOTA_RETRY_MS } from "../../machine/limits.ts";
import type { JournalPage, JournalRecord } from "../../machine/workers/reports.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { hasParts, isLargeRecord, LargeRecords } from "./large-records.ts";
import type { PendingCommand } from "./machine-call.ts";
import { MICROTASK } from "./microtask.ts";
import { retryForQuota } from "./quota-wait.ts";

/**
 * So many `job.call`s of one job go to the session as they are made. Further ones go singly, because the client's other
 * calls would otherwise wait behind a job's thousands.
 */
export const MAX_EARLY_CALLS = 100;

export interface JournalReader {
  received(record: JournalRecord): void;
  refused(name: string, error: unknown): void;
  /** Called after each reply. */
  changed(): void;
}

interface Unsent {
  readonly record: RecordInput;
  readonly bytes: number;
  /** For the step of a `job.call`, whose value the cluster supplies. */
  readonly command?: PendingCommand;
}

export class JournalLink {
  /** How many records the reader has received. */
  received = 0;
  readonly #attempt: AttemptControl;
  readonly #reader: JournalReader;
  #unsent: Unsent[] = [];
  /** The children that wait for free quota, by their queue. Other records pass them. */
  readonly #parked: Map<string, Unsent[]> = new Map();
  /** After a refusal children go `singly`, because only one at a time may use the reserve. See also `flushChildren`. */
  #children: "together" | "singly" | "regardless" = "together";
  /** The ids that this run has given to children. */
  #childIds: Set<string> | undefined;
  /** How many `job.call`s the link has yet to handle, and whether one of them was not sent early. */
  #calls = 0;
  #hasLateCall = false;
  #knownLength = 0;
  /** When the first open record ends by itself, by this process's clock. */
  #dueAt = Infinity;
  #timer: Timer | undefined;
  #sending: Promise<void> | undefined;

  constructor(attempt: AttemptControl, reader: JournalReader) {
    this.#attempt = attempt;
    this.#reader = reader;
  }

  /** Resolves when all records are sent and received. It is `undefined` if they are. */
  get sending(): Promise<void> | undefined {
    return this.#sending;
  }

  get lacksQuota(): boolean {
    return this.#parked.size > 0;
  }

  /** `valueBytes` is the size of the record's value or job. */
  write(record: RecordInput, valueBytes = 0): void {
    const { name, error = "", buffers = "", job } = record;
    const characters = name.length + error.length + buffers.length + (job?.queue.length ?? 0);
    // A record with a large value travels alone, so that it holds no quota while others are sent.
    const unsent = { record, bytes: isLargeRecord(record) ? Infinity : 144 + 3 * characters + valueBytes };
    if (job?.id !== undefined) (this.#childIds ??= new Set()).add(job.id);
    const parked = job && this.#parked.get(job.queue);
    if (parked !== undefined) {
      parked.push(unsent);
      return this.#reader.changed();
    }
    this.#unsent.push(unsent);
    this.#sending ??= this.#send();
  }

  call(step: Omit<RecordInput, "kind">, command: PendingCommand): void {
    const record: RecordInput = { ...step, kind: "step" };
    this.#hasLateCall = ++this.#calls > MAX_EARLY_CALLS || (this.#hasLateCall && this.#calls > 1);
    if (!this.#hasLateCall && this.#attempt.holdsJob) command.sendEarly(this.#inputOf([record]), !this.#sending);
    // The size keeps it out of every batch.
    this.#unsent.push({ record, bytes: Infinity, command });
    this.#sending ??= this.#send();
  }

  /** Stops at a record whose parts have not been fetched, and asks for the rest again. */
  accept({ records: all, length, dueInMs = Infinity, stop }: JournalPage): void {
    const records = all.some(hasParts) ? all.slice(0, all.findIndex(hasParts)) : all;
    this.stopTimer();
    this.#dueAt = this.#attempt.owner.connection.timers.now() + dueInMs;
    this.received += records.length;
    for (const record of records) this.#reader.received(record);
    this.grownTo(length);
    if (stop !== undefined) this.#attempt.stop(stop.error);
  }

  grownTo(length: number): void {
    this.#knownLength = Math.max(this.#knownLength, length);
    if (this.received < length) this.#sending ??= this.#send();
  }

  /** The machine has no timer for a running job. It ends the waits that are due when it is next asked. */
  startTimer(): void {
    if (this.#dueAt === Infinity && !this.lacksQuota) return;
    const { timers } = this.#attempt.owner.connection;
    const ms = Math.min(
      this.lacksQuota ? MIN_QUOTA_RETRY_MS : MAX_TIME_LIMIT_MS,
      Math.max(0, this.#dueAt - timers.now()),
    );
    this.#timer ??= timers.setTimer(ms, () => this.#sendParked(), true);
  }

  lacksQuotaIn(queue: string): boolean {
    return this.#parked.has(queue);
  }

  /** Sends the parked children for as long as some of them fit in the quota. */
  async awaitQuota(): Promise<void> {
    const sendsSome = async (): Promise<boolean> => {
      const { received } = this;
      this.#sendParked();
      await this.#sending;
      return this.received > received || !this.lacksQuota;
    };
    while (this.lacksQuota) if (!(await retryForQuota(this.#attempt, sendsSome))) return;
  }

  /** A step needs this job to exist. Returns false if it cannot be a child of this run. */
  async addChildNow({ queue, id }: JobRef): Promise<boolean> {
    if (this.#childIds?.has(id) !== true) return false;
    await this.#sending;
    if (this.#parked.get(queue)?.some(({ record }) => record.job!.id === id)) this.flushChildren();
    await this.#sending;
    return true;
  }

  /** For children that cannot wait for free quota. They use the quota of the job's steps. */
  flushChildren(): void {
    this.#children = "regardless";
    if (this.lacksQuota) this.#sendParked();
  }

  #sendParked(): void {
    this.#unsent = this.#unsent.concat(...this.#parked.values());
    this.#parked.clear();
    this.#sending ??= this.#send();
  }

  stopTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #send(): Promise<void> {
    // The calls of one `Promise.all` go into one command.
    await MICROTASK;
    let command: PendingCommand | undefined;
    do {
      const batch = this.#takeBatch();
      let records = batch.map(({ record }) => record);
      let large: LargeRecords | undefined;
      command = batch[0]?.command;
      try {
        if (records.some(isLargeRecord))
          records = await (large = new LargeRecords(this.#attempt)).stage(
            records[0]!,
            this.#children === "regardless",
            this.#reader,
          );
        const input = this.#inputOf(records);
        for (let retries = 0; this.#attempt.holdsJob; retries++)
          try {
            if (command !== undefined) await command.send(input, this);
            else {
              const page = await this.#call(input);
              const hasLarge = page?.records.some(hasParts);
              this.#answered(records, hasLarge ? await (large ?? new LargeRecords(this.#attempt)).filled(page!) : page);
            }
            break;
          } catch (error) {
            await this.#backOff(error, input, retries);
          }
      } catch (error) {
        this.stopTimer();
        // Only a child can be refused for a reason of its own, such as a missing right.
        if (
          records[0]?.job === undefined ||
          !hasCode(error, "Forbidden", "NotAllowed", "InvalidInput", "QuotaExceeded", "WrongMachine")
        ) {
          this.#attempt.giveUp(error as Error);
          break;
        }
        if (hasCode(error, "QuotaExceeded")) this.#park(batch, error);
        else for (const { name } of records) this.#reader.refused(name, error);
      } finally {
        large?.release();
        if (command !== undefined) this.#calls--;
      }
      this.#reader.changed();
    } while (this.#hasMore && this.#attempt.holdsJob);
    command?.abandon();
    for (const unsent of this.#unsent) unsent.command?.abandon();
    this.#sending = undefined;
  }

  /** A refused command has not ended the waits that are due. */
  get #hasMore(): boolean {
    const isOverdue = this.lacksQuota && this.#dueAt <= this.#attempt.owner.connection.timers.now();
    return this.#unsent.length > 0 || this.received < this.#knownLength || isOverdue;
  }

  #park(refused: Unsent[], cause: unknown): void {
    this.#unsent.unshift(...refused);
    if (this.#children === "together") this.#children = "singly";
    if (this.#children === "regardless" || refused.length > 1) return;
    const queue = refused[0]!.record.job!.queue;
    const message = `parents wait for room to add children to queue ${JSON.stringify(queue)}; give that queue workers, or a shorter retention if the children have ids; viewstamp status shows what takes the room`;
    this.#attempt.owner.refused(new ViewstampError("QuotaExceeded", message, { cause, data: { queue } }));
    this.#parked.set(
      queue,
      this.#unsent.filter(({ record }) => record.job?.queue === queue),
    );
    this.#unsent = this.#unsent.filter(({ record }) => record.job?.queue !== queue);
  }

  /** Children travel apart from steps and from those of other queues, so that their refusal affects nothing else. */
  #takeBatch(): Unsent[] {
    if (this.#unsent.length === 1) return [this.#unsent.pop()!];
    const queue = this.#unsent[0]?.record.job?.queue;
    if (queue !== undefined && this.#children === "singly") return this.#unsent.splice(0, 1);
    let free = this.#attempt.owner.connection.batchBytes;
    const end = this.#unsent.findIndex(({ record, bytes }, index) => {
      free -= bytes;
      return index > 0 && (free < 0 || index === MAX_BATCH || record.job?.queue !== queue);
    });
    return this.#unsent.splice(0, end === -1 ? Infinity : end);
  }

  #inputOf(records: readonly RecordInput[]): JournalInput {
    const { owner, taken } = this.#attempt;
    return {
      queue: owner.queue,
      id: taken.id,
      token: taken.token,
      from: this.received,
      records,
      maxBytes: owner.connection.batchBytes,
      ...(this.#children !== "regardless" && records[0]?.job !== undefined && { waitsForRoom: true as const }),
    };
  }

  #call(input: JournalInput): Promise<JournalPage | undefined> {
    const { owner, session } = this.#attempt;
    owner.connection.flushAdds();
    return owner.connection.unchecked.journal(input, { session, timeoutMs: Infinity });
  }

  #answered(records: readonly RecordInput[], page: JournalPage | undefined): void {
    if (page !== undefined) return this.accept(page);
    // A run needs the dates only of earlier runs' records.
    for (const record of records) this.#reader.received(recordOf(record, 0));
    this.received += records.length;
    this.stopTimer();
  }

  /** Throws an error that another try would meet again. */
  #backOff(error: unknown, input: JournalInput, retries: number): Promise<unknown> {
    const { owner, job } = this.#attempt;
    // A step's work is done, and failing at the quota would repeat it.
    if (!isTransient(error, { QuotaExceeded: input.waitsForRoom === undefined })) throw error;
    owner.refused(error);
    return backOff(owner.connection, retries, this.#attempt.isLive ? job.signal : owner.connection.closed);
  }
}
