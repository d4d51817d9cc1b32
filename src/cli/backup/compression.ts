/**
 * Recognises a compressed file, which would otherwise be reported as a corrupt backup.
 * @module
 */
import { Buffer } from "node:buffer";
import { open } from "node:fs/promises";

/** Each format with its first bytes in hexadecimal, and the command that writes its contents to standard output. */
const FORMATS = [
  ["gzip", "1f8b08", "gzip -dc"],
  ["zstd", "28b52ffd", "zstd -dc"],
  ["xz", "fd377a585a00", "xz -dc"],
  ["bzip2", "425a68", "bzip2 -dc"],
  ["lz4", "04224d18", "lz4 -dc"],
  ["zip", "504b0304", "unzip -p"],
] as const;

/** Names the compression and the remedy, or resolves to `undefined`. */
export async function compressionText(file: string): Promise<string | undefined> {
  const handle = await open(file);
  const head = Buffer.alloc(8);
  await handle.read(head, 0, head.length, 0).finally(() => handle.close());
  const [name, , command] = FORMATS.find(([, magic]) => head.toString("hex").startsWith(magic)) ?? [];
  return name && `compressed with ${name}; decompress it first, as in: ${command} FILE > NEW_FILE`;
}
