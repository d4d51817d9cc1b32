/**
 * The part of `close` that keeps each lock until its callback has ended (docs/internals/lock-protocol.md).
 *
 * The reasons for the rules of a shutdown:
 *
 * - Callbacks that never read `lock.signal` may finish before calls are refused. Refusing their writes would make the
 *   next holder repeat their work.
 * - A request rejects only after its lock is released, because the caller's `catch` may exit the process.
 * - Once the signals have aborted, reads are refused as well as writes. Otherwise a loop that stores its progress in a
 *   key could keep reading the old value, and repeat the same work.
 * - A `singleFlight` callback whose signal has aborted stores no result, because the result may be partial.
 * - The drain begins only after the workers have handed their jobs back. Aborting a lock's signal before that could
 *   fail a job's attempt, or make the program exit too soon.
 *
 * A rule that helps one program easily harms another, so check a new one against
 * test/services/app/shutdown-programs.test.ts.
 * @module
 */
import { sleep } from "../../../kernel/client/aborts.ts";
import { currentScopes } from "../../common/scopes.ts";
import type { LockCache } from "./cache/lock-cache.ts";
import { endUses, type Use } from "./claim.ts";
import { quoted } from "./errors.ts";
import { type LockScope, running } from "./nesting.ts";
import type { ClaimContext } from "./releases.ts";
import type { Closing, DrainSteps, Work } from "./shutdown.ts";

const MAX_LOGGED_NAMES = 10;

/**
 * - `running`: the callback runs.
 * - `releasing`: the callback has ended, and the release is due within the grace period.
 * - `delayed`: the callback has thrown, and the lock delay outlasts the grace period.
 */
type WorkState = "running" | "releasing" | "delayed";

export class Drain implements DrainSteps {
  readonly #context: ClaimContext;
  readonly #cache: LockCache;
  readonly #shutdown: Closing;
  /** Uses join only when their holders are told to stop, which keeps this map off the path of a request. */
  readonly #works: Map<Work, WorkState> = new Map();
  /** The work from which `close` was called. It may await that call, so `close` must not wait for it. */
  readonly #callers: Set<Work> = new Set();
  #wake: (() => void) | undefined;

  constructor(context: ClaimContext, cache: LockCache, shutdown: Closing) {
    this.#cache = cache;
    this.#context = context;
    this.#shutdown = shutdown;
  }

  get hasWork(): boolean {
    return this.#works.size > 0 || this.#uses().some(({ hasCallback }) => hasCallback);
  }

  get hasUnwatchedWork(): boolean {
    return this.#unwatched().length > 0;
  }

