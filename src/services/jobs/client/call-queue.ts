/**
 * Sends the application's calls in order, a bounded number at a time. Consecutive adds to one queue share a log entry.
 * Each call first takes its turn in the core's `WriteQueue`, where a job's queue is a lane.
 * @module
 */

import { ACCEPTED, accepted, type Cohort, isAccepted } from "../../../kernel/client/accepting.ts";
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { checkQueryOptions } from "../../../kernel/client/options.ts";
import { IN_TURN, inTurn, type Order } from "../../../kernel/client/order.ts";
import {
  MAX_WAITING_BYTES,
  MAX_WAITING_CALLS,
  msUntil,
  type QueuedCall,
  type Turn,
  type WriteQueue,
  watchUnsent,
  writeQueueOf,
} from "../../../kernel/client/write-queue.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { asCallersWrite } from "../../common/scopes.ts";
import { type TracedWork, tracing } from "../../common/tracing.ts";
import type { Added } from "../machine/calls.ts";
import { MAX_BATCH, MAX_NAME_LENGTH } from "../machine/limits.ts";
import type { StageInput } from "../machine/part-calls.ts";
import type { Addition } from "./adding.ts";
import type { JobsConnection } from "./connection.ts";
import { copyOf } from "./contents.ts";
import { Upload, uploading } from "./parts.ts";
import { isLarge } from "./values.ts";

/** Space for the queue's name and the rest of `addMany`. */
const BATCH_OVERHEAD_BYTES = 3 * MAX_NAME_LENGTH + 64;

interface Call {
  readonly request: AddRequest | ((options: never) => Promise<unknown>);
  readonly options: CallOptions;
  /** Set while this is a write that `close` would send. */
  cohort: Cohort | undefined;
  /** As for a command that waits in the session; see `Holds`. */
  readonly mayOutliveSession: (() => boolean) | undefined;
  readonly bytes: number;
  readonly endsAt: number;
  readonly inTrace: TracedWork["within"] | undefined;
  /** Called when the call leaves this queue. */
  readonly onLeave: (() => void) | undefined;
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
  readonly #order: WriteQueue;
  readonly #maxInFlight: number;
  readonly #onDueJob: (queue: string) => void;
  #waiting: Set<Call> = new Set();
  /** The adds of this iteration. Most are sent at its end, and never need a timer here. */
  readonly #gathered: Call[] = [];
  #waitingBytes = 0;
  #inFlight = 0;
  /** A call is under way that may have to be sent again in another form, and later calls must not overtake it. */
  #isHeld = false;
  #isFlushScheduled = false;
  #refusal: Error | undefined;

  /** `onDueJob` is called right after an add without a delay has been sent. */
  constructor(connection: JobsConnection, maxInFlight: number, onDueJob: (queue: string) => void) {
    this.#connection = connection;
    this.#order = writeQueueOf(connection.core);
    this.#maxInFlight = maxInFlight;
    this.#onDueJob = onDueJob;
  }

