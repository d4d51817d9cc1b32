/**
 * One node of the simulated cluster: its machine, its disk, and the real replica that runs on it, life after life.
 * @module
 */
import type { ReplicatedMachine } from "../../protocol/machine.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { CoreOptions } from "../../protocol/options.ts";
import type { Storage } from "../../protocol/storage.ts";
import type { NodeId } from "../../protocol/view.ts";
import type { Address, DriverLimits, MakeCoreFactory, ReplicaEvent } from "../../replica/contract.ts";
import { Replica } from "../../replica/replica.ts";
import type { CoreEvent, Effect } from "../../rsm/events.ts";
import { logStorage } from "../../storage/log-storage.ts";
import { DataFacts } from "../oracle/facts.ts";
import type { ObservedCore } from "../oracle/observed.ts";
import type { Oracle } from "../oracle/oracle.ts";
import { SimDisk } from "./disk.ts";
import type { Inode } from "./inode.ts";
import { miscomputing } from "./miscomputing.ts";
import type { Network } from "./network.ts";
import { type Death, Host, type HostOptions, type SimProcess } from "./process.ts";
import { observed } from "./storage-tap.ts";

/** What all nodes of a cluster have in common. */
export interface NodeSetup {
  readonly network: Network;
  readonly oracle: Oracle;
  readonly cluster: readonly Address[];
  /** `program`: the newest machine version that it can run. */
  readonly machine: (node: NodeId, build: number) => ReplicatedMachine;
  readonly makeCoreFactory: MakeCoreFactory;
  readonly options: CoreOptions;
  readonly limits: DriverLimits;
  readonly segmentBytes: number;
  /** What the frame says that a node is about to send to another. */
  readonly framed: (frame: Uint8Array, messages: readonly PeerMessage[]) => void;
  /** The replica broke one of its own invariants, or found that it had diverged. */
  readonly broken: (node: SimNode, code: string, text: string) => void;
}

export class SimNode {
  readonly id: NodeId;
  readonly url: string;
  readonly host: Host;
  readonly disk: SimDisk;
  /** Whether it is started again whenever it ends by itself. */
  autoRestart = false;
  /** The newest machine version that the program can run which is started next, or runs. */
  build = 1;
  /** The program that was started last. */
  started = 0;
  /** The newest program that has ever run on its data: an older one may be refused by what that has promised. */
  #newestBuildRun = 1;
  /** Sees what this node tells of itself, as long as it lives. */
  watch: ((event: ReplicaEvent) => void) | undefined;
  readonly #setup: NodeSetup;
  #replica: Replica | undefined;
  #core: ObservedCore | undefined;
  #haltReason = "";
  /**
   * The power went, and nobody has opened the storage since: the mark of the last batch may be lost, and rot of a batch
   * without its mark cannot be told from a torn write (docs/internals/storage.md).
   */
  #watermarkLost = false;
  /** What has rotted in this life, and was whole before. */
  #corruptSnapshot: Inode | undefined;
  /** It was told to stop in this life: it is about to leave, however long that takes. */
  isStopping = false;
  /** While this is set the node computes other replies, and calls it for each. */
  miscomputes: (() => void) | undefined;

  constructor(id: NodeId, setup: NodeSetup, host: Host) {
    this.id = id;
    this.#setup = setup;
    this.host = host;
    this.url = setup.network.register(host);
    this.disk = new SimDisk(host);
  }

  static hostOf(network: Network, id: NodeId, options: HostOptions): Host {
    return new Host(network.world, id, options);
  }

  get up(): boolean {
    return this.host.proc !== undefined;
  }

  /** The core of the present life, once it has taken a step. */
  get core(): ObservedCore | undefined {
    return this.up ? this.#core : undefined;
  }

  get replica(): Replica | undefined {
    return this.up ? this.#replica : undefined;
  }

