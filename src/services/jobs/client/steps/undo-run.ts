/**
 * One run of a job that is being undone (docs/internals/jobs.md#undoing-a-job). It replays the handler only to collect
 * the undo functions, and calls those that are due, newest first. A try that fails ends the run, and the machine counts
 * it.
 *
 * A deploy may have added steps before the one to undo. Running them would give a cancelled job new effects, so such a
 * step resolves with a placeholder. An undo that runs after a placeholder may lack a value that it needs, so its call
 * counts as in doubt.
 * @module
 */

import type { Timer } from "../../../../kernel/protocol/environment.ts";
import { currentContext, inScope } from "../../../common/scopes.ts";
import type { RecordInput } from "../../machine/journal/calls.ts";
import { callOf, IN_DOUBT } from "../../machine/journal/notes.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import { type AttemptControl, never } from "../attempt-control.ts";
import type { Committed } from "../commit-types.ts";
import { copyOf } from "../contents.ts";
import { chainOf, incurable, PermanentError } from "../failures.ts";
import { harmless } from "../stray-rejections.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { revive } from "../values.ts";
import { DataChanges } from "./changes/data-changes.ts";
import { type Call, Delivery, hasLost, isTry, releaseLocks, scopesOf, type TryResult } from "./delivery.ts";
import { HandlerLocks } from "./handler-locks.ts";
import { JournalLink, type JournalReader } from "./journal-link.ts";
import { addedTooLate, insideUndo, noResult, notDeclared, passedOver, undoInsideLock, usedTwice } from "./misuses.ts";
import { Replay } from "./replay.ts";
import { Run, type StepRun } from "./run.ts";
import type { Step, Undo } from "./step-records.ts";
import { newTryScope, runTry } from "./step-tries.ts";
import { withStreamsRead } from "./streamed-results.ts";

/** A loop over new steps or commits might never end. */
const MAX_PASSED_OVER = 100;

export class UndoRun extends Run implements StepRun, JournalReader {
  readonly #link: JournalLink;
  readonly #attempt: AttemptControl;
  readonly #records: JournalRecord[] = [];
  readonly #replay: Replay;
  readonly #delivery: Delivery;
  /** Undos must run, so this replay never fails for a change that it lacks. */
  readonly #changes: DataChanges;
  readonly #locks: HandlerLocks = new HandlerLocks({ isOpen: true });
  /** The calls that the handler has made. */
  readonly #declared: Map<string, Undo | undefined> = new Map();
  /** A `stalled` handler has made a call that never settles. */
  #handler: { readonly type: "running" | "stalled" | "ended"; readonly error?: unknown } = { type: "running" };
  #onChange: (() => void) | undefined;
  #isReplayOver = false;
  readonly #passedOver: string[] = [];
  /** The call whose undo is next. */
  #target = "";
  /** The highest index of a record that the handler has received. */
  #reached = -1;
  #failedCommits = 0;

  constructor(attempt: AttemptControl) {
    super();
    this.#attempt = attempt;
    this.#replay = new Replay(attempt.taken.steps, Infinity);
    this.#changes = new DataChanges(attempt, this.#replay);
    this.#delivery = new Delivery(this.#replay, attempt.owner.errorClasses, this.#changes);
    this.#link = new JournalLink(attempt, this);
    this.#link.accept(attempt.taken.journal!);
  }

