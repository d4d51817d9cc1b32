// What is on disks has these checksums: however they are computed, they must stay the same.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { crc32 } from "../../src/util/crc32.ts";

/** The definition. */
function bitByBit(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc >>> 0;
}

/** Not at the beginning of their buffer. */
const bytes = Uint8Array.from({ length: 1200 }, (_, at) => Math.imul(at + 1, 0x9e3779b1) >>> 24).subarray(3);

test("crc32 has the check value of CRC-32", () => {
  assert.is(crc32(new TextEncoder().encode("123456789")), 0xcbf43926);
});

test("of any length, from any place, it is what the definition gives", () => {
  for (let end = 0; end <= bytes.length; end++) {
    const start = end % 11;
    assert.is(crc32(bytes, start, end), bitByBit(bytes.subarray(start, end)), `from ${start} to ${end}`);
  }
});

test("crc32 continues from the checksum of the preceding bytes", () => {
  const whole = bitByBit(bytes);
  for (let cut = 0; cut <= bytes.length; cut++)
    assert.is(crc32(bytes, cut, bytes.length, crc32(bytes, 0, cut)), whole, `cut at ${cut}`);
});

test.run();
