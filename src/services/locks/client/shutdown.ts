/**
 * The phases of a shutdown, and the lock client's steps in it. `AppShutdown` in app/shutdown.ts adds those of a handle.
 * @module
 */

import { DEFAULT_GRACE_MS, MIN_DRAIN_MS } from "../../../kernel/client/last-writes.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";
import { checkNumber, checkOption, MAX_TIMEOUT_MS, refuseUnknown } from "../../../kernel/protocol/option-checks.ts";

type Phase =
  | "open"
  | "stopServing" // host/exit-on-stop.ts awaits the program's function. All calls work, and workers take jobs.
  | "finishJobs" // Workers take no more jobs, and `work` throws `Closed`. Other calls work.
  | "finishCallbacks" // Lock requests reject with `Closed`. Callbacks that a signal would not reach go on to their end.
  | "stopCallbacks" // Lock signals abort. For other calls, see `Way`.
  | "sendWrites" // New calls reject with `Closed`. The writes that were accepted before go out.
  | "endSession" // Calls reject with `Closed`, even those in progress. The session outlasts locks and keys in use.
  | "stopNode";

type Way =
  | "finish" // Once the signals have aborted, calls to keys, jobs and the user's machines reject with `Closed`.
  | "abort" // Those calls work until the drain ends, so the signals need not wait, and abort at once.
  | "release"; // Skips the drain, so locks are released under running callbacks.

const WAYS: readonly Way[] = ["finish", "abort", "release"];

type Options = { readonly graceMs?: number | undefined; readonly drainLocks?: Way | boolean | undefined };

/** What the drain waits for: a lock whose callback runs, or a run of `runOnce` or `singleFlight`. */
export interface Work {
  readonly name: string;
  /** Whether the callback runs and has never looked at its signal, so that an abort would not stop it. */
  readonly runsUnwatched: boolean;
  /** Whether the session must stay open for this work. */
  readonly holdsLock: boolean;
  /** Rejects the work's call, although its callback goes on. */
  giveUp(): void;
}

/** In drain.ts. Keeps each lock until its callback ends, but does not wait for a lock from `acquire`. */
export interface DrainSteps {
  readonly hasWork: boolean;
  readonly hasUnwatchedWork: boolean;
  readonly holdsLocks: boolean;
  add(work: Work): void;
  remove(work: Work): void;
  /** Must follow each change of a work's `runsUnwatched` or `holdsLock`. */
  changed(): void;
  /** Notes the callbacks in which the caller runs, as far as they are known. */
  noteCaller(): void;
  /** Waits for the cluster to confirm a release, but no longer than `close` waits for it. Never rejects. */
  sent(release: Promise<unknown>): Promise<void>;
  /** Makes the lock delay apply to the callbacks that run, even if they end before `run`. Notifies no holder. */
  cutOffDelayed(): void;
  /** Resolves when no work runs unwatched, or after `ms`. */
  letFinish(ms: number): Promise<void>;
  /** Tells the holders to stop. Resolves when all work has ended, or the grace period has. */
  run(): Promise<void>;
  /** Releases the locks that no work holds, and resolves as `sent` does. */
  releaseOthers(): Promise<void>;
  /** Gives up the work that still runs, and resolves when none holds a lock, however long that takes. */
  outlast(): Promise<void>;
}

interface LockSteps {
  /** Rejects the requests that wait in this client, and all later ones. */
  endWaits(): void;
  /** Rejects the requests that wait at the cluster, except for the lock `spared`. */
  cancel(spared?: string): void;
  /** See `ClientCore.linger`. */
  linger(): void;
  close(): Promise<void>;
}

/** What the parts of the lock client, and its recipes, see of the shutdown. */
export type Closing = Pick<Shutdown, "drain" | "refusing" | "ended" | "closed" | "leftMs">;

export class Shutdown {
  /** The lock client sets these two when it is built. */
  locks!: LockSteps;
  drain!: DrainSteps;
  protected phase: Phase = "open";
  protected way: Way = "finish";
  protected deadline: number = Infinity;
  protected readonly clock: Environment;
  readonly #refusing = new AbortController();
  readonly #ended = new AbortController();
  readonly #closed = new AbortController();
  #settle!: (running: Promise<void>) => void;
  /** Aborts when the recipes must refuse calls, and reject those that wait. */
  readonly refusing: AbortSignal = this.#refusing.signal;
  /** Aborts when the recipes must end their loops, and tell their callbacks to stop. */
  readonly ended: AbortSignal = this.#ended.signal;
  /** Aborts when the last lock is given up, which may be after `done`. */
  readonly closed: AbortSignal = this.#closed.signal;
  readonly done: Promise<void> = new Promise((resolve) => (this.#settle = resolve));

  constructor(clock: Environment) {
    this.clock = clock;
  }

  get hasBegun(): boolean {
    return this.phase !== "open";
  }

  get leftMs(): number {
    return Math.max(0, this.deadline - this.clock.now());
  }

  /** The first call chooses the way, and later ones wait for it. */
  async close(options: Options, defaultGraceMs: number = DEFAULT_GRACE_MS): Promise<void> {
    refuseUnknown(options, ["graceMs", "drainLocks"], "close");
    const { graceMs = defaultGraceMs, drainLocks = "finish" } = options;
    const way = drainLocks === true ? "abort" : drainLocks === false ? "release" : drainLocks;
    checkOption(WAYS.includes(way), "drainLocks", '"finish", "abort" or "release"', drainLocks);
    checkNumber("graceMs", graceMs, 0, MAX_TIMEOUT_MS);
    this.drain.noteCaller();
    if (this.phase === "open" || this.phase === "stopServing") {
      this.way = way;
      // A handle that gives its jobs no time by default still sends its writes.
      this.#settle(this.run(graceMs, options.graceMs ?? DEFAULT_GRACE_MS));
    }
    await this.done;
  }

  protected async run(graceMs: number, _writesMs: number): Promise<void> {
    if (this.way !== "release" && this.drain.hasWork) await this.drainCallbacks(graceMs);
    await this.endSession();
  }

  /** `beforeAbort` runs just before the signals abort. */
  protected async drainCallbacks(graceMs: number, spared?: string, beforeAbort?: () => void): Promise<void> {
    this.phase = "finishCallbacks";
    this.deadline = this.clock.now() + graceMs;
    this.#endWaits();
    this.locks.cancel(spared);
    // Such a callback would go on regardless, so its calls keep working, as those of a job's handler do.
    const mayWait = this.way === "finish" && graceMs > MIN_DRAIN_MS;
    if (mayWait && this.drain.hasUnwatchedWork) await this.drain.letFinish(graceMs - MIN_DRAIN_MS);
    this.phase = "stopCallbacks";
    beforeAbort?.();
    const drained = this.drain.run();
    this.#ended.abort();
    await drained;
  }

  protected async endSession(keysFreed?: () => Promise<unknown> | undefined): Promise<void> {
    this.phase = "endSession";
    // The waiters go first, or one would get the lock of an election that ends, only to lose it.
    this.#endWaits();
    this.#ended.abort();
    const lingers = (): boolean => this.way !== "release" && (this.drain.holdsLocks || keysFreed?.() !== undefined);
    if (lingers()) await this.drain.releaseOthers();
    if (!lingers()) return this.#closeLocks();
    this.locks.linger();
    void this.drain
      .outlast()
      .then(keysFreed)
      .then(() => this.#closeLocks());
  }

  #endWaits(): void {
    this.locks.endWaits();
    this.#refusing.abort();
  }

  #closeLocks(): Promise<void> {
    this.#closed.abort();
    return this.locks.close();
  }
}
