/**
 * Runs the lock tester in a loop and lets the demo wait for its grants.
 * @module
 */
import type { LockClient } from "viewstamp/locks";
import { runLockTester, TESTER_PARTS, type TesterProgress, type TesterReport } from "./lock-tester.ts";
import { type Narrator, red } from "./narrator.ts";

/** The limit on each wait, generous enough for a slow machine. */
const patienceMs = 30_000;

export interface Grant {
  readonly name: string;
  readonly holder: string;
  readonly token: bigint;
}

export class Fight {
  readonly #narrator: Narrator;
  readonly #over = new AbortController();
  readonly #report: Promise<TesterReport>;
  readonly #parts = new Set<number>();
  readonly #grants: Grant[] = [];
  #check: () => void = () => {};

  constructor(narrator: Narrator, connect: (client: number) => Promise<LockClient>) {
    this.#narrator = narrator;
    this.#report = runLockTester({ connect, until: this.#over.signal, onProgress: (progress) => this.#see(progress) });
  }

  /** Waits for `count` more grants and returns them. */
  async next(count: number): Promise<Grant[]> {
    const from = this.#grants.length;
    await this.#until(() => this.#grants.length >= from + count);
    return this.#grants.slice(from, from + count);
  }

  /** Waits until a lock passes from one client to another, and returns both grants. */
  async handOver(): Promise<readonly Grant[]> {
    const found = (): Grant[] => {
      const [before, after] = this.#grants.slice(-2);
      return before && after && before.name === after.name && before.holder !== after.holder ? [before, after] : [];
    };
    let pair: Grant[] = [];
    await this.#until(() => {
      if (pair.length === 0) pair = found();
      return pair.length > 0;
    });
    return pair;
  }

  /** Waits until every part has begun, then returns the tester's report. */
  async end(): Promise<TesterReport> {
    await this.#until(() => this.#parts.size === TESTER_PARTS.length);
    this.#over.abort();
    return this.#report;
  }

  /** Also returns if the tester fails, because no more grants will come. */
  async #until(holds: () => boolean): Promise<void> {
    let limit: ReturnType<typeof setTimeout> | undefined;
    const held = new Promise<void>((resolve, reject) => {
      this.#check = () => {
        if (holds()) resolve();
      };
      limit = setTimeout(() => reject(new Error(`no locks were granted for ${patienceMs} ms`)), patienceMs);
      this.#check();
    });
    await Promise.race([held, this.#report]).finally(() => clearTimeout(limit));
  }

  #see(progress: TesterProgress): void {
    if (progress.event === "part") this.#parts.add(progress.part);
    if (progress.event === "failure") this.#narrator.tell(red(progress.text));
    if (progress.event === "held") this.#grants.push({ ...progress, holder: progress.holder.replace(/ task.*/, "") });
    this.#check();
  }
}
