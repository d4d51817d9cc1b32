/**
 * The replicated state machine alone: define a machine, start its replicas on any transport and storage, and connect.
 * A bundle of this entry point has no jobs, keys, commits, HTTP API or dashboard.
 *
 * @example
 * ```ts
 * import * as v from "valibot";
 * import { command, connect, defineMachine, memoryStorage, startReplica } from "viewstamp/kernel";
 * import { memory } from "viewstamp/transports/memory";
 *
 * const counter = defineMachine({
 *   name: "counter",
 *   version: 1,
 *   init: () => ({ count: 0 }),
 *   commands: { add: command(v.number(), (state, by) => (state.count += by)) },
 * });
 *
 * const shared = { cluster: { a: "memory://a" }, machine: counter, transport: memory() };
 * await using replica = await startReplica({ ...shared, id: "a", storage: memoryStorage() });
 * await using client = await connect(shared);
 * await client.add(3);
 * ```
 * @module
 */

import type { WithTransport } from "../hosting/setup/kernel-replica.ts";
import type { ClientMembers, MachineClient, MachinesClient } from "../kernel/client/connect.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import { wrapKeptGlobals } from "../kernel/machine/handlers/captured-globals.ts";
import { missingTransport } from "../kernel/protocol/option-checks.ts";
import type { ClusterConnection, ConnectByNameOptions, ConnectManyOptions, ConnectOptions } from "./client.ts";
import { connectTyped } from "./typed-client.ts";

// As in mod.ts, `sideEffects` in package.json keeps the call in a bundle.
wrapKeptGlobals();

/**
 * Connects to a cluster, and resolves once a node has accepted the client, or at once with `lazy`. The client finds the
 * primary and follows it through failovers. Its methods and their types come from the machine.
 * It keeps the process alive until it is closed.
 *
 * @example
 * ```ts
 * await using client = await connect({ cluster, machine: counter, transport: webSocket() });
 * await client.add(3);
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`; `Timeout` if no node accepts the client within `timeoutMs`; or the reason
 * why the nodes refuse it: `Unauthorized`, `WrongMachine`, `WrongCluster` or `WrongProtocol`
 */
export function connect<Of extends AnyMachine>(options: ConnectOptions<Of> & WithTransport): Promise<MachineClient<Of>>;
/** Connects with only the type of a machine, so that its handlers and schemas stay out of a page. */
export function connect<Of extends AnyMachine>(
  options: ConnectByNameOptions<Of> & WithTransport,
): Promise<MachineClient<Of>>;
/** Connects a client for several machines, which are called by name: `client.stock.add(…)`. */
export function connect<const Of extends readonly AnyMachine[]>(
  options: ConnectManyOptions<Of> & WithTransport,
): Promise<MachinesClient<Of>>;
export function connect(options: ClusterConnection): Promise<ClientMembers> {
  const { machine, machines = machine } = Object(options);
  const services = [machines].flat().flatMap((one) => one?.service ?? []);
  return connectTyped(options, missingTransport, services);
}

export { type CredentialOptions, issueCredential } from "../hosting/setup/issue-credential.ts";
export { startReplica, type WithTransport } from "../hosting/setup/kernel-replica.ts";
export { generateSecret } from "../kernel/auth/secrets.ts";
export { checkedController } from "../kernel/client/checked-signal.ts";
export { pagedStore } from "../kernel/client/paged-store.ts";
export { dateOf } from "../kernel/machine/definitions/calendar.ts";
export { combine } from "../kernel/machine/definitions/combine.ts";
export { command, defineMachine, query } from "../kernel/machine/definitions/define.ts";
export { encodedLength } from "../kernel/machine/encoded-length.ts";
export { pageOf } from "../kernel/machine/tables/page-of.ts";
export {
  type IndexOf,
  type IndexScanOptions,
  type KeyPrefix,
  type ReadonlyRow,
  type Scan,
  type ScanOptions,
  Table,
} from "../kernel/machine/tables/table.ts";
export type { AcceptedValue, Ballot } from "../kernel/protocol/ballot.ts";
export type { NodeStatus } from "../kernel/protocol/client-messages.ts";
export type { CallCosts, IndexCosts, MachineCosts, QueryCosts } from "../kernel/protocol/costs.ts";
export type { Entry, EntryKind } from "../kernel/protocol/entry.ts";
export { MachineError, ViewstampError } from "../kernel/protocol/errors.ts";
export type { MachineVersion } from "../kernel/protocol/machine.ts";
export type { TuningOptions as CoreOptions } from "../kernel/protocol/options.ts";
export type { Divergence, RecordedResult, ServedResult } from "../kernel/protocol/results.ts";
export type {
  Done,
  DurableMachines,
  DurableState,
  SnapshotInfo,
  SnapshotWriter,
  Storage,
  StorageRecord,
} from "../kernel/protocol/storage.ts";
export type { ClusterId, Identity, Incarnation, Invitation, Member, NodeId, View } from "../kernel/protocol/view.ts";
export type { ReplicaEvent } from "../kernel/replica/contract.ts";
export type { Replica } from "../kernel/replica/launch.ts";
export type { ReplicaOptions } from "../kernel/replica/setup/options.ts";
export type { NodeEvent } from "../kernel/rsm/events.ts";
export { memoryStorage } from "../kernel/storage/memory.ts";
export { type Compare, VersionedMap } from "../kernel/util/versioned-map.ts";
export type * from "./client.ts";
