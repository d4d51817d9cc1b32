/**
 * `Disk` for a real directory. It uses the callback API of `node:fs`, which Node, Bun and Deno all have.
 * @module
 */

import * as fs from "node:fs";
import { dirname, join, resolve } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import type { KeptCopy } from "../../protocol/rows.ts";
import type { Done } from "../../protocol/storage.ts";
import type { Callback, Disk, DiskFile, FileInfo } from "../disk.ts";
import { codeIn, Unreadable } from "../errors.ts";
import { examine } from "../examination.ts";
import { isFull, isOutOfDescriptors, retrying } from "../exhaustion.ts";
import { areUntouched, isDispensable, temporaryName } from "../names.ts";
import { isForbidden, leftByRecovery, unusable } from "./advice.ts";
import {
  DIRECTORY_MODE,
  isOpenElsewhere,
  openFile,
  READ,
  readFully,
  sizeOf,
  syncDirectory,
  syncUpwards,
} from "./calls.ts";
import { type CallDisk, onEventLoop, onThreadPool } from "./inline-calls.ts";
import type { LockTimes } from "./lease.ts";
import { type DirectoryLock, lockDirectory } from "./lock.ts";
import { isLockName } from "./lock-files.ts";
import { copyAside, removePrevious, SPARE_RESERVE_BYTES } from "./spare-files.ts";
import { giveNewDirectories, giveToUser, ownUid } from "./user.ts";

/** `times` overrides the timing of the directory lock. `call` makes small syncs. */
export function fileDisk(directory: string, times?: LockTimes, call: CallDisk = onThreadPool): Disk {
  return new FileDisk(resolve(directory), times, call);
}

/** Calls back once the directory lock is confirmed to be held. */
type ConfirmLock = (done: Done) => void;

class FileDisk implements Disk {
  readonly name: string;
  readonly #times: LockTimes | undefined;
  readonly #call: CallDisk;
  #lock: DirectoryLock | undefined;

  constructor(directory: string, times: LockTimes | undefined, call: CallDisk) {
    this.name = directory;
    this.#times = times;
    this.#call = call;
  }

