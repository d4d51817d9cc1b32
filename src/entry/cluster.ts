/**
 * A whole cluster in one process, for tests and experiments.
 * @module
 */

import { type MemoryNetwork, memory, memoryNetwork } from "../../transports/memory.ts";
import type { MachineClient, MachinesClient } from "../kernel/client/connect.ts";
import type { ClientTuning } from "../kernel/client/options.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import type { NodeStatus } from "../kernel/protocol/client-messages.ts";
import type { Timer } from "../kernel/protocol/environment.ts";
import { ViewstampError } from "../kernel/protocol/errors.ts";
import { shownValue } from "../kernel/protocol/option-checks.ts";
import type { Storage } from "../kernel/protocol/storage.ts";
import type { Transport } from "../kernel/protocol/transport.ts";
import type { NodeId } from "../kernel/protocol/view.ts";
import type { ReplicaEvent } from "../kernel/replica/contract.ts";
import type { ReplicaDriver } from "../kernel/replica/replica.ts";
import type { ReplicaOptions } from "../kernel/replica/setup/options.ts";
import { memoryStorage } from "../kernel/storage/memory.ts";
import { systemEnvironment } from "../kernel/time/environment.ts";
import { type ConnectManyOptions, connect } from "./client.ts";

/**
 * Options of `startCluster`. Options of a replica, such as `suspectMs`, `secret` and the limits, apply to every node.
 * Options of a client, such as `credential`, are passed to `cluster.connect`.
 */
export interface LocalClusterOptions
  extends Omit<
    ReplicaOptions,
    "id" | "cluster" | "storage" | "transport" | "listen" | "advertise" | "machine" | "machines" | "observer"
  > {
  /** The number of nodes, from 1 to 9. They are named `a`, `b`, `c` … Default 3. */
  readonly nodes?: number;
  /** Called with the events of each node. Errors that it throws are ignored. */
  readonly observer?: (id: NodeId, event: ReplicaEvent) => void;
}

/** Options of a cluster of one machine. */
export interface LocalMachineClusterOptions<Of extends AnyMachine> extends LocalClusterOptions {
  /** The state machine. Clients call its commands directly: `client.add(…)`. */
  readonly machine: Of;
}

/** Options of a cluster of several machines. */
export interface LocalMachinesClusterOptions<Of extends readonly AnyMachine[]> extends LocalClusterOptions {
  /** The state machines. Clients address each by its name: `client.stock.add(…)`. */
  readonly machines: Of;
}

/** A running cluster, as returned by `startCluster`. */
export interface LocalCluster<Client> extends AsyncDisposable {
  /** The nodes' ids: `a`, `b`, `c` … */
  readonly ids: readonly NodeId[];
  /** The nodes' addresses. Pass them with `transport` to connect any kind of client. */
  readonly urls: readonly string[];
  /** The in-process network that connects the nodes. */
  readonly transport: Transport;
  /**
   * Connects a typed client. Closing the cluster also closes the client.
   * @throws {ViewstampError} `InvalidOptions`, `Timeout`, `Closed` once the cluster is closed
   */
  connect(tuning?: ClientTuning): Promise<Client>;
  /**
   * Returns a node's status.
   * @throws {ViewstampError} `Closed` if the node is not running
   */
  status(id: NodeId): Promise<NodeStatus>;
  /** Stops a node abruptly, as a crash would. Its data is kept. */
  kill(id: NodeId): Promise<void>;
  /** Stops a node gracefully. A primary hands over to another node first. */
  stop(id: NodeId): Promise<void>;
  /**
   * Starts a node that was killed or stopped, with its data. Resolves when it listens.
   * @throws {ViewstampError} `Closed` once the cluster is closed
   */
  restart(id: NodeId): Promise<void>;
  /** Closes all clients and stops all nodes. */
  close(): Promise<void>;
}

type ClientClose = { close(): Promise<void> };

const MAX_NODES = 9;
const START_MS = 10_000;
const SET_BY_CLUSTER = ["id", "cluster", "storage", "transport", "listen", "advertise"];

/**
 * Starts a cluster in this process, with in-memory storage and transport, and resolves once it serves requests. The
 * nodes are real replicas: if you kill one, the others continue.
 *
 * @example
 * ```ts
 * await using cluster = await startCluster({ nodes: 3, machine: stock });
 * const client = await cluster.connect();
 * await client.add({ sku: "bolt", by: 3 });
 * await cluster.kill("a");
 * await client.count("bolt"); // 3
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`; `NoQuorum` if the cluster is not ready within 10 seconds
 */
export function startCluster<Of extends AnyMachine>(
  options: LocalMachineClusterOptions<Of>,
): Promise<LocalCluster<MachineClient<Of>>>;
/** Starts a cluster of several machines in this process. */
export function startCluster<const Of extends readonly AnyMachine[]>(
  options: LocalMachinesClusterOptions<Of>,
): Promise<LocalCluster<MachinesClient<Of>>>;
export async function startCluster(options: AnyClusterOptions): Promise<LocalCluster<ClientClose>> {
  checkOptionNames(options);
  const { nodes = 3 } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > MAX_NODES)
    throw new ViewstampError(
      "InvalidOptions",
      `nodes must be a whole number from 1 to ${MAX_NODES}, not ${shownValue(nodes)}`,
    );
  const { loadPlatform, resolveSetup, startDriver } = await import("../hosting/setup/node-code.ts");
  // Connections in memory use no file descriptors, so the limit on open files does not apply.
  const { security } = await loadPlatform(options);
  const cluster = new Cluster(options, nodes, (node) => startDriver(resolveSetup(node, { security })));
  try {
    await cluster.start();
  } catch (error) {
    await cluster.close();
    throw error;
  }
  return cluster;
}

