/**
 * A first reading of the keys' part of a snapshot. What tells that a key has expired comes after all the keys, and to
 * hold them until then would take a node's memory.
 * @module
 */
import { badMessage } from "../../kernel/protocol/codec/bytes.ts";
import { decodeValue } from "../../kernel/protocol/codec/values.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { type Store, storeOf } from "../../services/kv/state.ts";
import { StoreRestoration } from "../../services/kv/state-snapshot.ts";
import { isValue, type KvEntry } from "../../services/kv/values.ts";

export class KeySurvey {
  /** Gets all but the entries. It is dropped for a user's machine that is named `kv`, and has another format. */
  #restoration: StoreRestoration | undefined = new StoreRestoration();

  take(encoded: Uint8Array): void {
    if (this.#restoration === undefined) return;
    try {
      const slice = decodeValue(encoded);
      if (Array.isArray(slice)) entriesIn(slice);
      else this.#restoration.chunk(slice);
    } catch (error) {
      if (!hasCode(error, "BadMessage")) throw error;
      this.#restoration = undefined;
    }
  }

  /** It has the keys' attributes, but not their values. */
  get store(): Store | undefined {
    return this.#restoration && storeOf(this.#restoration.finish());
  }
}

/** @throws {ViewstampError} `BadMessage` */
export function entriesIn(slice: readonly unknown[]): KvEntry[] {
  const entries: KvEntry[] = [];
  for (let at = 0; at < slice.length; at += 3) {
    const [key, value, version] = slice.slice(at, at + 3);
    if (typeof key !== "string" || !isValue(value) || !Number.isSafeInteger(version))
      throw badMessage("an entry of the kv snapshot is malformed");
    entries.push({ key, value, version: version as number });
  }
  return entries;
}
