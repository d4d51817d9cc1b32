/**
 * The wait of `close({ drainLocks: true })`: a lock is not handed on while its callback runs, for as long as the grace
 * lasts (docs/internals/lock-protocol.md).
 * @module
 */
import { sleep } from "../../client/aborts.ts";
import type { ClientCore } from "../../client/contract.ts";
import type { Environment } from "../../protocol/environment.ts";
import { closedError, quoted } from "./errors.ts";

/** Docker kills a process 10 s after SIGTERM. */
export const DEFAULT_GRACE_MS = 8000;
const MAX_LOGGED_NAMES = 10;

/** What the drain waits for: a `Use` whose callback runs, or a run of `runOnce` or `singleFlight`. */
export interface Work {
  readonly name: string;
  /** Releases what the work holds besides a claim. */
  leave?(): Promise<unknown>;
}

/** What the drain needs of a `Use` of claim.ts. */
interface Use extends Work {
  readonly claim: { readonly delayMs: number };
  readonly isOver: boolean;
  letGo(): Promise<void> | undefined;
}

export class Drain {
  /** Whether a graceful stop has begun. The drain itself follows once the server and the jobs have stopped. */
  isDue = false;
  /** When the grace of `exitOnStop` ends, once its signal has come. */
  stopEnd: number | undefined;
  /** Set when the drain begins. Resolves when all work has ended, or the grace has. */
  over: Promise<void> | undefined;
  readonly #environment: Environment;
  readonly #closeMs: number;
  /** Uses join only when the drain begins, which keeps this map off the path of a request. */
  readonly #works: Map<Work, "running" | "releasing"> = new Map();
  /** The uses with a lock delay that may not be released yet. Those that remain at the end were cut off. */
  readonly #delayed: Set<Use> = new Set();
  readonly #end: AbortController = new AbortController();
  #deadline = 0;

  constructor({ environment, closeMs = 1000 }: Pick<ClientCore, "environment" | "closeMs">) {
    this.#environment = environment;
    this.#closeMs = closeMs;
  }

  /** Tells of the signal of `exitOnStop`. */
  expectStop(graceMs: number): void {
    this.isDue = true;
    this.stopEnd ??= this.#environment.now() + graceMs;
  }

  /** For a call made during the drain. The event loop turns first, or retrying at once would starve the callbacks. */
  refuse(reject: (error: unknown) => void): void {
    this.#environment.afterIteration(() => reject(closedError()));
  }

  add(work: Work): void {
    this.#works.set(work, "running");
  }

  remove(work: Work): void {
    this.#works.delete(work);
    if (this.over !== undefined && this.#works.size === 0) this.#end.abort();
  }

  /** Keeps the lock of a use with a delay from being released, unless `finish` finds that safe. */
  keep(use: Use): void {
    this.#delayed.add(use);
  }

  /** `uses` are those whose callbacks run. */
  begin(uses: readonly Use[], graceMs: number): void {
    for (const use of uses) {
      this.add(use);
      if (use.claim.delayMs > 0) this.keep(use);
    }
    this.isDue = true;
    this.#deadline = this.#environment.now() + graceMs;
    if (this.#works.size === 0 || graceMs === 0) this.#end.abort();
    this.over = sleep(this.#environment, graceMs, this.#end.signal).then(() => {
      this.#end.abort();
      this.#logRunning();
    });
  }

  /**
   * Releases a use whose callback has ended. The last write of a callback that threw may still be on its way, so the
   * lock's delay must pass first: here if it fits the grace, and otherwise after the session has expired. Resolves when
   * no release is due any more, and never rejects.
   */
  async finish(use: Use, hasThrown: boolean): Promise<void> {
    const { signal } = this.#end;
    if (signal.aborted || !this.#works.has(use)) return;
    this.#works.set(use, "releasing");
    const delayMs = hasThrown && !use.isOver ? use.claim.delayMs : 0;
    if (delayMs > 0) {
      if (this.#environment.now() + delayMs >= this.#deadline) return this.remove(use);
      await sleep(this.#environment, delayMs, signal);
      if (signal.aborted) return;
    }
    this.#delayed.delete(use);
    await this.sent(use.letGo());
    this.remove(use);
  }

  /** Waits for the cluster to confirm a release, but no longer than `close` waits for it. Never rejects. */
  sent(release: Promise<unknown> | undefined): Promise<void> {
    const confirmed = new AbortController();
    void Promise.allSettled([release]).then(() => confirmed.abort());
    return sleep(this.#environment, this.#closeMs, confirmed.signal);
  }

  /** Whether the next holder of this claim's lock must wait out its delay. Valid once the drain is over. */
  isCutOff({ uses }: { readonly uses: readonly Use[] }): boolean {
    return uses.some((use) => this.#delayed.has(use));
  }

  leaveAll(): Promise<unknown> {
    return Promise.all([...this.#works.keys()].map((work) => work.leave?.()));
  }

  #logRunning(): void {
    const names = [...new Set([...this.#works].flatMap(([{ name }, state]) => (state === "running" ? [name] : [])))];
    if (names.length === 0) return;
    const more = names.length > MAX_LOGGED_NAMES ? ` and ${names.length - MAX_LOGGED_NAMES} more` : "";
    console.warn(
      `viewstamp: the grace is over, but callbacks still run under ${names.slice(0, MAX_LOGGED_NAMES).map(quoted).join(", ")}${more}. ` +
        "End a callback when its signal aborts, or close with a longer graceMs. To hold a lock for life, use acquire",
    );
  }
}
