/**
 * A store for Keyv 5 and 6 on `kv`.
 *
 * @example
 * ```ts
 * import Keyv from "keyv";
 * import { connect } from "viewstamp";
 * import { keyvStore } from "viewstamp/adapters/keyv";
 * import { kv } from "viewstamp/kv";
 *
 * const client = await connect({ cluster: "ws://127.0.0.1:7001", machine: kv });
 * const sessions = new Keyv({ store: keyvStore(client), namespace: "sessions" });
 * await sessions.set("ann", { role: "admin" }, 3_600_000);
 * ```
 * @module
 */
import type { CallsOf } from "../client/connect.ts";
import type { kv } from "../kv/machine.ts";
import { MAX_TTL_MS } from "../kv/values.ts";
import { invalidOption } from "../protocol/option-checks.ts";

/** Options of `keyvStore`. */
export interface KeyvStoreOptions {
  /** Precedes every key. Default `"keyv/"`. */
  readonly prefix?: string;
  /** For Keyv 6: pass `false` to read the keys of a Keyv 5 that had `useKeyPrefix: false`. Default `true`. */
  readonly useKeyPrefix?: boolean;
}

/** What Keyv expects of a store. */
export interface KeyvStore {
  /** Set by Keyv. */
  namespace?: string | undefined;
  /** Read by Keyv. */
  readonly opts: { readonly dialect: string };
  /** Reads a serialized value. */
  get<Value>(key: string): Promise<Value | undefined>;
  /** Writes a serialized value, which expires after `ttl` milliseconds. */
  set(key: string, value: string | Uint8Array, ttl?: number): Promise<boolean>;
  /** Deletes a key, and returns whether it existed. */
  delete(key: string): Promise<boolean>;
  /** Deletes the keys of the namespace. */
  clear(): Promise<void>;
  /** Yields the keys and serialized values of the namespace. */
  iterator<Value>(): AsyncGenerator<[string, Awaited<Value>], void>;
  /** Adds a listener for `error`, which reports a failed `get` to Keyv 5. Every failed call also rejects. */
  on(event?: string, listener?: (error: unknown) => void): KeyvStore;
}

/** The default of Keyv 5. Keyv 6 has none. */
const DEFAULT_NAMESPACE = "keyv";

/**
 * Returns a store for one Keyv instance. Disconnecting Keyv does not close the client.
 *
 * Keyv tells a store nothing about itself, but each version has its own way of attaching. Keyv 5 calls `on` and sets
 * `namespace`. Keyv 6 first reads `capabilities`, then calls `on`, and sets `namespace` only if it has one.
 */
export function keyvStore(
  client: Pick<CallsOf<typeof kv>, "get" | "put" | "delete" | "deletePrefix" | "list">,
  { prefix = "keyv/", useKeyPrefix = true }: KeyvStoreOptions = {},
): KeyvStore {
  const errorListeners: ((error: unknown) => void)[] = [];
  let namespace: string | undefined;
  let attached: 5 | 6 | undefined;
  /** The Keyv version of an instance whose constructor may still be running. */
  let attaching: 5 | 6 | undefined;

  // The namespace is escaped so that none is a prefix of another.
  const folder = (name = ""): string => `${prefix}${encodeURIComponent(name)}/`;
  // Keyv 5 puts the namespace before each key and Keyv 6 does not, so the store does it for Keyv 6.
  const base = (): string => {
    if (attached !== 6) return folder(namespace);
    const name = namespace || DEFAULT_NAMESPACE;
    return folder(name) + (useKeyPrefix ? `${name}:` : "");
  };
  const beginAttaching = (version: 5 | 6): void => {
    attaching = version;
    queueMicrotask(() => {
      attaching = undefined;
    });
  };

  const store: KeyvStore = {
    get namespace() {
      return namespace;
    },
    set namespace(name) {
      if (attaching === 5 && attached !== undefined && (attached === 6 || name !== namespace)) throw sharedStore();
      attached ??= 5;
      attaching = undefined;
      namespace = name;
    },
    on(event, listener) {
      if (event !== "error" || listener === undefined) return store;
      if (attaching !== 6) {
        errorListeners.push(listener);
        beginAttaching(5);
        return store;
      }
      if (attached !== undefined) throw sharedStore();
      attached = 6;
      attaching = undefined;
      return store;
    },
    // Keyv 5 offers `iterator` only for stores that name a dialect from its fixed list.
    opts: { dialect: "etcd" },
    async get<Value>(key: string) {
      try {
        return (await client.get(base() + key))?.value as Value | undefined;
      } catch (error) {
        // Keyv 5 takes a rejection for a miss.
        for (const listener of errorListeners) listener(error);
        throw error;
      }
    },
    async set(key, value, ttl) {
      const ttlMs = ttl && ttl <= MAX_TTL_MS ? Math.max(1, Math.ceil(ttl)) : undefined;
      await client.put({ key: base() + key, value, ttlMs });
      return true;
    },
    delete: async (key) => await client.delete(base() + key),
    async clear() {
      for (let more = true; more; ) ({ more } = await client.deletePrefix(base()));
    },
    async *iterator<Value>() {
      const under = base();
      let after: string | undefined;
      do {
        const page = await client.list({ prefix: under, after, limit: 1000 });
        for (const { key, value } of page.entries) yield [key.slice(under.length), value as Awaited<Value>];
        after = page.next;
      } while (after !== undefined);
    },
  };
  return Object.defineProperty(store, "capabilities", {
    get(): undefined {
      beginAttaching(6);
      if (attached === undefined) Object.assign(store, methodsForKeyv6(store));
    },
  });
}

/** Keyv 6 passes the namespace only to a store that has all of these. Keyv 5 expects other results from some of them. */
function methodsForKeyv6(store: KeyvStore): object {
  const has = async (key: string): Promise<boolean> => (await store.get(key)) !== undefined;
  return {
    has,
    hasMany: async (keys: string[]) => await inBatches(keys, has),
    getMany: async (keys: string[]) => await inBatches(keys, store.get),
    deleteMany: async (keys: string[]) => await inBatches(keys, store.delete),
    setMany: async (entries: { key: string; value: string; ttl?: number }[]) =>
      await inBatches(entries, ({ key, value, ttl }) => store.set(key, value, ttl)),
  };
}

/** Well below a client's limit on calls in progress. */
const BATCH = 100;

async function inBatches<Item, Result>(items: Item[], call: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += BATCH)
    results.push(...(await Promise.all(items.slice(at, at + BATCH).map(call))));
  return results;
}

function sharedStore(): Error {
  const text =
    "another Keyv instance already uses this store, and clear() of one would delete the keys of the other; " +
    "call keyvStore(client) once for each instance";
  return invalidOption("store", text);
}
