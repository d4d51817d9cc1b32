/**
 * A simulated disk: one flat directory that outlives its processes. A power loss keeps the synced bytes. Unsynced bytes
 * may be lost, torn or zeroed.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { Done } from "../../../kernel/protocol/storage.ts";
import type { Callback, Disk, DiskFile } from "../../../kernel/storage/disk.ts";
import { PROGRESS_NAME } from "../../../kernel/storage/names.ts";
import { Inode } from "./inode.ts";
import type { Death, Host, SimProcess } from "./process.ts";
import type { Random } from "./random.ts";

/** How long operations take, in milliseconds. */
export interface DiskLatency {
  readonly write: { readonly min: number; readonly max: number };
  readonly sync: { readonly min: number; readonly max: number };
}

export const FAST_DISK: DiskLatency = { write: { min: 0, max: 0.05 }, sync: { min: 0.05, max: 1 } };
export const SLOW_DISK: DiskLatency = { write: { min: 0, max: 2 }, sync: { min: 2, max: 40 } };

const END_BYTES = 200;

/** The operations that change the disk. */
export type DiskOperation = "append" | "overwrite" | "sync" | "create" | "rename" | "remove" | "syncDirectory";

/** Fires as an operation completes: just before it takes effect, or just after but before the process is notified. */
export interface DiskTrigger {
  readonly operation: DiskOperation;
  /** How many such operations pass before the trigger fires. */
  readonly skip: number;
  readonly isBefore: boolean;
  readonly fire: () => void;
}

/** What a process has asked of its disk. */
interface Task {
  readonly proc: SimProcess;
  readonly work: () => unknown;
  readonly done: Callback<unknown>;
  readonly operation: DiskOperation | undefined;
}

type DirectoryChange =
  | { readonly type: "put"; readonly name: string; readonly inode: Inode }
  | { readonly type: "rename"; readonly from: string; readonly to: string; readonly inode: Inode }
  | { readonly type: "remove"; readonly name: string };

export class SimDisk {
  readonly host: Host;
  readonly random: Random;
  latency: DiskLatency = FAST_DISK;
  /** Appends and new files fail. */
  full = false;
  /** Only the creation of snapshot files fails. */
  fullForSnapshots = false;
  /** Syncs report success without saving anything. */
  liesAboutSync = false;
  /** Syncs fail, and lose the bytes that they should have saved. */
  failsSync = false;
  #files: Map<string, Inode> = new Map();
  #durable: Map<string, Inode> = new Map();
  #changes: DirectoryChange[] = [];
  #lockedBy: SimProcess | undefined;
  #hung: Task[] | undefined;
  #hangsSyncsOnly = false;
  #trigger: DiskTrigger | undefined;
  #skip = 0;
  #lied = false;

  constructor(host: Host) {
    this.host = host;
    this.random = host.world.random.fork(`disk ${host.name}`);
  }

  /** Whether a sync has falsely reported success, so that the next power loss may destroy durable data. */
  get lied(): boolean {
    return this.#lied;
  }

  get files(): ReadonlyMap<string, Inode> {
    return this.#files;
  }

