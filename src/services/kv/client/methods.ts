/**
 * The methods of a `kv` client that are built on its commands and queries.
 * @module
 */
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { type KvMirror, type KvMirrorOptions, mirror } from "./mirror.ts";
import { type KvRegisterOptions, type KvRegistration, register } from "./register.ts";
import { type KvWatchBatch, type KvWatchOptions, watch } from "./watch.ts";

/** The methods of a `kv` client in addition to its commands and queries. */
export interface KvMethods {
  /**
   * Yields a snapshot of the keys under a prefix, then their changes: in order, each once, without gaps, and never part
   * of a transaction. The watch resumes by itself after a reconnect or failover. A watcher that falls too far behind
   * gets a new snapshot. The iteration ends when the signal aborts or the client closes. As in other calls, `signal`
   * and `timeoutMs` may be in the second argument.
   *
   * A snapshot must fit in this process's memory. A change does not include the key's old value, and does not tell a
   * deleted key from an expired one. A watch writes nothing to the log, and needs no session.
   *
   * The iteration throws `QuotaExceeded` if the primary already serves `maxSubscriptions` watches and live queries. It
   * throws `Overloaded` if a snapshot has started over ten times, because the keys change faster than this client can
   * download them.
   *
   * @example
   * ```ts
   * for await (const batch of app.kv.watch({ prefix: "config/" })) {
   *   console.log(batch.type === "snapshot" ? batch.entries : batch.changes);
   * }
   * ```
   *
   * @throws {ViewstampError} `InvalidOptions`, at once. The iteration can throw `Unauthorized`, `Forbidden`,
   * `QuotaExceeded`, `Overloaded` or `Timeout`.
   */
  watch(options?: KvWatchOptions, callOptions?: CallOptions): AsyncGenerator<KvWatchBatch, void, undefined>;
  /**
   * Loads the keys under a prefix into memory and keeps them current, through outages, until the mirror is closed. The
   * second argument applies only to the first load.
   *
   * @example
   * ```ts
   * const flags = await app.kv.mirror({ prefix: "flags/", maxStaleMs: 5000 });
   * if (flags.get("flags/new-checkout")?.value === "on") console.log("enabled");
   * ```
   */
  mirror(options?: KvMirrorOptions, callOptions?: CallOptions): Promise<KvMirror>;
  /**
   * Writes an ephemeral key and keeps it present, through lost sessions and outages, until the registration or the
   * client is closed. The second argument applies only to the first write.
   *
   * Resolves after the first write. If it rejects with `outcomeUnknown`, the key may exist until the session ends.
   *
   * @example
   * ```ts
   * const registration = await app.kv.register({ key: "services/api/1", value: "10.0.0.5:8080" });
   * await registration.close();
   * ```
   */
  register(options: KvRegisterOptions, callOptions?: CallOptions): Promise<KvRegistration>;
}

/** The part of the type of `kv` that gives its clients these methods. */
export interface KvClientParts {
  /** The parts that run in clients. */
  readonly client: { readonly methods: (core: never) => KvMethods };
}

/** The parameter is a `ClientCore`, which is not a public type. */
export function methodsOf(core: never): KvMethods {
  return {
    watch: (options, callOptions) => watch(core, options, callOptions),
    mirror: (options, callOptions) => mirror(core, options, callOptions),
    register: (options, callOptions) => register(core, options, callOptions),
  };
}
