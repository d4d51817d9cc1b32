/**
 * Pads a log segment with zeros, so that later appends only overwrite the zeros. This makes syncs cheaper. If a file
 * has grown, a sync must also commit the file system's journal.
 * @module
 */

import type { Done } from "../protocol/storage.ts";
import type { DiskFile } from "./disk.ts";
import { isFull } from "./exhaustion.ts";
import { type Call, inSequence } from "./steps.ts";

/** Padding doubles the bytes written, so it is added only if at least this many appends of the current size fit. */
const MIN_APPENDS = 8;

export class PaddedFile implements Pick<DiskFile, "append" | "sync" | "close"> {
  readonly #file: DiskFile;
  #paddingBytes: number;
  /** Where the data ends. Only zeros follow, up to `#size`. */
  #end: number;
  #size: number;

  /** `file` has `bytes` of data and no padding yet. If `paddingBytes` is 0, it is never padded. */
  constructor(file: DiskFile, bytes: number, paddingBytes: number) {
    this.#file = file;
    this.#paddingBytes = paddingBytes;
    this.#end = bytes;
    this.#size = bytes;
  }

  append(bytes: Uint8Array, done: Done): void {
    const file = this.#file;
    const at = this.#end;
    const padding = this.#size - at;
    this.#end += bytes.length;
    if (padding > 0 && bytes.length <= padding) return file.overwrite(at, bytes, done);
    this.#size = this.#end;
    const steps: Call[] = [(next) => file.append(bytes.subarray(padding), next)];
    if (padding > 0) steps.unshift((next) => file.overwrite(at, bytes.subarray(0, padding), next));
    if (bytes.length * MIN_APPENDS < this.#paddingBytes) steps.push((next) => this.#pad(next));
    inSequence(steps, done);
  }

  sync(done: Done): void {
    this.#file.sync(done);
  }

  /** Cuts off the padding and adds no more. Calls back at once if there is none. */
  trim(done: Done): void {
    this.#paddingBytes = 0;
    if (this.#size === this.#end) return done(undefined);
    this.#size = this.#end;
    this.#file.truncate(this.#end, done);
  }

  close(done: Done): void {
    this.#file.close(done);
  }

  #pad(done: Done): void {
    this.#size += this.#paddingBytes;
    // A disk without space for the padding may still have space for the log.
    this.#file.append(new Uint8Array(this.#paddingBytes), (error) => (isFull(error) ? this.trim(done) : done(error)));
  }
}