  override load(): Promise<void> | undefined {
    return withStreamsRead(this.#attempt, this.#records, this.#link.sending);
  }

  get isReplaying(): boolean {
    return !scopesOf(this.#attempt).some(isTry);
  }

  has(name: string): boolean {
    return this.#replay.entry(name) !== undefined;
  }

  hasPassed(): boolean {
    return this.#replay.callsLeftOut.length > 0;
  }

  step(name: string, { undo }: Step): Promise<unknown> {
    return this.#ask(name, "step", undo && this.#locks.isAnyHeld ? refusedUndo(name, undo) : undo);
  }

  wait({ name, kind }: RecordInput, _bytes?: number, undo?: Undo): Promise<unknown> {
    return this.#ask(name, kind, undo);
  }

  /** The job is not done, so a run that got past a commit with checks has seen them fail. */
  commit(_send: unknown, hasChecks: boolean): Promise<Committed> {
    if (!this.isReplaying) throw incurable(insideUndo("commit"));
    const wentOn = !this.#declared.has(this.#target) || this.#replay.lastCallAhead !== undefined;
    if (hasChecks && wentOn && !this.#isReplayOver && this.#failedCommits++ < MAX_PASSED_OVER + this.#declared.size)
      return Promise.resolve({ done: false, version: 0, jobs: [] });
    this.#stall();
    return never();
  }

  received(record: JournalRecord): void {
    this.#records.push(record);
  }

  refused(_name: string, error: unknown): void {
    this.#attempt.giveUp(error as Error);
  }

  changed(): void {
    this.#onChange?.();
  }

  override abort(): void {
    this.changed();
  }

  /** Call when the whole journal has come. Rejects with the error of a failed try. */
  async run(handler: () => unknown): Promise<void> {
    const due = dueUndos(this.#records);
    if (due.length === 0) return;
    this.#target = due[0]!.name;
    for (const record of journalAtStartOf(this.#target, this.#records)) {
      this.#replay.add(record);
      this.#changes.inherit(record);
    }
    void this.#watch(handler);
    try {
      await this.#replayUntilDeclared(this.#target);
    } finally {
      this.#isReplayOver = true;
      for (const { scopes } of this.#delivery.pending.values()) releaseLocks(scopes);
    }
    const names = due.map(({ name }) => name);
    if (this.#passedOver.length > 0) this.#attempt.warn(passedOver(this.#passedOver, names));
    this.#warnOfAddedUndos();
    for (const { name, value } of due) {
      const undo = this.#declared.get(name);
      // Another attempt may have made this call. The next run replays that one.
      if (undo === undefined || !this.#attempt.isLive) return;
      await this.#undo(name, undo, value);
      if (this.#attempt.owner.isHandingBack) return;
    }
  }

  /** The machine takes no new undo from a job that is being undone. */
  #warnOfAddedUndos(): void {
    const noted = new Set(this.#records.filter(({ kind }) => kind === "undo").map(callOf));
    const isAdded = (name: string): boolean => !noted.has(name) && this.#replay.entry(name)?.record.state === "done";
    const added = [...this.#declared].filter(([name, undo]) => undo !== undefined && isAdded(name));
    if (added.length > 0) this.#attempt.warn(addedTooLate(added.map(([name]) => name)));
  }

  async #watch(handler: () => unknown): Promise<void> {
    try {
      await inScope(this.#locks, handler);
      this.#handler = { type: "ended" };
    } catch (error) {
      this.#handler = { type: "ended", error };
    }
    this.changed();
  }

  /**
   * Delivers all that it can even after the declaration, because an undo may read variables that the handler sets
   * later.
   */
  async #replayUntilDeclared(name: string): Promise<void> {
    const delivery = this.#delivery;
    for (;;) {
      await new Promise<void>((resolve) => this.#attempt.owner.connection.scheduler.take(resolve));
      if (!this.#attempt.isLive) return;
      if (this.#replay.hasReady) {
        const gapMs = delivery.gapMs(this.#attempt.timeLimitMs);
        const entry = gapMs === 0 ? this.#replay.takeNext() : undefined;
        if (entry === undefined) {
          if (!(await this.#changesWithin(gapMs))) delivery.passedGapMs = gapMs;
        } else if (entry.record.state !== "due") {
          this.#reached = Math.max(this.#reached, entry.index);
          delivery.settle(delivery.pending.get(entry.record.name)!, entry);
        }
      } else if (this.#declared.get(name) !== undefined) return;
      else if (this.#declared.has(name) || !(await this.#goesOn(name))) throw this.#notDeclared(name);
    }
  }

  #notDeclared(name: string): Error {
    const { error } = this.#handler;
    const unrecorded = [...this.#declared.keys()].find((call) => !this.has(call));
    return this.#replay.divergenceIn(chainOf(error)) ?? notDeclared(name, error, unrecorded);
  }

  /** Waits for the handler. If it stays stuck at a step that a deploy has added, that step is passed over. */
  async #goesOn(target: string): Promise<boolean> {
    const step = this.#addedStep(target);
    if (step === undefined) return this.#changesWithin(this.#declarationMs());
    // The job was suspended beyond this point, which it would not have been while it awaited the step.
    const wasAdded = this.#reached < (this.#attempt.taken.suspendedAt ?? -1) && !hasLost(step);
    // Otherwise the step may have been cut short, beside a slow branch that has the undo.
    const ms = Math.min(TIMEOUTS.longGapMs, this.#attempt.timeLimitMs / 2);
    if (!wasAdded && this.#passedOver.length === 0 && (await this.#changesWithin(ms))) return true;
    this.#passedOver.push(step.name);
    this.#delivery.pending.delete(step.name);
    step.resolve(missingResult(step.name));
    return true;
  }

  /**
   * The deploy may have removed the target. Only a later recorded call then keeps the handler from running to its end.
   */
  #addedStep(target: string): Call | undefined {
    if (this.#handler.type === "ended" || this.#passedOver.length === MAX_PASSED_OVER) return undefined;
    if ((this.#replay.lastCallAhead ?? target) === target) return undefined;
    return [...this.#delivery.pending.values()].find(
      ({ name, kind }) => kind === "step" && !this.has(name) && !this.#replay.hasStarted(name),
    );
  }

  /** Even if the handler has ended, a slow branch that has lost a race may still be under way. */
  #declarationMs(): number {
    const { type } = this.#handler;
    if (type === "running") return TIMEOUTS.stragglerMs;
    return type === "ended" && this.#declared.size === 0 ? 0 : TIMEOUTS.longGapMs;
  }

  #changesWithin(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer: Timer = this.#attempt.owner.connection.timers.setTimer(ms, () => resolve(false));
      this.#onChange = () => {
        timer.cancel();
        resolve(true);
      };
    });
  }

  async #undo(name: string, { run: undo, timeLimitMs, context }: Undo, value: unknown): Promise<void> {
    const { timers } = this.#attempt.owner.connection;
    const startedAt = timers.now();
    const run: Step["run"] = (...more) => undo(value, ...more);
    this.#attempt.restartTimeLimit();
    this.#changes.check?.takeRead();
    const abandon = (error: Error): void => this.#attempt.abandon(error);
    const result = await new Promise<TryResult>((resolve) =>
      runTry(newTryScope(this.#attempt, name), [], { name, run, timeLimitMs, context }, abandon, resolve),
    );
    if ("error" in result) throw result.error;
    const ms = Math.round(timers.now() - startedAt);
    const staleRead = this.#changes.check?.takeRead();
    if (staleRead !== undefined) this.#attempt.warn(staleRead);
    const doubt = (this.#passedOver.length > 0 || staleRead !== undefined) && { value: IN_DOUBT };
    this.#link.write({ name, kind: "undo", state: "done", ms, ...doubt });
    await this.#link.sending;
  }

  #ask(name: string, kind: JournalRecord["kind"], undo: Undo | undefined): Promise<unknown> {
    if (!this.isReplaying) throw incurable(insideUndo(name));
    if (this.#declared.has(name)) throw usedTwice(name);
    this.#declared.set(name, undo && { ...undo, context: currentContext() });
    const { promise } = this.#delivery.open(name, kind, scopesOf(this.#attempt));
    const { state = "open" } = this.#replay.entry(name)?.record ?? {};
    if (state === "open" || state === "due" || this.#isReplayOver) this.#stall();
    else this.changed();
    return promise;
  }

  #stall(): void {
    // An undo may need the same lock.
    releaseLocks(scopesOf(this.#attempt));
    if (this.#handler.type === "running") this.#handler = { type: "stalled" };
    this.changed();
  }
}

/** Throws when it is read, where `undefined` would let an undo go on with a wrong value. */
function missingResult(step: string): unknown {
  const refuse = (): never => {
    throw harmless(noResult(step));
  };
  return new Proxy({}, { get: (_, key) => (key === "then" ? undefined : refuse()), has: refuse, ownKeys: refuse });
}

/**
 * Without its step's lock the undo could lose an update. It fails instead, and a retry runs it once the handler is
 * fixed.
 */
function refusedUndo(name: string, undo: Undo): Undo {
  return { ...undo, run: () => Promise.reject(new PermanentError(undoInsideLock(name).message)) };
}

interface DueUndo {
  readonly name: string;
  /** A copy of the call's result, since the replayed handler may change its own. */
  readonly value: unknown;
  /** The index of the record that has the result, as in the machine's `nextUndo`. */
  readonly place: number;
}

/** The newest note first. */
function dueUndos(records: readonly JournalRecord[]): DueUndo[] {
  const latest = new Map(records.map(({ name }, index) => [name, index]));
  const undos = records.flatMap((note, index) => {
    if (note.kind !== "undo" || note.state !== "due" || latest.get(note.name) !== index) return [];
    const name = callOf(note);
    const end = latest.get(name) ?? index;
    // The note has the result of a try that returned after its time limit.
    const place = records[end]!.state === "done" ? end : index;
    const { value, buffers } = records[place]!;
    return { name, value: revive(copyOf(value), buffers), place };
  });
  return undos.sort((a, b) => b.place - a.place);
}

/** The handler may have reached the call only through a failure that a later attempt has forgotten. */
function journalAtStartOf(name: string, records: readonly JournalRecord[]): readonly JournalRecord[] {
  const start = records.findLastIndex((record) => record.state === "started" && callOf(record) === name);
  const end = records.findIndex(({ state }, index) => index > start && state === "forgotten");
  return end === -1 ? records : records.slice(0, end);
}
