// What is on disks has these checksums: however they are computed, they must stay the same.
import * as zlib from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { crc32, offerNativeCrc32 } from "../../../src/kernel/util/crc32.ts";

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

const long = Uint8Array.from({ length: 20_000 }, (_, at) => Math.imul(at + 1, 0x9e3779b1) >>> 24).subarray(3);

function checkLongInputs(): void {
  const whole = bitByBit(long.subarray(5));
  for (let cut = 5; cut <= long.length; cut += 333)
    assert.is(crc32(long, cut, long.length, crc32(long, 5, cut)), whole, `cut at ${cut}`);
}

test("long inputs have the same checksums without the runtime's function", checkLongInputs);

test("this runtime's function is used for long inputs, and gives the same checksums", () => {
  let calls = 0;
  offerNativeCrc32((part, before) => {
    calls++;
    return zlib.crc32(part, before);
  });
  checkLongInputs();
  assert.ok(calls > 0);
});

test.run();
