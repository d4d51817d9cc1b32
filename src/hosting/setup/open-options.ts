/**
 * The options of `open`, and what it returns beyond a client's handle.
 * @module
 */
import type { WebSocketOptions } from "../../../transports/websocket/options.ts";
import type { AnyMachine } from "../../kernel/machine/definition.ts";
import type { TuningOptions } from "../../kernel/protocol/options.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import type { AppOptions } from "./app-client.ts";
import type { Replica, ReplicaOptions } from "./replica.ts";

/** Options of `open`. One that is not given comes from its variable of `viewstamp serve`, such as `VIEWSTAMP_DATA`. */
export interface OpenOptions<Machines extends readonly AnyMachine[] = readonly AnyMachine[]>
  extends AppOptions<Machines>,
    Partial<TuningOptions>,
    Pick<ReplicaOptions, "advertise" | "allowAnonymous" | "maxClients">,
    Pick<WebSocketOptions, "tls" | "origins" | "server" | "idleTimeoutMs"> {
  /** The directory of this process's node. */
  readonly data?: string | undefined;
  /**
   * With `false`, `open` fails with `StorageFailed` if `data` holds no node's data, as when its volume is not mounted.
   * @default true
   */
  readonly create?: boolean | undefined;
  /**
   * Lets several processes use `data`. One of them runs the node, the others are its clients, and one of those takes
   * the node over when its process closes or dies.
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * On SIGTERM or SIGINT, lets running jobs and the callbacks of locks finish, closes the handle and exits. A function
   * is awaited first, for at most 4 s: stop your server in it. If the node fails and is not `shared`, the same happens
   * with exit code 1.
   * @default false
   */
  readonly exitOnStop?: boolean | (() => unknown) | undefined;
  /**
   * For hot reloads: first closes, without grace, this process's earlier handle that was opened with `replace` on the
   * same `data` or `cluster`.
   * @default false
   */
  readonly replace?: boolean | undefined;
  /** This process's id in `cluster`. Default: the id stored in `data`, then the host's name. */
  readonly id?: string | undefined;
  /**
   * The address to listen at, or only a port, which a single node opens on 127.0.0.1. Default: the node's address in
   * `cluster`; a single node opens no port.
   */
  readonly listen?: string | number | undefined;
  /**
   * The module that exports `machines`, which the node's thread imports: `new URL("./stock.js", import.meta.url)`.
   * Without it, a node with `machines` runs in the main thread.
   */
  readonly machinesUrl?: { readonly href: string } | string | undefined;
  /**
   * With `false`, a single node runs in the caller's thread, and syncs there while the disk is fast. A lone call is
   * then faster, but a hanging disk blocks the application. A member of a larger cluster keeps its own thread.
   * @default true
   */
  readonly thread?: boolean | undefined;
  /**
   * How many milliseconds to wait for another process to leave `data`, or with `shared` to answer, before `open` fails
   * with `DataInUse`.
   * @default 15_000
   */
  readonly dataWaitMs?: number | undefined;
  /** Receives the node's events. Default: warnings and refused peers go to the console. */
  readonly observer?: ((event: ReplicaEvent) => void) | undefined;
}

/** The node that `open` runs in this process. */
export interface AppNode extends Pick<Replica, "id" | "stopped" | "status"> {
  /** The address that the node listens at, or `undefined` if it has no port. */
  readonly url: string | undefined;
}
