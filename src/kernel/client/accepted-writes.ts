/**
 * Counts the writes that an application has started and that have no outcome yet, wherever in the client they wait.
 * `close` uses the count to let them finish before it disconnects.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";
import { ACCEPTED, type Cohort, type WriteCounter } from "./accepting.ts";

/** Time without a reply is counted in ticks, so a blocked event loop adds only one tick. */
const TICK_MS = 50;

interface WritesSetup {
  readonly timers: Pick<Environment, "now" | "setTimer">;
  /** `flush` gives up after this long without a reply. */
  readonly silenceMs: number;
  readonly isCutOff: () => boolean;
  readonly warn: ((text: string) => void) | undefined;
}

interface Wait {
  readonly cohorts: readonly Cohort[];
  readonly until: number;
  readonly end: () => void;
}

export class AcceptedWrites implements WriteCounter {
  /** Set if this process has a node. Time in which that node is busy does not count as silence. Must not reject. */
  isNodeBusy: (() => Promise<boolean>) | undefined;
  readonly #setup: WritesSetup;
  readonly #waits: Set<Wait> = new Set();
  #phase: "accepting" | "sending" | "closed" = "accepting";
  /** Each `flush` starts a new cohort and waits only for the earlier cohorts, so later writes cannot prolong it. */
  #earlier: readonly Cohort[] = [];
  #current: Cohort = { open: 0 };
  #open = 0;
  #silentMs = 0;
  #timer: Timer | undefined;
  /** The last result of `isNodeBusy` during this `flush`. It stays `asked` while the node's thread is blocked. */
  #node: "unknown" | "asked" | "busy" | "idle" = "unknown";

  constructor(setup: WritesSetup) {
    this.#setup = setup;
  }

  get areOpen(): boolean {
    return this.#open > 0;
  }

  /** How long `close` has waited since the last reply. */
  get silentMs(): number {
    return this.#silentMs;
  }

  accept(): Cohort | undefined {
    if (this.#phase !== "accepting") return undefined;
    this.#open++;
    this.#current.open++;
    return this.#current;
  }

  settle(cohort: Cohort | undefined): void {
    if (cohort === undefined) return;
    if (--this.#open === 0 && this.#phase !== "closed") this.#silentMs = 0;
    if (--cohort.open === 0) this.check();
  }

  /** True if the call is part of an accepted write, and so may be sent although the client refuses new calls. */
  admits(options: object): boolean {
    return ACCEPTED in options && this.#phase !== "closed";
  }

  /** Called when the cluster answers a command or opens a session. */
  replied(): void {
    this.#silentMs = 0;
  }

  /** Called when the client begins to refuse new calls. */
  stopAccepting(): void {
    if (this.#phase === "accepting") this.#phase = "sending";
  }

  /**
   * Waits for the writes that have been accepted so far: for at most `ms`, and only while the cluster answers. Returns
   * `undefined` if there is nothing to wait for.
   */
  flush(ms: number): Promise<void> | undefined {
    if (this.#open === 0 || ms <= 0 || this.#isHopeless) return undefined;
    const cohorts = [...this.#earlier, this.#current].filter(({ open }) => open > 0);
    this.#earlier = cohorts;
    this.#current = { open: 0 };
    this.#timer ??= this.#setup.timers.setTimer(TICK_MS, this.#tick);
    return new Promise((end) => this.#waits.add({ cohorts, until: this.#setup.timers.now() + ms, end }));
  }

  /** Resolves each `flush` whose writes have finished, whose time is up, or for which no reply can be expected. */
  check(): void {
    if (this.#waits.size === 0) return;
    const [now, isHopeless] = [this.#setup.timers.now(), this.#isHopeless];
    for (const wait of this.#waits) {
      if (!isHopeless && now < wait.until && wait.cohorts.some(({ open }) => open > 0)) continue;
      this.#waits.delete(wait);
      wait.end();
    }
    if (this.#waits.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#node !== "asked") this.#node = "unknown";
  }

  /** Warns about unfinished writes. Their calls also reject, but a program that is exiting ignores `Closed`. */
  close(trouble: Error | undefined): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.check();
    if (this.#open === 0) return;
    const count = this.#open === 1 ? "1 write" : `${this.#open} writes`;
    const isSilent = this.#silentMs > 0 && this.#silentMs >= this.#setup.silenceMs;
    const cause = trouble?.message ?? (isSilent ? "the cluster has not answered" : "the grace period is over");
    this.#setup.warn?.(`close has given up ${count}, which may be lost: ${cause}`);
  }

  get #isHopeless(): boolean {
    if (this.#phase === "closed" || this.#silentMs >= this.#setup.silenceMs) return true;
    // Failed dials do not count while this process's node may be busy, because a busy node accepts no connection.
    return (this.isNodeBusy === undefined || this.#node === "idle") && this.#setup.isCutOff();
  }

  readonly #tick = (): void => {
    if (this.isNodeBusy === undefined) this.#silentMs += TICK_MS;
    else if (this.#node !== "asked") {
      this.#node = "asked";
      void this.isNodeBusy().then(this.#nodeAnswered);
    }
    this.#timer = this.#setup.timers.setTimer(TICK_MS, this.#tick);
    this.check();
  };

  readonly #nodeAnswered = (isBusy: boolean): void => {
    this.#node = this.#waits.size === 0 ? "unknown" : isBusy ? "busy" : "idle";
    if (this.#node === "idle") this.#silentMs += TICK_MS;
    this.check();
  };
}
