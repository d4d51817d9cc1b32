/**
 * One run of a handler on a cluster that has no journals yet. As in version 2 of the machine, only results are
 * recorded, and a job waits for one thing at a time.
 * @module
 */

import { isTransient } from "../../../client/retry.ts";
import { hasCode } from "../../../protocol/errors.ts";
import type { StepValue } from "../../machine/control-calls.ts";
import type { RecordInput } from "../../machine/journal/calls.ts";
import { MAX_STEP_BYTES } from "../../machine/limits.ts";
import { type AttemptControl, fenced, needsUpgrade, never } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { capture, revive } from "../values.ts";
import { insideStep, usedTwice } from "./misuses.ts";
import { Run, type StepRun } from "./run.ts";
import type { Step } from "./step-records.ts";

export class CheckpointRun extends Run implements StepRun {
  readonly #attempt: AttemptControl;
  readonly #recorded: ReadonlyMap<string, StepValue>;
  readonly #usedNames: Set<string> = new Set();
  #runningSteps = 0;
  #isSuspended = false;

  constructor(attempt: AttemptControl) {
    super();
    this.#attempt = attempt;
    this.#recorded = new Map(attempt.taken.steps?.map((step) => [step.name, step]));
  }

  get isBehind(): boolean {
    const last = this.#attempt.taken.steps?.at(-1);
    return last !== undefined && !this.#usedNames.has(last.name);
  }

  get isReplaying(): boolean {
    return this.isBehind && this.#runningSteps === 0;
  }

  has(name: string): boolean {
    return this.#recorded.has(name);
  }

  async step(name: string, { run, attempts, timeLimitMs }: Step): Promise<unknown> {
    if (this.#isSuspended) return never();
    let step = this.#begin(name);
    if (step === undefined) {
      if (attempts > 1 || timeLimitMs !== undefined) throw needsUpgrade("a step's own attempts and time limit", 3);
      this.#runningSteps++;
      try {
        const { value, buffers } = capture(await run(), `the result of step ${JSON.stringify(name)}`, MAX_STEP_BYTES);
        step = { name, value, buffers };
        await this.#record(step);
      } finally {
        this.#runningSteps--;
      }
    }
    return revive(step.value, step.buffers);
  }

  async wait({ name, kind, waitMs: ms }: RecordInput): Promise<unknown> {
    if (this.#isSuspended) return never();
    if (kind === "child") throw needsUpgrade("children", 3);
    const step = this.#begin(name);
    if (step !== undefined) return revive(step.value, step.buffers);
    // Suspending would lose the step's result, and waiting for the step would never end if this call is inside it.
    if (this.#runningSteps > 0) throw insideStep(name);
    this.#isSuspended = true;
    this.#attempt.suspend(kind === "sleep" ? { type: kind, name, ms: ms ?? 0 } : { type: "wait", name, ms });
    return never();
  }

  commit<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.#isSuspended) return never();
    this.#checkLive();
    return send();
  }

  /** Returns what an earlier run has recorded under the name. */
  #begin(name: string): StepValue | undefined {
    if (!this.#attempt.owner.can.control) throw needsUpgrade("progress, steps and messages", 2);
    this.#checkLive();
    if (this.#usedNames.has(name)) throw usedTwice(name);
    this.#usedNames.add(name);
    return this.#recorded.get(name);
  }

  async #record(step: StepValue): Promise<void> {
    const { owner, session, taken, job } = this.#attempt;
    const { connection, queue } = owner;
    for (let retries = 0; ; retries++) {
      this.#checkLive();
      try {
        connection.flushAdds();
        const input = { queue, id: taken.id, token: taken.token, ...step };
        await connection.client.step(input, { session, timeoutMs: Infinity });
        // The replies to many handlers arrive together, and each may go on to compute, so they take turns.
        return await new Promise((resolve) => connection.scheduler.take(resolve));
      } catch (error) {
        if (hasCode(error, "SessionExpired")) this.#checkLive();
        // The step's work is done, and failing at the quota would repeat it.
        if (!isTransient(error, { QuotaExceeded: true })) throw error;
        owner.refused(error);
        await backOff(connection, retries, job.signal);
      }
    }
  }

  #checkLive(): void {
    if (!this.#attempt.isLive) throw fenced(this.#attempt);
  }
}
