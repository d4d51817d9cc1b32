import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeReply } from "../../../src/kernel/protocol/calls.ts";
import { BytePool } from "../../../src/kernel/util/byte-pool.ts";
import { fc } from "../../harness/properties.ts";

test("what a pool gives is zeros of the length asked for, and stays as its taker has filled it", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(20), { minLength: 100, maxLength: 200 }), (lengths) => {
      const pool = new BytePool(128);
      const taken = lengths.map((length, index) => {
        const bytes = pool.take(length);
        assert.equal([...bytes], new Array(length).fill(0));
        return bytes.fill(index + 1);
      });
      assert.ok(taken.every((bytes, index) => bytes.every((byte) => byte === index + 1)));
    }),
  );
});

test("short arrays share a buffer, a long one has its own", () => {
  const pool = new BytePool(128);
  const [first, long, second] = [pool.take(16), pool.take(17), pool.take(16)];
  assert.is(first.buffer, second.buffer);
  assert.is(long.buffer.byteLength, 17);
});

test("a reply, which an idle session keeps, holds on to half a kilobyte beside itself at most", () => {
  for (let length = 0; length < 2000; length++) {
    const reply = encodeReply({ type: "ok", value: "x".repeat(length) });
    assert.ok(reply.buffer.byteLength - reply.length <= 512);
  }
});

test.run();
