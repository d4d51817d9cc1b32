/**
 * The shutdown of a handle, in order: start at `AppShutdown.run`. The lock client's two phases are in a base class,
 * so that `connectLocks` is bundled without the rest.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { checkNumber, checkOption, MAX_TIMEOUT_MS, refuseUnknown } from "../protocol/option-checks.ts";
import type { ClientCore } from "./contract.ts";

/** Docker kills a process 10 s after SIGTERM. */
export const DEFAULT_GRACE_MS = 8000;
/** If the jobs have used up the grace period, a callback that ends on its signal must still not count as cut off. */
const MIN_DRAIN_MS = 100;
/** Every closing handle holds this lock, shared, until its session ends. A stopping node waits for the holders. */
export const DRAINING_LOCK = "~viewstamp/draining";

type Phase =
  | "open"
  | "stopServing" // host/exit-on-stop.ts awaits the program's function. All calls work, and workers take jobs.
  | "finishJobs" // Workers take no more jobs, and `work` throws `Closed`. Other calls work.
  | "drainCallbacks" // Lock signals abort, and lock requests reject with `Closed`. For other calls, see `Way`.
  | "endSession" // Calls reject with `Closed`, even those in progress. Locks are released, or left to expire.
  | "stopNode";

type Way =
  | "atOnce" // Skips the drain, so locks are released under running callbacks.
  | "drainLocks" // During the drain, calls to keys, jobs and the user's machines work.
  | "exitOnStop"; // During the drain, they reject with `Closed`. The drain's time counts from the signal.

type Options = { readonly graceMs?: number | undefined; readonly drainLocks?: boolean | undefined };

/** In locks/client/drain.ts. Keeps each lock until its callback ends, but does not wait for a lock from `acquire`. */
export interface DrainSteps {
  add(work: { readonly name: string }): void;
  remove(work: { readonly name: string }): void;
  sent(release: Promise<unknown>): Promise<void>;
  cutOffDelayed(): void;
  run(): Promise<void>;
  releaseUnlessCutOff(): Promise<void> | undefined;
}

interface LockSteps {
  /** Rejects the requests that wait in this client, and all later ones. */
  endWaits(): void;
  /** Rejects the requests that wait at the cluster, except for the lock `spared`. */
  cancel(spared?: string): void;
  close(session: "end" | "leaveToExpire"): Promise<void>;
}

export interface JobSteps {
  finish(graceMs: number): Promise<unknown>;
  isBusy(): boolean;
  /** Aborts the handlers, and returns their jobs to the queues. */
  handBack(): Promise<unknown>;
  flush(): void;
  /** Rejects the job client's calls, and hands back any jobs that it still has. */
  close(): Promise<void>;
}

interface AppParts {
  readonly core: ClientCore;
  readonly node: { stop(graceMs: number): Promise<void> } | undefined;
  /** Requests `DRAINING_LOCK`. */
  announce(): void;
}

/** What the parts of the lock client, and its recipes, see of the shutdown. */
export type Closing = Pick<Shutdown, "drain" | "ended" | "closed" | "hasDrainBegun" | "leftMs">;

