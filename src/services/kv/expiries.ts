/**
 * The keys that expire by one clock, in the order of their expiry.
 * @module
 */
import { VersionedMap } from "../../kernel/util/versioned-map.ts";

/** An indexed attribute and the key that has it. */
export type Pair<First> = readonly [First, string];

export class Expiries {
  /** The downtime that this clock has counted, and so how far it is ahead of replicated time. */
  downtimeMs = 0;
  readonly #keys = new VersionedMap<Pair<number>, undefined>(byPair);
  /** The first of `#keys`, cached because the deadline is asked for after every step. */
  #first: Pair<number> | undefined;

  /** This clock, at the replicated time `now`. */
  at(now: number): number {
    return now + this.downtimeMs;
  }

  /** The replicated time of the first expiry. */
  get deadline(): number {
    return this.#first === undefined ? Number.POSITIVE_INFINITY : this.#first[0] - this.downtimeMs;
  }

  firstExpired(now: number): string | undefined {
    return this.#first !== undefined && this.#first[0] <= this.at(now) ? this.#first[1] : undefined;
  }

  add(key: string, expiresAt: number): void {
    const pair = [expiresAt, key] as const;
    this.#keys.set(pair, undefined);
    if (this.#first === undefined || byPair(pair, this.#first) < 0) this.#first = pair;
  }

  delete(key: string, expiresAt: number): void {
    this.#keys.delete([expiresAt, key]);
    if (this.#first?.[1] === key) this.#first = firstKey(this.#keys);
  }
}

export function byPair<First>(a: Pair<First>, b: Pair<First>): number {
  if (a[0] !== b[0]) return a[0] < b[0] ? -1 : 1;
  if (a[1] !== b[1]) return a[1] < b[1] ? -1 : 1;
  return 0;
}

export function firstKey<Key>(map: VersionedMap<Key, unknown>, from?: Key): Key | undefined {
  for (const [key] of map.entries(from)) return key;
  return undefined;
}
