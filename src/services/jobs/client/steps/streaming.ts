/**
 * The function of a stream step: it pulls values from the handler's source, and sends them in batches
 * (docs/internals/jobs.md#streams).
 * @module
 */
import { isTransient } from "../../../../kernel/client/retry.ts";
import { encodeValue } from "../../../../kernel/protocol/codec/values.ts";
import type { Timer } from "../../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../../kernel/protocol/errors.ts";
import { invalidOption } from "../../../../kernel/protocol/option-checks.ts";
import { MAX_STEP_RESULT_BYTES, STREAM_BATCH_BYTES } from "../../machine/limits.ts";
import type { StreamInput } from "../../machine/stream-calls.ts";
import { type AttemptControl, fenced } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { uploading } from "../parts.ts";
import { harmless } from "../stray-rejections.ts";
import { valuesOf, type WholeValues } from "../stream-events.ts";
import { type Captured, captureAny, isLarge, markOf, revive } from "../values.ts";
import type { StreamSource } from "../work-types.ts";
import { isUnstorable, newUpload, stagePatiently } from "./attempt-parts.ts";
import { isTry, scopesOf, type TryScope } from "./delivery.ts";
import { type Ending, unstorableTry } from "./step-records.ts";

const INTERVAL_MS = 100;
/** The interval doubles for this many unsettled batches, so that a step of days stays within their limit. */
const BATCHES_PER_DOUBLING = 4000;
/** The source is not pulled while this much has not been stored. */
const MAX_UNSENT_BYTES = 128 * 1024;

type Values = WholeValues & Pick<StreamInput, "size">;
type Batch = Values & Pick<StreamInput, "step" | "sent">;

/** The streams of one attempt. */
export class Streams {
  readonly #attempt: AttemptControl;
  /** The last command of each step. Those of a step go one at a time, so that no try overtakes the one before. */
  readonly #last: Map<string, Promise<unknown>> = new Map();
  /** How many were unsettled at the last reply. */
  #batches = 0;

  constructor(attempt: AttemptControl) {
    this.#attempt = attempt;
  }

  get intervalMs(): number {
    return INTERVAL_MS * 2 ** Math.floor(this.#batches / BATCHES_PER_DOUBLING);
  }

  /** Call inside the step's try. `own` is the signal of its time limit. */
  async run(source: StreamSource<unknown>, own: AbortSignal | undefined): Promise<Ending> {
    const attempt = this.#attempt;
    const scope = scopesOf(attempt).findLast(isTry)!;
    const writer = new StreamTry(this, scope);
    const onAbort = (): void => void (scope.timeout && writer.takeBack());
    own?.addEventListener("abort", onAbort);
    try {
      const iterable = await source({ signal: own ?? attempt.job.signal });
      // A text is iterable too, but the source has then surely meant something else.
      if (
        typeof iterable !== "object" ||
        !(Symbol.asyncIterator in Object(iterable) || Symbol.iterator in Object(iterable))
      )
        throw invalidOption("source", "the source of job.stream must return an iterable, such as an async generator");
      for await (const value of iterable) {
        writer.add(value);
        while (writer.isFull) await writer.flush();
      }
      return await writer.end();
    } catch (error) {
      await writer.takeBack();
      if (error !== writer.unstorable || error === undefined) throw error;
      return unstorableTry(error, writer.last, attempt.owner);
    } finally {
      own?.removeEventListener("abort", onAbort);
    }
  }

  send(batch: Batch, isWanted: () => boolean): Promise<void> {
    const { large, ...small } = batch;
    const send = (): Promise<void> => (large ? this.#writeLarge(batch, isWanted) : this.#write(small, isWanted));
    const sent = this.#last.get(batch.step)?.then(send, send) ?? send();
    this.#last.set(batch.step, sent);
    return sent;
  }

  /** The value stays until its job ends, so it takes its turn like the result of a step. */
  async #writeLarge(batch: Batch, isWanted: () => boolean): Promise<void> {
    const attempt = this.#attempt;
    const upload = newUpload(attempt);
    upload.use = "step";
    await uploading(upload, async () => {
      const stage = async (): Promise<Batch> =>
        isWanted() ? upload.stage(attempt.owner.queue, batch, "large") : batch;
      const { large, ...staged } = await stagePatiently(attempt, upload, stage);
      await this.#write(staged, isWanted);
    });
  }

  /** A refusal for lack of quota is repeated while `isWanted`, as that of a step's record is. */
  async #write(batch: Omit<Batch, "large">, isWanted: () => boolean): Promise<void> {
    const { owner, session, taken, job } = this.#attempt;
    const { connection } = owner;
    const input = { queue: owner.queue, id: taken.id, token: taken.token, ...batch };
    for (let retries = 0; isWanted(); retries++)
      try {
        connection.flushAdds();
        this.#batches = await connection.unchecked.stream(input, { session, timeoutMs: Infinity });
        return;
      } catch (error) {
        if (!isTransient(error, { QuotaExceeded: true })) throw error;
        owner.refused(error);
        await backOff(connection, retries, this.#attempt.isLive ? job.signal : connection.closed);
      }
  }
}

/** One try of a stream step. */
class StreamTry {
  /** Why the values cannot be stored. Another try would only repeat the work. */
  unstorable: unknown;
  /** The value that has caused that, if one has. */
  last: unknown;
  readonly #attempt: AttemptControl;
  readonly #streams: Streams;
  readonly #scope: TryScope;
  readonly #batches: Values[] = [];
  #unsent: Captured[] = [];
  /** With those of the batch that is under way. */
  #unsentBytes = 0;
  #sent = 0;
  #sending: Promise<void> | undefined;
  /** Runs from the start of a batch. No further one starts meanwhile, unless the source has ended or is held up. */
  #pause: Timer | undefined;
  #failure: { readonly error: unknown } | undefined;
  #takenBack: Promise<void> | undefined;

