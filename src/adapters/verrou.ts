/**
 * A lock driver for Verrou. Verrou's locks belong to an owner string and outlive their process, so they are expiring
 * keys in `kv` rather than locks of a session.
 *
 * @example
 * ```ts
 * import { Verrou } from "@verrou/core";
 * import { open } from "viewstamp";
 * import { verrouStore } from "viewstamp/adapters/verrou";
 *
 * const app = await open({ data: "./data" });
 * const verrou = new Verrou({ default: "cluster", stores: { cluster: { driver: verrouStore(app.kv) } } });
 * await verrou.createLock("invoice/42", "30s").run(async () => console.log("alone"));
 * ```
 * @module
 */
import type { CallsOf } from "../kernel/client/connect.ts";
import { sendNeverEarly } from "../services/kv/client/never-early.ts";
import type { KvDelete, KvWrite, kv } from "../services/kv/machine.ts";

/** Options of `verrouStore`. */
export interface VerrouStoreOptions {
  /** Precedes every key. Default `"verrou/"`. */
  readonly prefix?: string;
}

/** What Verrou expects of a store. Times are milliseconds. */
export interface VerrouStore {
  /** Takes the lock if it is free. With a `ttl` of `null` it never expires. */
  save(key: string, owner: string, ttl: number | null): Promise<boolean>;
  /** Releases the lock, or rejects with `E_LOCK_NOT_OWNED`. */
  delete(key: string, owner: string): Promise<void>;
  /** Releases the lock regardless of its owner. */
  forceDelete(key: string): Promise<void>;
  /** Whether the lock is held. */
  exists(key: string): Promise<boolean>;
  /** Makes the lock expire `duration` from now, or rejects with `E_LOCK_NOT_OWNED`. */
  extend(key: string, owner: string, duration: number): Promise<void>;
}

/**
 * Returns a `driver` for `new Verrou`. Its `factory()` is the store for `new LockFactory`.
 *
 * The keys are written with `neverEarly`, so a wrong date never ends a lock early.
 */
export function verrouStore(
  client: Pick<CallsOf<typeof kv>, "get" | "delete" | "transact">,
  { prefix = "verrou/" }: VerrouStoreOptions = {},
): { readonly factory: () => VerrouStore } {
  const writeAt = async (version: number, write: KvWrite | KvDelete): Promise<boolean> => {
    const input = { checks: [{ key: write.key, version }], writes: [write] };
    // The client of a machine that extends `kv` does not leave the field out by itself.
    return (await sendNeverEarly(input, (sent) => client.transact(sent))).done;
  };
  const writeAs = async (owner: string, write: KvWrite | KvDelete): Promise<void> => {
    // The write fails while the owner stays the same only if that owner extended the lock meanwhile.
    for (let held = await client.get(write.key); held?.value === owner; held = await client.get(write.key)) {
      if (await writeAt(held.version, write)) return;
    }
    // Loaded here, so that this module can be imported without the optional dependency.
    const { E_LOCK_NOT_OWNED } = await import("@verrou/core");
    throw new E_LOCK_NOT_OWNED();
  };
  const holding = (key: string, owner: string, ttl: number | null): KvWrite => {
    return {
      key: prefix + key,
      value: owner,
      ...(ttl ? { ttlMs: Math.ceil(ttl), neverEarly: true } : { ttlMs: null }),
    };
  };
  const store: VerrouStore = {
    save: (key, owner, ttl) => writeAt(0, holding(key, owner, ttl)),
    delete: (key, owner) => writeAs(owner, { key: prefix + key, delete: true }),
    forceDelete: async (key) => void (await client.delete(prefix + key)),
    exists: async (key) => (await client.get(prefix + key)) !== undefined,
    extend: (key, owner, duration) => writeAs(owner, holding(key, owner, duration)),
  };
  return { factory: () => store };
}