export class Shutdown {
  /** The lock client sets these two when it is built. */
  locks!: LockSteps;
  drain!: DrainSteps;
  protected phase: Phase = "open";
  protected way: Way | undefined;
  /** Unlike `way`, this also becomes `exitOnStop` if the process gets its signal after `close`. */
  protected lastAsked: Way = "atOnce";
  protected deadline: number = Infinity;
  protected readonly clock: Environment;
  readonly #ended = new AbortController();
  readonly #closed = new AbortController();
  #settle!: (running: Promise<void>) => void;
  /** Aborts when the recipes must stop waiting, and tell their callbacks to stop. */
  readonly ended: AbortSignal = this.#ended.signal;
  /** Aborts when the locks are given up. Only a drain separates that from `ended`. */
  readonly closed: AbortSignal = this.#closed.signal;
  readonly done: Promise<void> = new Promise((resolve) => (this.#settle = resolve));

  constructor(clock: Environment) {
    this.clock = clock;
  }

  /** Whether a closed election keeps its lock until its loop's body has ended. */
  get keepsLeaders(): boolean {
    return this.lastAsked !== "atOnce";
  }

  get hasDrainBegun(): boolean {
    return this.way !== "atOnce" && (this.phase === "drainCallbacks" || this.ended.aborted);
  }

  get leftMs(): number {
    return Math.max(0, this.deadline - this.clock.now());
  }

  /** The first call chooses the way, and later ones wait for it. After `stopServing`, the default is `exitOnStop`. */
  async close(options: Options, defaultGraceMs: number = DEFAULT_GRACE_MS): Promise<void> {
    refuseUnknown(options, ["graceMs", "drainLocks"], "close");
    const { graceMs = defaultGraceMs, drainLocks } = options;
    checkOption(drainLocks === undefined || typeof drainLocks === "boolean", "drainLocks", "true or false", drainLocks);
    checkNumber("graceMs", graceMs, 0, MAX_TIMEOUT_MS);
    if (this.phase === "open" || this.phase === "stopServing") {
      if (drainLocks !== undefined) this.way = this.lastAsked = drainLocks ? "drainLocks" : "atOnce";
      this.#settle(this.run(graceMs));
    }
    await this.done;
  }

  protected async run(graceMs: number): Promise<void> {
    if (this.way === "drainLocks") await this.drainCallbacks(graceMs);
    await this.endSession();
  }

  protected drainCallbacks(graceMs: number, spared?: string): Promise<void> {
    this.phase = "drainCallbacks";
    this.deadline = this.clock.now() + graceMs;
    this.locks.endWaits();
    this.locks.cancel(spared);
    const drained = this.drain.run();
    this.#ended.abort();
    return drained;
  }

  protected async endSession(): Promise<void> {
    this.phase = "endSession";
    // The waiters go first, or one would get the lock of an election that ends, only to lose it.
    this.locks.endWaits();
    this.#ended.abort();
    // A callback that threw or still runs is cut off. The cluster applies its lock delay only if the session expires.
    const released = this.drain.releaseUnlessCutOff();
    if (released !== undefined) await released;
    this.#closed.abort();
    await this.locks.close(released === undefined ? "end" : "leaveToExpire");
  }
}

export class AppShutdown extends Shutdown {
  /** The handle and its job client set these when they are built. After `stopJobs`, no more workers start. */
  app!: AppParts;
  stopJobs!: () => JobSteps;

  /** For the signal of `exitOnStop`, which may come from another copy of this package. */
  stopServing(graceMs: number): void {
    this.lastAsked = "exitOnStop";
    if (this.way !== undefined) return;
    if (this.phase === "open") this.phase = "stopServing";
    this.way = "exitOnStop";
    this.deadline = this.clock.now() + graceMs;
  }

  protected override async run(graceMs: number): Promise<void> {
    const { core, node, announce } = this.app;
    const end = this.clock.now() + graceMs;
    // A listener of `Deno.addSignalListener` can run before ours, and so may close just before `stopServing`.
    const chooseWay = (): Way => (this.way ??= "atOnce");
    void Promise.resolve().then(chooseWay);

    this.phase = "finishJobs";
    announce();
    const jobs = this.stopJobs();
    if (graceMs > 0) await jobs.finish(graceMs);

    if (chooseWay() !== "atOnce") {
      this.deadline = this.way === "exitOnStop" ? Math.min(this.deadline, end) : end;
      // An aborted handler would otherwise release its locks without their delay.
      if (jobs.isBusy()) this.drain.cutOffDelayed();
      await jobs.handBack();
      jobs.flush();
      if (this.way === "exitOnStop") core.refusal = refuseUnlessLocks;
      await this.drainCallbacks(Math.max(this.leftMs, Math.min(graceMs, MIN_DRAIN_MS)), DRAINING_LOCK);
    }
    await jobs.close();
    await this.endSession();

    this.phase = "stopNode";
    this.deadline = end;
    await node?.stop(this.leftMs);
  }
}

/** A loop may skip the items that fail on its aborted signal. It must not then store that they are done. */
function refuseUnlessLocks(machine: string): Error | undefined {
  const remedy = "In a loop under a lock, call lock.assertHeld() before each item, outside any try";
  return machine === "locks"
    ? undefined
    : new ViewstampError("Closed", `the client is closed for a shutdown. ${remedy}`);
}
