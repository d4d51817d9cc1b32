/**
 * Lets a `scan` of many pages read them all at one version, while writes go on. A pin retains the entries under its
 * prefix that have been overwritten since its version. Like the history, pins are not replicated state: no command
 * reads them, and a scan whose pin is gone reads the current version instead.
 * @module
 */
import { VersionedMap } from "../../kernel/util/versioned-map.ts";
import { readableEntries } from "./ranges.ts";
import { entryBytes, type KvKept, type KvState, packed, unpacked } from "./values.ts";

export const MAX_PINS: number = 128;
export const MAX_PINNED_BYTES: number = 32 * 1024 * 1024;
export const PIN_IDLE_MS: number = 30_000;

interface Pin {
  readonly prefix: string;
  readonly version: number;
  /** What each changed key held at `version`; `undefined` if the key did not exist. */
  readonly overwritten: VersionedMap<string, KvKept | undefined>;
  bytes: number;
  usedAt: number;
}

export class PinnedScans {
  readonly #state: KvState;
  #pins: Pin[] = [];

  constructor(state: KvState) {
    this.#state = state;
  }

  /** Pins the current state, which has this version. Does nothing at the limit, so that running scans finish first. */
  pin(prefix: string, version: number, now: number): void {
    this.#dropIdle(now);
    if (this.#pins.length >= MAX_PINS || this.#find(prefix, version) !== undefined) return;
    this.#pins.push({ prefix, version, overwritten: new VersionedMap(), bytes: 0, usedAt: now });
  }

  /** The entries after `after` as they were at `version`, or `undefined` if that version is not pinned. */
  entries(prefix: string, after: string | undefined, version: number, now: number): Iterable<Row> | undefined {
    const pin = this.#find(prefix, version);
    if (pin === undefined) return undefined;
    pin.usedAt = now;
    return overlaid(readableEntries(this.#state, prefix, after), readableEntries(pin.overwritten, prefix, after));
  }

  /** Must be called before each write or delete. */
  beforeChange(key: string, now: number): void {
    if (this.#pins.length === 0) return;
    this.#dropIdle(now);
    const pins = this.#pins.filter(({ prefix, overwritten }) => key.startsWith(prefix) && !overwritten.has(key));
    if (pins.length === 0) return;
    // The entry is unpacked, because a reference to its `KvPack` would retain the pack's other entries too.
    const found = this.#state.get(key);
    const entry = found && unpacked(key, found);
    const retained = entry && packed(entry.value, entry.version);
    for (const pin of pins) {
      pin.overwritten.set(key, retained);
      pin.bytes += entryBytes(key, entry?.value) + ROW_BYTES;
    }
    this.#dropOverBudget();
  }

  #find(prefix: string, version: number): Pin | undefined {
    return this.#pins.find((pin) => pin.version === version && pin.prefix === prefix);
  }

  #dropIdle(now: number): void {
    this.#pins = this.#pins.filter(({ usedAt }) => now - usedAt < PIN_IDLE_MS);
  }

  /** A finished scan leaves its pin behind, so the least recently used pin goes first. */
  #dropOverBudget(): void {
    let bytes = this.#pins.reduce((sum, pin) => sum + pin.bytes, 0);
    if (bytes > MAX_PINNED_BYTES) this.#pins.sort((a, b) => b.usedAt - a.usedAt);
    while (bytes > MAX_PINNED_BYTES) bytes -= this.#pins.pop()!.bytes;
  }
}

/** The heap that one retained entry takes besides its key and value. */
const ROW_BYTES = 96;

type Row = [string, KvKept];

/** Merges two sorted ranges. An overwritten entry takes the place of the current one. */
function* overlaid(current: Iterable<Row>, overwritten: Iterator<[string, KvKept | undefined]>): Generator<Row> {
  let old = overwritten.next();
  for (const row of current) {
    let isOverwritten = false;
    for (; old.done !== true && old.value[0] <= row[0]; old = overwritten.next()) {
      isOverwritten = old.value[0] === row[0];
      if (old.value[1] !== undefined) yield old.value as Row;
    }
    if (!isOverwritten) yield row;
  }
  for (; old.done !== true; old = overwritten.next()) if (old.value[1] !== undefined) yield old.value as Row;
}
