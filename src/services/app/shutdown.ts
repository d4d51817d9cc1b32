/**
 * The shutdown of a handle, in order: start at `AppShutdown.run`. The lock client's phases are in the base class.
 * @module
 */
import type { ClientCore } from "../../kernel/client/contract.ts";
import { MIN_DRAIN_MS, refuseCalls, sendLastWrites, writesLeftMs } from "../../kernel/client/last-writes.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { JobSteps } from "../jobs/client/shutdown.ts";
import { Shutdown } from "../locks/client/shutdown.ts";

/** A handle holds this lock, shared, from its signal or `close` to its session's end. Stopping nodes wait for that. */
export const DRAINING_LOCK = "~viewstamp/draining";

interface AppParts {
  readonly core: ClientCore;
  readonly node: { stop(graceMs: number, isSignalled: boolean): Promise<void> } | undefined;
  readonly onClose?: (() => void) | undefined;
  /** Requests `DRAINING_LOCK`. */
  announce(): void;
}

export class AppShutdown extends Shutdown {
  /** The handle and its job client set these when they are built. After `stopJobs`, no more workers start. */
  app!: AppParts;
  stopJobs!: () => JobSteps;
  /** The end of the grace period of `exitOnStop`, which fits a supervisor's limit. */
  #exitAt: number = Infinity;
  #hasAnnounced = false;

  /** For the signal of `exitOnStop`, which may come from another copy of this package. */
  stopServing(graceMs: number): void {
    this.#exitAt = Math.min(this.#exitAt, this.clock.now() + graceMs);
    if (this.phase !== "open") return;
    this.phase = "stopServing";
    this.#announce();
  }

  protected override async run(graceMs: number, writesMs: number): Promise<void> {
    const { core, node, onClose } = this.app;
    const began = this.clock.now();
    const end = began + graceMs;

    this.phase = "finishJobs";
    onClose?.();
    this.#announce();
    const jobs = this.stopJobs();
    if (graceMs > 0) await jobs.finish(graceMs);

    if (this.way !== "release") {
      this.deadline = this.way === "finish" ? Math.min(this.#exitAt, end) : end;
      // An aborted handler would otherwise release its locks without their delay.
      if (jobs.isBusy()) this.drain.cutOffDelayed();
      await jobs.handBack();
      await this.drainCallbacks(Math.max(this.leftMs, Math.min(graceMs, MIN_DRAIN_MS)), DRAINING_LOCK, () => {
        jobs.flush();
        if (this.way === "finish") refuseCalls(core, this.drain.hasWork ? refusalOfCallbacks : undefined);
      });
    } else await jobs.handBack();

    this.phase = "sendWrites";
    refuseCalls(core);
    await sendLastWrites(core, writesLeftMs(writesMs, this.clock.now() - began));
    await jobs.close();
    await this.endSession(jobs.keysFreed);

    this.phase = "stopNode";
    this.deadline = end;
    await node?.stop(this.leftMs, this.#exitAt < Infinity);
  }

  /** A handle without a session has nothing left to record, unless it still serves or has writes to send. */
  #announce(): void {
    const { core, announce } = this.app;
    if (this.#hasAnnounced) return;
    this.#hasAnnounced = this.phase === "stopServing" || core.session !== undefined || core.writes?.areOpen === true;
    if (this.#hasAnnounced) announce();
  }
}

/** A loop may skip the items that fail on its aborted signal. It must not then store that they are done. */
function refusalOfCallbacks(): Error {
  const remedy = "In a loop under a lock, call lock.assertHeld() before each item, outside any try";
  return new ViewstampError("Closed", `the client is closed for a shutdown. ${remedy}`);
}