  start(): void {
    if (this.up) return;
    const { oracle, network } = this.#setup;
    network.world.trace.log(this.id, `starts program ${this.build}`);
    this.started = this.build;
    this.#newestBuildRun = Math.max(this.#newestBuildRun, this.build);
    this.#haltReason = "";
    this.isStopping = false;
    this.host.start((proc) => {
      oracle.started(this.id, proc.number);
      proc.onEnd((death) => {
        if (death === "power") this.#watermarkLost = true;
        // Until now it knew better than its disk.
        if (this.hasCorruptSnapshot) oracle.facts.node(this.id).data.lostBecause ??= "its snapshot has rotted";
        this.#corruptSnapshot = undefined;
        if (death === "power" && this.disk.lied)
          oracle.facts.node(this.id).data.lostBecause ??= "its disk lost what it had called durable";
        oracle.died(this.id);
        oracle.facts.node(this.id).hasMiscomputed = false;
        this.#core = undefined;
      });
      this.#replica = this.#run(proc);
    });
  }

  die(death: Death): void {
    if (!this.up) return;
    this.host.world.trace.log(this.id, death === "kill" ? "is killed" : "loses power");
    this.host.die(death);
  }

  /** Hands over, then ends. */
  stop(): void {
    if (!this.up || this.#replica === undefined) return;
    this.host.world.trace.log(this.id, "is told to stop");
    this.isStopping = true;
    this.host.proc?.enter(() => void this.#replica?.stop());
    this.host.world.touch();
  }

  /** A new, empty disk; the node must be down. */
  wipe(): void {
    this.swapDisk();
  }

  /** An empty disk takes the place of its own; gives what puts that one back. The node must be down, both times. */
  swapDisk(): () => void {
    const { oracle } = this.#setup;
    const { data } = oracle.facts.node(this.id);
    this.#replaced(new DataFacts(), "gets an empty disk");
    const putBack = this.disk.takeOut();
    return () => {
      this.#replaced(data, "gets its old disk back");
      putBack();
      data.lostBecause = undefined;
    };
  }

  #replaced(data: DataFacts, what: string): void {
    if (this.up) throw new Error(`${this.id} is running`);
    this.host.world.trace.log(this.id, what);
    this.#setup.oracle.newData(this.id, data, `it ${what}`);
  }

  /**
   * A bit on its disk flips; the node must be down. False if nothing is there to rot, or if it has rotted already and no start
   * has looked at it since: the last batch and its mark may both rot then, which nobody can tell from a torn write.
   */
  flipBit(): boolean {
    return this.#corrupt(() => this.disk.flipBit(), "a bit of its disk was flipped");
  }

  /** The end of its log is gone, as it was long written; under the same conditions. */
  loseEnd(): boolean {
    return this.#corrupt(() => this.disk.loseEnd(), "the end of its log was taken away");
  }

  /** Whether its next start will find something rotten that the node which runs now may not have seen. */
  get hasCorruptSnapshot(): boolean {
    return this.#corruptSnapshot !== undefined && [...this.disk.files.values()].includes(this.#corruptSnapshot);
  }

  /** A bit of its snapshot flips while it runs; false if it has none. */
  flipSnapshotBit(): boolean {
    this.#corruptSnapshot = this.disk.flipSnapshotBit();
    if (this.#corruptSnapshot !== undefined) this.host.world.trace.log(this.id, "has a snapshot that rots");
    return this.#corruptSnapshot !== undefined;
  }

  #corrupt(act: () => boolean, what: string): boolean {
    const { data } = this.#setup.oracle.facts.node(this.id);
    if (this.#watermarkLost || data.lostBecause !== undefined || !act()) return false;
    this.host.world.trace.log(this.id, `is damaged: ${what}`);
    data.lostBecause = what;
    return true;
  }

  #run(proc: SimProcess): Replica {
    const { network, oracle, cluster, machine, makeCoreFactory, options, limits, framed } = this.#setup;
    const { trace } = network.world;
    return new Replica(
      {
        id: this.id,
        cluster,
        listen: this.url,
        advertise: undefined,
        storage: observed(this.#storage(proc), oracle, this.id, proc),
        transport: network.transport(proc),
        machine: () => machine(this.id, this.build),
        options,
        limits,
        environment: proc,
        runtime: "simulated",
        makeCoreFactory: miscomputing(makeCoreFactory, () => this.#miscomputesNow()),
        observer: (event) => this.#observe(proc, event),
        tap: {
          stepped: (core, event, effects) => {
            for (const effect of effects) if (effect.type === "halt") this.#haltReason = haltReasonOf(effect.error);
            if (!proc.alive) return;
            const observedCore = core as unknown as ObservedCore;
            this.#core = observedCore;
            if (trace.enabled && event.type !== "turn" && event.type !== "tick")
              trace.log(this.id, event.type === "message" ? describeReceived(event) : `takes ${describe(event)}`);
            if (event.type === "snapshotInstalled" && effects.some(isInstalled) && observedCore.differs !== true)
              oracle.facts.node(this.id).hasMiscomputed = false;
            oracle.stepped(this.id, observedCore, event, effects);
          },
          framed,
        },
      },
      () => {},
    );
  }

  #miscomputesNow(): boolean {
    if (this.miscomputes === undefined) return false;
    this.miscomputes();
    this.#setup.oracle.facts.node(this.id).hasMiscomputed = true;
    return true;
  }

  #tookPath(proc: SimProcess, name: string): void {
    const { world } = this.host;
    const isAlarm = name === "divergedLive" || name === "divergedInReplay";
    if (isAlarm && !this.#setup.oracle.facts.node(this.id).hasMiscomputed)
      world.after(0, () => this.#setup.broken(this, "Diverged", "its results differ from those that were served"));
    if (name !== "noMemberHasResults") return;
    // The operator does as the warning says, and brings the old program back.
    world.after(REFUSED_MS, () => {
      if (this.host.proc !== proc || this.#core?.differs !== true) return;
      this.miscomputes = undefined;
      this.die("kill");
      this.start();
    });
  }

  #storage(proc: SimProcess): Storage {
    return logStorage({
      disk: this.disk.for(proc),
      randomId: () => proc.randomId(),
      defer: (callback) => {
        this.host.world.after(0, () => proc.enter(callback));
      },
      segmentBytes: this.#setup.segmentBytes,
      paddingBytes: Math.min(this.#setup.segmentBytes, PADDING_BYTES),
    });
  }

  #observe(proc: SimProcess, event: ReplicaEvent): void {
    const { trace } = this.host.world;
    if (event.event === "path") trace.count(`path ${event.name}`);
    if (event.event === "setAside") trace.count("data set aside");
    if (!proc.alive) return;
    if (trace.enabled) trace.log(this.id, `** ${describe(event)}`);
    this.watch?.(event);
    if (event.event === "path") this.#tookPath(proc, event.name);
    if (event.event === "listening") this.#watermarkLost = false;
    if (event.event !== "stopped") return;
    const { error } = event;
    const wasPart = this.#core?.view !== undefined;
    if (error?.code === "WrongMachine" && !wasPart && this.started < this.#newestBuildRun) this.#refused();
    else if (error !== undefined && BUGS.includes(error.code))
      this.host.world.after(0, () => this.#setup.broken(this, error.code, `${error.text}${this.#haltReason}`));
    // The program ends when its replica does; whoever keeps it running starts it again.
    if (this.host.proc === proc) this.host.die("kill");
    if (this.autoRestart) this.host.world.after(RESTART_MS, () => this.start());
  }

  /** Its data, or its cluster, does not let an older program become a part: the newer one comes back. */
  #refused(): void {
    const { world } = this.host;
    world.trace.count("old program refused");
    this.build = this.#newestBuildRun;
    world.after(REFUSED_MS, () => this.start());
  }
}

const RESTART_MS = 100;

/** Until its operator has read why the old program does not start. */
const REFUSED_MS = 500;

/** Small, so that a run often reaches the end of the padding. */
const PADDING_BYTES = 3000;

/** Errors that only a bug can bring about here, where programs fit together and all bytes are whole. */
const BUGS: readonly string[] = ["Internal", "Diverged", "BadMessage", "WrongCluster", "WrongMachine", "WrongProtocol"];

function isInstalled(effect: Effect): boolean {
  return effect.type === "happened" && effect.what.event === "path" && effect.what.name === "snapshotInstalled";
}

function haltReasonOf(error: Error): string {
  const { cause } = error;
  return cause instanceof Error ? ` (${cause.stack ?? cause.message})` : ` (${error.stack ?? ""})`;
}

function describeReceived({ from, message }: Extract<CoreEvent, { type: "message" }>): string {
  return `<- ${from.id} ${describe(message)}`;
}

function describe(event: { readonly type?: string; readonly event?: string }): string {
  const { type, event: name, ...rest } = event;
  return `${type ?? name} ${JSON.stringify(rest, (_key, value: unknown) => (value instanceof Uint8Array ? `${value.length} bytes` : value))}`;
}
