/**
 * The promises of a handler's calls. Each settles only from its record, so a first run and a replay look the same.
 * @module
 */
import { type AsyncContext, currentScopes, type Scope } from "../../../common/scopes.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { TIMEOUTS } from "../timeouts.ts";
import type { UnsentWrites } from "../unsent-writes.ts";
import { revive } from "../values.ts";
import type { DataChanges } from "./changes/data-changes.ts";
import { WatchedPromise } from "./races.ts";
import type { Entry, Replay } from "./replay.ts";
import type { Step } from "./step-records.ts";
import { type ErrorClass, errorOfRecord, standingFor } from "./stored-errors.ts";

export type TryResult = { readonly value: unknown } | { readonly error: unknown };

export interface Call {
  readonly name: string;
  readonly kind: JournalRecord["kind"];
  readonly promise: WatchedPromise<unknown>;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** The steps and locks of this run inside which the call was made, and the locks inside which a wait is awaited. */
  readonly scopes: Scope[];
  readonly step: Step | undefined;
  /** That of the `job.step` call, if a try may begin later. */
  context?: AsyncContext | undefined;
  /** How the step's last try in this run ended. The machine does not send the value back. */
  own?: Pick<JournalRecord, "value" | "fault"> & { readonly thrown: unknown };
}

/** The scope of one try of a step or an undo. */
export interface TryScope extends Scope {
  readonly attempt: AttemptControl;
  readonly name: string;
  readonly nestedNames: string[];
  /** The promises of the steps and commits directly inside it. */
  readonly steps: WatchedPromise<unknown>[];
  readonly writes: UnsentWrites;
  /** Set once the try has exceeded its own time limit. */
  timeout?: Error;
}

export class Delivery {
  /** The calls that have not settled. */
  readonly pending: Map<string, Call> = new Map();
  /** The longest wait for a missing call that has timed out. It is not repeated for later gaps. */
  passedGapMs = 0;
  readonly #replay: Replay;
  readonly #errorClasses: readonly ErrorClass[];
  readonly #changes: DataChanges | undefined;

  constructor(replay: Replay, errorClasses: readonly ErrorClass[], changes?: DataChanges) {
    this.#replay = replay;
    this.#errorClasses = errorClasses;
    this.#changes = changes;
  }

  open(name: string, kind: Call["kind"], scopes: Scope[], step?: Step): Call {
    let settlers!: Pick<Call, "resolve" | "reject">;
    const promise = new WatchedPromise((resolve, reject) => (settlers = { resolve, reject }));
    const reject = (error: unknown): void => {
      promise.markHandled();
      settlers.reject(error);
    };
    const call: Call = { name, kind, promise, resolve: settlers.resolve, reject, scopes, step };
    this.pending.set(name, call);
    this.#replay.ask(name);
    this.#changes?.asked(name, kind === "step");
    return call;
  }

  /** How long the ready records wait for the handler to ask for an earlier one, or 0. */
  gapMs(timeLimitMs: number): number {
    if (!this.#replay.hasGap) return 0;
    const ms = this.#replay.isGapInRace
      ? Math.min(TIMEOUTS.longGapMs, timeLimitMs / 2)
      : Math.min(TIMEOUTS.gapMs, timeLimitMs / 4);
    return ms > this.passedGapMs ? ms : 0;
  }

  settle(call: Call, entry: Entry): TryResult {
    const { record } = entry;
    this.pending.delete(call.name);
    const value = record.state === "failed" ? undefined : revive(record.value, record.buffers);
    this.#changes?.settled(call.name, value, isNested(call));
    if (record.state !== "failed") {
      call.resolve(value);
      return { value };
    }
    const error = standingFor(call.own?.thrown, errorOfRecord(record, this.#errorClasses));
    this.#replay.failed(entry, error, call.promise);
    call.reject(error);
    return { error };
  }

  /** For a call that gets no record. */
  reject(name: string, error: unknown): void {
    this.pending.get(name)?.reject(error);
    this.pending.delete(name);
  }
}

export const isOpen = (scope: Scope): boolean => scope.isOpen;
export const isTry = (scope: Scope): scope is TryScope => scope.release === undefined;
export const isNested = ({ scopes }: Call): boolean => scopes.some(isTry);
export const hasLost = ({ promise }: Call): boolean => WatchedPromise.hasLost(promise);

/** A worker may itself have been started inside a step or a lock. Those began before the attempt. */
export function scopesOf(attempt: AttemptControl): Scope[] {
  return currentScopes().filter((scope) => (isTry(scope) ? scope.attempt === attempt : scope.order > attempt.order));
}

/** For callbacks that will never continue. */
export function releaseLocks(scopes: readonly Scope[]): void {
  for (const scope of scopes) if (scope.isOpen) scope.release?.();
}
