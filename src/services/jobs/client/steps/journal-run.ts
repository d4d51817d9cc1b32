/**
 * One run of a handler over its job's journal (docs/internals/jobs.md#the-journal): which calls it admits, and how it
 * ends. Calls settle in the journal's order, each in a task of its own.
 * @module
 */

import type { Timer } from "../../../../kernel/protocol/environment.ts";
import { currentContext, type Scope } from "../../../common/scopes.ts";
import type { RecordInput } from "../../machine/journal/calls.ts";
import { callOf } from "../../machine/journal/notes.ts";
import { MAX_AWAITED_NAMES, MAX_CALLS, MAX_TIME_LIMIT_MS } from "../../machine/limits.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import { type AttemptControl, fenced, never } from "../attempt-control.ts";
import { copyOf } from "../contents.ts";
import { incurable } from "../failures.ts";
import { harmless } from "../stray-rejections.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { isLarge } from "../values.ts";
import { AwaitedChildren } from "./awaited-children.ts";
import { DataChanges } from "./changes/data-changes.ts";
import {
  type Call,
  Delivery,
  hasLost,
  isNested,
  isOpen,
  isTry,
  releaseLocks,
  scopesOf,
  type TryResult,
} from "./delivery.ts";
import { Endings } from "./endings.ts";
import { JournalLink, type JournalReader } from "./journal-link.ts";
import { insideLock, insideStep, nestedUndo, otherKind, tooManyCalls, undoInsideLock, usedTwice } from "./misuses.ts";
import { type Move, nextMove } from "./next-move.ts";
import { wasPassed } from "./rehearsal.ts";
import { type Entry, Replay } from "./replay.ts";
import { Run, type StepRun } from "./run.ts";
import type { Step, Undo } from "./step-records.ts";
import { StepTries, type Try, type TryOwner } from "./step-tries.ts";
import { withStreamsRead } from "./streamed-results.ts";

type Phase =
  /** After the handler has `returned`, only its steps go on. */
  | { readonly type: "running" | "returned" | "done" | "ended" }
  /**
   * No further call begins. The callbacks follow when the running steps are recorded, or have had `waitMs`. A run that
   * is `leaving` ends for a reason that the handler has not seen, so its new calls reject only then.
   */
  | { readonly type: "ending" | "leaving"; readonly callbacks: (() => void)[]; readonly waitMs: number }
  /** Whatever the handler may be busy with began at `since`. */
  | { readonly type: "suspended"; readonly since: number; readonly hadMinIdle: boolean; hasResumed: boolean };

export class JournalRun extends Run implements StepRun, JournalReader, TryOwner {
  override readonly link: JournalLink;
  override readonly replay: Replay;
  readonly changes: DataChanges;
  readonly #attempt: AttemptControl;
  readonly #delivery: Delivery;
  readonly #tries: StepTries;
  readonly #usedNames: Set<string> = new Set();
  readonly #endings: Endings;
  readonly #startedAt: number;
  #phase: Phase = { type: "running" };
  /** How many commits and rehearsals are under way. */
  #busy = 0;
  /** For rehearsals, which only a job with a forgotten step has: its data before the handler could change it. */
  #original: { readonly data: unknown } | undefined;
  /** When the handler last made a call or had one settled. */
  #activeAt: number;
  #replayMs: number | undefined;
  #awaitedChildren: AwaitedChildren | undefined;
  #hasBranched = false;
  #isTurnPlanned = false;
  /** Plans the next turn or, while the handler outlives its attempt, the rejection of its open waits. */
  #timer: Timer | undefined;

  constructor(attempt: AttemptControl) {
    super();
    const { steps, journal } = attempt.taken;
    this.#attempt = attempt;
    this.#startedAt = this.#activeAt = this.#now();
    this.replay = new Replay(steps, journal?.length);
    this.changes = new DataChanges(attempt, this.replay);
    this.#delivery = new Delivery(this.replay, attempt.owner.errorClasses, this.changes);
    this.#tries = new StepTries(attempt, this);
    this.#endings = new Endings(this.#delivery.pending, this.#tries.running);
    this.link = new JournalLink(attempt, this);
    if (journal !== undefined) this.link.accept(journal);
  }

