/**
 * A store for Keyv on `kv`.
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

/** Options of `keyvStore`. */
export interface KeyvStoreOptions {
  /** Precedes every key. Default `"keyv/"`. */
  readonly prefix?: string;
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
  /** Does nothing: the store reports errors by rejecting. */
  on(): KeyvStore;
}

/** Returns a store for one Keyv instance. Disconnecting Keyv does not close the client. */
export function keyvStore(
  client: Pick<CallsOf<typeof kv>, "get" | "put" | "delete" | "deletePrefix" | "list">,
  { prefix = "keyv/" }: KeyvStoreOptions = {},
): KeyvStore {
  // The namespace is escaped so that none is a prefix of another.
  const base = (): string => `${prefix}${encodeURIComponent(store.namespace ?? "")}/`;
  const store: KeyvStore = {
    // Keyv 5 offers `iterator` only for stores that name a dialect from its fixed list.
    opts: { dialect: "etcd" },
    get: async <Value>(key: string) => (await client.get(base() + key))?.value as Value | undefined,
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
    on: () => store,
  };
  return store;
}
