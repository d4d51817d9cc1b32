/**
 * Reads users' text files: configuration, secrets, credentials, certificates and jobs. No error quotes their content.
 * @module
 */
import type * as Fs from "node:fs";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";

/** Several times the size of a system's CA bundle. The limit ends the read of a device or a wrongly named data file. */
const MAX_BYTES = 4 * 1024 * 1024;

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "it does not exist",
  ENOTDIR: "it does not exist",
  EACCES: "permission denied",
  EISDIR: "it is a directory",
  ENAMETOOLONG: "the name is too long",
  NotCapable: "Deno needs --allow-read",
};

export type Files = Pick<typeof Fs, "openSync" | "readSync" | "closeSync">;

/**
 * @param what how messages refer to the file
 * @throws {ViewstampError} `InvalidOptions`
 */
export function readTextFile(files: Files, path: string, what: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readAtMost(files, path, MAX_BYTES + 1);
  } catch (error) {
    // The runtime's message has the path, which may be a secret that was given in its place.
    const { name, code = name } = Object(error);
    throw unreadable(what, REASONS[code] ?? code);
  }
  if (bytes.length > MAX_BYTES) throw unreadable(what, `it is larger than ${MAX_BYTES} bytes`);
  return decodeText(bytes, what);
}

/** UTF-16 without a byte order mark can be valid UTF-8, but has NULs. @throws {ViewstampError} `InvalidOptions` */
export function decodeText(bytes: Uint8Array, what: string): string {
  const text = unlessThrown(() => new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  if (text !== undefined && !text.includes("\0")) return text;
  throw unreadable(what, "it is not UTF-8 text; save the file with the encoding UTF-8");
}

function unreadable(what: string, why: string): ViewstampError {
  return new ViewstampError("InvalidOptions", `cannot read ${what}: ${why}`);
}

function readAtMost(files: Files, path: string, limit: number): Uint8Array {
  const buffer = new Uint8Array(limit);
  const descriptor = files.openSync(path, "r");
  try {
    let length = 0;
    for (let read = 1; read > 0 && length < limit; length += read)
      read = files.readSync(descriptor, buffer, length, limit - length, null);
    return buffer.subarray(0, length);
  } finally {
    files.closeSync(descriptor);
  }
}