  lock(done: Done, lost: (error: Error) => void = () => {}): void {
    const left = leftByRecovery(this.name);
    if (left !== undefined) {
      setImmediate(() => done(new ViewstampError("StorageFailed", left)));
      return;
    }
    fs.mkdir(this.name, { recursive: true, mode: DIRECTORY_MODE }, (error, made) => {
      if (error !== null) return done(unusable(this.name, error));
      giveNewDirectories(this.name, made);
      const locked = (lock: DirectoryLock): void => {
        this.#lock = lock;
        lock.onLoss(lost);
        this.#syncNames(made, (failure) => (failure === undefined ? done(failure) : this.unlock(() => done(failure))));
      };
      const refused = (fault: Error): void => {
        const refusal = fault instanceof ViewstampError ? fault : unusable(this.name, fault);
        if (!isFull(fault)) return done(refusal);
        // Corrupt data is rebuilt from the previous files.
        examine(this, { keepsEntries: false }, (_, finding) => {
          if (finding?.verdict.type === "sound" && removePrevious(this.name)) this.lock(done, lost);
          else done(refusal);
        });
      };
      // Answers wait for renewals, so a node that may block keeps them out of a pool that the application can fill.
      const call = this.#call === onThreadPool ? onThreadPool : onEventLoop;
      lockDirectory(this.name, this.#times, call).then(locked, refused);
    });
  }

  unlock(done: Done): void {
    const lock = this.#lock;
    this.#lock = undefined;
    setImmediate(() => (lock === undefined ? done(undefined) : lock.release(done)));
  }

  get isSeized(): boolean {
    return this.#lock?.isSeized === true;
  }

  get lockNumber(): number | undefined {
    return this.#lock?.number;
  }

  fenced(): void {
    this.#lock?.fenced();
  }

  mayAnswer(resume: () => void): boolean {
    return this.#lock?.mayAnswer(resume) === true;
  }

  list(done: Callback<readonly FileInfo[]>): void {
    const read = (ended: Callback<string[]>): void =>
      fs.readdir(this.name, (error, names) => ended(error ?? undefined, names));
    retrying(isOutOfDescriptors, read, (error, names) => {
      if (error !== undefined) return done(error, undefined);
      this.#measure(names!.filter((name) => !isLockName(name)).sort(), [], done);
    });
  }

  read(name: string, offset: number, length: number, done: Callback<Uint8Array>): void {
    this.#readOnce(name, offset, length, (error, bytes) => {
      if (!isLost(error)) return done(error, bytes);
      // The error may be transient, as with a network disk, so the read is retried once.
      setTimeout(() => {
        this.#readOnce(name, offset, length, (again, found) => {
          const what = `bytes ${offset} to ${offset + length} of ${name} cannot be read`;
          done(isLost(again) ? new Unreadable(`${what}: ${again?.message}`, { cause: again }) : again, found);
        });
      }, READ_RETRY_MS);
    });
  }

  #readOnce(name: string, offset: number, length: number, done: Callback<Uint8Array>): void {
    openFile(this.#path(name), READ, (error, descriptor) => {
      if (descriptor === undefined) return done(error, undefined);
      readFully(descriptor, new Uint8Array(length), 0, offset, (fault, bytes) => {
        fs.close(descriptor, (failure) => {
          const problem = fault ?? failure ?? undefined;
          done(problem && new Error(`${name}: ${problem.message}`, { cause: problem }), bytes);
        });
      });
    });
  }

  create(name: string, done: Callback<DiskFile>): void {
    this.#confirmLock((lost) => {
      if (lost !== undefined) return queueMicrotask(() => done(lost, undefined));
      openFile(this.#path(name), "wx", (error, descriptor) => {
        if (isFull(error) && removePrevious(this.name, name)) return this.create(name, done);
        // Without a lock this is no data directory, and a backup stays with the user that saved it.
        if (descriptor !== undefined && this.#lock !== undefined) giveToUser(this.name, descriptor);
        done(error, descriptor === undefined ? undefined : this.#file(descriptor, 0));
      });
    });
  }

  open(name: string, done: Callback<DiskFile>): void {
    openFile(this.#path(name), "r+", (error, descriptor) => {
      if (descriptor === undefined) return done(error, undefined);
      fs.fstat(descriptor, (failure, stats) => {
        done(failure ?? undefined, failure === null ? this.#file(descriptor, stats.size) : undefined);
      });
    });
  }

  rename(from: string, to: string, done: Done): void {
    const target = this.#path(to);
    this.#changeName(done, (ended) =>
      fs.rename(this.#path(from), target, (error) => {
        if (!isOpenElsewhere(error) || !isDispensable(to)) return ended(error);
        // Windows never replaces an open file, but can usually move it out of the next attempt's way.
        const old = temporaryName(target, Date.now());
        fs.rename(target, old, () => fs.unlink(old, () => ended(error)));
      }),
    );
  }

  remove(name: string, done: Done): void {
    this.#changeName(done, (ended) => fs.unlink(this.#path(name), ended));
  }

  #changeName(done: Done, change: (ended: (error: Error | null) => void) => void): void {
    const once = (ended: Callback<void>): void =>
      this.#confirmLock((lost) => {
        if (lost !== undefined) queueMicrotask(() => ended(lost, undefined));
        else change((error) => ended(error ?? undefined, undefined));
      });
    retrying(isOpenElsewhere, once, done);
  }

  syncDirectory(done: Done): void {
    syncDirectory(this.name, done);
  }

  copyAside(files: readonly FileInfo[], done: Callback<KeptCopy>): void {
    this.freeBytes((_, freeBytes = Number.POSITIVE_INFINITY) =>
      copyAside(this.name, files, freeBytes).then(
        (copy) => done(undefined, copy),
        (error) => done(error, undefined),
      ),
    );
  }

  freeBytes(done: Callback<number>): void {
    fs.statfs(this.name, (error, found) => {
      if (error !== null) return done(error, undefined);
      if (found.blocks === 0) return done(new Error("the file system does not report its size"), undefined);
      // Some blocks are reserved for root.
      const blocks = ownUid() === 0 ? found.bfree : found.bavail;
      // Blocks are counted in `frsize`, which only newer runtimes give. On virtiofs, `bsize` is 256 times as large.
      const bytes = blocks * ((found as { frsize?: number }).frsize || found.bsize);
      if (bytes < SPARE_RESERVE_BYTES && removePrevious(this.name)) return this.freeBytes(done);
      done(undefined, bytes);
    });
  }

  /** Offline tools write without a lock, in directories that no replica uses. */
  readonly #confirmLock: ConfirmLock = (done) => {
    if (this.#lock === undefined) done(undefined);
    else this.#lock.confirm(done);
  };

  /**
   * Makes the directory's own entry durable, and those of new ancestors. An earlier process may have created them and
   * died before syncing, so a directory without data counts as new, with all its ancestors.
   */
  #syncNames(made: string | undefined, done: Done): void {
    if (made !== undefined) return syncUpwards(dirname(this.name), dirname(made), done);
    fs.readdir(this.name, (error, names) => {
      if (error !== null || !areUntouched(names)) return done(error ?? undefined);
      syncDirectory(dirname(this.name), (fault) => {
        if (fault !== undefined && !isForbidden(fault)) return done(fault);
        // Errors further up are ignored, because this process probably did not create those directories.
        syncUpwards(dirname(dirname(this.name)), undefined, () => done(undefined));
      });
    });
  }

  #file(descriptor: number, bytes: number): DiskFile {
    return new FileOnDisk(this.name, descriptor, bytes, this.#confirmLock, this.#call);
  }

  #path(name: string): string {
    return join(this.name, name);
  }

  #measure(names: readonly string[], files: readonly FileInfo[], done: Callback<readonly FileInfo[]>): void {
    const name = names[files.length];
    if (name === undefined) return done(undefined, files);
    sizeOf(this.#path(name), (error, bytes) => {
      if (error !== undefined) return done(error, undefined);
      if (bytes !== undefined) return this.#measure(names, [...files, { name, bytes }], done);
      // The file was removed after the listing, for example by a running replica.
      const others = names.filter((one) => one !== name);
      this.#measure(others, files, done);
    });
  }
}

