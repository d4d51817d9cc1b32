/**
 * The record of a run: counts of events, a hash that is the same on every runtime, and optionally a readable log.
 * @module
 */

/** Only this many bytes at each end of a frame enter the hash. */
const HASHED_END_BYTES = 96;

export class Trace {
  /** Whether lines are kept. Check it before building an expensive line. */
  readonly enabled: boolean;
  readonly lines: string[] = [];
  readonly #now: () => number;
  readonly #counts: Map<string, number> = new Map();
  #hash = 0x811c9dc5;

  constructor(now: () => number, enabled: boolean) {
    this.#now = now;
    this.enabled = enabled;
  }

  log(actor: string, what: string): void {
    if (this.enabled) this.lines.push(`${this.#now().toFixed(3).padStart(12)}  ${actor.padEnd(8)} ${what}`);
  }

  /** Counts a fault or a rare path. */
  count(kind: string, by: number = 1): void {
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + by);
  }

  counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  /** Folds a number into the hash; only its low 32 bits count. */
  fold(value: number): void {
    this.#hash = Math.imul(this.#hash ^ (value | 0), 0x01000193);
    this.#hash ^= this.#hash >>> 15;
  }

  /** Folds in the current time, to the microsecond, the length of the bytes, and both their ends. */
  foldBytes(bytes: Uint8Array): void {
    this.fold(Math.floor(this.#now() * 1000));
    this.fold(bytes.length);
    const head = Math.min(bytes.length, HASHED_END_BYTES);
    for (let i = 0; i < head; i++) this.fold(bytes[i] as number);
    for (let i = Math.max(head, bytes.length - HASHED_END_BYTES); i < bytes.length; i++) this.fold(bytes[i] as number);
  }

  /** Eight hex digits. */
  hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, "0");
  }
}
