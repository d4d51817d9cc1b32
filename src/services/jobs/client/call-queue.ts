/**
 * Sends the application's calls in the order in which they were made, a bounded number at a time. Consecutive adds to
 * one queue share a log entry.
 * @module
 */

import { offAbort, onAbort } from "../../../kernel/client/aborts.ts";
import { accepted, type Cohort, isAccepted } from "../../../kernel/client/accepting.ts";
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { checkQueryOptions } from "../../../kernel/client/options.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { type TracedWork, tracing } from "../../common/tracing.ts";
import type { Added } from "../machine/calls.ts";
import { MAX_BATCH, MAX_NAME_LENGTH } from "../machine/limits.ts";
import type { StageInput } from "../machine/part-calls.ts";
import type { Addition } from "./adding.ts";
import type { JobsConnection } from "./connection.ts";
import { copyOf } from "./contents.ts";
import { Upload, uploading } from "./parts.ts";
import { isLarge } from "./values.ts";

const MAX_WAITING_CALLS = 100_000;
const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** Space for the queue's name and the rest of `addMany`. */
const BATCH_OVERHEAD_BYTES = 3 * MAX_NAME_LENGTH + 64;

interface Call {
  readonly kind: "read" | "write";
  readonly request: AddRequest | ((options: never) => Promise<unknown>);
  readonly options: CallOptions;
  /** Set while this is a write that `close` would send. */
  cohort: Cohort | undefined;
  /** As for a command that waits in the session; see `Holds`. */
  readonly mayOutliveSession: (() => boolean) | undefined;
  readonly bytes: number;
  /** The queues that it concerns, and anything else whose calls must keep their order. */
  readonly queues: readonly unknown[];
  readonly madeAt: number;
  readonly inTrace: TracedWork["within"] | undefined;
  readonly resolve: (value: never) => void;
  readonly reject: (error: unknown) => void;
  /** Stops watching the call's own signal and time limit. Set once the call has had to wait. */
  unwatch: (() => void) | undefined;
}

interface AddRequest extends Pick<Addition, "job"> {
  readonly queue: string;
  canMerge: boolean;
}

type AddCall = Call & { readonly request: AddRequest };

export function fitsInBatch({ batchBytes }: JobsConnection, count: number, bytes: number): boolean {
  return count <= MAX_BATCH && bytes + BATCH_OVERHEAD_BYTES <= batchBytes;
}

export class CallQueue {
  readonly #connection: JobsConnection;
  readonly #maxInFlight: number;
  readonly #onDueJob: (queue: string) => void;
  #waiting: Set<Call> = new Set();
  /** The adds of this iteration. Most are sent at its end, and never need a timer here. */
  readonly #gathered: Call[] = [];
  /** The queues to which a list or a value is being sent in parts, and the later calls about them, in order. */
  readonly #reserved: Set<unknown> = new Set();
  readonly #parked: Set<Call> = new Set();
  /** The other queues of parked commits, each with its first such commit, which later calls must not overtake. */
  readonly #blocked: Map<unknown, Call> = new Map();
  /** Whether a write of keys alone is parked. A later job must not overtake it, whatever its queue. */
  #hasParkedKeys = false;
  #waitingBytes = 0;
  #inFlight = 0;
  /** A call is under way that may have to be sent again in another form, and later calls must not overtake it. */
  #isHeld = false;
  #isFlushScheduled = false;
  #refusal: Error | undefined;

  /** `onDueJob` is called right after an add without a delay has been sent. */
  constructor(connection: JobsConnection, maxInFlight: number, onDueJob: (queue: string) => void) {
    this.#connection = connection;
    this.#maxInFlight = maxInFlight;
    this.#onDueJob = onDueJob;
  }

  /** `send` must not throw. `bytes` is the size of the values that it holds. */
  call<Options extends CallOptions, Result>(
    options: Options | undefined,
    send: (options: Options) => Promise<Result>,
    bytes = 0,
    queues: readonly unknown[] = [],
  ): Promise<Result> {
    return this.#enqueue("write", send, keptCopyOf(options), bytes, queues);
  }

  /** As `call`, but `close` waits for this call only if it is part of an accepted write. */
  ask<Options extends CallOptions, Result>(
    options: Options | undefined,
    send: (options: Options) => Promise<Result>,
    queues: readonly unknown[] = [],
  ): Promise<Result> {
    return this.#enqueue("read", send, keptCopyOf(options), 0, queues);
  }

  /**
   * For a `send` that makes several calls: later calls about these queues wait until it has ended, and others go on.
   */
  async reserving<Result>(queues: readonly unknown[], send: () => Promise<Result>): Promise<Result> {
    for (const queue of queues) this.#reserved.add(queue);
    try {
      return await send();
    } finally {
      for (const queue of queues) this.#reserved.delete(queue);
      this.#unpark();
    }
  }