/** The delay before a failed read is retried. */
const READ_RETRY_MS = 1000;

/** Writes up to this size are synchronous. */
const MAX_SYNC_WRITE_BYTES = 16 << 10;

/** A larger sync means that more requests are waiting, and the event loop should be free for them. */
const MAX_INLINE_SYNC_BYTES = 4 << 10;

class FileOnDisk implements DiskFile {
  readonly #directory: string;
  readonly #descriptor: number;
  readonly #confirmLock: ConfirmLock;
  readonly #call: CallDisk;
  #bytes: number;
  /** Infinite at first, because an earlier process may have left any amount unsynced. */
  #unsyncedBytes = Number.POSITIVE_INFINITY;

  constructor(directory: string, descriptor: number, bytes: number, confirm: ConfirmLock, call: CallDisk) {
    this.#directory = directory;
    this.#descriptor = descriptor;
    this.#bytes = bytes;
    this.#confirmLock = confirm;
    this.#call = call;
  }

  append(bytes: Uint8Array, done: Done, mayRetry = true): void {
    this.#confirmLock((lost) => {
      if (lost !== undefined) return queueMicrotask(() => done(lost));
      const at = this.#bytes;
      this.#writeAt(at, bytes, (error) => {
        if (isFull(error) && mayRetry) {
          // Another write may have removed the files a moment ago, so this one is repeated in any case.
          removePrevious(this.#directory);
          return this.append(bytes, done, false);
        }
        if (error === undefined) this.#bytes = at + bytes.length;
        done(error);
      });
    });
  }

  overwrite(offset: number, bytes: Uint8Array, done: Done): void {
    this.#confirmLock((lost) => {
      if (lost !== undefined) queueMicrotask(() => done(lost));
      else this.#writeAt(offset, bytes, done);
    });
  }

  sync(done: Done): void {
    const call = this.#unsyncedBytes <= MAX_INLINE_SYNC_BYTES ? this.#call : onThreadPool;
    this.#unsyncedBytes = 0;
    call(
      () => fs.fdatasyncSync(this.#descriptor),
      (ended) => fs.fdatasync(this.#descriptor, ended),
      done,
    );
  }

  truncate(bytes: number, done: Done): void {
    this.#confirmLock((lost) => {
      if (lost !== undefined) return queueMicrotask(() => done(lost));
      fs.ftruncate(this.#descriptor, bytes, (error) => {
        if (error === null) this.#bytes = bytes;
        done(error ?? undefined);
      });
    });
  }

  close(done: Done): void {
    fs.close(this.#descriptor, (error) => done(error ?? undefined));
  }

  /**
   * A short write reaches the page cache in microseconds. Going through the thread pool would take many times as long.
   */
  #writeAt(offset: number, bytes: Uint8Array, done: Done): void {
    this.#unsyncedBytes += bytes.length;
    if (bytes.length > MAX_SYNC_WRITE_BYTES) return this.#write(offset, bytes, 0, done);
    let written = 0;
    try {
      written = fs.writeSync(this.#descriptor, bytes, 0, bytes.length, offset);
    } catch (error) {
      return queueMicrotask(() => done(error as Error));
    }
    if (written < bytes.length) this.#write(offset, bytes, written, done);
    else queueMicrotask(() => done(undefined));
  }

  /** Repeats the write, because `fs.write` may write only a part. */
  #write(offset: number, bytes: Uint8Array, start: number, done: Done): void {
    fs.write(this.#descriptor, bytes, start, bytes.length - start, offset + start, (error, written) => {
      if (error !== null) return done(error);
      if (written === 0) return done(new Error("the disk accepted no more bytes"));
      if (start + written < bytes.length) this.#write(offset, bytes, start + written, done);
      else done(undefined);
    });
  }
}

/** Whether the disk reports that it cannot read the bytes, as for a bad sector. */
function isLost(error: Error | undefined): boolean {
  return error?.cause !== undefined && codeIn(error.cause) === "EIO";
}
