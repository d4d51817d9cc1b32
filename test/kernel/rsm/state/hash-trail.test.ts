import { test } from "uvu";
import * as assert from "uvu/assert";
import { extendHash } from "../../../../src/kernel/rsm/state/hash.ts";
import { HashTrail } from "../../../../src/kernel/rsm/state/hash-trail.ts";
import { bytes } from "../kit.ts";

test("a trail has the hashes from its first index to its last", () => {
  const trail = new HashTrail(7, 100);
  trail.push(200);
  assert.equal(
    [6, 7, 8, 9].map((seqno) => trail.at(seqno)),
    [undefined, 100, 200, undefined],
  );
});

test("an index long gone has no hash, rather than that of a later one", () => {
  const trail = new HashTrail(0, 0);
  for (let seqno = 1; seqno <= 10_000; seqno++) trail.push(seqno);
  assert.equal([trail.at(10), trail.at(9000)], [undefined, 9000]);
});

test("the running hash depends on every viewstamp and every byte of a reply, and stays a safe integer", () => {
  const at = { vid: 3, seqno: 7 };
  const all = [
    extendHash(0, at, bytes("ok")),
    extendHash(1, at, bytes("ok")),
    extendHash(0, { vid: 4, seqno: 7 }, bytes("ok")),
    extendHash(0, { vid: 3, seqno: 8 }, bytes("ok")),
    extendHash(0, at, bytes("oj")),
    extendHash(0, at, bytes("ok\0")),
    extendHash(0, at, bytes("")),
  ];
  assert.is(new Set(all).size, all.length);
  for (const hash of all) assert.ok(Number.isSafeInteger(hash) && hash >= 0);
  assert.is(extendHash(0, at, bytes("ok")), all[0]);
});

test.run();