  constructor(streams: Streams, scope: TryScope) {
    this.#attempt = scope.attempt;
    this.#streams = streams;
    this.#scope = scope;
  }

  get isFull(): boolean {
    return this.#unsentBytes >= MAX_UNSENT_BYTES;
  }

  add(value: unknown): void {
    this.#check();
    try {
      const wholeBytes = Math.min(MAX_STEP_RESULT_BYTES, this.#attempt.owner.connection.batchBytes);
      const captured = captureAny(value, "a streamed value", wholeBytes);
      this.#unsent.push(captured);
      this.#unsentBytes += captured.bytes;
    } catch (error) {
      this.last = value;
      throw (this.unstorable = error);
    }
    this.#sendIfDue();
  }

  /** Waits until one more batch has been stored. */
  async flush(): Promise<void> {
    await (this.#sending ??= this.#sendBatch());
    this.#check();
  }

  async end(): Promise<Ending> {
    this.#check();
    while (this.#unsentBytes > 0) await this.flush();
    this.#pause?.cancel();
    // These are decoded as in a replay.
    const values = this.#batches.flatMap(valuesOf);
    return values.length === 0
      ? { fields: { value: [] }, bytes: 1 }
      : { fields: { streamed: values.length }, bytes: 0, values };
  }

  /** Never rejects: the machine does the same when the attempt ends. */
  takeBack(): Promise<void> | undefined {
    this.#pause?.cancel();
    this.#unsent = [];
    if (this.#sent === 0) return undefined;
    const isWanted = (): boolean => this.#attempt.holdsJob;
    return (this.#takenBack ??= this.#streams
      .send({ step: this.#scope.name, sent: 0, size: 0 }, isWanted)
      .catch(() => {}));
  }

  /** A job with an undo still records its running steps after a cancel, so only its source can end this one then. */
  #check(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    if (this.#scope.timeout !== undefined) throw this.#scope.timeout;
    if (!this.#attempt.holdsJob) throw harmless(fenced(this.#attempt));
  }

  #sendIfDue(): void {
    if (this.#pause === undefined && this.#failure === undefined && this.#unsent.length > 0)
      this.#sending ??= this.#sendBatch();
  }

  /** Never rejects. */
  async #sendBatch(): Promise<void> {
    const [step, sent] = [this.#scope.name, this.#sent];
    const [batch, bytes] = this.#takeBatch();
    this.#batches.push(batch);
    this.#sent += batch.size;
    this.#pause?.cancel();
    this.#pause = this.#attempt.owner.connection.timers.setTimer(this.#streams.intervalMs, () => {
      this.#pause = undefined;
      this.#sendIfDue();
    });
    try {
      await this.#streams.send({ step, sent, ...batch }, () => this.#attempt.holdsJob && !this.#takenBack);
    } catch (error) {
      this.#sent = sent;
      this.#refused(error, batch);
    }
    this.#unsentBytes -= bytes;
    this.#sending = undefined;
    this.#sendIfDue();
  }

  #takeBatch(): [batch: Values, bytes: number] {
    const first = this.#unsent[0]!;
    if (isLarge(first.value)) {
      this.#unsent.shift();
      return [{ size: 1, large: first.value, buffers: first.buffers }, first.bytes];
    }
    const max = Math.min(STREAM_BATCH_BYTES, this.#attempt.owner.connection.batchBytes);
    let [size, bytes] = [0, 0];
    for (; size < this.#unsent.length && (size === 0 || bytes + this.#unsent[size]!.bytes <= max); size++)
      bytes += this.#unsent[size]!.bytes;
    const values = this.#unsent.splice(0, size).map(({ value, buffers }) => revive(value, buffers));
    return [{ size, values: encodeValue(values), buffers: markOf(values) }, bytes];
  }

  #refused(error: unknown, { large }: Values): void {
    if ((this.#takenBack ?? this.#scope.timeout) !== undefined) return;
    this.#failure = { error };
    const isFull = error instanceof ViewstampError && Object(error.data).isQuota !== undefined;
    if (isFull || (large !== undefined && isUnstorable(error))) this.unstorable = error;
    else this.#attempt.giveUp(harmless(error as Error));
  }
}