  /** As `call`, for a command about one queue whose large value `send` stages first. */
  upload<Result>(
    options: CallOptions | undefined,
    { queue, bytes, use }: Omit<StageInput, "number">,
    send: (upload: Upload) => Promise<Result>,
  ): Promise<Result> {
    const run = (left: CallOptions): Promise<Result> =>
      this.reserving([queue], () => uploading(new Upload(this.#connection.core, use, left), send));
    return this.call(options, run, bytes, [queue]);
  }

  /** The job must be valid, or it would fail the adds that it is merged with. */
  add(queue: string, { job, bytes }: Addition, options: CallOptions): Promise<Added> {
    if (isLarge(job.data))
      return this.upload(options, { queue, bytes, use: "data" }, async (upload) =>
        this.#connection.unchecked.add(await upload.stage(queue, { queue, ...job }, "data"), upload.options),
      );
    // A traced add has a span of its own, under that of its caller, so we do not merge it.
    const canMerge = options.signal === undefined && options.timeoutMs === undefined && job.trace === undefined;
    return this.#enqueue("write", { queue, job, canMerge }, options, bytes, [queue]);
  }

  flush(): void {
    while (this.#waiting.size > 0 && !this.#isHeld && this.#inFlight < this.#maxInFlight) {
      const calls = this.#takeNext();
      if (calls.length === 0) return;
      void (calls[0]?.inTrace?.(() => this.#send(calls)) ?? this.#send(calls));
    }
  }

  /** From now on, only the parts of accepted writes are queued. */
  refuseNew(error: Error): void {
    this.#refusal = error;
  }

  rejectWaiting(error: unknown): void {
    for (const call of [...this.#parked, ...this.#waiting]) this.#settled(this.#remove(call)).reject(error);
  }

  /** A write that waits here ends with the session exactly if it would have ended there. */
  sessionLost(error: Error): void {
    for (const call of [...this.#parked, ...this.#waiting])
      if (call.mayOutliveSession?.() !== true) this.#settled(this.#remove(call)).reject(error);
  }

  #enqueue<Result>(
    kind: "read" | "write",
    request: Call["request"],
    options: CallOptions,
    bytes: number,
    queues: Call["queues"],
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { core, timers, closed } = this.#connection;
      const canMerge = typeof request !== "function" && request.canMerge;
      if (!canMerge) checkQueryOptions(options);
      options.signal?.throwIfAborted();
      closed.throwIfAborted();
      if (this.#refusal !== undefined && !isAccepted(options)) throw this.#refusal;
      if (this.#isFull) this.flush();
      if (this.#isFull) {
        const message = `${this.#waiting.size + this.#parked.size} calls with ${this.#waitingBytes} bytes wait to be sent; await some, or use addMany`;
        throw new ViewstampError("Overloaded", message);
      }
      const inTrace = tracing.tracer?.capture();
      const cohort = kind === "write" && !isAccepted(options) ? core.writes?.accept() : undefined;
      const call: Call = {
        kind,
        request,
        options,
        cohort,
        mayOutliveSession: kind === "write" || isAccepted(options) ? core.holds?.whileNone() : always,
        bytes,
        queues,
        inTrace,
        madeAt: timers.now(),
        resolve,
        reject,
        unwatch: undefined,
      };
      this.#waiting.add(call);
      this.#waitingBytes += bytes;
      // Planned before the first add is sent, so that the adds which gather behind it still join its frame.
      if (canMerge) this.#flushSoon();
      if (canMerge && this.#inFlight > 0) this.#gathered.push(call);
      else {
        this.flush();
        this.#watch(call);
      }
    });
  }

  get #isFull(): boolean {
    return this.#waiting.size + this.#parked.size >= MAX_WAITING_CALLS || this.#waitingBytes >= MAX_WAITING_BYTES;
  }

  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#connection.timers.afterIteration(() => {
      this.#isFlushScheduled = false;
      this.flush();
      for (const call of this.#gathered.splice(0)) this.#watch(call);
    });
  }

  #isTaken(queue: unknown): boolean {
    return this.#reserved.has(queue) || this.#blocked.has(queue);
  }

  #unpark(): void {
    this.#waiting = new Set([...this.#parked, ...this.#waiting]);
    this.#parked.clear();
    this.#blocked.clear();
    this.#hasParkedKeys = false;
  }

  /** Takes the oldest call, and the adds that can be merged with it. */
  #takeNext(): Call[] {
    const calls: Call[] = [];
    let bytes = 0;
    for (const call of this.#waiting) {
      const followsKeys = this.#hasParkedKeys && call.kind === "write" && namesQueue(call);
      if (followsKeys || call.queues.some((queue) => this.#isTaken(queue))) {
        this.#hasParkedKeys ||= !namesQueue(call);
        this.#waiting.delete(call);
        this.#parked.add(call);
        for (const queue of call.queues) if (!this.#isTaken(queue)) this.#blocked.set(queue, call);
        continue;
      }
      bytes += call.bytes;
      const first = calls[0];
      if (first && (!areMergeable(first, call) || !fitsInBatch(this.#connection, calls.length + 1, bytes))) break;
      calls.push(this.#remove(call));
    }
    return calls;
  }

  async #send(calls: Call[]): Promise<void> {
    const first = calls[0] as Call;
    this.#inFlight++;
    try {
      if (typeof first.request !== "function") await this.#sendAdds(calls as AddCall[]);
      else {
        const result = await first.request(this.#optionsOf(first) as never);
        this.#settled(first).resolve(result as never);
      }
    } catch (error) {
      for (const call of calls) this.#settled(call).reject(error);
    }
    this.#inFlight--;
    if (this.#waiting.size > 0) this.#flushSoon();
  }

  async #sendAdds(calls: AddCall[]): Promise<void> {
    const { unchecked } = this.#connection;
    const first = calls[0] as AddCall;
    const { queue, job } = first.request;
    const jobs = calls.map(({ request }) => request.job);
    const isMerged = calls.length > 1;
    const isOrdered = isMerged && jobs.some(({ key, debounce }) => (key ?? debounce) !== undefined);
    if (isOrdered) this.#isHeld = true;
    try {
      const options = this.#optionsOf(first);
      const sent = isMerged ? unchecked.addMany({ queue, jobs }, options) : unchecked.add({ queue, ...job }, options);
      if (!job.delayMs && (job.at ?? job.debounce) === undefined) this.#onDueJob(queue);
      const answer = await sent;
      for (const [index, call] of calls.entries())
        this.#settled(call).resolve((Array.isArray(answer) ? answer[index] : answer) as never);
    } catch (error) {
      if ((error as ViewstampError | undefined)?.outcomeUnknown === true) throw error;
      // A queue or a message that cannot take all the jobs may still take some, so we resend them singly.
      if (!isMerged || !hasCode(error, "QuotaExceeded", "InvalidInput", "WrongMachine")) throw error;
      this.#resendSingly(calls);
    } finally {
      if (isOrdered) this.#isHeld = false;
    }
  }

  #resendSingly(calls: AddCall[]): void {
    this.#waiting = new Set([...calls, ...this.#waiting]);
    for (const call of calls) {
      call.request.canMerge = false;
      this.#waitingBytes += call.bytes;
      this.#watch(call);
    }
  }

  #remove(call: Call): Call {
    this.#waiting.delete(call);
    if (
      this.#parked.delete(call) &&
      (!namesQueue(call) || call.queues.some((queue) => this.#blocked.get(queue) === call))
    ) {
      this.#unpark();
      this.#flushSoon();
    }
    this.#waitingBytes -= call.bytes;
    call.unwatch?.();
    return call;
  }

  #settled(call: Call): Call {
    this.#connection.core.writes?.settle(call.cohort);
    call.cohort = undefined;
    return call;
  }

  /** Lets the signal and the time limit of a call end it, if it is still waiting. */
  #watch(call: Call): void {
    if (!this.#waiting.has(call) && !this.#parked.has(call)) return;
    call.unwatch?.();
    const { signal } = call.options;
    const leftMs = this.#timeLeft(call);
    const abort = (): void => this.#settled(this.#remove(call)).reject(signal?.reason);
    const expire = (): void => {
      const cause = this.#connection.core.trouble;
      const message = `the call timed out behind earlier calls, and was not sent${cause ? `: ${cause.message}` : ""}`;
      this.#settled(this.#remove(call)).reject(new ViewstampError("Timeout", message, { cause }));
    };
    const timer = leftMs === Infinity ? undefined : this.#connection.timers.setTimer(leftMs, expire);
    if (signal !== undefined) onAbort(signal, abort);
    call.unwatch = () => {
      timer?.cancel();
      if (signal !== undefined) offAbort(signal, abort);
    };
  }

  #optionsOf(call: Call): CallOptions {
    const options = call.unwatch === undefined ? call.options : { ...call.options, timeoutMs: this.#timeLeft(call) };
    return call.cohort === undefined ? options : accepted(options);
  }

  #timeLeft({ options, madeAt }: Call): number {
    const { timers, timeoutMs } = this.#connection;
    return Math.max(1, (options.timeoutMs ?? timeoutMs) - Math.floor(timers.now() - madeAt));
  }
}

function namesQueue({ queues }: Call): boolean {
  return queues.some((queue) => typeof queue === "string");
}

function always(): boolean {
  return true;
}

function keptCopyOf(options: CallOptions | undefined): CallOptions {
  const copy = options === undefined ? {} : copyOf(options);
  return isAccepted(options) ? accepted(copy) : copy;
}

function areMergeable({ request: a, cohort: first }: Call, { request: b, cohort: second }: Call): boolean {
  if ((first === undefined) !== (second === undefined)) return false;
  return typeof a !== "function" && typeof b !== "function" && a.canMerge && b.canMerge && a.queue === b.queue;
}
