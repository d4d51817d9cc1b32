import { test } from "uvu";
import * as assert from "uvu/assert";
import { NameMap } from "../../../../src/services/locks/machine/name-map.ts";
import { SortedNames } from "../../../../src/services/locks/machine/sorted-names.ts";
import { fc } from "../../../harness/properties.ts";

const name = fc
  .tuple(
    fc.constantFrom("", "a", "y"),
    fc.constantFrom(0, 1022, 1023, 1024, 2047, 2048, 16_381, 16_382, 16_383),
    fc.constantFrom("", "a", "x", "y", "7", "\ud800", "__proto__"),
  )
  .map(([head, length, tail]) => head + "x".repeat(length) + tail);
const steps = fc.array(fc.tuple(fc.boolean(), name), { maxLength: 120, size: "max" });

function play(map, changes) {
  for (const [at, [isSet, key]] of changes.entries()) isSet ? map.set(key, at) : map.delete(key);
  return map;
}

test("a NameMap has the entries and the order of a Map, for names of any length", async () => {
  await fc.assert(
    fc.property(steps, (changes) => {
      const [actual, expected] = [play(new NameMap(), changes), play(new Map(), changes)];
      assert.equal([...actual], [...expected]);
      for (const [, key] of changes) assert.is(actual.get(key), expected.get(key));
    }),
    { seed: 1, numRuns: 50 },
  );
});

test("SortedNames orders names as strings are ordered, so snapshots and listings do not change", async () => {
  await fc.assert(
    fc.property(steps, name, (changes, from) => {
      const actual = play(new SortedNames(), changes);
      const expected = [...play(new Map(), changes)].sort(([a], [b]) => (a < b ? -1 : 1));
      assert.equal([...actual.snapshot()], expected);
      assert.equal(
        [...actual.entries(from)],
        expected.filter(([key]) => key >= from),
      );
    }),
    { seed: 1, numRuns: 50 },
  );
});

test("SortedNames reads what was written last, whichever name was used before", async () => {
  const reads = fc.array(fc.tuple(fc.constantFrom("set", "delete", "get"), fc.nat(3)), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(fc.tuple(name, name, name, name), reads, (names, calls) => {
      const [actual, expected] = [new SortedNames<number>(), new Map<string, number>()];
      for (const [at, [call, index]] of calls.entries()) {
        const key = names[index];
        if (call === "get") assert.equal([actual.get(key), actual.has(key)], [expected.get(key), expected.has(key)]);
        else for (const map of [actual, expected]) call === "set" ? map.set(key, at) : map.delete(key);
      }
    }),
    { seed: 1, numRuns: 100 },
  );
});

test.run();
