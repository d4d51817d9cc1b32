/**
 * One node: a real replica, a disk that outlives it, and what its records and events reveal.
 * @module
 */
import {
  type Entry,
  memoryStorage,
  type NodeStatus,
  type Replica,
  type ReplicaEvent,
  type Storage,
  type StorageRecord,
  startReplica,
  type View,
} from "viewstamp/kernel";
import { locks } from "viewstamp/locks";
import type { Condition } from "../protocol.ts";
import type { Network } from "./network.ts";
import { ADDRESSES, HEARTBEAT_MS, SUSPECT_MS } from "./settings.ts";

export interface NodeWatcher {
  stored(record: StorageRecord, node: Node): void;
  /** The node's latest ballot is about to propose a value that a promise has reported. */
  adopts(node: Node): void;
}

/** One life of the node, from a start to a kill. */
interface Run {
  readonly replica: Promise<Replica>;
  readonly crash: () => void;
}

const KEPT_ENTRIES = 32;

export class Node {
  readonly id: string;
  readonly disk: Storage = memoryStorage();
  run: Run | undefined;
  /** The newest view on the disk. */
  view: View | undefined;
  /** The end of the log on the disk. */
  log: readonly Entry[] = [];
  /** As of the last `refresh`. A dead node keeps its last status. */
  status: NodeStatus | undefined;
  /** The members that the node has suspected in its view, with its reasons. */
  readonly suspicions: Map<string, string> = new Map();
  /** The last view that the node has activated as its primary. */
  activeVid = 0;
  /** The learner for whose admission this primary has stopped appending. */
  admitting: string | undefined;
  readonly #network: Network;
  readonly #watcher: NodeWatcher;
  #viewAtStart: View | undefined;
  /** A paused node's timers still run. The writes and events that they cause wait here. */
  readonly #afterPause: (() => void)[] = [];

  constructor(id: string, network: Network, watcher: NodeWatcher) {
    this.id = id;
    this.#network = network;
    this.#watcher = watcher;
  }

  get condition(): Condition {
    if (this.run === undefined) return "dead";
    return this.#network.paused.has(this.id) ? "paused" : "running";
  }

  get isRestartedPrimary(): boolean {
    return this.view?.primary === this.id && this.view === this.#viewAtStart;
  }

  start(): void {
    if (this.run !== undefined) return;
    this.#viewAtStart = this.view;
    this.status = undefined;
    const host = this.#network.host(this.id);
    const mount = mounted(this.disk, {
      schedule: (write) => this.#whenAwake(write),
      stored: (record) => this.#stored(record),
    });
    const replica = startReplica({
      id: this.id,
      cluster: ADDRESSES,
      machine: locks,
      storage: mount.storage,
      transport: host.transport,
      heartbeatMs: HEARTBEAT_MS,
      suspectMs: SUSPECT_MS,
      // All nodes share one thread, so none is slower than the others.
      slowNodeMs: 0,
      observer: (event) => this.run?.replica === replica && this.#whenAwake(() => this.#observed(event)),
    });
    const crash = (): void => {
      host.crash();
      mount.unmount();
    };
    this.run = { replica, crash };
  }

  /** The replica loses its network and disk first, so its graceful stop changes nothing, and is not awaited. */
  kill(): void {
    const { run } = this;
    this.run = undefined;
    run?.crash();
    this.resume();
    void run?.replica.then((replica) => replica.stop()).catch(() => {});
  }

  pause(): void {
    if (this.run !== undefined) this.#network.paused.add(this.id);
  }

  resume(): void {
    this.#network.paused.delete(this.id);
    for (const act of this.#afterPause.splice(0)) act();
  }

  async refresh(): Promise<void> {
    const { run } = this;
    try {
      const status = await (await run?.replica)?.status();
      if (status !== undefined && run === this.run) this.status = status;
    } catch (error) {
      if (run === this.run) throw error;
    }
  }

  #whenAwake(act: () => void): void {
    if (this.condition === "paused") this.#afterPause.push(act);
    else act();
  }

  #stored(record: StorageRecord): void {
    if (record.kind === "view") this.view = record.view;
    if (record.kind === "append") this.log = [...this.log, ...record.entries].slice(-KEPT_ENTRIES);
    if (record.kind === "truncate") this.log = this.log.filter(({ seqno }) => seqno <= record.seqno);
    if (record.kind === "base") this.log = this.log.filter(({ seqno }) => seqno > record.at.seqno);
    this.#watcher.stored(record, this);
  }

  #observed(event: ReplicaEvent): void {
    const path = event.event === "path" ? event.name : undefined;
    if (event.event === "view") this.suspicions.clear();
    if (event.event === "view" || path === "admitGivenUp") this.admitting = undefined;
    if (event.event === "suspected") this.suspicions.set(event.id, event.reason);
    if (event.event === "active") this.activeVid = event.vid;
    if (path === "acceptedValueAdopted") this.#watcher.adopts(this);
  }
}

interface DiskHooks {
  readonly schedule: (write: () => void) => void;
  readonly stored: (record: StorageRecord) => void;
}

/** Lends the disk to one replica. After `unmount`, that replica's calls go to a storage that nothing reads. */
function mounted(disk: Storage, { schedule, stored }: DiskHooks): { storage: Storage; unmount(): void } {
  let target = disk;
  const storage: Storage = {
    open: (done) => target.open(done),
    write: (records, done) =>
      schedule(() => {
        target.write(records, done);
        if (target === disk) for (const record of records) stored(record);
      }),
    writeSnapshot: (at) => target.writeSnapshot(at),
    readSnapshotChunk: (at, index, done) => target.readSnapshotChunk(at, index, done),
    setAside: (reason, clusterId, done) => target.setAside(reason, clusterId, done),
    close: (done) => target.close(done),
  };
  const unmount = (): void => {
    disk.close(() => {});
    target = memoryStorage();
  };
  return { storage, unmount };
}
