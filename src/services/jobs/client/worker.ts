/**
 * A worker: one loop that reports outcomes and takes jobs with the `work` command. It has at most one such call under
 * way, so the outcomes that gather meanwhile share the next.
 * @module
 */

import type { Timer } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { WorkInput, WorkReply } from "../machine/calls.ts";
import { heldBackText } from "../quota-texts.ts";
import { Attempt, type AttemptOwner, type Report } from "./attempt.ts";
import { afterIteration, backOff, isWorthRetry, type JobsConnection, waitAtMost } from "./connection.ts";
import { ErrorReports } from "./error-reports.ts";
import { textOf } from "./failures.ts";
import { Firing } from "./firing.ts";
import { KeptKeys } from "./kept-keys.ts";
import { Registration } from "./registration.ts";
import { SuspendedRuns } from "./suspended-runs.ts";
import type { Captured } from "./values.ts";
import type { DurableJob, Job, WorkOptions } from "./work-types.ts";

/** A closing worker gives up after this many refusals in a row. Its attempts then end with the session. */
const MAX_REFUSALS_WHILE_CLOSING = 7;
/** Each handler that outlives its time limit holds memory. Beyond this many, they keep their concurrency slots. */
const MAX_ABANDONED = 100;
/** Progress alone causes at most one call in this time. */
const PROGRESS_EVERY_MS = 250;
/** Tells the machine which jobs this worker can run (machine/workers/hand-over.ts). */
const WORKER_LEVEL = 6;

export interface WorkerSetup extends WorkOptions {
  readonly queue: string;
  /** Unique in the client. */
  readonly number: number;
  readonly handler: (job: DurableJob) => unknown;
  readonly concurrency: number;
}

export class Worker implements AttemptOwner {
  readonly connection: JobsConnection;
  readonly queue: string;
  /** Resolves when the worker has left the cluster and its concurrency slots are free. */
  readonly ended: Promise<void>;
  /** The attempts that take a concurrency slot. Those of lost sessions do too, until their handlers end. */
  readonly slotHolders: Set<Attempt> = new Set();
  readonly errors: ErrorReports;
  readonly suspended: SuspendedRuns;
  readonly keptKeys: KeptKeys = new KeptKeys(() => this.wake());
  readonly handler: WorkerSetup["handler"];
  readonly errorClasses: NonNullable<WorkOptions["errors"]>;
  readonly #setup: WorkerSetup;
  readonly #abandoned: Set<Attempt> = new Set();
  /** Those of `slotHolders` whose concurrency slots other jobs may use. */
  readonly #lenders: Set<Attempt> = new Set();
  readonly #closing: AbortController = new AbortController();
  readonly #firing: Firing;
  readonly #left: Promise<void>;
  /**
   * A `draining` worker lets its handlers finish, and one that is `handingBack` only their running steps. A `stopped`
   * one has aborted them, and only reports and leaves.
   */
  #phase: "working" | "draining" | "handingBack" | "stopped" = "working";
  #registration: Registration | undefined;
  /** Whether a `work` call is needed even without an outcome to report. */
  #isWoken = false;
  /**
   * See `expectJob`. After a call that has `missed`, the queue is probably throttled, so the worker waits to be woken.
   */
  #expectation: "none" | "expecting" | "missed" = "none";
  #progressTimer: Timer | undefined;
  #resume: (() => void) | undefined;
  #lastRefusal: string | undefined;

