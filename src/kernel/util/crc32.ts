/**
 * CRC-32 (IEEE 802.3, as in zlib), which not every runtime has built in. It processes several bytes at a time
 * ("slicing": Kounavis and Berry, 2005).
 * @module
 */

const POLYNOMIAL = 0xedb88320;
const tables = makeTables();

/** From this length on, a DataView is worth creating: it reads the bytes twice as fast. */
const MANY_BYTES = 512;

/** From this length on, the native function is faster despite the overhead of calling it. */
const NATIVE_BYTES = 4096;

type NativeCrc32 = (bytes: Uint8Array, before: number) => number;
let native: NativeCrc32 | undefined;

/** Lets `zlib.crc32` compute the checksums of long inputs. The core cannot import it, and browsers lack it. */
export function offerNativeCrc32(offered: NativeCrc32): void {
  native = offered;
}

/** Table 0 is the classic table. Table n gives the contribution of a byte that is followed by n more bytes. */
function makeTables(): Int32Array {
  const made = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    made[byte] = crc;
  }
  for (let at = 256; at < made.length; at++) {
    const before = made[at - 256]!;
    made[at] = (before >>> 8) ^ made[before & 0xff]!;
  }
  return made;
}

/** The checksum of `bytes` from `start` to `end`. To continue an earlier checksum, pass it as `before`. */
export function crc32(bytes: Uint8Array, start = 0, end: number = bytes.length, before = 0): number {
  if (native !== undefined && end - start >= NATIVE_BYTES) return native(bytes.subarray(start, end), before >>> 0);
  let crc = ~before;
  let at = start;
  if (end - start >= MANY_BYTES) {
    at = end - ((end - start) % 8);
    crc = byEights(new DataView(bytes.buffer, bytes.byteOffset + start, at - start), crc);
  }
  for (; at + 4 <= end; at += 4)
    crc = advanced(crc ^ (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)), 0);
  for (; at < end; at++) crc = (crc >>> 8) ^ tables[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

function byEights(view: DataView, before: number): number {
  const { byteLength } = view;
  let crc = before;
  for (let at = 0; at < byteLength; at += 8)
    crc = advanced(crc ^ view.getInt32(at, true), 4) ^ advanced(view.getInt32(at + 4, true), 0);
  return crc;
}

/** The contribution of a little-endian word to the checksum when `following` bytes come after it. */
function advanced(word: number, following: number): number {
  const from = 256 * following;
  return (
    tables[from + 768 + (word & 0xff)]! ^
    tables[from + 512 + ((word >>> 8) & 0xff)]! ^
    tables[from + 256 + ((word >>> 16) & 0xff)]! ^
    tables[from + (word >>> 24)]!
  );
}
