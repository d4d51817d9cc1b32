// The law: the shared value equals the new one, has no object twice, and has a new object only if every equal object at
// that depth of the old value is in use.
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
const partsOf = (one, depth = 0) =>
  Object(one) === one
    ? [
        { part: one, kind: `${depth} ${bytesOf(one)}` },
        ...Object.values(one).flatMap((part) => partsOf(part, depth + 1)),
      ]
    : [];

test("generated values share each equal part once, also if it has moved", async () => {
  const rows = fc.array(value, { maxLength: 5 });
  const law = fc.property(rows, rows, fc.nat(5), (old, added, cut) => {
    const next = structuredClone([...added, ...old.slice(cut)]);
    const before = [old, next].map(bytesOf);
    const shared = withPartsOf(old, next);
    assert.ok(isDeepStrictEqual(shared, next) && bytesOf(shared) === before[1]);
    assert.equal([old, next].map(bytesOf), before);
    assert.is(shared === old, before[0] === before[1]);
    const [oldParts, parts] = [partsOf(old), partsOf(shared)];
    const [wasThere, isThere] = [oldParts, parts].map((all) => new Set(all.map(({ part }) => part)));
    assert.is(isThere.size, parts.length, "no object is there twice");
    const unused = new Set(oldParts.filter(({ part }) => !isThere.has(part)).map(({ kind }) => kind));
    for (const { part, kind } of parts) assert.ok(wasThere.has(part) || !unused.has(kind));
    // A row whose equal has moved is reused whole, even if a new row would take a part of it.
    for (const row of old.slice(cut))
      if (Object(row) === row) assert.ok(shared.some((one) => old.includes(one) && bytesOf(one) === bytesOf(row)));
  });
  await fc.assert(law, { seed: SEED, numRuns: 1000 });
});

test("equal rows stay different objects, and a patch's own rows keep their identity", () => {
  const order = () => ({ pizza: "salami", extras: [] });
  const old = [order(), order()];
  const grown = withPartsOf(old, [order(), order(), order(), { pizza: "funghi", extras: [] }]);
  assert.equal(
    grown.map((row) => old.indexOf(row)),
    [0, 1, -1, -1],
  );
  assert.is(new Set(grown.map(({ extras }) => extras)).size, 4);
  const added = order();
  const patched = withPartsOf(old, [added, ...old]);
  assert.equal(
    patched.map((row) => [added, ...old].indexOf(row)),
    [0, 1, 2],
  );
});

test("an object that a reused row brings along is not also kept in another row", () => {
  for (const make of [() => [], () => ({ seen: [] }), () => new Set()]) {
    const old = [{ id: 1, tags: make() }];
    const next = [
      { id: 1, tags: make() },
      { id: 2, tags: old[0].tags },
    ];
    const shared = withPartsOf(old, next);
    assert.ok(isDeepStrictEqual(shared, next) && shared[0] === old[0]);
    const parts = partsOf(shared).map(({ part }) => part);
    assert.is(new Set(parts).size, parts.length);
  }
});

test("what a patch makes is shown as it is, even a cycle or an instance of a class", () => {
  const cycle = { rows: [] };
  cycle.rows.push(cycle);
  assert.is(withPartsOf({ rows: [] }, cycle), cycle);
  const other = { rows: [1] };
  other.rows.push(other);
  assert.is(withPartsOf(cycle, other), other);
  const next = [new URL("memory://b")];
  assert.is(withPartsOf([new URL("memory://a")], next)[0], next[0]);
});

test.run();
