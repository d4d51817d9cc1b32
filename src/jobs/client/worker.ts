/**
 * A worker: one loop that reports outcomes and takes jobs with the `work` command. It has at most one such call under way,
 * so the outcomes that gather meanwhile share the next.
 * @module
 */
import { sleep } from "../../client/aborts.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { MAX_TIMEOUT_MS } from "../../protocol/option-checks.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { AttemptOutcome, DueSchedule, TakenJob, WorkReply } from "../machine/calls.ts";
import { MAX_BATCH } from "../machine/limits.ts";
import { Attempt, type Report, textOf } from "./attempt.ts";
import { afterIteration, isTransient, type JobsConnection, RETRY_MS } from "./connection.ts";
import { slotsToFire } from "./slots.ts";
import type { Job, JobHandler, WorkOptions } from "./types.ts";

/** A closing worker gives up after this many refusals in a row. Its attempts then end with the session. */
const MAX_REFUSALS_WHILE_CLOSING = 20;

export interface WorkerSetup extends WorkOptions {
  readonly queue: string;
  /** Unique in the client. */
  readonly number: number;
  readonly handler: JobHandler;
  readonly concurrency: number;
}

/** What the worker knows within one session. A new session starts with nothing. */
class Registration {
  readonly session: SessionId;
  /** The attempts whose handlers are running, by token. */
  readonly attempts: Map<bigint, Attempt> = new Map();
  readonly reports: Report[] = [];
  /** Whether the machine will send a notice for the next job. */
  isIdle = false;
  /** A call has failed, so the machine may have begun attempts that the worker has not received. */
  mayHaveMissedJobs = false;

  constructor(session: SessionId) {
    this.session = session;
  }
}

export class Worker {
  /** Resolves when the worker has closed. */
  readonly ended: Promise<void>;
  readonly #connection: JobsConnection;
  readonly #setup: WorkerSetup;
  readonly #closing: AbortController = new AbortController();
  /** The schedules that this worker is firing, by name. */
  readonly #firing: Set<string> = new Set();
  #registration: Registration | undefined;
  /** Includes the handlers of lost sessions, which still take up room. */
  readonly running: Set<Job> = new Set();
  /**
   * Whether a `work` call is needed, because the machine has jobs for this worker or the worker has something to
   * report.
   */
  #isWoken = false;
  #resume: (() => void) | undefined;
  #lastRefusal: string | undefined;

  constructor(connection: JobsConnection, setup: WorkerSetup) {
    this.#connection = connection;
    this.#setup = setup;
    this.ended = this.#run();
  }

  wake(): void {
    this.#isWoken = true;
    this.#resume?.();
  }

  /** The call that follows tells the machine to wake other workers from now on. */
  close(): Promise<void> {
    this.#closing.abort();
    this.wake();
    return this.ended;
  }

  sessionLost(reason: Error): void {
    const attempts = this.#registration?.attempts.values() ?? [];
    this.#registration = undefined;
    for (const attempt of attempts) attempt.abort(reason);
    this.wake();
  }

