/**
 * One node of the simulated cluster: its host, its disk, and the real replica that runs there across restarts.
 * @module
 */
import type { ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import type { PeerMessage } from "../../../kernel/protocol/messages.ts";
import type { CoreOptions } from "../../../kernel/protocol/options.ts";
import type { Storage } from "../../../kernel/protocol/storage.ts";
import type { NodeId } from "../../../kernel/protocol/view.ts";
import type {
  Address,
  DriverLimits,
  MakeCoreFactory,
  ReplicaEvent,
  ReplicaSetup,
} from "../../../kernel/replica/contract.ts";
import type { ReplicaDriver } from "../../../kernel/replica/replica.ts";
import { createDriver } from "../../../kernel/replica/start.ts";
import type { CoreEvent, Effect } from "../../../kernel/rsm/events.ts";
import { logStorage } from "../../../kernel/storage/log-storage.ts";
import { DataFacts } from "../oracle/facts.ts";
import type { ObservedCore } from "../oracle/observed.ts";
import type { Oracle } from "../oracle/oracle.ts";
import { SimDisk } from "./disk.ts";
import type { Inode } from "./inode.ts";
import { miscomputing } from "./miscomputing.ts";
import type { Network } from "./network.ts";
import type { Death, Host, SimProcess } from "./process.ts";
import { observed } from "./storage-tap.ts";

/** What all nodes of a cluster have in common. */
export interface NodeSetup {
  readonly network: Network;
  readonly oracle: Oracle;
  readonly cluster: readonly Address[];
  /** Creates the machine of a build. */
  readonly machine: (node: NodeId, build: number) => ReplicatedMachine;
  readonly makeCoreFactory: MakeCoreFactory;
  readonly options: CoreOptions;
  readonly limits: DriverLimits;
  readonly segmentBytes: number;
  /** Called with each frame for a peer and its messages, before it is sent. */
  readonly framed: (frame: Uint8Array, messages: readonly PeerMessage[]) => void;
  /** The replica broke one of its own invariants, or found that it had diverged. */
  readonly broken: (node: SimNode, code: string, text: string) => void;
}

export class SimNode {
  readonly id: NodeId;
  readonly url: string;
  readonly host: Host;
  readonly disk: SimDisk;
  /** Whether the node is restarted when it stops by itself. */
  autoRestart = false;
  /** The build that the next start uses. */
  build = 1;
  /** The build that the last start used. */
  started = 0;
  /** The newest build that has run on this data. It may have made promises that rule out older builds. */
  #newestBuildRun = 1;
  /** Receives the replica's events. */
  watch: ((event: ReplicaEvent) => void) | undefined;
  /** Without it, the node counts no downtime. */
  uptime: ReplicaSetup["uptime"];
  readonly #setup: NodeSetup;
  #replica: ReplicaDriver | undefined;
  #core: ObservedCore | undefined;
  #haltReason = "";
  /**
   * Set from a power loss until the storage is opened. The last batch's watermark may be lost, and without it
   * corruption of that batch looks like a torn write (docs/internals/storage.md).
   */
  #watermarkLost = false;
  /** The snapshot file that was corrupted while the current process ran. */
  #corruptSnapshot: Inode | undefined;
  /** How many bits of snapshots were flipped while the current process ran. */
  #flippedBits = 0;
  /** The current process has been asked to stop, which may take a while. */
  isStopping = false;
  /** Set while an edit is deployed, in which nodes with different code may rightly diverge. */
  runsEdits = false;
  /** Whether this `WrongMachine` is right for the build that has started. The node then stays down. */
  isMisfit: ((text: string) => boolean) | undefined;
  /** While this is set, the node computes wrong replies and calls this for each. */
  miscomputes: (() => void) | undefined;

  constructor(id: NodeId, setup: NodeSetup, host: Host) {
    this.id = id;
    this.#setup = setup;
    this.host = host;
    this.url = setup.network.register(host);
    this.disk = new SimDisk(host);
  }

  get up(): boolean {
    return this.host.proc !== undefined;
  }

  /** The core of the current process, once it has taken a step. */
  get core(): ObservedCore | undefined {
    return this.up ? this.#core : undefined;
  }

  get replica(): ReplicaDriver | undefined {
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
    this.#flippedBits = 0;
    this.host.start((proc) => {
      oracle.started(this.id, proc.number);
      proc.onEnd((death) => {
        if (death === "power") this.#watermarkLost = true;
        // The running process had an intact state in memory. Once it ends, only the corrupt snapshot is left.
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

  /** Stops gracefully: the replica hands over first. */
  stop(): void {
    if (!this.up || this.#replica === undefined) return;
    this.host.world.trace.log(this.id, "is told to stop");
    this.isStopping = true;
    this.host.proc?.enter(() => void this.#replica?.stop());
    this.host.world.touch();
  }

  /** Gives the node an empty disk. The node must be down. */
  wipe(): void {
    this.swapDisk();
  }

  /**
   * Gives the node an empty disk, and returns a function that puts the old one back. The node must be down for both.
   */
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
   * Flips a bit on the disk of a node that is down. Returns false if the disk is empty or its watermark may already be
   * lost, because the corruption could then look like a torn write.
   */
  flipBit(): boolean {
    return this.#corrupt(() => this.disk.flipBit(), "a bit of its disk was flipped");
  }

  /** Destroys the durable end of the log, under the same conditions as `flipBit`. */
  loseEnd(): boolean {
    return this.#corrupt(() => this.disk.loseEnd(), "the end of its log was taken away");
  }

  /** Whether the next start will find a corrupt snapshot, which the running process may not have noticed. */
  get hasCorruptSnapshot(): boolean {
    return this.#corruptSnapshot !== undefined && [...this.disk.files.values()].includes(this.#corruptSnapshot);
  }

  /**
   * Flips a bit of the snapshot of a running node. Returns false if it has no snapshot. A bit that lasts only
   * `whileRunning` is flipped back when the process ends, so the node loses no data by it.
   */
  flipSnapshotBit(lasts: "forever" | "whileRunning"): boolean {
    const flipped = this.disk.flipSnapshotBit();
    if (flipped === undefined) return false;
    this.host.world.trace.log(this.id, "has a snapshot that rots");
    this.#flippedBits++;
    if (lasts === "forever") this.#corruptSnapshot = flipped.inode;
    else this.host.proc?.onEnd(flipped.undo);
    return true;
  }

  #corrupt(act: () => boolean, what: string): boolean {
    const { data } = this.#setup.oracle.facts.node(this.id);
    if (this.#watermarkLost || data.lostBecause !== undefined || !act()) return false;
    this.host.world.trace.log(this.id, `is damaged: ${what}`);
    data.lostBecause = what;
    return true;
  }

  #run(proc: SimProcess): ReplicaDriver {
    const { network, oracle, cluster, machine, makeCoreFactory, options, limits, framed } = this.#setup;
    const { trace } = network.world;
    let lastStepEnded = 0;
    return createDriver(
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
        uptime: this.uptime,
        runtime: "simulated",
        makeCoreFactory: miscomputing(makeCoreFactory, () => this.#miscomputesNow()),
        observer: (event) => this.#observe(proc, event),
        tap: {
          stepped: (core, event, effects) => {
            for (const effect of effects) if (effect.type === "halt") this.#haltReason = haltReasonOf(effect.error);
            if (!proc.alive) return;
            const observedCore = core as unknown as ObservedCore;
            this.#core = observedCore;
            if (trace.enabled && event.type !== "iterationEnd" && event.type !== "tick")
              trace.log(this.id, event.type === "message" ? describeReceived(event) : `takes ${describe(event)}`);
            if (event.type === "snapshotInstalled" && effects.some(isInstalled) && observedCore.isDiverged !== true)
              oracle.facts.node(this.id).hasMiscomputed = false;
            if (this.runsEdits) oracle.facts.node(this.id).hasMiscomputed = true;
            oracle.leadMs = this.host.untilLocal(lastStepEnded);
            oracle.stepped(this.id, observedCore, event, effects);
            oracle.leadMs = 0;
            lastStepEnded = proc.now();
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
    if (this.runsEdits) return;
    const isAlarm = name === "divergedLive" || name === "divergedInReplay";
    if (isAlarm && !this.#setup.oracle.facts.node(this.id).hasMiscomputed)
      world.after(0, () => this.#setup.broken(this, "Diverged", "its results differ from those that were served"));
    if (name !== "noMemberHasResults") return;
    // The operator follows the warning's advice and restores the old build.
    world.after(REFUSED_MS, () => {
      if (this.host.proc !== proc || this.#core?.isDiverged !== true) return;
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
    const isOwnFault =
      this.#core?.isDiverged === true &&
      error?.code === "Diverged" &&
      this.#setup.oracle.facts.node(this.id).hasMiscomputed;
    const wasPart = this.#core?.view !== undefined;
    if (error?.code === "WrongMachine" && this.isMisfit?.(error.text)) this.#newestBuildRun = this.started - 1;
    else if (error?.code === "WrongMachine" && !wasPart && this.started < this.#newestBuildRun) this.#refused();
    // The operator of a single node follows the error's advice and restores the old build.
    else if (isOwnFault) this.miscomputes = undefined;
    else if (error !== undefined && BUGS.includes(error.code))
      this.host.world.after(0, () => this.#setup.broken(this, error.code, `${error.text}${this.#haltReason}`));
    else if (error?.text.endsWith("is corrupt") === true && this.#flippedBits === 1)
      this.#setup.oracle.violated(15, `${this.id} stops for one corrupt snapshot: ${error.text}`);
    // The process exits when its replica stops. A supervisor may then restart it.
    if (this.host.proc === proc) this.host.die("kill");
    if (this.autoRestart) this.host.world.after(RESTART_MS, () => this.start());
  }

  /** The data or the cluster has refused an older build, so the operator restores the newer one. */
  #refused(): void {
    const { world } = this.host;
    world.trace.count("old program refused");
    this.build = this.#newestBuildRun;
    world.after(REFUSED_MS, () => this.start());
  }
}

const RESTART_MS = 100;

/** How long the operator takes to react to a refused build. */
const REFUSED_MS = 500;

/** Small, so that a run often reaches the end of the padding. */
const PADDING_BYTES = 3000;

/** Only a bug can cause these errors here, because the builds are compatible and the network never corrupts bytes. */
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
