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
import type { Ledger } from "../oracle/ledger.ts";
import type { CoreEye } from "../oracle/observed.ts";
import { SimDisk } from "./disk.ts";
import type { Inode } from "./inode.ts";
import { miscomputing } from "./miscomputing.ts";
import type { Network } from "./network.ts";
import { type Death, Host, type HostOptions, type Life } from "./process.ts";
import { observed } from "./storage-tap.ts";

/** What all nodes of a cluster have in common. */
export interface NodeSetup {
  readonly network: Network;
  readonly ledger: Ledger;
  readonly cluster: readonly Address[];
  /** `program`: the newest machine version that it can run. */
  readonly machine: (node: NodeId, program: number) => ReplicatedMachine;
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
  keptUp = false;
  /** The newest machine version that the program can run which is started next, or runs. */
  program = 1;
  /** The program that was started last. */
  started = 0;
  /** The newest program that has ever run on its data: an older one may be refused by what that has promised. */
  #newestRun = 1;
  /** Sees what this node tells of itself, as long as it lives. */
  watch: ((event: ReplicaEvent) => void) | undefined;
  readonly #setup: NodeSetup;
  #replica: Replica | undefined;
  #core: CoreEye | undefined;
  #why = "";
  /**
   * The power went, and nobody has opened the storage since: the mark of the last batch may be lost, and rot of a batch
   * without its mark cannot be told from a torn write (docs/internals/storage.md).
   */
  #marksLost = false;
  /** What has rotted in this life, and was whole before. */
  #rotten: Inode | undefined;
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
    return this.host.life !== undefined;
  }

  /** The core of the present life, once it has taken a step. */
  get core(): CoreEye | undefined {
    return this.up ? this.#core : undefined;
  }

  get replica(): Replica | undefined {
    return this.up ? this.#replica : undefined;
  }

  start(): void {
    if (this.up) return;
    const { ledger, network } = this.#setup;
    network.world.story.tell(this.id, `starts program ${this.program}`);
    this.started = this.program;
    this.#newestRun = Math.max(this.#newestRun, this.program);
    this.#why = "";
    this.isStopping = false;
    this.host.start((life) => {
      ledger.started(this.id, life.number);
      life.onEnd((death) => {
        if (death === "power") this.#marksLost = true;
        // Until now it knew better than its disk.
        if (this.isRotten) ledger.facts.node(this.id).data.ruined ??= "its snapshot has rotted";
        this.#rotten = undefined;
        if (death === "power" && this.disk.lied)
          ledger.facts.node(this.id).data.ruined ??= "its disk lost what it had called durable";
        ledger.died(this.id);
        ledger.facts.node(this.id).hasMiscomputed = false;
        this.#core = undefined;
      });
      this.#replica = this.#run(life);
    });
  }

  die(death: Death): void {
    if (!this.up) return;
    this.host.world.story.tell(this.id, death === "kill" ? "is killed" : "loses power");
    this.host.die(death);
  }

  /** Hands over, then ends. */
  stop(): void {
    if (!this.up || this.#replica === undefined) return;
    this.host.world.story.tell(this.id, "is told to stop");
    this.isStopping = true;
    this.host.life?.enter(() => void this.#replica?.stop());
    this.host.world.touch();
  }

  /** A new, empty disk; the node must be down. */
  wipe(): void {
    this.swapDisk();
  }

  /** An empty disk takes the place of its own; gives what puts that one back. The node must be down, both times. */
  swapDisk(): () => void {
    const { ledger } = this.#setup;
    const { data } = ledger.facts.node(this.id);
    this.#replaced(new DataFacts(), "gets an empty disk");
    const putBack = this.disk.takeOut();
    return () => {
      this.#replaced(data, "gets its old disk back");
      putBack();
      data.ruined = undefined;
    };
  }

  #replaced(data: DataFacts, what: string): void {
    if (this.up) throw new Error(`${this.id} is running`);
    this.host.world.story.tell(this.id, what);
    this.#setup.ledger.newData(this.id, data, `it ${what}`);
  }

  /**
   * A bit on its disk flips; the node must be down. False if nothing is there to rot, or if it has rotted already and no start
   * has looked at it since: the last batch and its mark may both rot then, which nobody can tell from a torn write.
   */
  rot(): boolean {
    return this.#spoil(() => this.disk.rot(), "a bit of its disk was flipped");
  }

  /** The end of its log is gone, as it was long written; under the same conditions. */
  loseEnd(): boolean {
    return this.#spoil(() => this.disk.loseEnd(), "the end of its log was taken away");
  }

  /** Whether its next start will find something rotten that the node which runs now may not have seen. */
  get isRotten(): boolean {
    return this.#rotten !== undefined && [...this.disk.files.values()].includes(this.#rotten);
  }

  /** A bit of its snapshot flips while it runs; false if it has none. */
  rotSnapshot(): boolean {
    this.#rotten = this.disk.rotSnapshot();
    if (this.#rotten !== undefined) this.host.world.story.tell(this.id, "has a snapshot that rots");
    return this.#rotten !== undefined;
  }

  #spoil(act: () => boolean, what: string): boolean {
    const { data } = this.#setup.ledger.facts.node(this.id);
    if (this.#marksLost || data.ruined !== undefined || !act()) return false;
    this.host.world.story.tell(this.id, `is damaged: ${what}`);
    data.ruined = what;
    return true;
  }

  #run(life: Life): Replica {
    const { network, ledger, cluster, machine, makeCoreFactory, options, limits, framed } = this.#setup;
    const { story } = network.world;
    return new Replica(
      {
        id: this.id,
        cluster,
        listen: this.url,
        advertise: undefined,
        storage: observed(this.#storage(life), ledger, this.id, life),
        transport: network.transport(life),
        machine: () => machine(this.id, this.program),
        options,
        limits,
        environment: life,
        runtime: "simulated",
        makeCoreFactory: miscomputing(makeCoreFactory, () => this.#miscomputesNow()),
        observer: (event) => this.#observe(life, event),
        tap: {
          stepped: (core, event, effects) => {
            for (const effect of effects) if (effect.type === "halt") this.#why = whyOf(effect.error);
            if (!life.alive) return;
            const eye = core as unknown as CoreEye;
            this.#core = eye;
            if (story.told && event.type !== "turn" && event.type !== "tick")
              story.tell(this.id, event.type === "message" ? heard(event) : `takes ${said(event)}`);
            if (event.type === "snapshotInstalled" && effects.some(isInstalled) && eye.differs !== true)
              ledger.facts.node(this.id).hasMiscomputed = false;
            ledger.stepped(this.id, eye, event, effects);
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
    this.#setup.ledger.facts.node(this.id).hasMiscomputed = true;
    return true;
  }

  #tookPath(life: Life, name: string): void {
    const { world } = this.host;
    const isAlarm = name === "divergedLive" || name === "divergedInReplay";
    if (isAlarm && !this.#setup.ledger.facts.node(this.id).hasMiscomputed)
      world.after(0, () => this.#setup.broken(this, "Diverged", "its results differ from those that were served"));
    if (name !== "noMemberHasResults") return;
    // The operator does as the warning says, and brings the old program back.
    world.after(REFUSED_MS, () => {
      if (this.host.life !== life || this.#core?.differs !== true) return;
      this.miscomputes = undefined;
      this.die("kill");
      this.start();
    });
  }

  #storage(life: Life): Storage {
    return logStorage({
      disk: this.disk.for(life),
      randomId: () => life.randomId(),
      defer: (callback) => {
        this.host.world.after(0, () => life.enter(callback));
      },
      segmentBytes: this.#setup.segmentBytes,
      paddingBytes: Math.min(this.#setup.segmentBytes, PADDING_BYTES),
    });
  }

  #observe(life: Life, event: ReplicaEvent): void {
    const { story } = this.host.world;
    if (event.event === "path") story.count(`path ${event.name}`);
    if (event.event === "setAside") story.count("data set aside");
    if (!life.alive) return;
    if (story.told) story.tell(this.id, `** ${said(event)}`);
    this.watch?.(event);
    if (event.event === "path") this.#tookPath(life, event.name);
    if (event.event === "listening") this.#marksLost = false;
    if (event.event !== "stopped") return;
    const { error } = event;
    const wasPart = this.#core?.view !== undefined;
    if (error?.code === "WrongMachine" && !wasPart && this.started < this.#newestRun) this.#refused();
    else if (error !== undefined && BUGS.includes(error.code))
      this.host.world.after(0, () => this.#setup.broken(this, error.code, `${error.text}${this.#why}`));
    // The program ends when its replica does; whoever keeps it running starts it again.
    if (this.host.life === life) this.host.die("kill");
    if (this.keptUp) this.host.world.after(RESTART_MS, () => this.start());
  }

  /** Its data, or its cluster, does not let an older program become a part: the newer one comes back. */
  #refused(): void {
    const { world } = this.host;
    world.story.count("old program refused");
    this.program = this.#newestRun;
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

function whyOf(error: Error): string {
  const { cause } = error;
  return cause instanceof Error ? ` (${cause.stack ?? cause.message})` : ` (${error.stack ?? ""})`;
}

function heard({ from, message }: Extract<CoreEvent, { type: "message" }>): string {
  return `<- ${from.id} ${said(message)}`;
}

function said(event: { readonly type?: string; readonly event?: string }): string {
  const { type, event: name, ...rest } = event;
  return `${type ?? name} ${JSON.stringify(rest, (_key, value: unknown) => (value instanceof Uint8Array ? `${value.length} bytes` : value))}`;
}
