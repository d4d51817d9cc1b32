/**
 * Waiting for the outcomes of jobs. The client follows each job in its session, and the machine sends a notice when the
 * job ends. Whenever a notice may have been lost, the client follows all its jobs again.
 * @module
 */

import { offAbort, onAbort } from "../../../kernel/client/aborts.ts";
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { FollowAnswer, JobOutcome, JobRef } from "../machine/calls.ts";
import { NOT_UNDONE } from "../machine/journal/notes.ts";
import { MAX_BATCH } from "../machine/limits.ts";
import { resultNotStored } from "./attempt.ts";
import type { CallQueue } from "./call-queue.ts";
import { afterIteration, backOff, isWorthRetry, type JobsConnection } from "./connection.ts";
import { copyOf } from "./contents.ts";
import { revive } from "./values.ts";

interface Waiter {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** The jobs of one queue that callers wait for. */
class Awaited {
  readonly waiters: Map<string, Set<Waiter>> = new Map();
  /** The ids to send in the next `follow`. */
  readonly unsent: Set<string> = new Set();
  /** The ids whose large results the machine holds for this session. */
  readonly held: Set<string> = new Set();
  isSending = false;
  retries = 0;
}

export class Results {
  readonly #connection: JobsConnection;
  readonly #queues: Map<string, Awaited> = new Map();
  readonly #calls: CallQueue;

  constructor(connection: JobsConnection, calls: CallQueue) {
    this.#calls = calls;
    this.#connection = connection;
  }

  wait({ queue, id }: JobRef, { signal, timeoutMs = Infinity }: CallOptions): Promise<unknown> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      this.#connection.closed.throwIfAborted();
      const awaited = this.#queues.getOrInsertComputed(queue, () => new Awaited());
      const waiters = awaited.waiters.get(id) ?? new Set();
      const ending = (settle: (value: unknown) => void) => (value: unknown) => {
        timer?.cancel();
        if (signal !== undefined) offAbort(signal, abort);
        if (waiters.delete(waiter) && waiters.size === 0) this.#forget(queue, awaited, id);
        settle(value);
      };
      const waiter: Waiter = { resolve: ending(resolve), reject: ending(reject) };
      const abort = (): void => waiter.reject(signal?.reason);
      const expire = (): void => waiter.reject(timeoutError({ queue, id }, timeoutMs));
      const timer = timeoutMs === Infinity ? undefined : this.#connection.timers.setTimer(timeoutMs, expire);
      if (signal !== undefined) onAbort(signal, abort);
      awaited.waiters.set(id, waiters.add(waiter));
      this.#follow(queue, awaited, [id]);
    });
  }

  /**
   * Handles the notification that a job has ended. It has no outcome if the result was too large for a notification.
   */
  finished(job: JobRef, outcome: JobOutcome | undefined): void {
    const awaited = this.#queues.get(job.queue);
    if (outcome?.parts !== undefined) this.#noteHeld(awaited, job);
    if (awaited?.waiters.has(job.id) !== true) return;
    if (outcome === undefined) this.#follow(job.queue, awaited, [job.id]);
    else this.#settle(awaited, job, outcome);
  }

  followAllAgain(): void {
    for (const [queue, awaited] of this.#queues) this.#follow(queue, awaited, awaited.waiters.keys());
  }

  rejectAll(error: unknown): void {
    for (const awaited of this.#queues.values()) rejectEach(awaited, awaited.waiters.keys(), error);
  }

  #forget(queue: string, awaited: Awaited, id: string): void {
    awaited.waiters.delete(id);
    awaited.unsent.delete(id);
    if (awaited.held.delete(id)) this.#release({ queue, id });
    if (awaited.waiters.size === 0 && !awaited.isSending) this.#queues.delete(queue);
  }

  /** The result keeps other values out of the quota, so it is released as soon as no caller waits for it. */
  #noteHeld(awaited: Awaited | undefined, job: JobRef): void {
    if (awaited?.waiters.has(job.id)) awaited.held.add(job.id);
    else this.#release(job);
  }

  /** If this fails, the hold ends with the session or after its time. */
  #release({ queue, id }: JobRef): void {
    const { client, core } = this.#connection;
    const session = core.session?.id;
    if (session !== undefined) client.releaseResult({ queue, id }, { session }).catch(() => {});
  }

  #follow(queue: string, awaited: Awaited, ids: Iterable<string>): void {
    for (const id of ids) awaited.unsent.add(id);
    if (!awaited.isSending) void this.#send(queue, awaited);
  }

  /** One call at a time for each queue, so that an outage does not fill the client's window of calls. */
  async #send(queue: string, awaited: Awaited): Promise<void> {
    awaited.isSending = true;
    do {
      await afterIteration(this.#connection);
      if (awaited.unsent.size > 0) await this.#sendBatch(queue, awaited);
    } while (awaited.unsent.size > 0);
    awaited.isSending = false;
    if (awaited.waiters.size === 0) this.#queues.delete(queue);
  }

  async #sendBatch(queue: string, awaited: Awaited): Promise<void> {
    const { unchecked, closed, batchBytes } = this.#connection;
    const ids = takeBatch(awaited.unsent, batchBytes);
    let answers: readonly FollowAnswer[] = [];
    try {
      const input = { queue, ids, maxBytes: batchBytes };
      const follow = (options: CallOptions): Promise<readonly FollowAnswer[]> => unchecked.follow(input, options);
      // As a call with keys, it does not pass an add that waits for a short prefix delete.
      answers = await this.#calls.ask({ timeoutMs: Infinity }, follow, queue, { keys: [] });
      awaited.retries = 0;
    } catch (error) {
      if (isWorthRetry(error)) await backOff(this.#connection, awaited.retries++, closed);
      else rejectEach(awaited, ids, error);
    }
    for (const [index, id] of ids.entries()) {
      const answer = answers[index];
      if (typeof answer === "object" && answer.parts !== undefined) this.#noteHeld(awaited, { queue, id });
      // A caller that began to wait after this call was sent needs a newer answer.
      if (!awaited.waiters.has(id) || awaited.unsent.has(id)) continue;
      if (answer === undefined) awaited.unsent.add(id);
      else if (answer !== "followed") this.#settle(awaited, { queue, id }, answer);
    }
  }

  #settle(awaited: Awaited, job: JobRef, answer: Exclude<FollowAnswer, "followed">): void {
    if (typeof answer === "string" || answer.parts === undefined) return settle(awaited, job, answer);
    // A later waiter may be for another job of this id.
    const waiters = [...(awaited.waiters.get(job.id) ?? [])];
    const remaining = (): Waiter[] => waiters.filter((waiter) => awaited.waiters.get(job.id)?.has(waiter));
    this.#connection
      .download(job.queue, answer.parts, () => remaining().length > 0)
      .then((result) => {
        for (const waiter of remaining()) waiter.resolve(revive(result!.decode(), answer.buffers));
      })
      .catch((error: unknown) => {
        const reason = hasCode(error, "JobDataDropped") ? errorOf(job, { ...answer, isDropped: true }) : error;
        for (const waiter of remaining()) waiter.reject(reason);
      });
  }
}