  constructor(connection: JobsConnection, setup: WorkerSetup) {
    this.connection = connection;
    this.queue = setup.queue;
    this.handler = setup.handler;
    this.errorClasses = [...(setup.errors ?? [])];
    this.#setup = setup;
    this.errors = new ErrorReports(setup.queue, setup.onError, connection.timers);
    this.suspended = new SuspendedRuns(connection.timers);
    this.#firing = new Firing(this, this.#closing.signal);
    this.#left = this.#run();
    this.ended = this.#left.then(async () => {
      this.suspended.close(false);
      while (this.slotHolders.size > 0) await this.#nextChange();
    });
  }

  wake(): void {
    this.#isWoken = true;
    this.#resume?.();
  }

  /**
   * This client has just sent an add. An idle worker sends its call right behind it, so that both commit together.
   * Returns whether it will.
   */
  expectJob(): boolean {
    if (this.#registration?.isIdle !== true || this.#freeSlots === 0 || this.#expectation === "missed") return false;
    this.#expectation = "expecting";
    this.wake();
    return true;
  }

  /** Takes no more jobs, and waits for the handlers. The call that follows tells the machine to wake other workers. */
  async drain(graceMs: number): Promise<void> {
    if (this.#phase === "working") this.#phase = "draining";
    this.#closing.abort();
    for (const attempt of this.#abandoned) attempt.stopHolding();
    this.wake();
    const handBack = (): void => {
      if (this.#phase === "draining") this.#phase = "handingBack";
    };
    const halfTime = graceMs === Infinity ? undefined : this.connection.timers.setTimer(graceMs / 2, handBack);
    await waitAtMost(this.connection, graceMs, this.ended);
    halfTime?.cancel();
  }

  /** Aborts the handlers, and leaves, which hands their jobs back. */
  stop(reason: Error): Promise<void> {
    this.#phase = "stopped";
    this.#closing.abort();
    for (const attempt of this.#abandoned) attempt.stopHolding();
    for (const attempt of this.slotHolders) attempt.revoke(reason);
    this.wake();
    return waitAtMost(this.connection, this.connection.closeMs, this.#left);
  }

  sessionLost(reason: Error): void {
    const attempts = [...(this.#registration?.attempts.values() ?? [])];
    const reports = this.#registration?.reports ?? [];
    this.#registration = undefined;
    for (const attempt of attempts) attempt.revoke(reason);
    for (const { job } of [...reports, ...attempts]) this.errors.report(reason, job);
    this.wake();
  }

  attemptEnded({ taken, stragglers }: Attempt, report: Report | undefined): void {
    if (this.#registration?.attempts.delete(taken.token)) {
      if (report) this.#registration.reports.push(report);
      const late = this.isClosing ? stragglers.ended(() => true) : undefined;
      if (late !== undefined) this.keptKeys.add(taken.token, late);
    }
    this.#resume?.();
  }

  done(result: unknown, job: Job): void {
    const { onDone } = this.#setup;
    if (onDone !== undefined) (async () => onDone(result, job))().catch((error) => this.errors.report(error, job));
  }

  vacate(attempt: Attempt, isAbandoned: boolean): void {
    this.slotHolders.delete(attempt);
    if (this.#lenders.size > 0) this.#lenders.delete(attempt);
    if (!isAbandoned) this.#abandoned.delete(attempt);
    else if (
      !this.#abandoned.has(attempt) &&
      this.#abandoned.add(attempt).size === MAX_ABANDONED + this.#setup.concurrency
    ) {
      const message = `${this.#abandoned.size} handlers have outlived their time limit, so it takes no job until one ends`;
      this.errors.report(new ViewstampError("Overloaded", message));
    }
    this.#resume?.();
  }

  lendSlot(attempt: Attempt): void {
    // Each lender holds its children in memory, so we bound the number of lenders.
    if (this.slotHolders.has(attempt) && this.#lenders.size < MAX_ABANDONED) this.#lenders.add(attempt);
    this.#resume?.();
  }

  progressed(job: Job, progress: Captured): void {
    this.#registration?.progress.set(job, progress);
    if (this.#progressTimer === undefined) this.#sendProgress();
  }

  /** A refusal that repeats is reported once. */
  refused(error: unknown): void {
    const text = textOf(error);
    if (isWorthRetry(error) || text === this.#lastRefusal) return;
    this.#lastRefusal = text;
    this.errors.report(error);
  }

  get isClosing(): boolean {
    return this.#phase !== "working";
  }

  get isHandingBack(): boolean {
    return this.#phase === "handingBack";
  }

  get #freeSlots(): number {
    const taken = this.slotHolders.size - this.#lenders.size + Math.max(0, this.#abandoned.size - MAX_ABANDONED);
    return this.isClosing ? 0 : Math.max(0, this.#setup.concurrency - taken);
  }

  get #hasReasonToCall(): boolean {
    const registration = this.#registration;
    if (registration === undefined || this.#isWoken || registration.reports.length > 0) return true;
    if (this.suspended.wakes.length > 0) return true;
    return this.isClosing ? registration.attempts.size === 0 : !registration.isIdle && this.#freeSlots > 0;
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#resume = () => {
        this.#resume = undefined;
        resolve();
      };
    });
  }

  async #run(): Promise<void> {
    for (let retries = 0; ;) {
      while (!this.#hasReasonToCall) await this.#nextChange();
      // Waiting lets the outcomes of other attempts join the call.
      const isUrgent = this.#expectation === "expecting";
      if (!isUrgent && this.#registration?.attempts.size !== 0) await afterIteration(this.connection);
      // A handler that ends on its signal need not keep its key.
      else if (this.keptKeys.tokens?.length) await afterIteration(this.connection);
      const registration = this.#registration;
      if (this.isClosing && registration === undefined) return this.#progressTimer?.cancel();
      try {
        await (registration === undefined ? this.#register() : this.#call(registration));
        retries = 0;
      } catch (error) {
        if (this.#registration === undefined && (this.isClosing || registration !== undefined)) continue;
        this.refused(error);
        if (this.#phase === "stopped" || (this.isClosing && retries >= MAX_REFUSALS_WHILE_CLOSING))
          this.sessionLost(error as Error);
        else await backOff(this.connection, retries++, this.isClosing ? this.connection.closed : this.#closing.signal);
      }
    }
  }

  /** Only this call waits through an outage. The other calls are bound to their session, and fail when it ends. */
  async #register(): Promise<void> {
    const { client } = this.connection;
    const session = await client.openSession({ signal: this.#closing.signal, timeoutMs: Infinity });
    if (client.session === session) this.#registration = new Registration(session);
  }

  async #call(registration: Registration): Promise<void> {
    const { client, unchecked, flushAdds } = this.connection;
    const { session, attempts, reports } = registration;
    flushAdds();
    if (this.isClosing && attempts.size === 0) this.suspended.close(true);
    const input = this.#inputOf(registration);
    const isExpecting = this.#expectation === "expecting";
    if (isExpecting) this.#expectation = "none";
    this.#isWoken = false;
    let reply: WorkReply;
    try {
      reply = await unchecked.work(input, { session, timeoutMs: Infinity });
    } catch (error) {
      registration.mayHaveMissedJobs = true;
      this.#isWoken = true;
      throw error;
    }
    const wakes = input.outcomes.filter(({ next }) => next?.type === "resume").length;
    const confirmed = reports.splice(0, input.outcomes.length - wakes);
    this.suspended.wakes.splice(0, wakes);
    if (this.#setup.onDone !== undefined) this.#reportDone(confirmed, reply);
    for (const failed of reply.failed ?? []) this.#reportFinal(failed);
    // Reading the session checks the clock. After a pause of this process, the jobs may belong to other workers.
    if (client.session !== session || this.#registration !== registration) return;
    if (input.leave) this.#registration = undefined;
    if (reply.kept !== undefined) this.keptKeys.left(this.connection, session, input, reply.kept);
    registration.mayHaveMissedJobs = false;
    registration.isIdle = reply.isIdle;
    if (input.salt !== undefined) registration.hasSentSalt = true;
    if (input.running !== undefined) this.#lastRefusal = undefined;
    if (reply.jobs.length > 0) this.#expectation = "none";
    else if (isExpecting) this.#expectation = "missed";
    if (this.#phase === "stopped") return;
    for (const job of reply.jobs) this.#start(registration, new Attempt(this, session, job));
    for (const [token, length] of reply.journals ?? []) attempts.get(token)?.journalGrew(length);
    for (const token of reply.cancelled) attempts.get(token)?.stop();
    if (reply.isHeldBack)
      this.errors.report(
        new ViewstampError("QuotaExceeded", heldBackText(this.queue), { data: { queue: this.queue } }),
      );
    this.#firing.fireAll(session, reply);
  }

  #reportFinal(failed: NonNullable<WorkReply["failed"]>[number]): void {
    if (failed.parts === undefined) return this.errors.reportFinal(failed);
    void this.connection
      .download(this.queue, failed.parts, () => true)
      .then((data) => ({ ...failed, data: data!.decode() }))
      .catch(() => ({ ...failed, isDropped: true }))
      .then((whole) => this.errors.reportFinal(whole));
  }

  #reportDone(confirmed: readonly Report[], { stale, notDone = [] }: WorkReply): void {
    for (const { job, outcome, result } of confirmed)
      if (outcome.ok && !notDone.includes(outcome.token) && !stale.includes(outcome.token)) this.done(result, job);
  }

  #inputOf(registration: Registration): WorkInput {
    const { batchBytes, host } = this.connection;
    const { attempts, reports, progress } = registration;
    const { wakes } = this.suspended;
    const keeps = this.keptKeys.tokens;
    const outcomes = registration.firstOutcomes(batchBytes, wakes);
    return {
      queue: this.queue,
      worker: this.#setup.number,
      outcomes,
      // Outcomes that do not fit into this call keep their slots, or large results would pile up.
      take: Math.max(0, this.#freeSlots - Math.max(0, reports.length - outcomes.length)),
      maxBytes: batchBytes,
      // A stopped worker has forgotten the attempts that it hands back, and they must not count as lost.
      ...(registration.mayHaveMissedJobs && this.#phase !== "stopped" && { running: registration.tokens }),
      ...(this.isClosing && { leave: attempts.size === 0 && outcomes.length === reports.length + wakes.length }),
      ...(keeps && { keeps }),
      host,
      level: WORKER_LEVEL,
      ...(!registration.hasSentSalt && { salt: this.connection.timers.randomId() }),
      ...(progress.size > 0 && { progress: registration.takeProgress(batchBytes / 2) }),
    };
  }

  #start({ attempts }: Registration, attempt: Attempt): void {
    this.suspended.delete(attempt.taken.id);
    attempts.set(attempt.taken.token, attempt);
    this.slotHolders.add(attempt);
    this.connection.scheduler.take(() => {
      if (!attempt.isLive || this.isClosing) return attempt.suspend({ type: "handBack" });
      void attempt.run(this.#setup.timeLimitMs);
    });
  }

  readonly #sendProgress = (): void => {
    this.#progressTimer = undefined;
    if (!this.#registration?.progress.size) return;
    this.#progressTimer = this.connection.timers.setTimer(PROGRESS_EVERY_MS, this.#sendProgress, true);
    this.wake();
  };
}