  /** The disk as one process sees it. */
  for(proc: SimProcess): Disk {
    proc.onEnd((death) => this.#crash(proc, death));
    return {
      name: `the disk of ${this.host.name}`,
      lock: (done) => this.#lock(proc, done),
      unlock: (done) => this.#do(proc, done, () => this.#unlock(proc)),
      list: (done) =>
        this.#do(proc, done, () => [...this.#files].map(([name, inode]) => ({ name, bytes: inode.length }))),
      read: (name, offset, length, done) => this.#do(proc, done, () => this.#find(name).read(offset, length)),
      create: (name, done) => this.#do(proc, done, () => this.#create(proc, name), "create"),
      open: (name, done) => this.#do(proc, done, () => this.#open(proc, this.#find(name), name)),
      rename: (from, to, done) => this.#do(proc, done, () => this.#rename(from, to), "rename"),
      remove: (name, done) => this.#do(proc, done, () => this.#remove(name), "remove"),
      syncDirectory: (done) => this.#syncDirectory(proc, done),
    };
  }

  /** Replaces the contents with an empty disk. The returned function puts them back. */
  takeOut(): () => void {
    const [files, durable, changes, lied] = [this.#files, this.#durable, this.#changes, this.#lied];
    this.#files = new Map();
    this.#durable = new Map();
    this.#changes = [];
    this.#lied = false;
    return () => {
      this.#files = files;
      this.#durable = durable;
      this.#changes = changes;
      this.#lied = lied;
    };
  }

  /** Holds operations until `unhang`. With `syncsOnly`, writes continue, so unsynced data accumulates. */
  hang(syncsOnly: boolean = false): void {
    this.host.world.trace.log(this.host.name, `has a disk that hangs${syncsOnly ? " at each sync" : ""}`);
    this.#hung ??= [];
    this.#hangsSyncsOnly = syncsOnly;
  }

  /** Replaces any trigger that is already set. */
  trigger(trigger: DiskTrigger | undefined): void {
    this.#trigger = trigger;
    this.#skip = trigger?.skip ?? 0;
  }

  unhang(): void {
    const hung = this.#hung;
    if (hung === undefined) return;
    this.#hung = undefined;
    this.host.world.trace.log(this.host.name, "has a disk that answers again");
    for (const task of hung) this.#later(task, false);
  }

  /** Makes all written data durable, as the kernel eventually does by itself. */
  writeBack(): void {
    for (const change of this.#changes.splice(0)) applyChange(this.#durable, change);
    for (const inode of this.#files.values()) inode.synced(inode.syncScope());
  }

  /** Flips a bit of durable data. Returns false if there is none. */
  flipBit(): boolean {
    this.writeBack();
    const files = [...this.#files.values()].filter(({ length }) => length > 0);
    if (files.length === 0) return false;
    // At the end of the log, corruption is hardest to distinguish from a torn write.
    const log = this.random.chance(0.5) ? this.#newestLog() : undefined;
    const inode = log ?? this.random.pick(files);
    const end = log?.dataLength ?? inode.length;
    const min = log === undefined ? 0 : Math.max(0, end - END_BYTES);
    inode.flip(this.random.integer(min, end - 1), this.random.integer(0, 7));
    return true;
  }

  /** Flips a bit of the newest snapshot, and returns its file and a function that flips the bit back. */
  flipSnapshotBit(): { readonly inode: Inode; readonly undo: () => void } | undefined {
    const name = [...this.#files.keys()]
      .filter((one) => /^snapshot-\d+$/.test(one))
      .sort()
      .at(-1);
    const inode = this.#files.get(name ?? "");
    if (inode === undefined || inode.length === 0) return undefined;
    const [at, bit] = [this.random.integer(0, inode.length - 1), this.random.integer(0, 7)];
    inode.flip(at, bit);
    return { inode, undo: () => inode.flip(at, bit) };
  }

  /** Cuts off the end of the log, or fills it with zeros; false if there is no log. */
  loseEnd(): boolean {
    this.writeBack();
    const log = this.#newestLog();
    if (log === undefined) return false;
    const { length, dataLength } = log;
    log.truncate(this.random.integer(Math.max(0, dataLength - END_BYTES), dataLength - 1));
    if (this.random.chance(0.5)) log.append(new Uint8Array(length - log.length));
    this.writeBack();
    return true;
  }

  #newestLog(): Inode | undefined {
    const names = [...this.#files.keys()].filter((name) => name.startsWith("log-") && !name.endsWith(".tmp"));
    const inode = this.#files.get(names.sort().at(-1) ?? "");
    return inode !== undefined && inode.dataLength > 0 ? inode : undefined;
  }

  #lock(proc: SimProcess, done: Done): void {
    this.#do(proc, done, () => {
      if (this.#lockedBy !== undefined)
        throw new ViewstampError("DataInUse", `${this.host.name}: another replica has the disk`);
      this.#lockedBy = proc;
    });
  }

  #unlock(proc: SimProcess): void {
    if (this.#lockedBy === proc) this.#lockedBy = undefined;
  }

  #find(name: string): Inode {
    const inode = this.#files.get(name);
    if (inode === undefined) throw new Error(`${this.host.name}: no file ${name}`);
    return inode;
  }

  #create(proc: SimProcess, name: string): DiskFile {
    if (this.#files.has(name)) throw new Error(`${this.host.name}: ${name} is there already`);
    this.#checkSpace(name);
    const inode = new Inode();
    this.#files.set(name, inode);
    this.#changes.push({ type: "put", name, inode });
    return this.#open(proc, inode, name);
  }

  #rename(from: string, to: string): void {
    const inode = this.#find(from);
    this.#files.delete(from);
    this.#files.set(to, inode);
    this.#changes.push({ type: "rename", from, to, inode });
  }

  #remove(name: string): void {
    this.#find(name);
    this.#files.delete(name);
    this.#changes.push({ type: "remove", name });
  }

  #open(proc: SimProcess, inode: Inode, name: string): DiskFile {
    return {
      append: (bytes, done) => {
        const before = inode.length;
        const work = (): void => {
          this.#checkSpace();
          inode.append(bytes);
          inode.torn = undefined;
        };
        this.#do(proc, done, work, "append");
        if (proc.alive && !this.full) inode.torn = { at: before, bytes };
      },
      overwrite: (offset, bytes, done) => {
        // Answers rely on this write, which a real disk makes before it returns.
        if (name === PROGRESS_NAME && proc.alive) return done(void inode.overwrite(offset, bytes));
        this.#do(proc, done, () => inode.overwrite(offset, bytes), "overwrite");
      },
      sync: (done) => this.#sync(proc, inode, done),
      truncate: (bytes, done) => this.#do(proc, done, () => this.#truncate(inode, bytes)),
      close: (done) => this.#do(proc, done, () => {}),
    };
  }

