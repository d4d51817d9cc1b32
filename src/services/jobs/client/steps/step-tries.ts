/**
 * Runs the functions of steps, within their time limits, and records how each try ends.
 * @module
 */

import { offAbort, onAbort } from "../../../../kernel/client/aborts.ts";
import { checkedController } from "../../../../kernel/client/checked-signal.ts";
import type { Timer } from "../../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../../kernel/protocol/errors.ts";
import { inScope, nextOrder, type Scope } from "../../../common/scopes.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { PermanentError, RetryAfter } from "../failures.ts";
import { harmless } from "../stray-rejections.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { UnsentWrites } from "../unsent-writes.ts";
import type { DataChanges } from "./changes/data-changes.ts";
import { type Call, hasLost, isNested, isTry, type TryResult, type TryScope } from "./delivery.ts";
import type { JournalLink } from "./journal-link.ts";
import { type EncodedCommand, PendingCommand } from "./machine-call.ts";
import { MICROTASK } from "./microtask.ts";
import { cutOff, returnedLate } from "./misuses.ts";
import type { Replay } from "./replay.ts";
import { type Ending, failedTry, isRetried, type Step, succeededTry, unrecordedError } from "./step-records.ts";
import { originalOf } from "./stored-errors.ts";

export interface Try {
  readonly call: Call;
  readonly scope: TryScope;
  /** Set when its function is called. */
  startedAt?: number;
  /** Runs while the end of the job waits for it. */
  cutOff?: Timer | undefined;
}

/** What tries need from their run. */
export interface TryOwner {
  readonly link: JournalLink;
  readonly replay: Replay;
  readonly changes: DataChanges;
  readonly isRecording: boolean;
  /** See `Endings.hasPassed`. */
  isPassed(one: Try): boolean;
  /** The next try of the outer step asks for these names again. */
  freeNames(names: readonly string[]): void;
  /** The step has ended without a record. */
  unrecorded(call: Call, result: TryResult): void;
  tryEnded(): void;
}

const NO_CALLS: ReadonlySet<Call> = new Set();

export class StepTries {
  /** In a job with an undo, a try stays here after its time limit, because it may still return. */
  readonly running: Set<Try> = new Set();
  /** The tries that wait for the record of their start, by name. */
  #starting: Map<string, Try> | undefined;
  readonly #attempt: AttemptControl;
  readonly #owner: TryOwner;

  constructor(attempt: AttemptControl, owner: TryOwner) {
    this.#attempt = attempt;
    this.#owner = owner;
  }

  /** The calls that the end of a running try will settle. */
  get calls(): ReadonlySet<Call> {
    if (this.running.size === 0) return NO_CALLS;
    return new Set([...this.running].filter(({ scope }) => scope.timeout === undefined).map(({ call }) => call));
  }

