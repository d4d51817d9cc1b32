/**
 * The claims of `runOnce`. The first claim of a key holds it until its TTL ends, downtime included. A claim belongs to
 * no session, so it outlives a client that dies.
 * @module
 */
import * as v from "valibot";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import { MAX_NAME_LENGTH, MAX_ONCE_TTL_MS, type OnceClaim } from "./messages.ts";
import { inSlices } from "./slices.ts";

interface Claimed {
  readonly id: string;
  readonly until: number;
}

/** The limit on stored claims. */
export const MAX_CLAIMS = 100_000;
const MAX_ID_LENGTH = 64;
const MAX_EXPIRED_PER_TICK = 256;
/** The size of a claim in a snapshot, without its key. */
const BYTES_PER_CLAIM = 128;

const idSchema = v.pipe(v.string(), v.minLength(1), v.maxLength(MAX_ID_LENGTH));

export const onceSchema: v.GenericSchema<OnceClaim> = v.strictObject({
  key: v.pipe(v.string(), v.maxLength(MAX_NAME_LENGTH)),
  id: idSchema,
  instead: v.optional(idSchema),
  ttlMs: v.pipe(v.number(), v.minValue(1), v.maxValue(MAX_ONCE_TTL_MS)),
});

/** A claim in a snapshot. */
export type OnceRow = [key: string, id: string, until: number];
export const onceSliceSchema: v.GenericSchema<{ readonly once: OnceRow[] }> = v.strictObject({
  once: v.array(v.strictTuple([v.string(), v.string(), v.number()])),
});

type Due = readonly [until: number, key: string];

/** The `runOnce` claims and their expiry times. */
export class OnceTable {
  readonly #claims: VersionedMap<string, Claimed> = new VersionedMap();
  /** Derived: the keys by expiry time. */
  readonly #due: VersionedMap<Due, true> = new VersionedMap<Due, true>(byTime);

  /**
   * Claims the key, and returns whether this claim holds it.
   * @throws {MachineError} `TooManyClaims`
   */
  claim({ key, id, ttlMs, instead }: OnceClaim, now: number): boolean {
    const existing = this.#claims.get(key);
    if (existing !== undefined && existing.until > now && existing.id !== instead) return existing.id === id;
    if (existing === undefined && this.#claims.size >= MAX_CLAIMS) {
      throw new MachineError("TooManyClaims", { limit: MAX_CLAIMS });
    }
    this.put([key, id, now + ttlMs]);
    return true;
  }

  /** Stores a claim given as a snapshot row. */
  put([key, id, until]: OnceRow): void {
    this.#forget(key);
    this.#claims.set(key, { id, until });
    this.#due.set([until, key], true);
  }

  /** The number of stored claims. */
  get size(): number {
    return this.#claims.size;
  }

  /** When the earliest claim expires. */
  get deadline(): number | undefined {
    if (this.#due.size === 0) return undefined;
    for (const [[until]] of this.#due.entries()) return until;
    return undefined;
  }

  /** Removes a batch of expired claims. */
  tick(now: number): void {
    const over: string[] = [];
    for (const [[until, key]] of this.#due.entries()) {
      if (until > now || over.length === MAX_EXPIRED_PER_TICK) break;
      over.push(key);
    }
    for (const key of over) this.#forget(key);
  }

  /** Snapshot slices of the claims as they are now, even while the table changes. */
  slices(): Generator<{ once: OnceRow[] }, void> {
    return slicesOf(this.#claims.snapshot());
  }

  #forget(key: string): void {
    const existing = this.#claims.get(key);
    if (existing === undefined) return;
    this.#claims.delete(key);
    this.#due.delete([existing.until, key]);
  }
}

function* slicesOf(claims: Iterable<readonly [string, Claimed]>): Generator<{ once: OnceRow[] }, void> {
  for (const slice of inSlices(claims, ([key]) => 3 * key.length + BYTES_PER_CLAIM))
    yield { once: slice.map(([key, { id, until }]): OnceRow => [key, id, until]) };
}

function byTime([a, one]: Due, [b, other]: Due): number {
  if (a !== b) return a - b;
  return one < other ? -1 : one > other ? 1 : 0;
}