  override load(): Promise<void> | undefined {
    return withStreamsRead(this.#attempt, this.replay.records, this.link.sending);
  }

  override get hasRunningSteps(): boolean {
    return this.#tries.running.size > 0;
  }

  get isRecording(): boolean {
    return this.#attempt.holdsJob && this.#isUnderWay;
  }

  get isReplaying(): boolean {
    return this.replay.isReplaying && !scopesOf(this.#attempt).some(isTry);
  }

  has(name: string): boolean {
    return this.replay.entry(name) !== undefined;
  }

  hasPassed(version: string): boolean | Promise<boolean> {
    if (this.replay.callsLeftOut.length === 0) return false;
    if (this.replay.reruns.length === 0) return true;
    return this.#busyWith(() => wasPassed(version, this.replay, this.#original?.data, this.#attempt));
  }

  step(name: string, step: Step): Promise<unknown> {
    return this.#ask(name, "step", step, step.undo, (call) => this.#beginTry(call));
  }

  wait(record: RecordInput, bytes?: number, undo?: Undo): Promise<unknown> {
    return this.#ask(record.name, record.kind, undefined, undo, () => this.link.write(record, bytes));
  }

  async commit<Result>(send: () => Promise<Result>): Promise<Result> {
    const { owner, taken, stragglers, locks } = this.#attempt;
    const scopes = scopesOf(this.#attempt);
    if (!this.#admits(scopes)) return never();
    if (!scopes.some(isTry) && !this.#mayGoOn()) {
      await new Promise<void>((resolve) => this.stop(resolve));
      throw this.#fenced();
    }
    return this.#busyWith(async () => {
      const sent = [locks, ...scopes.filter(isTry)].flatMap(({ writes }) => writes.sent(owner.connection) ?? []);
      const steps = this.#stepsEnded(scopes);
      if (steps !== undefined) await steps;
      if (sent.length > 0) await Promise.all(sent);
      // The commit frees the job's key.
      const late = stragglers.ended(() => taken.key !== undefined);
      if (late !== undefined) await late;
      if (this.link.sending !== undefined) await this.link.sending;
      // Children in the job's own queue may need this handler's concurrency slot, so we wait only for other queues.
      if (this.link.lacksQuota && !this.link.lacksQuotaIn(owner.queue)) await this.link.awaitQuota();
      if (!this.#attempt.isLive || !this.#isGoingOn) throw this.#fenced();
      if (!this.link.lacksQuota) return send();
      this.suspendForQuota();
      return never();
    });
  }

  override finish(result: unknown): Promise<void> | undefined {
    if (this.#phase.type === "leaving") return new Promise((resolve) => this.stop(resolve));
    if (this.#phase.type !== "running") return undefined;
    const { check } = this.changes;
    const lack = check?.verify();
    if (lack !== undefined) throw lack;
    // Once the run has ended, such a field in the result would no longer throw.
    if (check?.hasRefusedFields) copyOf(result);
    this.#phase = { type: "returned" };
    return this.#stepsEnded([]);
  }

  override timedOut(): void {
    for (const { scope } of this.#tries.running)
      if (scope.timeout === undefined) this.#attempt.stragglers.add(scope, scope.name);
  }

  override awaits(step: string): boolean {
    return this.#delivery.pending.has(step);
  }

  override suspendForQuota(): void {
    this.#phase = { type: "suspended", since: this.#now(), hadMinIdle: false, hasResumed: true };
    releaseLocks(scopesOf(this.#attempt));
    this.#attempt.locks.release();
    this.#attempt.suspend({ type: "suspend", seen: this.link.received, isUnsure: false, lacksRoom: true });
  }

  received(record: JournalRecord): void {
    const own = this.#delivery.pending.get(record.name)?.own;
    this.replay.add(
      own !== undefined && record.value !== own.value && record.fault === own.fault && !isLarge(own.value)
        ? { ...record, value: own.value }
        : record,
    );
    if (this.replay.length <= (this.#attempt.taken.journal?.length ?? 0)) this.#inherit(record);
    if (record.state === "started" && this.hasRunningSteps) this.#tries.startRecorded(callOf(record));
  }

  refused(name: string, error: unknown): void {
    this.#delivery.reject(name, error);
    this.replay.noticed();
    this.#moved();
  }

  changed(): void {
    if (this.#isTurnPlanned) return;
    this.#isTurnPlanned = true;
    this.#attempt.owner.connection.scheduler.take(() => {
      this.#isTurnPlanned = false;
      this.#turn();
    });
  }

  isPassed(one: Try): boolean {
    return this.#endings.hasPassed(one);
  }

  freeNames(names: readonly string[]): void {
    for (const name of names) this.#usedNames.delete(name);
  }

  unrecorded(call: Call, result: TryResult): void {
    const { type } = this.#phase;
    if (type === "suspended") return releaseLocks(call.scopes);
    if ("error" in result && !this.#attempt.isLive && type !== "done") harmless(result.error);
    this.refused(call.name, "error" in result ? result.error : this.#fenced());
  }

  tryEnded(): void {
    // A try that has just timed out gets the full time of a straggler.
    if (this.#isGoingOn && this.#mustAwaitSteps) this.#activeAt = this.#now();
    if (!this.#isUnderWay && this.#timer !== undefined && !this.hasRunningSteps) this.#startWindDown();
    else if (this.link.sending === undefined) this.changed();
  }

  override handlerEnded(): void {
    if (!this.#isUnderWay) this.#stopTimer();
    this.#resume();
  }

  override succeed(): void {
    if (!this.#isGoingOn) return;
    this.#end(this.#attempt.isHandlerRunning, "done");
  }

  override stop(callback: () => void): void {
    if (this.#isGoingOn) this.#beginEnd("ending", TIMEOUTS.stragglerMs, []);
    if (!("callbacks" in this.#phase)) return callback();
    this.#phase.callbacks.push(callback);
    this.#turn();
  }

  override stopWaiting(): boolean {
    const { taken, timeLimitMs } = this.#attempt;
    if ("callbacks" in this.#phase) {
      if (!this.#mustAwaitSteps) this.#end(false);
      return true;
    }
    if (!this.#isGoingOn || this.link.sending !== undefined || this.replay.hasReady) return false;
    if (this.#settleEndings(false)) return true;
    // The previous run has shown that the handler is busy at this point for longer than the limit.
    if ((taken.patienceMs ?? 0) >= 2 * timeLimitMs && !this.replay.hasNewCalls) return false;
    const move = this.#nextMove(Infinity);
    if (move.type !== "suspend") return false;
    if (this.#mustAwaitSteps) this.#attempt.restartTimeLimit();
    else this.#suspend(move, this.#startedAt);
    return true;
  }

  override abort(): void {
    this.#end(this.#attempt.isHandlerRunning);
  }

  #inherit(record: JournalRecord): void {
    this.changes.inherit(record);
    if (record.kind === "history") this.#original ??= { data: copyOf(this.#attempt.job.data) };
  }

  #beginEnd(type: "ending" | "leaving", waitMs: number, callbacks: (() => void)[]): void {
    this.#phase = { type, callbacks, waitMs };
    this.#activeAt = this.#now();
    this.#tries.cancelStarts();
    if (type === "leaving") return this.changed();
    this.#endings.release();
    this.#tries.reviewLimits();
  }

  /** Call before the handler does anything new. A replay that lacks a change must not. */
  #mayGoOn(): boolean {
    const lack = this.#isGoingOn ? this.changes.check?.verify() : undefined;
    if (lack !== undefined) this.#beginEnd("leaving", TIMEOUTS.stragglerMs, [() => this.#attempt.abandon(lack)]);
    return this.#isGoingOn;
  }

  #beginTry(call: Call): void {
    if (isNested(call) || !this.#attempt.owner.isHandingBack || !this.#maySuspend) this.#tries.begin(call);
    // The end of the grace period bounds the wait.
    else this.#beginEnd("leaving", MAX_TIME_LIMIT_MS, [() => this.#attempt.handBack()]);
  }

  /** Whether another run could go on from here. It would not have the handler's locks. */
  get #maySuspend(): boolean {
    if (this.#busy > 0 || this.#attempt.locks.isAnyHeld) return false;
    const isLock = (scope: Scope): boolean => scope.isOpen && !isTry(scope);
    return ![...this.#delivery.pending.values()].some((call) => !isNested(call) && call.scopes.some(isLock));
  }

  /** With `openTest({ replay: true })`, the handler gets a step's result from a replay wherever one is possible. */
  get #mustReplay(): boolean {
    const { owner, stragglers } = this.#attempt;
    if (!owner.connection.replaysSteps || this.#phase.type !== "running" || !this.replay.isNewStepNext) return false;
    const isAtRest = !this.hasRunningSteps && stragglers.ended(() => true) === undefined;
    return isAtRest && !owner.isClosing && this.#attempt.isLive && this.#maySuspend;
  }

  /** The waits reject if the handler or a lock's callback would otherwise hang on them. */
  #end(isHandlerRunning: boolean, type: "ended" | "done" = "ended"): void {
    const phase = this.#phase;
    this.link.stopTimer();
    if (!this.#isUnderWay) return;
    this.#stopTimer();
    this.#phase = { type };
    this.changes.check?.end();
    this.#awaitedChildren?.close();
    this.#tries.cancelStarts();
    const trying = this.#tries.calls;
    for (const call of this.#delivery.pending.values()) {
      const isNeeded = call.step !== undefined || call.scopes.some(isOpen);
      if (isNeeded && !trying.has(call)) call.reject(this.#fenced());
    }
    if (isHandlerRunning) this.#startWindDown();
    this.#endings.release();
    this.#tries.reviewLimits();
    if ("callbacks" in phase) for (const callback of phase.callbacks) callback();
  }

  /** A step that is given up at a time limit could take effect after the undos. */
  get #mustAwaitSteps(): boolean {
    return this.replay.hasUndo && this.hasRunningSteps;
  }

  get #isGoingOn(): boolean {
    return this.#phase.type === "running" || this.#phase.type === "returned";
  }

  get #isUnderWay(): boolean {
    return this.#isGoingOn || "callbacks" in this.#phase;
  }

  /** A branch that outlives a done job loses its work, which must not pass in silence. */
  #fenced(): Error {
    const error = fenced(this.#attempt);
    return this.#phase.type === "done" || (this.#phase.type === "returned" && this.#attempt.isLive)
      ? error
      : harmless(error);
  }

  /** The application may exit at any unhandled rejection, so the handler first gets time to end without one. */
  #startWindDown(): void {
    this.#stopTimer();
    const waits = [...this.#delivery.pending.values()].filter(({ step }) => step === undefined);
    if (waits.length === 0) return;
    const reject = (): void => {
      for (const wait of waits) wait.reject(this.#fenced());
    };
    const ms = this.hasRunningSteps ? TIMEOUTS.stragglerMs : TIMEOUTS.windDownMs;
    this.#timer = this.#attempt.owner.connection.timers.setTimer(ms, reject, this.hasRunningSteps);
  }

  #stopTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The run does not suspend meanwhile. */
  async #busyWith<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#busy++;
    try {
      return await work();
    } finally {
      this.#busy--;
      this.#moved();
    }
  }

  #stepsEnded(scopes: readonly Scope[]): Promise<void> | undefined {
    const ended = this.#endings.add(scopes);
    if (ended === undefined) return undefined;
    this.#tries.reviewLimits();
    this.#moved();
    return ended;
  }

  #settleEndings(waitsForLosers: boolean): boolean {
    const hasSettled = this.#endings.settle(waitsForLosers);
    if (hasSettled) this.#tries.reviewLimits();
    return hasSettled;
  }

  #ask(
    name: string,
    kind: Call["kind"],
    step: Step | undefined,
    undo: Undo | undefined,
    begin: (call: Call) => void,
  ): Promise<unknown> {
    const scopes = scopesOf(this.#attempt);
    if (!this.#admits(scopes)) return never();
    const { pending } = this.#delivery;
    const outer = scopes.filter(isTry);
    const record = this.replay.entry(name)?.record;
    // Inside a step, the first use may have been a failure that the step's next try does not meet.
    if (this.#usedNames.has(name)) throw outer.length > 0 ? usedTwice(name) : incurable(usedTwice(name));
    if (outer.length > 0 && kind !== "step") throw incurable(insideStep(name));
    if (outer.length > 0 && undo !== undefined) throw incurable(nestedUndo(name));
    if (step?.undo !== undefined && scopes.length > outer.length) throw incurable(undoInsideLock(name));
    // A job that has recorded the step can still end done.
    if (step?.undo !== undefined && record === undefined && this.#attempt.locks.isAnyHeld)
      throw incurable(undoInsideLock(name));
    if (this.#usedNames.size >= MAX_CALLS) throw incurable(tooManyCalls(name));
    if ((record?.state === "open" || record?.state === "due") && record.kind !== kind) throw otherKind(record, kind);
    this.#usedNames.add(name);
    for (const { nestedNames } of outer) nestedNames.push(name);
    // An earlier try of the outer step has left this one running, so we share its promise.
    if (pending.has(name)) return pending.get(name)!.promise;
    this.#hasBranched ||= pending.size > 0 && outer.length === 0;
    const call = this.#delivery.open(name, kind, scopes, step);
    const mayBeginLater = record === undefined ? undo !== undefined || step?.attempts !== 1 : !hasEnded(record);
    if (step !== undefined && mayBeginLater) call.context = currentContext();
    if (step !== undefined) outer.at(-1)?.steps.push(call.promise);
    call.promise.onAwait = () => this.#awaited(call);
    this.#activeAt = this.#now();
    if (undo !== undefined) this.#declare(name, undo, record);
    this.changes.notes.writeDue(this.link);
    if (record !== undefined) this.changed();
    else if (outer.length > 0 || this.#mayGoOn()) begin(call);
    return call.promise;
  }

  /** A deploy may have given an undo to a call that has already taken effect. */
  #declare(name: string, { retries }: Undo, record: JournalRecord | undefined): void {
    this.replay.hasUndo = true;
    const hasEffect = record?.state === "done" || (record?.kind === "child" && record.state === "open");
    if (hasEffect && !this.replay.hasStarted(name))
      this.link.write({ name, kind: "undo", state: "started", undo: retries });
  }

  #awaited(call: Call): void {
    if (!this.#delivery.pending.has(call.name)) return;
    if (call.step !== undefined) {
      if (this.#endings.isAwaited) this.#tries.reviewLimits();
      return;
    }
    const step = call.kind === "child" && this.#isUnderWay ? scopesOf(this.#attempt).findLast(isTry) : undefined;
    if (step !== undefined) (this.#awaitedChildren ??= new AwaitedChildren(this.#attempt, this.replay)).add(call, step);
    const locks = scopesOf(this.#attempt).filter((scope) => !isTry(scope) && !call.scopes.includes(scope));
    call.scopes.push(...locks);
    if (this.#phase.type === "suspended" && locks.length > 0) this.#admits(locks);
    // The wait may have been unused or have lost a race, and so have been no reason to suspend until now.
    else if (this.link.sending === undefined) this.changed();
  }

  /**
   * False if the run is suspended.
   * @throws {ViewstampError} `Fenced`; `Timeout` inside a try that has exceeded its limit
   */
  #admits(scopes: readonly Scope[]): boolean {
    const outer = scopes.filter(isTry);
    if (this.#phase.type === "suspended") {
      releaseLocks(scopes);
      if (outer.length === 0) this.#resume();
      return false;
    }
    for (const { timeout } of outer) if (timeout !== undefined) throw timeout;
    const { type } = this.#phase;
    const mayAsk =
      outer.length > 0 ? this.isRecording : this.#attempt.isLive && (type === "running" || type === "leaving");
    if (!mayAsk) throw this.#fenced();
    if (outer.length === 0) this.replay.passFailures();
    return true;
  }

  /** Settles one call, or finds out what the run is waiting for. The handler's microtasks have all run by now. */
  #turn(): void {
    if (!this.#isUnderWay) return;
    const phase = this.#phase;
    this.#stopTimer();
    const gapMs = phase.type === "running" ? this.#delivery.gapMs(this.#attempt.timeLimitMs) : 0;
    if (phase.type !== "ending") this.changes.notes.writeDue(this.link);
    if (this.#mustReplay) return this.#suspendForReplay();
    if (this.replay.hasReady && gapMs === 0) return this.#deliver(this.replay.takeNext()!);
    this.#replayMs ??= this.#now() - this.#startedAt;
    if (this.link.sending !== undefined) return;
    const idleMs = this.#now() - this.#activeAt;
    if ("callbacks" in phase) {
      if (this.hasRunningSteps && idleMs < phase.waitMs) this.#turnAfter(phase.waitMs - idleMs, true);
      else this.abort();
    } else if (gapMs > 0 && this.replay.hasReady) this.#awaitGap(gapMs, idleMs);
    else if (this.#settleEndings(true)) this.changed();
    else if (gapMs > 0) this.#awaitGap(gapMs, idleMs);
    else {
      const move = this.#nextMove(idleMs);
      if (move.type === "wait") this.#turnAfter(move.ms, move.isForStep);
      else if (move.type === "suspend") this.#suspend(move, this.#activeAt);
    }
    if (this.#isUnderWay) this.link.startTimer();
  }

  #awaitGap(gapMs: number, idleMs: number): void {
    if (this.#delivery.pending.size <= this.#tries.calls.size) return;
    if (idleMs < gapMs) return this.#turnAfter(gapMs - idleMs, false);
    this.#delivery.passedGapMs = gapMs;
    this.changed();
  }

  #turnAfter(ms: number, isBackground: boolean): void {
    this.#timer = this.#attempt.owner.connection.timers.setTimer(ms, () => this.changed(), isBackground);
  }

  #deliver(entry: Entry): void {
    const call = this.#delivery.pending.get(entry.record.name)!;
    const isRunning = this.#isGoingOn;
    if (entry.record.state === "due") {
      // The job does not wait for the further tries of a step that has lost a race.
      const isNeeded = !(this.#phase.type === "returned" && hasLost(call));
      if (isNested(call) || (isNeeded && this.#mayGoOn())) this.#beginTry(call);
      if (isRunning && this.#mustAwaitSteps) this.#activeAt = this.#now();
      return this.changed();
    }
    // The steps of an aborted handler are recorded only for their undos.
    if (!isRunning && !isNested(call) && !this.#attempt.isLive) return this.changed();
    if (isRunning && !hasLost(call)) {
      this.replay.noticed(entry);
      this.#activeAt = this.#now();
      // The time limit would have begun again if the run had been suspended for this wait.
      if (call.step === undefined && !this.hasRunningSteps) this.#attempt.restartTimeLimit();
    }
    const result = this.#delivery.settle(call, entry);
    if ("error" in result && call.own === undefined)
      this.replay.watchAttempt(this.#attempt.job, this.#attempt.taken.attempt);
    if ("error" in result && call.step !== undefined && !isNested(call)) {
      this.#endings.failed({ call, error: result.error });
      this.changes.notes.finished(call.name);
      this.changed();
    }
    if (this.#delivery.pending.size > 0 || !isRunning || this.#endings.isAwaited) this.changed();
  }

  get #isUnsure(): boolean {
    return this.#hasBranched && this.replay.hasNoticedSinceLastWait;
  }

  get #minIdleMs(): number | undefined {
    const { patienceMs, hasBacklog } = this.#attempt.taken;
    if (patienceMs === undefined || (this.replay.hasNewCalls && !this.#isUnsure)) return undefined;
    return Math.max(patienceMs, hasBacklog ? TIMEOUTS.minIdleInBacklogMs : TIMEOUTS.minIdleMs);
  }

  #nextMove(idleMs: number): Move {
    if (this.#busy > 0) return { type: "goOn" };
    const pending = [...this.#delivery.pending.values()];
    const hasReturned = this.#phase.type === "returned";
    return nextMove({
      // A handler that has returned awaits only its steps.
      pending: hasReturned ? pending.filter(({ step }) => step !== undefined) : pending,
      holdsLock: !hasReturned && this.#attempt.locks.isAnyHeld,
      trying: this.#tries.calls,
      hasRunningSteps: this.hasRunningSteps,
      idleMs,
      isUnsure: this.#isUnsure,
      minIdleMs: this.#minIdleMs,
      records: this.link.received,
      replayMs: this.#replayMs ?? 0,
    });
  }

  #suspend({ awaited, enclosed }: Move & { readonly type: "suspend" }, since: number): void {
    const hadMinIdle = this.#minIdleMs !== undefined;
    this.#stopTimer();
    this.link.stopTimer();
    this.#phase = { type: "suspended", since, hadMinIdle, hasResumed: enclosed.length > 0 };
    for (const { scopes } of enclosed) releaseLocks(scopes);
    if (enclosed[0] !== undefined) {
      this.#attempt.locks.release();
      return this.#attempt.abandon(insideLock(enclosed[0].name));
    }
    const [awaits, ...others] = awaited.filter(({ kind }) => kind === "wait").map(({ name }) => name);
    this.#attempt.suspend(
      {
        type: "suspend",
        seen: this.link.received,
        awaits,
        ...(others.length > 0 && { alsoAwaits: others.length > MAX_AWAITED_NAMES ? "all" : others }),
        isUnsure: this.#isUnsure,
        ...(this.link.lacksQuota && { lacksRoom: true }),
      },
      hadMinIdle,
    );
  }

  #suspendForReplay(): void {
    if (this.link.sending !== undefined) return;
    this.link.stopTimer();
    this.#phase = { type: "suspended", since: this.#now(), hadMinIdle: false, hasResumed: true };
    this.#attempt.suspend({ type: "handBack" });
  }

  /** The handler has moved on although the run is suspended. The next run must give it the time that it has needed. */
  #resume(): void {
    const phase = this.#phase;
    if (phase.type !== "suspended" || phase.hasResumed) return;
    phase.hasResumed = true;
    // The job has been woken at this point before, and a handler that merely reacts to its signal would wake it for
    // ever.
    if (phase.hadMinIdle && this.#attempt.job.signal.aborted) return;
    this.#attempt.resume(Math.min(MAX_TIME_LIMIT_MS, 1 + Math.ceil(2 * (this.#now() - phase.since))));
  }

  #moved(): void {
    this.#activeAt = this.#now();
    this.changed();
  }

  #now(): number {
    return this.#attempt.owner.connection.timers.now();
  }
}

const hasEnded = ({ state }: JournalRecord): boolean => state === "done" || state === "failed";
