/**
 * The backup file. It uses the log's checksummed blocks, so corruption is detected. Each block holds one chunk of the
 * state, except the last, which describes the backup and proves that it is complete.
 * @module
 */

import * as v from "valibot";
import { decodeValue, encodeValue } from "../../kernel/protocol/codec/values.ts";
import { versions } from "../../kernel/protocol/codec/view-schemas.ts";
import { clusterId, count, parse, type Schema, viewstamp } from "../../kernel/protocol/codec/wire-schemas.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import type { ClusterId, Viewstamp } from "../../kernel/protocol/view.ts";
import { blockOf, type FileId, fileIdOf, HEAD_BYTES, headOf } from "../../kernel/storage/blocks.ts";
import type { Disk, DiskFile, DiskReader } from "../../kernel/storage/disk.ts";
import { Corruption, codeIn, tryDecoding } from "../../kernel/storage/errors.ts";
import { temporaryName } from "../../kernel/storage/names.ts";
import { readBlock, readFileHead, scanWhole } from "../../kernel/storage/scan.ts";
import { checkFreeSpace, SYNC_EVERY_BYTES } from "../../kernel/storage/snapshot-writer.ts";
import { callAsync, runAsync, type Steps } from "../../kernel/storage/steps.ts";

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

/**
 * The watermark of the last block if the cluster required a secret; all others are 0. Earlier releases refuse a new
 * field in that block's content, but ignore a backup's watermarks.
 */
const SECURED = 1;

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

  end(info: BackupInfo, isSecured: boolean): Uint8Array {
    return blockOf(encodeValue({ info, chunks: this.#chunks }), this.#id, this.#offset, isSecured ? SECURED : 0);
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

  async begin(): Promise<void> {
    this.#file = await callAsync<DiskFile>((done) => this.#disk.create(this.#temporary, done));
    this.#isMade = true;
    await this.#append(this.#encoder.head());
  }

  /** A node's log may share this disk. One large sync would stall that log, and a full disk would stop the node. */
  async chunk(chunk: Uint8Array): Promise<void> {
    await this.#append(this.#encoder.chunk(chunk));
    if (this.#bytes - this.#synced < SYNC_EVERY_BYTES) return;
    this.#synced = this.#bytes;
    await callAsync((done) => this.#file!.sync(done));
    await runAsync(checkFreeSpace(this.#disk));
  }

  async finish(info: BackupInfo, isSecured: boolean = false): Promise<void> {
    await this.#append(this.#encoder.end(info, isSecured));
    await callAsync((done) => this.#file!.sync(done));
    await this.#close();
    await callAsync((done) => this.#disk.rename(this.#temporary, this.#name, done));
    this.#isMade = false;
    await syncBackupDirectory(this.#disk);
  }

  /** Removes the temporary file, after a failure at any step. */
  async abandon(): Promise<void> {
    // The caller already has an error to report, so a failure to close is ignored.
    await this.#close().catch(() => {});
    if (this.#isMade) await callAsync((done) => this.#disk.remove(this.#temporary, done));
  }

  async #close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) await callAsync((done) => file.close(done));
  }

  #append(bytes: Uint8Array): Promise<void> {
    this.#bytes += bytes.length;
    return callAsync((done) => this.#file!.append(bytes, done));
  }
}

/**
 * Some network shares cannot sync a directory, and a backup there is better than none. A data directory must fail
 * instead.
 */
export async function syncBackupDirectory(disk: Disk): Promise<void> {
  await callAsync((done) => disk.syncDirectory(done)).catch((error: unknown) => {
    if (!/^(EINVAL|EBADF|ENOSYS|ENOTSUP|EOPNOTSUPP)$/.test(codeIn(error))) throw error;
  });
}

/** A verified backup, with the offsets of its chunks. */
export interface Backup {
  readonly info: BackupInfo;
  /** Whether the cluster required a secret. A backup that 0.15.0 or an earlier release saved does not record that. */
  readonly isSecured: boolean;
  readonly name: string;
  readonly id: FileId;
  readonly offsets: readonly number[];
  readonly bytes: number;
}

/** Verifies the whole file. Throws `Corruption` if it is corrupt or incomplete. */
export function* readBackup(disk: DiskReader, name: string, bytes: number): Steps<Backup> {
  const { id } = yield* readFileHead(disk, name, "backup");
  let last = new Uint8Array(0);
  let isSecured = false;
  const offsets: number[] = [];
  yield* scanWhole(disk, { name, id, from: HEAD_BYTES, limit: bytes }, ({ content, offset, watermark }) => {
    offsets.push(offset);
    last = content.slice();
    isSecured = watermark === SECURED;
  });
  const end = tryDecoding(() => parse(endSchema, decodeValue(last), "backup"));
  if (end?.chunks !== offsets.length - 1) throw new Corruption(`${name} is incomplete`);
  return { info: end.info, isSecured, name, id, offsets: offsets.slice(0, -1), bytes };
}

export function* readBackupChunk(
  disk: DiskReader,
  { name, id, offsets, bytes }: Backup,
  index: number,
): Steps<Uint8Array> {
  const block = yield* readBlock(disk, { name, id, from: offsets[index]!, limit: bytes });
  if (block === undefined) throw new Corruption(`chunk ${index} of ${name} is corrupt`);
  return block.content;
}