/** The replicas check all other options. */
function checkOptionNames(options: object): void {
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw new ViewstampError("InvalidOptions", "startCluster needs an options object, such as { nodes: 3, machine }");
  const option = [...SET_BY_CLUSTER, "credential"].find((name) => name in options);
  if (option === undefined) return;
  const advice =
    option === "credential"
      ? "Pass it to cluster.connect"
      : "It sets this for each node; use startReplica to choose it";
  throw new ViewstampError("InvalidOptions", `startCluster has no option "${option}". ${advice}`, { data: { option } });
}

interface AnyClusterOptions extends LocalClusterOptions {
  readonly machine?: AnyMachine;
  readonly machines?: readonly AnyMachine[];
}

type StartDriver = (options: ReplicaOptions) => Promise<ReplicaDriver>;

interface Node {
  readonly storage: Storage;
  replica: ReplicaDriver | undefined;
  /** Set while the node starts. Settles once `replica` is set or the start has failed. */
  starting: Promise<unknown> | undefined;
}

class Cluster implements LocalCluster<ClientClose> {
  readonly ids: readonly NodeId[];
  readonly urls: readonly string[];
  readonly transport: Transport;
  readonly #options: AnyClusterOptions;
  readonly #startDriver: StartDriver;
  readonly #network: MemoryNetwork = memoryNetwork();
  readonly #cluster: Readonly<Record<NodeId, string>>;
  readonly #nodes: Map<NodeId, Node>;
  readonly #clients: Set<ClientClose> = new Set();
  readonly #active: PromiseWithResolvers<void> = Promise.withResolvers();
  #closed = false;

  constructor(options: AnyClusterOptions, nodes: number, startDriver: StartDriver) {
    this.#startDriver = startDriver;
    this.#options = options;
    this.ids = Array.from({ length: nodes }, (_, index) => String.fromCharCode("a".charCodeAt(0) + index));
    this.#cluster = Object.fromEntries(this.ids.map((id) => [id, `memory://${id}`]));
    this.urls = Object.values(this.#cluster);
    this.transport = memory(this.#network);
    this.#nodes = new Map(
      this.ids.map((id) => [id, { storage: memoryStorage(), replica: undefined, starting: undefined }]),
    );
  }

  async start(): Promise<void> {
    await Promise.all(this.ids.map((id) => this.restart(id)));
    let timer: Timer | undefined;
    const late = new Promise<never>((_, reject) => {
      const text = `the cluster was not ready within ${START_MS} ms. Pass an observer to see the events of its nodes`;
      timer = systemEnvironment.setTimer(START_MS, () => reject(new ViewstampError("NoQuorum", text)));
    });
    await Promise.race([this.#active.promise, late]).finally(() => timer?.cancel());
  }

  async connect(tuning: ClientTuning = {}): Promise<ClientClose> {
    const { machine, machines } = this.#options;
    const calls = machine === undefined ? { machines } : { machine };
    const options = { ...tuning, ...calls, cluster: this.#cluster, transport: this.transport };
    this.#refuseClosed();
    try {
      const client: ClientClose = await connect(options as ConnectManyOptions<readonly AnyMachine[]>);
      this.#clients.add(client);
      // `close` ran while this client was connecting, and so did not close it.
      if (this.#closed) await client.close();
      return client;
    } finally {
      this.#refuseClosed();
    }
  }

  async status(id: NodeId): Promise<NodeStatus> {
    const { replica } = this.#node(id);
    if (replica === undefined)
      throw new ViewstampError("Closed", `node "${id}" is not running. Call restart("${id}") first`);
    return replica.status();
  }

  async kill(id: NodeId): Promise<void> {
    const node = await this.#started(id);
    await node.replica?.kill();
    node.replica = undefined;
  }

  async stop(id: NodeId): Promise<void> {
    const node = await this.#started(id);
    await node.replica?.stop();
    node.replica = undefined;
  }

  async restart(id: NodeId): Promise<void> {
    const node = this.#node(id);
    this.#refuseClosed();
    if (node.replica !== undefined || node.starting !== undefined)
      throw new ViewstampError("InvalidOptions", `node "${id}" is already running. Kill or stop it first`);
    const { nodes, observer, ...rest } = this.#options;
    const options: ReplicaOptions = {
      ...rest,
      id,
      cluster: this.#cluster,
      storage: node.storage,
      transport: memory(this.#network),
      observer: (event) => {
        if (event.event === "active") this.#active.resolve();
        return observer?.(id, event);
      },
    };
    const starting = this.#startDriver(options).then((replica) => {
      node.replica = replica;
      // A replica can also stop by itself, after an error.
      void replica.stopped.then(() => {
        if (node.replica === replica) node.replica = undefined;
      });
    });
    node.starting = starting;
    await starting.finally(() => {
      node.starting = undefined;
    });
    if (this.#closed) await this.kill(id);
    this.#refuseClosed();
  }

  async close(): Promise<void> {
    this.#closed = true;
    const clients = [...this.#clients];
    this.#clients.clear();
    await Promise.all(clients.map((client) => client.close()));
    await Promise.all(this.ids.map((id) => this.kill(id)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #started(id: NodeId): Promise<Node> {
    const node = this.#node(id);
    await node.starting?.catch(() => {});
    return node;
  }

  #refuseClosed(): void {
    if (this.#closed) throw new ViewstampError("Closed", "the cluster is closed. Start a new one with startCluster");
  }

  #node(id: NodeId): Node {
    const node = this.#nodes.get(id);
    if (node !== undefined) return node;
    throw new ViewstampError("InvalidOptions", `the cluster has no node "${id}". Its nodes are ${this.ids.join(", ")}`);
  }
}
