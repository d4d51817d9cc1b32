/**
 * Reads and writes values that may still be stored under the key of an older layout.
 * @module
 */
import { asOneWrite, writesOf } from "../../kernel/client/accepting.ts";
import type { CallsOf } from "../../kernel/client/connect.ts";
import type { CallOptions } from "../../kernel/client/contract.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import type { KvDelete, KvEntry, KvValue, KvVersioned, kv } from "../../services/kv/machine.ts";
import { MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../../services/kv/values.ts";
import { givenForm, isTooLarge, storedForm } from "./long-text.ts";
import { type Throttle, throttleOf } from "./throttle.ts";

type Calls = CallsOf<typeof kv>;
/** Every call of one write gets the same, so that the client's `close` lets the write finish. */
type Options = CallOptions | undefined;
type Client = Pick<Calls, "get" | "put" | "delete" | "deletePrefix" | "list"> & Partial<Pick<Calls, "transact">>;

/** The key that is written, followed by the old keys of the same value. The first that exists counts. */
export type Keys = readonly [string, ...string[]];

/** Where the keys of one namespace are. */
export interface Layout {
  readonly prefix: string;
  readonly oldPrefix?: string;
  /** A key under `oldPrefix` that contains this text belongs to another namespace. */
  readonly foreignMark?: string | undefined;
}

export function keysIn({ prefix, oldPrefix }: Layout, key: string): Keys {
  const hasOldKey = oldPrefix !== undefined && oldPrefix.length + key.length <= MAX_KEY_LENGTH;
  return hasOldKey ? [prefix + key, oldPrefix + key] : [prefix + key];
}

export class Entries {
  readonly #client: Client;
  readonly #throttle: Throttle;
  /** A delete reads before it writes. Later calls for its key wait, so that they do not overtake it. */
  readonly #deletes: Map<string, Promise<unknown>> = new Map();

  constructor(client: Client) {
    this.#client = client;
    this.#throttle = throttleOf(client);
  }

  async get([key, ...oldKeys]: Keys): Promise<KvValue | undefined> {
    await this.#deletes.get(key);
    // The old keys are asked for first, so that a value that a concurrent `set` moves is found in one of the places.
    const [[old], current] = await Promise.all([this.#readOld(oldKeys), this.#read(key)]);
    const found = current ?? old;
    return found && givenForm(found.value);
  }

  set(keys: Keys, value: KvValue, ttlMs: number | undefined): Promise<void> {
    const stored = storedForm(value);
    if (isTooLarge(stored)) return this.#refuse(keys);
    return this.#write((options) => this.#set(keys, stored, ttlMs, options));
  }

  /** No repeat of such a `set` can succeed, so a cache would serve the outdated value for as long as it lasts. */
  async #refuse(keys: Keys): Promise<never> {
    await this.delete(keys);
    const text = `the serialized value exceeds ${MAX_VALUE_BYTES / 1024} KiB, so the key's outdated value was deleted`;
    throw new ViewstampError("InvalidInput", text);
  }

  async #set([key, ...oldKeys]: Keys, value: KvValue, ttlMs: number | undefined, options: Options): Promise<void> {
    await this.#deletes.get(key);
    const put = { key, value, ttlMs };
    if (oldKeys.length > 0 && this.#client.transact !== undefined) {
      const writes = [{ key, value, ttlMs: ttlMs ?? null }, ...oldKeys.map(deletionOf)];
      const written = this.#throttle.run(() => this.#client.transact!({ writes }, options));
      // A machine that extends `kv` refuses `null`. If the input is invalid in another way, `put` says so.
      if (await written.catch((error) => (hasCode(error, "InvalidInput") ? false : ignoreForbidden(error)))) return;
    }
    await this.#throttle.run(() => this.#client.put(put, options));
    for (const old of oldKeys) await this.#remove(old, options).catch(ignoreForbidden);
  }

  /** Of several concurrent deletes of one value, one returns `true`. */
  async delete(keys: Keys): Promise<boolean> {
    const [key] = keys;
    const deleted = this.#write(async (options) => {
      await this.#deletes.get(key);
      return this.#deleteAll(keys, options);
    });
    const settled = deleted.catch(() => {});
    this.#deletes.set(key, settled);
    await settled;
    if (this.#deletes.get(key) === settled) this.#deletes.delete(key);
    return deleted;
  }

  /** Deletes the old keys first, so that an interruption uncovers no outdated value. */
  clear(layout: Layout): Promise<void> {
    return this.#write(async (options) => {
      for await (const page of this.#oldPages(layout, options))
        await Promise.all(page.map(({ key }) => this.#remove(key, options)));
      await this.#throttle.run(() => this.#client.deletePrefix(layout.prefix, options));
    });
  }

  /** Yields each key once, without its prefix. */
  async *list(layout: Layout): AsyncGenerator<[string, KvValue]> {
    const { prefix, oldPrefix = "" } = layout;
    for await (const page of this.#pages(prefix))
      for (const { key, value } of page) yield [key.slice(prefix.length), givenForm(value)];
    for await (const page of this.#oldPages(layout)) {
      const entries = page.map(({ key, value }): [string, KvValue] => [key.slice(oldPrefix.length), givenForm(value)]);
      const current = await Promise.all(entries.map(([key]) => this.#read(prefix + key)));
      yield* entries.filter((_, at) => current[at] === undefined);
    }
  }

  #write<Result>(send: (options: Options) => Promise<Result>): Promise<Result> {
    return asOneWrite<Options, Result>(writesOf(this.#client), undefined, send);
  }

  async #deleteAll([key, ...oldKeys]: Keys, options: Options): Promise<boolean> {
    for (;;) {
      const checks = (await this.#readOld(oldKeys, options)).map((old) => ({ key: old.key, version: old.version }));
      const keys = [...checks.map((old) => old.key), key];
      if (checks.length === 0 || this.#client.transact === undefined) {
        let existed = false;
        for (const one of keys) existed = (await this.#remove(one, options)) || existed;
        return existed;
      }
      const writes = keys.map(deletionOf);
      if ((await this.#throttle.run(() => this.#client.transact!({ checks, writes }, options))).done) return true;
    }
  }

  async *#oldPages({ oldPrefix, foreignMark }: Layout, options?: Options): AsyncGenerator<readonly KvEntry[]> {
    if (oldPrefix === undefined) return;
    for await (const page of this.#pages(oldPrefix, options))
      yield page.filter(({ key }) => foreignMark === undefined || !key.includes(foreignMark, oldPrefix.length));
  }

  async *#pages(prefix: string, options?: Options): AsyncGenerator<readonly KvEntry[]> {
    let after: string | undefined;
    do {
      const page = await this.#throttle.run(() => this.#client.list({ prefix, after, limit: 1000 }, options));
      yield page.entries;
      after = page.next;
    } while (after !== undefined);
  }

  async #readOld(keys: readonly string[], options?: Options): Promise<KvEntry[]> {
    const found = await Promise.all(keys.map((key) => this.#read(key, options).catch(ignoreForbidden)));
    return found.flatMap((entry, at) => (entry === undefined ? [] : { ...entry, key: keys[at]! }));
  }

  #read(key: string, options?: Options): Promise<KvVersioned | undefined> {
    return this.#throttle.run(() => this.#client.get(key, options));
  }

  #remove(key: string, options: Options): Promise<boolean> {
    return this.#throttle.run(() => this.#client.delete(key, options));
  }
}

function deletionOf(key: string): KvDelete {
  return { key, delete: true };
}

/** A credential may cover only the current keys of its namespace. */
function ignoreForbidden(error: unknown): undefined {
  if (!hasCode(error, "Forbidden")) throw error;
}
