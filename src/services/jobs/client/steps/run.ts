/**
 * One run of a handler, as its attempt and its calls see it.
 * @module
 */
import type { RecordInput } from "../../machine/journal/calls.ts";
import type { Committed } from "../commit-types.ts";
import type { JournalLink } from "./journal-link.ts";
import type { Replay } from "./replay.ts";
import type { Step, Undo } from "./step-records.ts";

/** How an attempt ends its run. These defaults are those of a run that has no steps to wait for. */
export class Run {
  /** Only a run that adds steps to a journal has these two. */
  declare readonly link?: JournalLink;
  declare readonly replay?: Replay;

  /** Call before the handler. It is `undefined` unless the pages of a long journal or a stream must still come. */
  load(): Promise<void> | undefined {
    return undefined;
  }

  get hasRunningSteps(): boolean {
    return false;
  }

  /** The handler has returned or thrown. */
  handlerEnded(): void {}

  /**
   * The handler has returned. Resolves when its steps have ended too, and rejects with the error of one whose promise
   * nothing has used. It is `undefined` if there is nothing to wait for. Throws if the replay has lost a change.
   */
  finish(_result: unknown): Promise<void> | undefined {
    return undefined;
  }

  /** The attempt has exceeded its time limit, so its running steps are stragglers. */
  timedOut(): void {}

  /** Whether the next run may try this step again, although the attempt has not failed. */
  awaits(_step: string): boolean {
    return false;
  }

  /** The job is done, so the branches that the handler leaves behind start nothing more. */
  succeed(): void {}

  /** Admits no further call. Calls back once the running steps are recorded, or at once if the run is over. */
  stop(callback: () => void): void {
    callback();
  }

  /**
   * At the time limit. Returns true if only the worker was waiting, and not the handler, which has then not exceeded
   * it.
   */
  stopWaiting(): boolean {
    return false;
  }

  /** The job must not end before all its children are added, even those that the handler has not awaited. */
  suspendForQuota(): void {}

  /** The attempt is over. */
  abort(): void {}
}

/** Shared by all attempts until their first call, so that a job without steps allocates nothing for them. */
export const PLAIN_RUN: Run = /* @__PURE__ */ new Run();

export interface StepRun extends Run {
  readonly isReplaying: boolean;
  has(name: string): boolean;
  /** Whether an earlier run got past the place of this call of `job.version`, which has no record. */
  hasPassed(version: string): boolean | Promise<boolean>;
  step(name: string, step: Step): Promise<unknown>;
  /** A sleep, a wait for a message, or a child. */
  wait(record: RecordInput, bytes?: number, undo?: Undo): Promise<unknown>;
  commit(send: () => Promise<Committed>, hasChecks: boolean): Promise<Committed>;
}
