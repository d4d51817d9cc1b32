/**
 * The waits that Socket.IO's default adapter would not have, such as that of `fetchSockets`. A handler that awaits one
 * adds its listeners later than it otherwise would.
 * @module
 */
import { systemClock } from "../../kernel/time/clock.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";

/** On a busy server, some wait always begins as another ends. That must not hold events back for long. */
const MAX_CHAIN = { ms: 10_000, links: 100 };
/** Waits that begin within this time share a delay, which bounds the delays however many handlers wait. */
const SHARE_MS = 20;

/**
 * Waits that follow each other at once, as those of one handler do. After the last, the delay lasts as long again,
 * because a handler that goes on to await something else is still late by that much.
 */
export interface Delay {
  readonly began: number;
  /** When the last of the waits that share this delay began. */
  joinedAt: number;
  /** `Infinity` while a wait is under way. */
  overAt: number;
  open: number;
  /** The iterations of the event loop in which one of its waits has ended. */
  links: number;
  /** Called when the last wait has ended. */
  readonly watchers: Set<() => void>;
}

export class Waits {
  readonly #delays: Set<Delay> = new Set();
  /** The delays whose handlers run in this iteration of the event loop, and may wait again. */
  readonly #resuming: Set<Delay> = new Set();
  #newest: Delay | undefined;

  /** The delays that are not over. */
  current(): Delay[] {
    const now = systemClock.now();
    for (const delay of this.#delays) if (delay.overAt <= now) this.#delays.delete(delay);
    return [...this.#delays];
  }

  add(wait: Promise<unknown>): void {
    const now = systemClock.now();
    const goesOn = ({ began, links }: Delay): boolean => now - began < MAX_CHAIN.ms && links < MAX_CHAIN.links;
    if (this.#newest?.overAt !== Infinity || now - this.#newest.began > SHARE_MS) {
      this.current();
      this.#newest = { began: now, joinedAt: now, overAt: Infinity, open: 0, links: 0, watchers: new Set() };
      this.#delays.add(this.#newest);
    }
    this.#newest.joinedAt = now;
    const delays = [...[...this.#resuming].filter(goesOn), this.#newest];
    for (const delay of delays) delay.open++;
    const end = (): Promise<void> => this.#end(delays);
    wait.then(end, end);
  }

  async #end(delays: readonly Delay[]): Promise<void> {
    for (const delay of delays) {
      if (!this.#resuming.has(delay)) delay.links++;
      this.#resuming.add(delay);
    }
    await new Promise<void>((resolve) => systemEnvironment.afterIteration(resolve));
    for (const delay of delays) {
      this.#resuming.delete(delay);
      if (--delay.open > 0) continue;
      delay.overAt = 2 * systemClock.now() - delay.began;
      for (const watcher of delay.watchers) watcher();
      delay.watchers.clear();
    }
  }
}
