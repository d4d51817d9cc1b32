/**
 * A cluster and its clients in one world: real nodes on simulated hosts, watched by the oracle.
 * @module
 */

import type { ClientCore } from "../../../kernel/client/contract.ts";
import { decodeClientFrame, decodeServerFrame } from "../../../kernel/protocol/codec/wire.ts";
import { decodePeerFrame, encodePeerFrame } from "../../../kernel/protocol/codec/wire-peer.ts";
import type { ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import type { PeerMessage } from "../../../kernel/protocol/messages.ts";
import type { CoreOptions } from "../../../kernel/protocol/options.ts";
import type { Transport } from "../../../kernel/protocol/transport.ts";
import {
  findById,
  type Identity,
  includesIdentity,
  type NodeId,
  quorumOf,
  sameIdentity,
} from "../../../kernel/protocol/view.ts";
import { DRIVER_LIMITS, type DriverLimits, type MakeCoreFactory } from "../../../kernel/replica/contract.ts";
import type { FaultContext } from "../faults/fault.ts";
import { Triggers } from "../faults/triggers.ts";
import { identityKey } from "../oracle/disk-model.ts";
import type { ObservedCore } from "../oracle/observed.ts";
import { Oracle, type Violation } from "../oracle/oracle.ts";
import type { Rule } from "../oracle/rule.ts";
import type { Violated, Workload } from "../workload/contract.ts";
import { Network } from "./network.ts";
import { SimNode } from "./node.ts";
import { Host, type SimProcess } from "./process.ts";
import { SimClient, sleeper } from "./sim-client.ts";
import { type Drained, World } from "./world.ts";

export interface ClusterOptions {
  readonly nodes: number;
  readonly clients: number;
  readonly options: CoreOptions;
  /** The length of a node's event-loop iteration. */
  readonly iterationMs: number;
  /** A segment of the log on disk ends at about this size. */
  readonly segmentBytes: number;
  /** Each node's clock runs fast or slow by up to this fraction. */
  readonly drift: number;
  /** The build that each node starts with; 1 by default. */
  readonly builds?: readonly number[];
  /** The newest build that exists in this run. */
  readonly newestBuild?: number;
  /** The other nodes do not know the last one until an operator adds it. */
  readonly isLastAdded?: boolean;
}

/**
 * In one of this many seeds the oracle decodes every frame, which tests the codec. Other seeds reuse the sender's
 * messages.
 */
const DECODE_EVERY_SEEDS = 8;

/** The real parts that a cluster is made of. */
export interface ClusterParts {
  /** Creates the machine for a node's process. The machine may report violations of its own rules. */
  readonly machine: (violated: Violated, node: NodeId, build: number) => ReplicatedMachine;
  /** Creates the machine of the oracle's own replica. Omit it if the workload compares the states itself. */
  readonly replay?: () => ReplicatedMachine;
  readonly makeCoreFactory: MakeCoreFactory;
  readonly connect: (transport: Transport, proc: SimProcess, urls: readonly string[]) => ClientCore;
  readonly workload: (now: () => number, violated: Violated) => Workload;
  /** Defaults to the rules that hold for any machine. The cluster is still being constructed when this is called. */
  readonly rules?: (cluster: SimCluster) => readonly Rule[];
  readonly drained?: Drained;
  /** By default the seed chooses small limits, which exercise the slicing but slow a node down. */
  readonly limits?: DriverLimits;
}

export class SimCluster {
  readonly world: World;
  readonly network: Network;
  readonly oracle: Oracle;
  readonly nodes: readonly SimNode[];
  readonly clients: readonly SimClient[];
  readonly faults: FaultContext;
  readonly workload: Workload;
  /** The first violation. It stops the world. */
  violation: Violation | undefined;
  readonly #options: ClusterOptions;
  readonly #parts: ClusterParts;
  readonly #cores: Map<SimClient, ClientCore> = new Map();

  readonly #triggers: Triggers = new Triggers();
  #lanes = 0;
  /** The frame that a node has just encoded, with its messages, so that the oracle need not decode it. */
  #framed: { readonly frame: Uint8Array; readonly messages: readonly PeerMessage[] } | undefined;

  constructor(seed: number, options: ClusterOptions, parts: ClusterParts, tracing: boolean) {
    this.#options = options;
    this.#parts = parts;
    this.world = new World(seed, { tracing, drained: parts.drained });
    this.network = new Network(this.world);
    this.oracle = new Oracle((violation) => this.found(violation), {
      options: options.options,
      ...(parts.rules && { rules: parts.rules(this) }),
      now: () => this.world.now,
      ...(parts.replay && { machine: parts.replay }),
    });
    this.workload = parts.workload(() => this.world.now, this.violated);
    this.nodes = this.#makeNodes();
    this.clients = this.#makeClients();
    this.faults = {
      world: this.world,
      network: this.network,
      nodes: this.nodes,
      clients: this.clients,
      mayLoseData: (node) => this.#mayLoseData(node),
      triggers: this.#triggers,
      newestBuild: options.newestBuild ?? 1,
      removesUntil: 0,
      healed: false,
    };
    this.#watchFrames();
  }

  readonly violated: Violated = (rule, text) => this.oracle.violated(rule, text);

  found(violation: Violation): void {
    if (this.violation !== undefined) return;
    this.violation = violation;
    this.world.trace.log("", `!! rule ${violation.rule}: ${violation.text}`);
    this.world.stop();
  }

  node(id: NodeId): SimNode {
    const node = this.nodes.find((one) => one.id === id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  /** The core of the client's current process. */
  coreOf(client: SimClient): ClientCore | undefined {
    return client.up ? this.#cores.get(client) : undefined;
  }

  /** Whether the clients have finished all their work. */
  get isIdle(): boolean {
    return this.workload.isDone && this.#lanes === 0;
  }

  /** Makes every client call the cluster. The returned function reports whether all have been answered. */
  probe(): () => boolean {
    let waiting = 0;
    for (const client of this.clients) {
      const { proc } = client.host;
      const core = this.coreOf(client);
      if (proc === undefined || core === undefined) continue;
      waiting++;
      const random = this.world.random.fork(`probe ${client.number}`);
      proc.enter(() => {
        const call = this.workload.probe?.({ number: client.number, core, random, sleep: sleeper(proc) });
        this.#follow(
          proc,
          (call ?? Promise.resolve()).then(() => void waiting--),
        );
      });
    }
    return () => waiting === 0;
  }

  /**
   * Whether the remaining nodes must be able to serve. They must have intact data, have durably joined, form a majority
   * of the acceptors, and include a member of the newest view. They need not know that view yet.
   */
  canServeWithout(missing: readonly SimNode[]): boolean {
    const { facts } = this.oracle;
    if (this.nodes.length < 3 || !this.isMembershipRestored) return false;
    const left = this.nodes.filter((node) => !missing.includes(node));
    if (left.some(({ hasCorruptSnapshot }) => hasCorruptSnapshot)) return false;
    const others = left.map(({ id }) => facts.node(id));
    const known = Math.max(...others.map(({ data }) => data.durable.view?.vid ?? 0));
    const isComplete = others.every(
      ({ identity, data }) =>
        data.lostBecause === undefined && identity !== undefined && this.#hasJoined(identity, known),
    );
    const newest = facts.chosen.get(facts.newestChosen);
    const isMember = (identity: Identity): boolean => newest?.members.some((m) => sameIdentity(m, identity)) === true;
    const isMajority = [...facts.chosen.values()].every(({ vid, acceptors }) => {
      const there = acceptors.filter(({ id }) => left.some((node) => node.id === id));
      return vid < known || 2 * there.length > acceptors.length;
    });
    return isComplete && isMajority && others.some(({ identity }) => identity !== undefined && isMember(identity));
  }

  /** Whether every removed node is a member again, and no pending removal can still be decided. */
  get isMembershipRestored(): boolean {
    const { removesUntil } = this.faults;
    if (removesUntil === 0) return true;
    return this.world.now >= removesUntil && this.isComplete;
  }

  /**
   * Whether the cluster must survive the loss of any minority right now, even if some nodes are not members. That holds
   * with the default `minCopies`, unless the newest view is below a majority or is about to drop a lost incarnation.
   */
  get toleratesAnyMinority(): boolean {
    const { facts } = this.oracle;
    const view = facts.chosen.get(facts.newestChosen);
    if (facts.options?.keepsMajority !== true || view === undefined || view.members.length < quorumOf(view))
      return false;
    return this.nodes.every(({ id, hasCorruptSnapshot }) => {
      const { identity, data } = facts.node(id);
      const isIntact = !hasCorruptSnapshot && data.lostBecause === undefined;
      const isCounted = identity !== undefined && includesIdentity(view.acceptors, identity);
      return isIntact && isCounted && data.written.acceptedIn(view.vid + 1) === undefined;
    });
  }

  /** All nodes are members of the newest view and know it, and none has accepted a value for the next. */
  get isComplete(): boolean {
    const { facts } = this.oracle;
    const next = facts.newestChosen + 1;
    return this.nodes.every(({ id, core }) => {
      const view = core?.view;
      const isMember = view?.vid === facts.newestChosen && view.members.length === this.nodes.length;
      return isMember && facts.node(id).data.written.acceptedIn(next) === undefined;
    });
  }

  /** All clients end their sessions. */
  closeClients(): void {
    for (const [client, core] of this.#cores) if (client.up) client.host.proc?.enter(() => void core.close());
  }

  /**
   * All nodes are members of one view, have applied every committed entry, run their newest versions, and are not
   * stopping. A newer view may have been decided without any node knowing.
   */
  get isConverged(): boolean {
    const { committedThrough } = this.oracle.facts;
    const vid = this.nodes[0]?.core?.view?.vid;
    return this.nodes.every(({ core, isStopping }) => {
      if (
        isStopping ||
        core?.isDiverged === true ||
        core?.view === undefined ||
        core.view.vid !== vid ||
        core.view.members.length !== this.nodes.length
      )
        return false;
      return runsNewest(core) && core.applied === committedThrough && core.commit === core.applied;
    });
  }

  /** Every node runs the newest versions of its build. */
  get isUpgraded(): boolean {
    return this.nodes.every(({ core }) => core !== undefined && core.applied > 0 && runsNewest(core));
  }

  /** Every node has a connection to each of the others. */
  get isMeshed(): boolean {
    const { length } = this.nodes;
    return (
      this.network.connections().filter(({ isOpen, isRelay }) => isOpen && !isRelay).length >= length * (length - 1)
    );
  }

  get hasNoSessions(): boolean {
    return this.nodes.every(({ core }) => core?.state.sessions.size === 0);
  }

  /** No machine has a pending deadline. */
  get hasNoDeadlines(): boolean {
    return this.nodes.every(({ core }) => core?.state.machine.nextDeadline(0) === undefined);
  }

  /** Describes each node's view and progress, for a failure's text. */
  views(): string {
    const lines = this.nodes.map(({ id, core, up }) => {
      const view = core?.view;
      const members = view?.members.map((member) => member.id).join("");
      return up
        ? `${id}: ${core?.role} view ${view?.vid} {${members}} of ${view?.primary} applied ${core?.applied}`
        : `${id}: down`;
    });
    return `${lines.join("; ")} (committed ${this.oracle.facts.committedThrough})`;
  }

  #makeNodes(): SimNode[] {
    const { nodes, options, iterationMs, segmentBytes, drift, isLastAdded = false } = this.#options;
    const random = this.world.random.fork("hosts");
    const slices = this.world.random.fork("slices");
    const ids = Array.from({ length: nodes }, (_, i) => String.fromCharCode(97 + i));
    const cluster = ids.map((id) => ({ id, url: `memory://${id}` }));
    const setup = {
      network: this.network,
      oracle: this.oracle,
      cluster,
      machine: (node: NodeId, build: number) => this.#parts.machine(this.violated, node, build),
      makeCoreFactory: this.#parts.makeCoreFactory,
      options,
      // Time does not pass within an iteration, so sliced work gets one iteration per slice.
      limits: this.#parts.limits ?? {
        ...DRIVER_LIMITS,
        sliceMs: 0,
        sliceEntries: slices.pick([1, 2, 16]),
        sliceSessions: slices.pick([1, 2, DRIVER_LIMITS.sliceSessions]),
        maxCommandsPerIteration: slices.pick([1, 3, DRIVER_LIMITS.maxCommandsPerIteration]),
        maxBacklog: slices.pick([4, DRIVER_LIMITS.maxBacklog, DRIVER_LIMITS.maxBacklog]),
      },
      segmentBytes,
      framed: (frame: Uint8Array, messages: readonly PeerMessage[]) => {
        if (this.world.seed % DECODE_EVERY_SEEDS !== 0) this.#framed = { frame, messages };
      },
      broken: (node: SimNode, code: string, text: string) =>
        this.found({
          rule: code === "Diverged" ? 10 : 0,
          statement: "The code's own assertions hold.",
          text: `${node.id} stops: ${code}: ${text}`,
        }),
    };
    return ids.map((id, index) => {
      const host = new Host(this.world, id, { clockRate: 1 + random.between(-drift, drift), iterationMs });
      const isAdded = isLastAdded && index === nodes - 1;
      const node = new SimNode(id, isLastAdded && !isAdded ? { ...setup, cluster: cluster.slice(0, -1) } : setup, host);
      node.build = this.#options.builds?.[index] ?? 1;
      return node;
    });
  }

  #makeClients(): SimClient[] {
    const urls = this.nodes.map(({ url }) => url);
    const setup = {
      network: this.network,
      connect: (transport: Transport, proc: SimProcess) => this.#parts.connect(transport, proc, urls),
      died: ({ number }: SimClient) => this.workload.died(number),
      work: (client: SimClient, core: ClientCore, proc: SimProcess) => this.#work(client, core, proc),
    };
    return Array.from({ length: this.#options.clients }, (_, i) => new SimClient(i + 1, setup, {}));
  }

  #work(client: SimClient, core: ClientCore, proc: SimProcess): void {
    this.#cores.set(client, core);

    const random = this.world.random.fork(`client ${client.number} life ${proc.number}`);
    for (const lane of this.workload.begin({ number: client.number, core, random, sleep: sleeper(proc) }))
      this.#follow(proc, lane);
  }

  #follow(proc: SimProcess, lane: Promise<void>): void {
    let over = false;
    const end = (): void => {
      if (!over) this.#lanes--;
      over = true;
    };
    this.#lanes++;
    proc.onEnd(end);
    lane.then(end, (error: unknown) => {
      end();
      this.found({ rule: 0, statement: "No unexpected error is thrown.", text: stackOf(error) });
    });
  }

  #watchFrames(): void {
    const nodes = new Map(this.nodes.map((node) => [node.host, node]));
    const { trace } = this.world;
    this.network.hasFrameFaults = (from, to) => nodes.has(from) && nodes.has(to);
    // A liveness probe is empty, and a handshake frame begins with "v". Every other frame begins with its version.
    const hasMessages = (frame: Uint8Array): boolean => frame.length > 0 && frame[0] !== 0x76;
    this.network.mayLeave = (from, to, frame) => {
      if (this.#triggers.isEmpty || !hasMessages(frame)) return true;
      const [a, b] = [nodes.get(from), nodes.get(to)];
      if (a === undefined || b === undefined) return true;
      return this.#decoded(a.id, frame).every((message) => this.#triggers.mayLeave({ from: a, to: b, message }));
    };
    this.network.filterFrame = (from, to, frame) => {
      if (this.#triggers.losesNothing || !hasMessages(frame)) return frame;
      const [a, b] = [nodes.get(from), nodes.get(to)];
      if (a === undefined || b === undefined) return frame;
      const all = this.#decoded(a.id, frame);
      const left = all.filter((message) => !this.#triggers.isLost({ from: a, to: b, message }));
      if (left.length === all.length) return frame;
      trace.count("message lost");
      return left.length === 0 ? undefined : encodePeerFrame(left);
    };
    this.network.watch = (from, to, frame) => {
      if (this.#triggers.keepAlive.awaits(from) && hasMessages(frame) && isKeepAlive(frame))
        this.#triggers.keepAlive.met(from);
      if (this.#triggers.notice.awaits(to) && hasMessages(frame) && isNotice(frame)) this.#triggers.notice.met(to);
      const [a, b] = [nodes.get(from), nodes.get(to)];
      if (!hasMessages(frame)) return;
      if (a === undefined || b === undefined) {
        if (trace.enabled)
          for (const message of clientMessages(frame, a)) trace.log(from.name, `-> ${to.name} ${short(message)}`);
        return;
      }
      for (const message of this.#decoded(a.id, frame)) {
        if (trace.enabled) trace.log(a.id, `-> ${b.id} ${short(message)}`);
        this.oracle.sent(a.id, b.id, message);
        if (message.type === "snapshotChunk" && message.index >= CHUNKS_AT_ONCE) trace.count("long transfer");
      }
    };
  }

  #decoded(from: string, frame: Uint8Array): readonly PeerMessage[] {
    if (this.#framed?.frame === frame) return this.#framed.messages;
    try {
      return decodePeerFrame(frame);
    } catch (error) {
      this.found({
        rule: 0,
        statement: "Every frame sent is a valid message.",
        text: `${from} sends ${stackOf(error)}`,
      });
      return [];
    }
  }

  /**
   * The protocol tolerates one lost disk at a time. So every node must have joined and know the newest view, and no
   * operator may be removing one. With `minCopies` 1 it tolerates none, because a view of that node alone may yet be
   * decided.
   */
  #mayLoseData(node: SimNode): boolean {
    const { facts } = this.oracle;
    if (this.faults.removesUntil > 0 || facts.options?.minCopies === 1) return false;
    const isInUse = ({ id }: SimNode): boolean => {
      const { identity, data } = facts.node(id);
      const vid = data.durable.view?.vid;
      return vid === facts.newestChosen && identity !== undefined && this.#hasJoined(identity, vid);
    };
    return this.canServeWithout([node]) && this.nodes.every(isInUse);
  }

  /**
   * Whether some view up to `through` has this incarnation as an acceptor, and no later one has replaced or removed it.
   * Checking only the newest view would hide a mutant that drops an acceptor.
   */
  #hasJoined(identity: Identity, through: number): boolean {
    const key = identityKey(identity);
    let hasJoined = false;
    for (const view of this.oracle.facts.chosen.values()) {
      if (view.vid > through) continue;
      if (view.acceptors.some((one) => identityKey(one) === key)) hasJoined = true;
      else if (view.barred.includes(identity.id) || findById(view.acceptors, identity.id) !== undefined)
        hasJoined = false;
    }
    return hasJoined;
  }
}

function runsNewest({ state: { machine } }: ObservedCore): boolean {
  return machine.build.supported.every(({ versions }, at) => machine.versions[at]?.version === versions.at(-1));
}

/** How many snapshot chunks a primary sends before the learner must ask for more. */
const CHUNKS_AT_ONCE = 8;

/** Decodes a frame between a client and a node. `node` is set if the node sent it. */
function clientMessages(frame: Uint8Array, node: SimNode | undefined): readonly { readonly type: string }[] {
  return node === undefined ? decodeClientFrame(frame) : decodeServerFrame(frame);
}

function isKeepAlive(frame: Uint8Array): boolean {
  return decodeClientFrame(frame).some(({ type }) => type === "keepAlive");
}

function isNotice(frame: Uint8Array): boolean {
  return decodeServerFrame(frame).some(({ type }) => type === "notice");
}

export function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

function short(message: { readonly type: string }): string {
  const { type, ...rest } = message;
  return `${type} ${JSON.stringify(rest, (key, value: unknown) => {
    if (value instanceof Uint8Array) return `${value.length} bytes`;
    if (key === "entries" && Array.isArray(value))
      return (value as { vid: number; seqno: number }[]).map(({ vid, seqno }) => `${vid}.${seqno}`);
    return value;
  })}`;
}