  begin(call: Call): void {
    const { name, step } = call;
    const one = { call, scope: newTryScope(this.#attempt, name) };
    this.running.add(one);
    if (step!.isCommand) return this.#send(one);
    if (step!.undo === undefined || this.#owner.replay.hasStarted(name)) return this.#start(one, false);
    (this.#starting ??= new Map()).set(name, one);
    this.#owner.link.write({ name, kind: "undo", state: "started", undo: step!.undo.retries });
  }

  startRecorded(name: string): void {
    this.#attempt.owner.connection.scheduler.take(() => {
      const one = this.#starting?.get(name);
      if (one === undefined || !this.#attempt.isLive) return;
      this.#starting!.delete(name);
      this.#start(one, true);
    });
  }

  /** Call when the owner's `isPassed` may have changed. */
  reviewLimits(): void {
    for (const one of this.running) this.#reviewLimit(one);
  }

  /** Gives up the tries whose functions have not been called yet. */
  cancelStarts(): void {
    if (this.#starting === undefined) return;
    const tries = [...this.#starting.values()];
    this.#starting.clear();
    for (const one of tries) {
      this.running.delete(one);
      this.#attempt.stragglers.delete(one.scope);
      this.#owner.link.write({ name: one.call.name, kind: "undo", state: "void" });
    }
  }

  /** None of the handler's code runs, so there are no changes to note. The link bounds the wait. */
  #send(one: Try): void {
    const { call, scope } = one;
    const { name, step } = call;
    const { link } = this.#owner;
    one.startedAt = this.#now();
    // An earlier try's refusal must not stand in for the reply.
    delete call.own;
    const fields = { name, undo: step!.undo?.retries, ...(isNested(call) && this.#nesting(call, 0)) };
    const run = (): Promise<void> => {
      const command = new PendingCommand(this.#attempt, step!.run() as EncodedCommand);
      link.call(fields, command);
      return command.recorded;
    };
    const ended = (result: TryResult): void => {
      this.running.delete(one);
      if ("error" in result) this.#record(one, result);
      else if (!this.#owner.isRecording) this.#owner.unrecorded(call, result);
      this.#owner.tryEnded();
    };
    runTry(scope, call.scopes, { name, run }, () => {}, ended);
  }

  #start(one: Try, ownsStart: boolean): void {
    const earlier = this.#attempt.stragglers.ended((step) => step === one.call.name);
    if (earlier === undefined) return this.#run(one, ownsStart);
    void earlier.then(() =>
      this.#attempt.isLive && this.#owner.isRecording ? this.#run(one, ownsStart) : this.#drop(one),
    );
  }

  #run(one: Try, ownsStart: boolean): void {
    const { call, scope } = one;
    const { name, context } = call;
    const { run, timeLimitMs } = call.step!;
    one.startedAt = this.#now();
    this.#reviewLimit(one);
    this.#owner.changes.notes.began(name, isNested(call));
    const onTimeout = (error: Error): void => {
      if (this.#owner.isPassed(one) && !hasLost(call) && !this.#isRetried(one, error)) this.#attempt.warn(error);
      this.#timedOut(one, error);
    };
    runTry(scope, call.scopes, { name, run, timeLimitMs, context }, onTimeout, (result) =>
      this.#ended(one, ownsStart, result),
    );
  }

  /**
   * Without `ownsStart`, an earlier try may have had its effect, and the failure of this one does not disprove that.
   */
  #ended(one: Try, ownsStart: boolean, result: TryResult): void {
    const { call, scope } = one;
    const { name } = call;
    const { link, changes } = this.#owner;
    changes.notes.ended(name);
    one.cutOff?.cancel();
    this.running.delete(one);
    if (scope.timeout === undefined) {
      // A request that fails or is aborted may still have reached its service. Only the handler can rule that out.
      const hadNoEffect = "error" in result && originalOf(result.error) instanceof PermanentError;
      if (ownsStart && hadNoEffect && this.#attempt.isLive) link.write({ name, kind: "undo", state: "void" });
      this.#record(one, result);
    } else if (call.step!.undo !== undefined && "value" in result && !call.step!.isStream) {
      this.#attempt.warn(returnedLate(name));
      this.#recordEffect(name, result.value);
    }
    this.#owner.tryEnded();
  }

  #timedOut(one: Try, error: Error): void {
    if (!this.#owner.replay.hasUndo) this.running.delete(one);
    this.#record(one, { error });
    this.#owner.tryEnded();
  }

  /** A step's own limit takes the place of this one, unless the step has surely lost a race. */
  #reviewLimit(one: Try): void {
    const { call, scope, startedAt } = one;
    if (startedAt === undefined || scope.timeout !== undefined || call.step!.isCommand) return;
    if (this.#owner.isPassed(one) && (call.step!.timeLimitMs === undefined || hasLost(call)))
      one.cutOff ??= this.#attempt.owner.connection.timers.setTimer(
        TIMEOUTS.stragglerMs,
        () => this.#cutOff(one),
        true,
      );
    else {
      one.cutOff?.cancel();
      one.cutOff = undefined;
    }
  }

  #cutOff(one: Try): void {
    const { call, scope } = one;
    if (scope.timeout !== undefined) return;
    const error = (scope.timeout = cutOff(call.name, TIMEOUTS.stragglerMs));
    if (!hasLost(call) && this.#isRetried(one, error)) {
      this.#attempt.stragglers.add(scope, call.name);
      return this.#timedOut(one, error);
    }
    // A replay would give a recorded failure to a handler that has gone on without it.
    this.running.delete(one);
    this.#attempt.warn(error);
    this.#owner.unrecorded(call, { error: harmless(error) });
    this.#owner.tryEnded();
  }

  #isRetried({ call }: Try, error: Error): boolean {
    return isRetried(error, call.step!, this.#owner.replay.entry(call.name)?.retries ?? 0);
  }

  /** For a try that counts as failed although its function has returned. Its undo needs the result. */
  #recordEffect(name: string, value: unknown): void {
    const { fields, bytes } = succeededTry(value, this.#attempt);
    if (fields.fault === undefined && this.#owner.isRecording)
      this.#owner.link.write({ name, kind: "undo", state: "due", ...fields }, bytes);
  }

  #drop(one: Try): void {
    this.running.delete(one);
    this.#attempt.stragglers.delete(one.scope);
    this.#owner.unrecorded(one.call, { value: undefined });
    this.#owner.tryEnded();
  }

  #record({ call, scope, startedAt }: Try, result: TryResult): void {
    const { name } = call;
    const owner = this.#owner;
    const hasThrown = "error" in result;
    const { fields, bytes, values }: Ending = hasThrown
      ? failedTry(result.error, call.step!, owner.replay.entry(name)?.retries ?? 0, this.#attempt)
      : call.step!.isStream
        ? (result.value as Ending)
        : succeededTry(result.value, this.#attempt);
    call.own = { value: values ?? fields.value, fault: fields.fault, thrown: hasThrown ? result.error : undefined };
    const willRetry = fields.waitMs !== undefined;
    if (willRetry) owner.freeNames(scope.nestedNames);
    // The outer step decides what the failure of an inner one means. A try that an abort has cut short runs again.
    const isIgnored = hasThrown && ((isNested(call) && !willRetry) || !this.#attempt.isLive);
    if (isIgnored || !owner.isRecording)
      return owner.unrecorded(call, hasThrown ? { error: unrecordedError(result.error, this.#attempt) } : result);
    const ms = Math.round(this.#now() - startedAt!);
    // The handler may catch the error. A step that polls would fill the journal, so its notes wait until it is caught.
    const mayBeFinal = !hasThrown || !(willRetry || result.error instanceof RetryAfter);
    if (mayBeFinal) owner.changes.notes.finished(name);
    owner.changes.notes.writeDue(owner.link);
    const record = { name, kind: "step" as const, ms, ...fields };
    if (!isNested(call) && !call.step!.isOptional) return owner.link.write(record, bytes);
    const nesting = this.#nesting(call, bytes);
    owner.link.write({ ...record, ...nesting }, bytes + 3 * (nesting.outer?.length ?? 0));
  }

  #nesting(call: Call, bytes: number): { readonly isNested: true; readonly outer?: string } {
    const { owner } = this.#attempt;
    const outer = this.#owner.replay.hasUndo ? call.scopes.find(isTry)?.name : undefined;
    // With a small `maxBodyBytes`, a large result may leave no space for the name, so we then leave the name out.
    const fits = outer !== undefined && bytes + 3 * outer.length <= owner.connection.batchBytes;
    return { isNested: true, ...(fits && { outer }) };
  }

  #now(): number {
    return this.#attempt.owner.connection.timers.now();
  }
}

export function newTryScope(attempt: AttemptControl, name: string): TryScope {
  return { order: nextOrder(), isOpen: true, attempt, name, nestedNames: [], steps: [], writes: new UnsentWrites() };
}

/**
 * Calls `onEnd` in a later microtask, when the function has ended, which can be long after `onTimeout`. An `async`
 * function and its caller would make four promises for each step instead of one.
 */
export function runTry(
  scope: TryScope,
  outer: readonly Scope[],
  { name, run, timeLimitMs, context }: Pick<Step, "run" | "timeLimitMs"> & Pick<Call, "name" | "context">,
  onTimeout: (error: Error) => void,
  onEnd: (result: TryResult) => void,
): void {
  const limit = timeLimitMs === undefined ? undefined : limitTry(scope, name, timeLimitMs, onTimeout);
  const end = (result: TryResult): void => {
    limit?.release();
    scope.isOpen = false;
    scope.attempt.stragglers.delete(scope);
    onEnd(result);
  };
  const threw = (error: unknown): void => end({ error });
  const returned = (value: unknown): void => {
    if (scope.steps.length === 0) endAfterWrites(value);
    else Promise.all(scope.steps.filter(({ isUsed }) => !isUsed)).then(() => endAfterWrites(value), threw);
  };
  const endAfterWrites = (value: unknown): void => {
    const sent = scope.writes.sent(scope.attempt.owner.connection);
    if (sent === undefined) return end({ value });
    // The function has kept its limit, and each write has its own.
    limit?.release();
    void sent.then(() => end({ value }));
  };
  try {
    // Released callbacks may have optional parameters, so only one with a time limit gets an argument.
    const call = limit === undefined ? run : () => run({ signal: limit.signal });
    const value = context ? context(() => inScope(scope, call, outer)) : inScope(scope, call, outer);
    if (typeof (value as PromiseLike<unknown> | undefined)?.then === "function")
      Promise.resolve(value).then(returned, threw);
    else void MICROTASK.then(() => returned(value));
  } catch (error) {
    scope.isOpen = false;
    void MICROTASK.then(() => threw(error));
  }
}

function limitTry(
  scope: TryScope,
  name: string,
  timeLimitMs: number,
  onTimeout: (error: Error) => void,
): { readonly signal: AbortSignal; readonly release: () => void } {
  const { job, owner } = scope.attempt;
  const controller = checkedController(() => {
    if (scope.isOpen && job.signal.aborted) abort();
  });
  const abort = (): void => controller.abort(job.signal.reason);
  const release = (): void => {
    timer.cancel();
    offAbort(job.signal, abort);
  };
  const timeOut = (): void => {
    if (scope.timeout !== undefined) return;
    const message = `step ${JSON.stringify(name)} exceeded its time limit of ${timeLimitMs} ms`;
    scope.timeout = new ViewstampError("Timeout", message, { outcomeUnknown: true, data: { name, timeLimitMs } });
    release();
    scope.attempt.stragglers.add(scope, name);
    controller.abort(scope.timeout);
    onTimeout(scope.timeout);
  };
  const timer = owner.connection.timers.setTimer(timeLimitMs, timeOut, true);
  if (job.signal.aborted) abort();
  else onAbort(job.signal, abort);
  return { signal: controller.signal, release };
}
