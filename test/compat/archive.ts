// Compressed files of values, for recorded logs and for directories whose files are large but repetitive.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { decodeValue, encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { Loose } from "../services/jobs/support.ts";

export type Files = Record<string, Uint8Array>;

/** Refuses to replace a recording. */
export function saveArchive(file: string, value: unknown): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9 };
  writeFileSync(file, brotliCompressSync(encodeValue(value), { params }), { flag: "wx" });
}

export const loadArchive = (file: string | URL): Loose =>
  decodeValue(new Uint8Array(brotliDecompressSync(readFileSync(file))));

/** Leaves out the directory lock, which names a process and a host. */
export function filesIn(folder: string): Files {
  const paths = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !/^(lock|owner|local-|mutex)/i.test(entry.name))
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [relative(folder, path).replaceAll(sep, "/"), readFileSync(path)]));
}

export function unpack(files: Files, folder: string): void {
  for (const [path, bytes] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), bytes);
  }
}
