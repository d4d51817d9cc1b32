// The law: the shared value equals the new one, and each of its parts that the old value has too is the old one's.
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withPartsOf } from "../../../src/kernel/client/shared-parts.ts";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { SEED } from "../../harness/seeds.ts";

const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(0, -0, Number.NaN, "a", 1n, null, undefined),
    fc.nat(1).map((ms) => new Date(ms)),
    fc.nat(1).map((item) => new Set([item])),
    { arbitrary: fc.array(tie("value"), { maxLength: 3 }), weight: 2 },
    fc
      .array(fc.tuple(fc.constantFrom("a", "b", "constructor"), tie("value")), { maxLength: 3 })
      .map(Object.fromEntries),
  ),
}));

const bytesOf = (one) => encodeValue(one).toHex();
const partsOf = (one) =>
  Object(one) === one
    ? Object.values(one).flatMap((part) => (Object(part) === part ? [part, ...partsOf(part)] : []))
    : [];

test("generated values share exactly their equal parts, wherever those have moved", async () => {
  const rows = fc.array(value, { maxLength: 5 });
  const law = fc.property(rows, rows, fc.nat(5), (old, added, cut) => {
    const next = structuredClone([...added, ...old.slice(cut)]);
    const before = [old, next].map(bytesOf);
    const shared = withPartsOf(old, next);
    assert.ok(isDeepStrictEqual(shared, next) && bytesOf(shared) === before[1]);
    assert.equal([old, next].map(bytesOf), before);
    assert.is(shared === old, before[0] === before[1]);
    const [oldParts, oldBytes] = [new Set(partsOf(old)), new Set(partsOf(old).map(bytesOf))];
    for (const part of partsOf(shared)) assert.is(oldParts.has(part), oldBytes.has(bytesOf(part)));
  });
  await fc.assert(law, { seed: SEED, numRuns: 1000 });
});

test("what a patch makes is shown as it is, even a cycle or an instance of a class", () => {
  const cycle = { rows: [] };
  cycle.rows.push(cycle);
  assert.is(withPartsOf({ rows: [] }, cycle), cycle);
  const next = [new URL("memory://b")];
  assert.is(withPartsOf([new URL("memory://a")], next)[0], next[0]);
});

test.run();