  /** `send` must not throw. `bytes` is the size of the values that it holds. */
  call<Options extends CallOptions, Result>(
    options: Options | undefined,
    send: (options: Options) => Promise<Result>,
    bytes = 0,
    queue?: string,
  ): Promise<Result> {
    return asCallersWrite((onSent) => this.#inTurn("write", send, keptCopyOf(options), bytes, queue, onSent));
  }

  /** As `call`, but `close` waits for this call only if it is part of an accepted write. */
  ask<Options extends CallOptions, Result>(
    options: Options | undefined,
    send: (options: Options) => Promise<Result>,
    queue?: string,
    order?: Order,
  ): Promise<Result> {
    return this.#inTurn("read", send, keptCopyOf(options), 0, queue, undefined, order);
  }

  /**
   * Later calls about these queues, and about the keys of `order`, wait until the turn of `send` has ended. They go on
   * at once if the call no longer `isLong` when its turn has come.
   */
  reserving<Result>(
    queues: readonly string[],
    { order, options, bytes, send }: Omit<QueuedCall<Result>, "isWrite">,
    isLong: () => boolean = always,
  ): Promise<Result> {
    this.#checkOpen(options);
    const lanes = queues.flatMap((queue) => [`write ${queue}`, `read ${queue}`]);
    return asCallersWrite((onSent) => {
      const begin = (first: CallOptions, turn: Turn): Promise<Result> => {
        if (!isLong()) turn.end();
        const end = (): void => {
          turn.end();
          onSent?.();
        };
        return this.#enqueue("write", (left: CallOptions) => send(left, { ...turn, end }), first, bytes);
      };
      const declared = { ...order, lanes, followsAll: true };
      return this.#order.run({ order: declared, options, bytes, isWrite: true, send: begin });
    });
  }

  /** As `call`, for a command about one queue whose large value `send` stages first. */
  async upload<Result>(
    given: CallOptions | undefined,
    { queue, bytes, use }: Omit<StageInput, "number">,
    send: (upload: Upload) => Promise<Result>,
  ): Promise<Result> {
    const options = keptCopyOf(given);
    checkQueryOptions(options);
    const run = (left: CallOptions): Promise<Result> => uploading(new Upload(this.#connection.core, use, left), send);
    return this.reserving([queue], { order: {}, options, bytes, send: run });
  }

  /** The job must be valid, or it would fail the adds that it is merged with. */
  add(queue: string, { job, bytes }: Addition, options: CallOptions): Promise<Added> {
    if (isLarge(job.data))
      return this.upload(options, { queue, bytes, use: "data" }, async (upload) =>
        this.#connection.unchecked.add(await upload.stage(queue, { queue, ...job }, "data"), upload.options),
      );
    // A traced add has a span of its own, under that of its caller, so we do not merge it.
    const canMerge = options.signal === undefined && options.timeoutMs === undefined && job.trace === undefined;
    return asCallersWrite((onSent) => this.#inTurn("write", { queue, job, canMerge }, options, bytes, queue, onSent));
  }

  flush(): void {
    while (this.#waiting.size > 0 && !this.#isHeld && this.#inFlight < this.#maxInFlight) {
      const calls = this.#takeNext();
      void (calls[0]?.inTrace?.(() => this.#send(calls)) ?? this.#send(calls));
    }
  }

  /** From now on, only the parts of accepted writes are queued. */
  refuseNew(error: Error): void {
    this.#refusal = error;
  }

  rejectWaiting(error: unknown): void {
    for (const call of [...this.#waiting]) this.#settled(this.#remove(call)).reject(error);
  }

  /** A write that waits here ends with the session exactly if it would have ended there. */
  sessionLost(error: Error): void {
    for (const call of [...this.#waiting])
      if (call.mayOutliveSession?.() !== true) this.#settled(this.#remove(call)).reject(error);
  }

  #inTurn<Result>(
    kind: "read" | "write",
    request: Call["request"],
    options: CallOptions,
    bytes: number,
    queue: unknown,
    onSent: Call["onLeave"],
    declared?: Order,
  ): Promise<Result> {
    try {
      if (typeof request === "function" || !request.canMerge) checkQueryOptions(options);
      if (this.#order.isEmpty) return this.#enqueue(kind, request, options, bytes, onSent);
      this.#checkOpen(options);
      const isWrite = kind === "write" || isAccepted(options);
      // A read waits for a reserved queue, but passes a single command that is displaced.
      const lanes = typeof queue !== "string" ? [] : [isWrite ? `write ${queue}` : `read ${queue}`];
      const send = (left: CallOptions, turn: Turn): Promise<Result> => {
        turn.end();
        return this.#enqueue(kind, request, left, bytes, onSent);
      };
      const order: Order = { ...declared, lanes, followsAll: isWrite, group: this };
      return this.#order.run({ order, options, bytes, isWrite, send });
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #checkOpen(options: CallOptions): void {
    options.signal?.throwIfAborted();
    this.#connection.closed.throwIfAborted();
    if (this.#refusal !== undefined && !isAccepted(options)) throw this.#refusal;
  }

  #enqueue<Result>(
    kind: "read" | "write",
    request: Call["request"],
    options: CallOptions,
    bytes: number,
    onLeave?: Call["onLeave"],
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { core, timers, timeoutMs } = this.#connection;
      const canMerge = typeof request !== "function" && request.canMerge;
      this.#checkOpen(options);
      if (this.#isFull) this.flush();
      if (this.#isFull) {
        const message = `${this.#waiting.size} calls with ${this.#waitingBytes} bytes wait to be sent; await some, or use addMany`;
        throw new ViewstampError("Overloaded", message);
      }
      const inTrace = tracing.tracer?.capture();
      const cohort = kind === "write" && !isAccepted(options) ? core.writes?.accept() : undefined;
      const call: Call = {
        request,
        options,
        cohort,
        mayOutliveSession: kind === "write" || isAccepted(options) ? core.holds?.whileNone() : always,
        bytes,
        inTrace,
        endsAt: timers.now() + (options.timeoutMs ?? timeoutMs),
        onLeave,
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
    return this.#waiting.size >= MAX_WAITING_CALLS || this.#waitingBytes >= MAX_WAITING_BYTES;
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

  /** Takes the oldest call, and the adds that can be merged with it. */
  #takeNext(): Call[] {
    const calls: Call[] = [];
    let bytes = 0;
    for (const call of this.#waiting) {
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
    this.#waitingBytes -= call.bytes;
    call.unwatch?.();
    call.onLeave?.();
    return call;
  }

  #settled(call: Call): Call {
    this.#connection.core.writes?.settle(call.cohort);
    call.cohort = undefined;
    return call;
  }

  /** Lets the signal and the time limit of a call end it, if it is still waiting. */
  #watch(call: Call): void {
    if (!this.#waiting.has(call)) return;
    call.unwatch?.();
    const giveUp = (error: unknown): void => this.#settled(this.#remove(call)).reject(error);
    call.unwatch = watchUnsent(this.#connection.core, call.options, call.endsAt, giveUp);
  }

  #optionsOf({ options, unwatch, endsAt, cohort }: Call): CallOptions {
    const left = unwatch === undefined ? options : { ...options, timeoutMs: msUntil(this.#connection.core, endsAt) };
    return cohort === undefined ? inTurn(left) : ({ ...left, [IN_TURN]: true, [ACCEPTED]: true } as CallOptions);
  }
}

function always(): boolean {
  return true;
}

function keptCopyOf(options: CallOptions | undefined): CallOptions {
  const copy = options === undefined ? {} : copyOf(options);
  return isAccepted(options) ? accepted(copy) : copy;
}

function isCounted({ cohort, options }: Call): boolean {
  return cohort !== undefined || isAccepted(options);
}

function areMergeable(first: Call, second: Call): boolean {
  const { request: a } = first;
  const { request: b } = second;
  if (isCounted(first) !== isCounted(second)) return false;
  return typeof a !== "function" && typeof b !== "function" && a.canMerge && b.canMerge && a.queue === b.queue;
}
