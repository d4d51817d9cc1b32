/**
 * The backup file. It uses the log's checksummed blocks, so corruption is detected. Each block holds one chunk of the
 * state, except the last, which describes the backup and proves that it is complete.
 * @module
 */
import * as v from "valibot";
import { decodeValue, encodeValue } from "../protocol/codec/values.ts";
import { clusterId, count, parse, type Schema, versions, viewstamp } from "../protocol/codec/wire-schemas.ts";
import type { MachineVersion } from "../protocol/machine.ts";
import type { Done } from "../protocol/storage.ts";
import type { ClusterId, Viewstamp } from "../protocol/view.ts";
import { blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "../storage/blocks.ts";
import type { Callback, Disk, DiskFile, DiskReader } from "../storage/disk.ts";
import { Corruption, codeIn } from "../storage/errors.ts";
import { temporaryName } from "../storage/names.ts";
import { type Block, readBlock, readFileId, scanWhole } from "../storage/scan.ts";
import { checkFreeSpace, SYNC_EVERY_BYTES } from "../storage/snapshot-writer.ts";
import { errorOf, inSequence, type Step, then } from "../storage/steps.ts";

/** What a backup is of. */
export interface BackupInfo {
  readonly clusterId: ClusterId;
  /** The last entry that the state has executed. */
  readonly at: Viewstamp;
  /** When the backup began, in milliseconds since 1970. */
  readonly savedAt: number;
  /** The machine versions of the state. */
  readonly machines: readonly MachineVersion[];
}

const infoSchema: Schema<BackupInfo> = v.strictObject({ clusterId, at: viewstamp, savedAt: count, machines: versions });
const endSchema = v.strictObject({ info: infoSchema, chunks: count });

/** Produces the bytes of a backup file in order: the head, each chunk, and the end. */
export class BackupEncoder {
  readonly #id: FileId;
  #offset = HEAD_BYTES;
  #chunks = 0;

  constructor(randomId: string) {
    this.#id = fileIdOf(randomId);
  }

  head(): Uint8Array {
    return headOf("backup", this.#id);
  }

  chunk(chunk: Uint8Array): Uint8Array {
    const block = blockOf(chunk, this.#id, this.#offset, 0);
    this.#offset += block.length;
    this.#chunks++;
    return block;
  }

  end(info: BackupInfo): Uint8Array {
    return blockOf(encodeValue({ info, chunks: this.#chunks }), this.#id, this.#offset, 0);
  }
}

/** Writes under a temporary name. `finish` makes the file durable and renames it. */
export class BackupWriter {
  readonly #disk: Disk;
  readonly #name: string;
  readonly #temporary: string;
  readonly #encoder: BackupEncoder;
  #file: DiskFile | undefined;
  /** The temporary file is there. */
  #isMade = false;
  #bytes = 0;
  #synced = 0;

  constructor(disk: Disk, name: string, randomId: string) {
    this.#disk = disk;
    this.#name = name;
    this.#temporary = temporaryName(`${name}-${randomId}`);
    this.#encoder = new BackupEncoder(randomId);
  }

  begin(done: Done): void {
    this.#disk.create(
      this.#temporary,
      then(done, (file) => {
        this.#file = file;
        this.#isMade = true;
        this.#append(this.#encoder.head(), done);
      }),
    );
  }

  chunk(chunk: Uint8Array, done: Done): void {
    const block = this.#encoder.chunk(chunk);
    inSequence([(next) => this.#append(block, next), (next) => this.#syncSome(next)], done);
  }

  /** A node's log may share this disk. One large sync would stall that log, and a full disk would stop the node. */
  #syncSome(done: Done): void {
    if (this.#bytes - this.#synced < SYNC_EVERY_BYTES) return done(undefined);
    this.#synced = this.#bytes;
    this.#file!.sync((error) => (error === undefined ? checkFreeSpace(this.#disk, done) : done(error)));
  }

  finish(info: BackupInfo, done: Done): void {
    const file = this.#file!;
    inSequence(
      [
        (next) => this.#append(this.#encoder.end(info), next),
        (next) => file.sync(next),
        (next) => this.#close(next),
        (next) => this.#disk.rename(this.#temporary, this.#name, next),
        (next) => {
          this.#isMade = false;
          syncBackupDirectory(this.#disk, next);
        },
      ],
      done,
    );
  }

  /** Removes the temporary file, after a failure at any step. */
  abandon(done: Done): void {
    const steps: Step[] = [
      // The caller already has an error to report, so a failure to close is ignored.
      (next) => this.#close(() => next(undefined)),
      (next) => (this.#isMade ? this.#disk.remove(this.#temporary, next) : next(undefined)),
    ];
    inSequence(steps, done);
  }

  #close(next: Done): void {
    const file = this.#file;
    this.#file = undefined;
    if (file === undefined) next(undefined);
    else file.close(next);
  }

  #append(bytes: Uint8Array, done: Done): void {
    this.#bytes += bytes.length;
    this.#file!.append(bytes, done);
  }
}

/** A verified backup, with the offsets of its chunks. */
export interface Backup {
  readonly info: BackupInfo;
  readonly name: string;
  readonly id: FileId;
  readonly offsets: readonly number[];
  readonly bytes: number;
}

/** Verifies the whole file. Fails with `Corruption` if it is corrupt or incomplete. */
export function readBackup(disk: DiskReader, name: string, bytes: number, done: Callback<Backup>): void {
  const failed: Done = (error) => done(error, undefined);
  let last = new Uint8Array(0);
  const offsets: number[] = [];
  const see = ({ content, offset }: Block): void => {
    offsets.push(offset);
    last = content.slice();
  };
  readFileId(
    disk,
    name,
    "backup",
    then(failed, (id) =>
      scanWhole(disk, { name, id, from: HEAD_BYTES, limit: bytes }, see, (error) => {
        if (error !== undefined) return failed(error);
        let info: BackupInfo | undefined;
        const fault = errorOf(() => {
          const end = parse(endSchema, decodeValue(last), "backup");
          if (end.chunks === offsets.length - 1) info = end.info;
        });
        if (fault !== undefined || info === undefined) return failed(new Corruption(`${name} is incomplete`));
        done(undefined, { info, name, id, offsets: offsets.slice(0, -1), bytes });
      }),
    ),
  );
}

export function readBackupChunk(disk: DiskReader, backup: Backup, index: number, done: Callback<Uint8Array>): void {
  const { name, id, offsets, bytes } = backup;
  readBlock(disk, { name, id, from: offsets[index]!, limit: bytes }, (error, block) => {
    const fault = error ?? (block === undefined ? new Corruption(`chunk ${index} of ${name} is corrupt`) : undefined);
    done(fault, block?.content);
  });
}

/** Some network shares cannot sync a directory, and a backup there is better than none. A data directory must fail instead. */
export function syncBackupDirectory(disk: Disk, done: Done): void {
  disk.syncDirectory((error) =>
    done(/^(EINVAL|EBADF|ENOSYS|ENOTSUP|EOPNOTSUPP)$/.test(codeIn(error)) ? undefined : error),
  );
}