  get #isClosing(): boolean {
    return this.#closing.signal.aborted;
  }

  get #room(): number {
    return this.#isClosing ? 0 : this.#setup.concurrency - this.running.size;
  }

  get #hasReasonToCall(): boolean {
    const registration = this.#registration;
    if (registration === undefined) return !this.#isClosing;
    if (this.#isWoken || registration.reports.length > 0) return true;
    return this.#isClosing ? registration.attempts.size === 0 : !registration.isIdle && this.#room > 0;
  }

  async #run(): Promise<void> {
    const { timers, closed } = this.#connection;
    let refusalsWhileClosing = 0;
    for (;;) {
      await afterIteration(this.#connection);
      if (this.#isClosing && this.#registration === undefined && this.running.size === 0) return;
      if (!this.#hasReasonToCall) {
        await new Promise<void>((resume) => (this.#resume = resume));
        continue;
      }
      try {
        await (this.#registration === undefined ? this.#register() : this.#call(this.#registration));
        refusalsWhileClosing = 0;
      } catch (error) {
        if (this.#isClosing && this.#registration === undefined) continue;
        this.#refused(error);
        if (this.#isClosing && ++refusalsWhileClosing === MAX_REFUSALS_WHILE_CLOSING) this.sessionLost(error as Error);
        else await sleep(timers, RETRY_MS, this.#registration ? closed : this.#closing.signal);
      }
    }
  }

  /** Only this call waits through an outage. The other calls are bound to their session, and fail when it ends. */
  async #register(): Promise<void> {
    const { client } = this.#connection;
    const session = await client.openSession({ signal: this.#closing.signal, timeoutMs: MAX_TIMEOUT_MS });
    if (client.session === session) this.#registration = new Registration(session);
  }

  async #call(registration: Registration): Promise<void> {
    const { client, batchBytes } = this.#connection;
    const { session, attempts, reports } = registration;
    const outcomes = firstOutcomes(reports, batchBytes);
    const leave = this.#isClosing && attempts.size === 0 && outcomes.length === reports.length;
    const running = registration.mayHaveMissedJobs
      ? [...attempts.keys(), ...reports.map(({ outcome }) => outcome.token)]
      : undefined;
    const { queue, number: worker } = this.#setup;
    const input = { queue, worker, outcomes, take: this.#room, maxBytes: batchBytes, running, leave };
    this.#isWoken = false;
    let reply: WorkReply;
    try {
      reply = await client.work(input, { session, timeoutMs: MAX_TIMEOUT_MS });
    } catch (error) {
      registration.mayHaveMissedJobs = true;
      this.#isWoken = true;
      if (error instanceof ViewstampError && error.code === "InvalidInput") dropResults(reports, error);
      throw error;
    }
    // Reading the session checks the clock. After a pause of this process, the jobs may belong to other workers.
    if (client.session !== session) return;
    if (leave) this.#registration = undefined;
    reports.splice(0, outcomes.length);
    registration.mayHaveMissedJobs = false;
    registration.isIdle = reply.isIdle;
    if (running !== undefined) this.#lastRefusal = undefined;
    for (const token of reply.cancelled)
      attempts.get(token)?.abort(new ViewstampError("JobCancelled", "the job was cancelled"));
    if (!this.#isClosing) for (const schedule of reply.due) void this.#fire(session, schedule, reply.date);
    for (const job of reply.jobs) if (client.session === session) void this.#attempt(registration, job);
  }

  async #attempt({ attempts, reports }: Registration, taken: TakenJob): Promise<void> {
    const attempt = new Attempt(taken, this.#checkSession);
    attempts.set(taken.token, attempt);
    this.running.add(attempt.job);
    let report: Report;
    try {
      const { handler } = this.#setup;
      report = attempt.returned(await handler(attempt.job), this.#connection.batchBytes);
      const { error } = report.outcome;
      if (error !== undefined) this.#notify(resultNotStored(taken.id, error), attempt.job);
    } catch (error) {
      report = attempt.threw(error);
      if (!attempt.isAborted) this.#notify(error, attempt.job);
    }
    this.running.delete(attempt.job);
    attempts.delete(taken.token);
    // The reports of a lost session are never sent.
    reports.push(report);
    this.#resume?.();
  }

  readonly #checkSession = (): void => void this.#connection.client.session;

  async #fire(session: SessionId, schedule: DueSchedule, date: number): Promise<void> {
    const { client, timers } = this.#connection;
    const { name, revision } = schedule;
    if (this.#firing.has(name)) return;
    this.#firing.add(name);
    try {
      const input = { name, queue: this.#setup.queue, revision, slots: slotsToFire(schedule, date) };
      await client.fire(input, { session, timeoutMs: MAX_TIMEOUT_MS });
    } catch (error) {
      if (!this.#isClosing) this.#refused(error);
      await sleep(timers, RETRY_MS, this.#closing.signal);
    }
    this.#firing.delete(name);
    // This schedule may still be due, and so may others that the reply had no room for.
    this.wake();
  }

  /** A refusal that repeats is reported once. */
  #refused(error: unknown): void {
    const text = textOf(error);
    if (isTransient(error) || text === this.#lastRefusal) return;
    this.#lastRefusal = text;
    if (this.#setup.onError !== undefined) this.#notify(error);
    else console.error(`viewstamp: the worker of queue ${JSON.stringify(this.#setup.queue)} keeps trying: ${text}`);
  }

  /** An `onError` that throws must not stop the worker. Its error surfaces as an uncaught one, as with event listeners. */
  #notify(error: unknown, job?: Job): void {
    try {
      this.#setup.onError?.(error, job);
    } catch (thrown) {
      this.#connection.timers.afterIteration(() => {
        throw thrown;
      });
    }
  }
}

export function resultNotStored(id: string, reason: string): ViewstampError {
  const message = `job ${JSON.stringify(id)} is done, but its result was not stored: ${reason}`;
  return new ViewstampError("InvalidInput", message, { data: { id } });
}

function firstOutcomes(reports: readonly Report[], maxBytes: number): AttemptOutcome[] {
  const outcomes: AttemptOutcome[] = [];
  let bytes = 0;
  for (const report of reports) {
    bytes += report.bytes;
    if (outcomes.length === MAX_BATCH || (bytes > maxBytes && outcomes.length > 0)) break;
    outcomes.push(report.outcome);
  }
  return outcomes;
}

/** The application has changed a result since its handler returned it, and the batch can no longer be sent. */
function dropResults(reports: Report[], cause: Error): void {
  for (const [index, { outcome, bytes }] of reports.entries())
    if (typeof outcome.result === "object")
      reports[index] = { outcome: { ...outcome, result: undefined, error: textOf(cause) }, bytes };
}