function takeBatch(unsent: Set<string>, maxBytes: number): string[] {
  const ids: string[] = [];
  let bytes = 0;
  for (const id of unsent) {
    unsent.delete(id);
    bytes += 4 + 3 * id.length;
    if (ids.push(id) === MAX_BATCH || bytes > maxBytes) break;
  }
  return ids;
}

function settle(awaited: Awaited, job: JobRef, answer: Exclude<FollowAnswer, "followed">): void {
  // Each waiter may change what it gets.
  for (const waiter of awaited.waiters.get(job.id) ?? []) {
    if (typeof answer === "string" || answer.state !== "done" || answer.error !== undefined)
      waiter.reject(errorOf(job, answer));
    else waiter.resolve(revive(copyOf(answer.result), answer.buffers));
  }
}

function rejectEach(awaited: Awaited, ids: Iterable<string>, error: unknown): void {
  for (const id of ids) for (const waiter of awaited.waiters.get(id) ?? []) waiter.reject(error);
}

function errorOf({ queue, id }: JobRef, answer: Exclude<FollowAnswer, "followed">): ViewstampError {
  const job = nameOf({ queue, id });
  const data = { queue, id };
  if (answer === "missing")
    return new ViewstampError("JobNotFound", `${job} was never added, or is no longer retained`, { data });
  if (answer === "tooManyFollowers")
    return new ViewstampError("Overloaded", `too many results are awaited to wait for ${job}; use get`, { data });
  const { state, attempt, error = "" } = answer;
  if (state === "done" && answer.isDropped)
    return new ViewstampError("JobDataDropped", `${job} is done, but its result was dropped to make room`, { data });
  if (state === "done") return resultNotStored(id, error);
  if (state === "cancelled" && error.startsWith(NOT_UNDONE))
    return new ViewstampError("JobCancelled", `${job} was cancelled; ${error}`, { data: { ...data, error } });
  if (state === "cancelled") return new ViewstampError("JobCancelled", `${job} was cancelled`, { data });
  const message = `${job} failed after ${attempt} ${attempt === 1 ? "attempt" : "attempts"}: ${error}`;
  return new ViewstampError("JobFailed", message, { data: { ...data, attempts: attempt, error } });
}

function timeoutError({ queue, id }: JobRef, timeoutMs: number): ViewstampError {
  const message = `no outcome of ${nameOf({ queue, id })} arrived within ${timeoutMs} ms; the job is not cancelled`;
  return new ViewstampError("Timeout", message, { outcomeUnknown: true, data: { queue, id } });
}

function nameOf({ queue, id }: JobRef): string {
  return `job ${JSON.stringify(id)} of queue ${JSON.stringify(queue)}`;
}