  #truncate(inode: Inode, bytes: number): void {
    if (bytes < inode.length) this.host.world.trace.count("torn end cut off");
    inode.truncate(bytes);
  }

  #sync(proc: SimProcess, inode: Inode, done: Done): void {
    const through = inode.syncScope();
    const work = (): void => {
      if (this.failsSync) {
        inode.dropped(through);
        throw new Error(`${this.host.name}: fsync failed`);
      }
      if (this.liesAboutSync) this.#lied = true;
      else inode.synced(through);
    };
    this.#do(proc, done, work, "sync");
  }

  #syncDirectory(proc: SimProcess, done: Done): void {
    const through = this.#changes.length;
    const work = (): void => {
      if (this.failsSync) throw new Error(`${this.host.name}: fsync of the directory failed`);
      if (this.liesAboutSync) this.#lied = true;
      else for (const change of this.#changes.splice(0, through)) applyChange(this.#durable, change);
    };
    this.#do(proc, done, work, "syncDirectory");
  }

  #checkSpace(name = ""): void {
    const isFull = this.full || (this.fullForSnapshots && name.startsWith("snapshot-"));
    if (isFull) throw Object.assign(new Error(`${this.host.name}: no space left on device`), { code: "ENOSPC" });
  }

  #do<T>(proc: SimProcess, done: Callback<T>, work: () => T, operation?: DiskOperation): void {
    const isSync = operation === "sync" || operation === "syncDirectory";
    if (proc.act()) this.#later({ proc, work, done: done as Callback<unknown>, operation }, isSync);
  }

  #later(task: Task, isSync: boolean): void {
    const { min, max } = isSync ? this.latency.sync : this.latency.write;
    this.host.world.after(this.random.between(min, max), () => {
      if (this.#hung === undefined || (this.#hangsSyncsOnly && !isSync)) this.#end(task);
      else this.#hung.push(task);
    });
  }

  /** Completes an operation, unless its process has died. An exception becomes the operation's error. */
  #end({ proc, work, done, operation }: Task): void {
    if (!proc.alive) return;
    const trigger = this.#trigger?.operation === operation && this.#skip-- <= 0 ? this.#trigger : undefined;
    if (trigger !== undefined) this.#trigger = undefined;
    if (trigger?.isBefore === true) trigger.fire();
    if (!proc.alive) return;
    let error: Error | undefined;
    let value: unknown;
    try {
      value = work();
    } catch (thrown) {
      error = thrown as Error;
    }
    if (trigger?.isBefore === false) trigger.fire();
    proc.enter(() => done(error, value));
  }

  #crash(proc: SimProcess, death: Death): void {
    this.#unlock(proc);
    // Any prefix of an append in progress may have reached the page cache.
    for (const inode of this.#files.values()) inode.tear(this.random);
    if (death === "kill") return;
    this.#lied = false;
    const left = new Map(this.#durable);
    for (const change of survivors(this.#changes, this.random)) applyChange(left, change);
    for (const inode of new Set(left.values())) {
      const loss = inode.losePower(this.random);
      if (loss !== undefined) this.host.world.trace.count(loss);
    }
    this.#files = left;
    this.#durable = new Map(left);
    this.#changes = [];
  }
}

function applyChange(files: Map<string, Inode>, change: DirectoryChange): void {
  switch (change.type) {
    case "put":
      files.set(change.name, change.inode);
      break;
    case "rename":
      files.delete(change.from);
      files.set(change.to, change.inode);
      break;
    case "remove":
      files.delete(change.name);
      break;
  }
}

/** The unsynced directory changes that survive a power loss: none, all, a prefix or a random subset. */
function survivors(changes: readonly DirectoryChange[], random: Random): readonly DirectoryChange[] {
  switch (random.integer(0, 3)) {
    case 0:
      return [];
    case 1:
      return changes;
    case 2:
      return changes.slice(0, random.integer(0, changes.length));
    default:
      return changes.filter(() => random.chance(0.5));
  }
}