  get holdsLocks(): boolean {
    return [...this.#works.keys()].some(({ holdsLock }) => holdsLock);
  }

  add(work: Work): void {
    this.#works.set(work, "running");
  }

  remove(work: Work): void {
    this.#works.delete(work);
    this.changed();
  }

  changed(): void {
    this.#wake?.();
  }

  noteCaller(): void {
    for (const scope of [running.scope, ...currentScopes()] as (LockScope | undefined)[])
      for (const use of scope?.held?.uses ?? []) this.#callers.add(use);
    this.changed();
  }

  async letFinish(ms: number): Promise<void> {
    const end = this.#now() + ms;
    // A lock that was granted just before the drain starts its callback a moment later.
    for (let works = this.#unwatched(); works.length > 0 && this.#now() < end; works = this.#unwatched())
      if (!(await this.#waitFor(works, (work) => this.#isUnwatched(work), end - this.#now()))) return;
    // The program may exit as soon as its calls are refused.
    await this.sent(this.#context.releases.arrived(), end - this.#now());
  }

  cutOffDelayed(): void {
    for (const use of this.#uses()) if (use.hasCallback && use.claim.delayMs > 0) this.#stop(use);
  }

  async run(): Promise<void> {
    const { leftMs } = this.#shutdown;
    const uses = this.#uses();
    for (const use of uses) this.#stop(use);
    for (const use of uses) use.notifyLoss();
    const isAwaited = (work: Work): boolean =>
      (this.#works.get(work) ?? "delayed") !== "delayed" && !this.#callers.has(work);
    if (leftMs === 0 || (await this.#waitFor(this.#works.keys(), isAwaited, leftMs))) return;
    warnOfRunning([...this.#works].filter(([, state]) => state === "running").map(([{ name }]) => name));
  }

  /**
   * Releases a use whose callback has ended. The last write of a callback that threw may still be on its way, so the
   * rest of the lock's delay must pass first. Resolves when no release is due within the grace period, and never
   * rejects.
   */
  async finish(use: Use, hasThrown: boolean): Promise<void> {
    this.changed();
    if (!this.#works.has(use)) return;
    // A callback that ends before its signal aborts was ended by the abort of its job (`cutOffDelayed`).
    const delayMs = hasThrown || !this.#shutdown.ended.aborted ? use.delayLeftMs : 0;
    const state = delayMs > 0 && delayMs >= this.#shutdown.leftMs ? "delayed" : "releasing";
    this.#works.set(use, state);
    const released = this.#release(use, delayMs);
    if (state === "releasing") await released;
  }

  sent(release: Promise<unknown> | undefined, maxMs: number = Infinity): Promise<void> {
    const { environment, closeMs = 1000 } = this.#context.core;
    const confirmed = new AbortController();
    void Promise.allSettled([release]).then(() => confirmed.abort());
    return sleep(environment, Math.max(0, Math.min(closeMs, maxMs)), confirmed.signal);
  }

  releaseOthers(): Promise<void> {
    const { turns, table, releases } = this.#context;
    turns.run(() => {
      // A lingering client is seldom connected, so the cluster must not have to ask it whether a lock is in use.
      this.#cache.reportUses(() => true);
      const others = table
        .all()
        .filter(({ state, uses }) => state !== "settling" && !uses.some((use) => this.#works.has(use)));
      for (const claim of others) void releases.release(claim);
      endUses(others, "closed");
    });
    return this.sent(Promise.allSettled([releases.arrived(), ...table.all().map(({ settled }) => settled)]));
  }

  async outlast(): Promise<void> {
    for (const [work, state] of [...this.#works]) if (state === "running") work.giveUp();
    await this.#waitFor(this.#works.keys(), (work) => this.#works.has(work) && work.holdsLock, Infinity);
  }

  async #release(use: Use, delayMs: number): Promise<void> {
    const { keeper } = use.claim;
    if (delayMs > 0) await sleep({ setTimer: (ms, end) => keeper.setTimer(ms, end) }, delayMs, this.#shutdown.closed);
    // The next holder must find what the callback has written, even if it has not awaited that.
    const written = this.#context.core.writes?.flush(this.#shutdown.leftMs);
    if (written !== undefined) await written;
    await this.sent(use.letGo());
    this.remove(use);
  }

  #stop(use: Use): void {
    use.stop();
    if (use.hasCallback && !this.#works.has(use)) this.add(use);
  }

  #uses(): Use[] {
    return this.#context.table.all().flatMap(({ uses }) => uses);
  }

  #unwatched(): Work[] {
    return [...this.#uses(), ...this.#works.keys()].filter((work) => this.#isUnwatched(work));
  }

  #isUnwatched(work: Work): boolean {
    return work.runsUnwatched && !this.#callers.has(work);
  }

  #now(): number {
    return this.#context.core.environment.now();
  }

  /** Waits for one work after the other, which keeps the cost linear. Resolves to `false` once `ms` have passed. */
  async #waitFor(works: Iterable<Work>, isPending: (work: Work) => boolean, ms: number): Promise<boolean> {
    let isLate = false;
    const expire = (): void => {
      isLate = true;
      this.changed();
    };
    const timer = ms === Infinity ? undefined : this.#context.core.environment.setTimer(ms, expire);
    for (const work of works) {
      while (isPending(work) && !isLate) await new Promise<void>((resolve) => (this.#wake = resolve));
      if (isPending(work)) return false;
    }
    timer?.cancel();
    return true;
  }
}

function warnOfRunning(all: readonly string[]): void {
  const names = [...new Set(all)];
  if (names.length === 0) return;
  const more = names.length > MAX_LOGGED_NAMES ? ` and ${names.length - MAX_LOGGED_NAMES} more` : "";
  console.warn(
    `viewstamp: close has waited its whole grace period for the callbacks of ${names.slice(0, MAX_LOGGED_NAMES).map(quoted).join(", ")}${more}, ` +
      "which keep their locks until they end. End a callback when its signal aborts, and do not await close in it. To hold a lock for life, use acquire",
  );
}
