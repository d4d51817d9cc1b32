/**
 * Typed clients, for every runtime, browsers included.
 *
 * @example
 * ```ts
 * import { connect } from "viewstamp/client";
 *
 * const client = await connect({ cluster: "ws://a:7001,ws://b:7001", machine: stock });
 * await client.add({ sku: "bolt", by: 3 });
 * await client.close();
 * ```
 * @module
 */

import { webSocketDialer } from "../../transports/websocket/dialer.ts";
import type { ClientMembers, MachineClient, MachinesClient } from "../kernel/client/connect.ts";
import type { NamedMachine } from "../kernel/client/named-machine.ts";
import type { ClientTuning, ClusterAddresses } from "../kernel/client/options.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import type { Transport } from "../kernel/protocol/transport.ts";
import { CLIENT_SERVICES } from "../services/app/services.ts";
import { connectTyped } from "./typed-client.ts";

/** The options that every form of `connect` takes. */
export interface ClusterConnection extends ClientTuning {
  /** The addresses of the nodes. One address is enough, including that of a load balancer. */
  readonly cluster: ClusterAddresses;
  /** The network transport. Default: `webSocket()`. */
  readonly transport?: Transport | undefined;
}

/** Options of `connect` for one machine. Its commands and queries become methods of the client. */
export interface ConnectOptions<Of extends AnyMachine> extends ClusterConnection {
  /** The machine definition that the replicas run. */
  readonly machine: Of;
}

/** Options of `connect` for a machine of which the program imports only the type. */
export interface ConnectByNameOptions<Of extends AnyMachine> extends ClusterConnection, NamedMachine<Of> {}

/** Options of `connect` for several machines. Each becomes a property of the client, under its name. */
export interface ConnectManyOptions<Of extends readonly AnyMachine[]> extends ClusterConnection {
  /** The definitions of the machines that this client calls. The replicas may run more. */
  readonly machines: Of;
}

/**
 * Connects to a cluster, and resolves once a node has accepted the client, or at once with `lazy`. The client finds the
 * primary and follows it through failovers. Its methods and their types come from the machine.
 * It keeps the process alive until it is closed.
 *
 * @example
 * ```ts
 * await using client = await connect({ cluster, machine: stock });
 * await client.add({ sku: "bolt", by: 3 }, { timeoutMs: 5_000 });
 * const count = await client.count("bolt");
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`; `Timeout` if no node accepts the client within `timeoutMs`; or the reason
 * why the nodes refuse it: `Unauthorized`, `WrongMachine`, `WrongCluster` or `WrongProtocol`
 */
export function connect<Of extends AnyMachine>(options: ConnectOptions<Of>): Promise<MachineClient<Of>>;
/**
 * Connects with only the type of a machine, so that its handlers and schemas stay out of a page. The nodes check the
 * input.
 *
 * @example
 * ```ts
 * const client = await connect<typeof stock>({ cluster, machine: "stock", queries: ["count"] });
 * ```
 */
export function connect<Of extends AnyMachine>(options: ConnectByNameOptions<Of>): Promise<MachineClient<Of>>;
/** Connects a client for several machines, which are called by name: `client.stock.add(…)`. */
export function connect<const Of extends readonly AnyMachine[]>(
  options: ConnectManyOptions<Of>,
): Promise<MachinesClient<Of>>;
export function connect(options: ClusterConnection): Promise<ClientMembers> {
  return connectTyped(options, webSocketDialer, CLIENT_SERVICES);
}

export { type CheckedController, checkedController } from "../kernel/client/checked-signal.ts";
export type {
  Caller,
  CallsOf,
  ClientMembers,
  CommandCaller,
  LiveCaller,
  MachineClient,
  MachinesClient,
  MethodsOf,
  QueryCaller,
} from "../kernel/client/connect.ts";
export type {
  CallOptions,
  CommandOptions,
  LiveOptions,
  LiveSession,
  QueryOptions,
  QueryStore,
  SessionChange,
  StoreSnapshot,
  UpdateStore,
} from "../kernel/client/contract.ts";
export type { ClientCredential, ClientTuning, ClusterAddresses } from "../kernel/client/options.ts";
export {
  type PagedSnapshot,
  type PagedStore,
  type PagedStoreOptions,
  pagedStore,
} from "../kernel/client/paged-store.ts";
export type { StoreOptions } from "../kernel/client/store.ts";
export { type ErrorCode, type ErrorDetails, MachineError, ViewstampError } from "../kernel/protocol/errors.ts";
export type { Page } from "../kernel/protocol/page.ts";
export type {
  Closed,
  Connection,
  ConnectionHandler,
  HandshakeLimits,
  Listener,
  ListenOptions,
  Transport,
} from "../kernel/protocol/transport.ts";
export type * from "./machine-types.ts";
