/**
 * One run of a handler over its job's journal (docs/internals/journal.md). A call settles only once its record has come
 * back from the machine, in the journal's order and in a task of its own, so a first run and a replay look the same.
 * @module
 */
import { currentScopes, inScope, nextOrder, type Scope } from "../../client/scopes.ts";
import type { Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { RecordInput } from "../machine/journal/calls.ts";
import { MAX_CALLS, MAX_TIME_LIMIT_MS } from "../machine/limits.ts";
import type { JournalRecord } from "../machine/workers/reports.ts";
import { type AttemptControl, fenced, insideStep, never, usedTwice } from "./attempt-control.ts";
import { PermanentError } from "./failures.ts";
import { JournalLink, type JournalReader } from "./journal-link.ts";
import { WatchedPromise } from "./races.ts";
import { type Entry, Replay } from "./replay.ts";
import { failedTry, type Step, succeededTry } from "./step-tries.ts";
import { errorOfRecord } from "./stored-errors.ts";
import { revive } from "./values.ts";

/** How long a run that could fail or suspend waits for steps that the handler no longer awaits. */
export const STRAGGLER_MS = 300_000;
/** How long a replay waits for the handler to ask for the next record, before it takes the handler to have changed. */
export const GAP_MS = 500;
/** The same if going on could give a race another winner. */
const RACE_GAP_MS = 30_000;
/** How long a handler has to end, after its attempt and its last step have, before its open waits reject. */
const WIND_DOWN_MS = 1000;
/** How long a run is idle before it suspends, if an earlier run has suspended too soon. */
const PATIENCE_MS = 10_000;
/** A handler that ends this soon after a suspension has merely reacted to its signal. */
const REACTION_MS = 20;
/** A run with this many records waits a moment for its children, because a replay would cost more. */
const LONG_JOURNAL = 64;
const MAX_LINGER_MS = 250;

interface Call {
  readonly name: string;
  readonly kind: JournalRecord["kind"];
  readonly promise: WatchedPromise<unknown>;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** The steps and locks of this run inside which the call was made, and the locks inside which a wait is awaited. */
  readonly scopes: Scope[];
  readonly step: Step | undefined;
  /** How the step's last try in this run ended. The machine does not send that back. */
  own?: { readonly value: unknown } | { readonly error: unknown };
}

/** The scope of one try of a step. */
interface TryScope extends Scope {
  readonly run: JournalRun;
  readonly nestedNames: string[];
}

type Phase =
  | { readonly type: "running" | "ended" }
  /** The handler has thrown, and its running steps may still end. */
  | { readonly type: "failing"; readonly report: () => void }
  | { readonly type: "suspended"; readonly at: number; readonly isUnsure: boolean; hasResumed: boolean };

export class JournalRun implements JournalReader {
  readonly link: JournalLink;
  readonly replay: Replay;
  readonly #attempt: AttemptControl;
  readonly #usedNames: Set<string> = new Set();
  /** The calls that have not settled. */
  readonly #pending: Map<string, Call> = new Map();
  /** The steps whose functions are running. */
  readonly #trying: Set<Call> = new Set();
  readonly #startedAt: number;
  #phase: Phase = { type: "running" };
  #commits = 0;
  /** The index of the last record whose call has settled, if the handler could notice that. */
  #lastSettledIndex: number = -Infinity;
  /** When the handler last made a call or had one settled. */
  #activeAt: number;
  #replayMs: number | undefined;
  #hasBranched = false;
  /** The longest wait for a missing call that has timed out. It is not repeated for later gaps. */
  #passedGapMs = 0;
  #hasNewCalls = false;
  #isTurnPlanned = false;
  #timer: Timer | undefined;
  /** Set while the handler outlives its attempt with open waits. */
  #windDown: Timer | undefined;

  constructor(attempt: AttemptControl) {
    const { steps, journal } = attempt.taken;
    this.#attempt = attempt;
    this.#startedAt = this.#activeAt = this.#now();
    this.replay = new Replay(steps);
    this.link = new JournalLink(attempt, this);
    if (journal !== undefined) this.link.accept(journal);
  }

  get hasRunningSteps(): boolean {
    return this.#trying.size > 0;
  }

  step(name: string, step: Step): Promise<unknown> {
    return this.#ask(name, "step", step, (call) => void this.#try(call, step));
  }

  /** A sleep, a wait for a message, or a child. */
  wait(record: RecordInput, bytes?: number): Promise<unknown> {
    return this.#ask(record.name, record.kind, undefined, () => this.link.write(record, bytes));
  }

  async commit<Result>(send: () => Promise<Result>): Promise<Result> {
    if (!this.#admits(this.#scopes())) return never();
    this.#commits++;
    try {
      if (this.link.sending !== undefined) await this.link.sending;
      return await send();
    } finally {
      this.#commits--;
      this.#moved();
    }
  }

  received(record: JournalRecord): void {
    const own = this.#pending.get(record.name)?.own;
    this.replay.add(
      own !== undefined && "value" in own && record.value !== own.value && record.fault !== "full"
        ? { ...record, value: own.value }
        : record,
    );
  }

  refused(name: string, error: unknown): void {
    this.#pending.get(name)?.reject(error);
    this.#pending.delete(name);
    this.#lastSettledIndex = this.link.received - 0.5;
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

  /** The handler has returned, so the branches that it leaves behind start nothing more. */
  returned(): void {
    this.#stopWindDown();
    if (this.#phase.type === "suspended") this.#endedAfterSuspension(this.#phase.at);
    else this.end(false);
  }

  /** The handler has thrown. Calls `report` once the running steps are recorded, or at once if the attempt has ended. */
  threw(report: () => void): void {
    this.#stopWindDown();
    const phase = this.#phase;
    if (phase.type === "suspended" && phase.isUnsure) this.#endedAfterSuspension(phase.at);
    if (phase.type !== "running") return report();
    this.#phase = { type: "failing", report };
    this.#activeAt = this.#now();
    this.#turn();
  }

  /** At the time limit: gives up the steps that the handler no longer awaits, and returns whether that ended the attempt. */
  stopWaiting(): boolean {
    if (this.#phase.type === "failing") this.end(false);
    // A handler that stays busy through its patience has really exceeded the limit.
    else if (this.#attempt.taken.patienceMs !== undefined && !this.#hasNewCalls) return false;
    else if (this.#phase.type === "running" && this.link.sending === undefined && !this.replay.hasReady) {
      this.#activeAt = -Infinity;
      this.#suspendIfIdle();
    }
    return !this.#attempt.isLive;
  }

  /** The attempt is over. Its waits reject if the handler or a lock's callback would otherwise hang on them. */
  end(isHandlerRunning: boolean): void {
    const phase = this.#phase;
    this.#timer?.cancel();
    this.link.stopTimer();
    if (phase.type === "suspended" || phase.type === "ended") return;
    this.#phase = { type: "ended" };
    for (const call of this.#pending.values()) {
      const isNeeded = call.step !== undefined || call.scopes.some(isOpen);
      if (isNeeded && !this.#trying.has(call)) call.reject(fenced(this.#attempt));
    }
    if (phase.type === "failing") phase.report();
    else if (isHandlerRunning) this.#startWindDown();
  }

  /** A rejection in a branch that nobody awaits would end the process, so the handler first gets time to end without one. */
  #startWindDown(): void {
    this.#stopWindDown();
    const waits = [...this.#pending.values()].filter(({ step }) => step === undefined);
    if (waits.length === 0) return;
    const reject = (): void => {
      for (const wait of waits) wait.reject(fenced(this.#attempt));
    };
    const ms = this.hasRunningSteps ? STRAGGLER_MS : WIND_DOWN_MS;
    this.#windDown = this.#attempt.owner.connection.timers.setTimer(ms, reject, this.hasRunningSteps);
  }

  #stopWindDown(): void {
    this.#windDown?.cancel();
    this.#windDown = undefined;
  }

  #ask(name: string, kind: Call["kind"], step: Step | undefined, begin: (call: Call) => void): Promise<unknown> {
    const scopes = this.#scopes();
    if (!this.#admits(scopes)) return never();
    const outer = scopes.filter(isTry);
    const record = this.replay.entry(name)?.record;
    if (this.#usedNames.has(name)) throw usedTwice(name);
    if (outer.length > 0 && kind !== "step") throw insideStep(name);
    if (this.#usedNames.size >= MAX_CALLS) throw tooManyCalls(name);
    if ((record?.state === "open" || record?.state === "due") && record.kind !== kind) throw otherKind(record, kind);
    this.#usedNames.add(name);
    for (const { nestedNames } of outer) nestedNames.push(name);
    let settlers!: Pick<Call, "resolve" | "reject">;
    const promise = new WatchedPromise((resolve, reject) => (settlers = { resolve, reject }));
    const reject = (error: unknown): void => {
      promise.markHandled();
      settlers.reject(error);
    };
    const call: Call = { name, kind, promise, resolve: settlers.resolve, reject, scopes, step };
    if (step === undefined) promise.onAwait = () => this.#awaited(call);
    this.#hasBranched ||= this.#pending.size > 0 && outer.length === 0;
    this.#pending.set(name, call);
    this.replay.ask(name);
    this.#activeAt = this.#now();
    if (record !== undefined) this.changed();
    else {
      this.#hasNewCalls = true;
      begin(call);
    }
    return promise;
  }

  #awaited(call: Call): void {
    if (!this.#pending.has(call.name)) return;
    const locks = this.#scopes().filter((scope) => !isTry(scope) && !call.scopes.includes(scope));
    call.scopes.push(...locks);
    if (this.#phase.type === "suspended" && locks.length > 0) this.#admits(locks);
    // The wait may have been unused or have lost a race, and so have been no reason to suspend until now.
    else if (this.link.sending === undefined) this.changed();
  }

  /** False if the run is suspended. @throws {ViewstampError} `Fenced` */
  #admits(scopes: readonly Scope[]): boolean {
    const { type } = this.#phase;
    const isNested = scopes.some(isTry);
    if (type === "suspended") {
      releaseLocks(scopes);
      if (!isNested) this.#resume();
      return false;
    }
    if (!this.#attempt.isLive || type === "ended" || (type === "failing" && !isNested)) throw fenced(this.#attempt);
    if (!isNested) this.replay.passFailures();
    return true;
  }

  /** A worker may itself have been started inside a step or a lock. Those began before this run. */
  #scopes(): Scope[] {
    return currentScopes().filter((scope) => (isTry(scope) ? scope.run === this : scope.order > this.#attempt.order));
  }

  async #try(call: Call, step: Step): Promise<void> {
    const { name, scopes } = call;
    const scope: TryScope = { order: nextOrder(), isOpen: true, run: this, nestedNames: [] };
    const startedAt = this.#now();
    this.#trying.add(call);
    let ending: ReturnType<typeof succeededTry>;
    try {
      ending = succeededTry(await inScope(scope, step.run, scopes), this.#attempt);
      call.own = { value: ending.fields.value };
    } catch (error) {
      ending = failedTry(error, step, this.replay.entry(name)?.retries ?? 0, this.#attempt);
      call.own = { error };
    }
    scope.isOpen = false;
    this.#trying.delete(call);
    if (this.#windDown !== undefined && !this.hasRunningSteps) this.#startWindDown();
    const { own } = call;
    const isNested = scopes.some(isTry) || undefined;
    const willRetry = ending.fields.waitMs !== undefined;
    if (willRetry) for (const inner of scope.nestedNames) if (!this.#pending.has(inner)) this.#usedNames.delete(inner);
    if (this.#phase.type === "suspended") releaseLocks(scopes);
    else if (!this.#attempt.isLive || this.#phase.type === "ended")
      call.reject("error" in own ? own.error : fenced(this.#attempt));
    // The outer step decides what the failure of an inner one means.
    else if (isNested && "error" in own && !willRetry) this.refused(name, own.error);
    else
      this.link.write(
        { name, kind: "step", ms: Math.round(this.#now() - startedAt), isNested, ...ending.fields },
        ending.bytes,
      );
  }

  /** Settles one call, or finds out what the run is waiting for. The handler's microtasks have all run by now. */
  #turn(): void {
    const phase = this.#phase;
    this.#timer?.cancel();
    if (phase.type === "suspended" || phase.type === "ended") return;
    const gapMs = phase.type === "running" && this.replay.hasGap ? this.#gapMs() : 0;
    const isHeldUp = gapMs > this.#passedGapMs;
    if (this.replay.hasReady && !isHeldUp) return this.#deliver(this.replay.takeNext()!);
    this.#replayMs ??= this.#now() - this.#startedAt;
    if (this.link.sending !== undefined) return;
    if (phase.type === "failing") {
      if (this.#trying.size === 0 || this.#hasIdledFor(STRAGGLER_MS, true)) this.end(false);
    } else if (!isHeldUp) this.#suspendIfIdle();
    else if (this.#pending.size > this.#trying.size && this.#hasIdledFor(gapMs)) {
      this.#passedGapMs = gapMs;
      this.changed();
    }
    if (this.#phase.type === "running" || this.#phase.type === "failing") this.link.startTimer();
  }

  #gapMs(): number {
    const { timeLimitMs } = this.#attempt;
    return this.replay.isGapInRace ? Math.min(RACE_GAP_MS, timeLimitMs / 2) : Math.min(GAP_MS, timeLimitMs / 4);
  }

  #deliver(entry: Entry): void {
    const { record, index } = entry;
    const call = this.#pending.get(record.name)!;
    const isRunning = this.#phase.type === "running";
    if (record.state === "due") {
      if (isRunning || call.scopes.some(isTry)) void this.#try(call, call.step!);
      return this.changed();
    }
    this.#pending.delete(call.name);
    if (isRunning && !hasLost(call)) {
      this.#lastSettledIndex = index;
      this.#activeAt = this.#now();
      // The time limit would have begun again if the run had been suspended for this wait.
      if (call.step === undefined && this.#trying.size === 0) this.#attempt.restartTimeLimit();
    }
    if (record.state === "failed") {
      const { own } = call;
      const error =
        own !== undefined && "error" in own && record.fault === undefined ? own.error : errorOfRecord(record);
      this.replay.failed(entry, error);
      call.reject(error);
    } else call.resolve(revive(record.value, record.buffers));
    if (this.#pending.size > 0 || !isRunning) this.changed();
  }

  #suspendIfIdle(): void {
    if (this.#commits > 0) return;
    for (const call of this.#trying) if (!hasLost(call) && !call.scopes.some(isTry)) return;
    const awaited = [...this.#pending.values()].filter((call) => !this.#trying.has(call) && !hasLost(call));
    const enclosed = awaited.filter(({ scopes }) => scopes.some(isOpen));
    // A handler that has only put its waits aside is busy with something else.
    if (!awaited.some(({ step, promise }) => step !== undefined || promise.isUsed)) return;
    // A step inside a lock or another step spends its backoff in this run.
    if (enclosed.some(({ step }) => step !== undefined)) return;
    if (this.#trying.size > 0 && !this.#hasIdledFor(STRAGGLER_MS, true)) return;
    const isUnsure = this.#hasBranched && this.replay.lastWaitIndex < this.#lastSettledIndex;
    if (!this.#hasIdledFor(enclosed.length > 0 ? (isUnsure ? GAP_MS : 0) : this.#lingerMs(awaited, isUnsure))) return;

    this.#phase = { type: "suspended", at: this.#now(), isUnsure, hasResumed: enclosed.length > 0 };
    for (const { scopes } of enclosed) releaseLocks(scopes);
    if (enclosed[0] !== undefined) return this.#attempt.abandon(insideLock(enclosed[0].name));
    const awaits = awaited.find(({ kind }) => kind === "wait")?.name;
    this.#attempt.suspend({ type: "suspend", seen: this.link.received, awaits, isUnsure });
  }

  #lingerMs(awaited: readonly Call[], isUnsure: boolean): number {
    const { taken } = this.#attempt;
    const mayBeBusy = isUnsure || !this.#hasNewCalls;
    if (taken.patienceMs !== undefined && mayBeBusy) return taken.patienceMs;
    if (this.link.received < LONG_JOURNAL || !awaited.some(({ kind }) => kind === "child")) return 0;
    return Math.min(2 * (this.#replayMs ?? 0), MAX_LINGER_MS);
  }

  /** If not, another turn follows when it has. */
  #hasIdledFor(ms: number, isBackground = false): boolean {
    const leftMs = this.#activeAt + ms - this.#now();
    if (leftMs <= 0) return true;
    this.#timer = this.#attempt.owner.connection.timers.setTimer(leftMs, () => this.changed(), isBackground);
    return false;
  }

  /** Without branches no wait can have been left behind, so a timeout or the signal must have ended the handler. */
  #endedAfterSuspension(suspendedAt: number): void {
    const isReaction = this.#attempt.taken.patienceMs !== undefined && this.#now() - suspendedAt < REACTION_MS;
    if (this.#hasBranched && !isReaction) this.#resume();
  }

  /** The handler has moved on although the run is suspended. The next run must give it the time that it has needed. */
  #resume(): void {
    if (this.#phase.type !== "suspended" || this.#phase.hasResumed) return;
    this.#phase.hasResumed = true;
    const neededMs = this.#now() - Math.max(this.#activeAt, this.#startedAt);
    this.#attempt.resume(Math.min(MAX_TIME_LIMIT_MS, Math.max(PATIENCE_MS, Math.ceil(2 * neededMs))));
  }

  #moved(): void {
    this.#activeAt = this.#now();
    this.changed();
  }

  #now(): number {
    return this.#attempt.owner.connection.timers.now();
  }
}

const isOpen = (scope: Scope): boolean => scope.isOpen;
const isTry = (scope: Scope): scope is TryScope => scope.release === undefined;
const hasLost = ({ promise }: Call): boolean => WatchedPromise.hasLost(promise);

/** For callbacks that will never continue. */
function releaseLocks(scopes: readonly Scope[]): void {
  for (const scope of scopes) if (scope.isOpen) scope.release?.();
}

function insideLock(name: string): PermanentError {
  return new PermanentError(
    `${JSON.stringify(name)} would suspend the job inside the callback of a lock, which could then never be released; wait outside the lock, or give such jobs the same key`,
  );
}

function tooManyCalls(name: string): ViewstampError {
  const message = `${JSON.stringify(name)} did not begin, because a job may have ${MAX_CALLS} steps, waits and children; continue in another job`;
  return new ViewstampError("InvalidInput", message, { data: { name, max: MAX_CALLS } });
}

function otherKind({ name, kind }: JournalRecord, asked: string): ViewstampError {
  const message = `${JSON.stringify(name)} is now a ${asked}, but an earlier run has begun it as a ${kind}; give it another name`;
  return new ViewstampError("InvalidInput", message, { data: { name } });
}
