// The law of `entriesOf`: keys come in order, those that exist throughout exactly once, and any other at most once.
import * as assert from "uvu/assert";
import { entriesOf } from "../../../src/entry/kv.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { sample } from "../../harness/seeds.ts";
import { test } from "../../harness/virtual-time.ts";

async function keysOf(...args: Parameters<typeof entriesOf>): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of entriesOf(...args)) keys.push(key);
  return keys;
}

test("generated walks agree with a plain set, while the loop adds and deletes keys", async () => {
  for (let seed = 1; seed <= sample(6, 20); seed++) {
    await using app = await openTest();
    const random = new Random(seed);
    const newKey = () => [1, 2, 3].map(() => random.pick(["", "a", "b", "\0", "\uffff", "😀"])).join("");
    const written = new Set<string>();
    const put = (key: string) => {
      written.add(key);
      return app.kv.put({ key, value: key.padEnd(random.pick([0, 20_000, 65_536])) });
    };
    for (let count = 0; count < 60; count++) await put(newKey());
    const range = { prefix: random.pick(["", "", "a", "\uffff"]), after: random.pick([undefined, "", newKey()]) };
    const inRange = (keys: Set<string>) =>
      [...keys]
        .filter((key) => key.startsWith(range.prefix) && (range.after === undefined || key > range.after))
        .sort();
    assert.equal(await keysOf(app.kv, range), inRange(written), `seed ${seed}`);

    const lasting = new Set(written);
    const seen: string[] = [];
    for await (const { key, value } of entriesOf(app.kv, range)) {
      assert.is(value.trimEnd(), key);
      seen.push(key);
      const victim = random.pick([key, newKey()]);
      lasting.delete(victim);
      await app.kv.delete(victim);
      await put(newKey());
    }
    const expected = inRange(written).filter((key) => lasting.has(key) || seen.includes(key));
    assert.equal(seen, expected, `seed ${seed}`);
  }
});

test("more keys than fit in a page all come", async () => {
  await using app = await openTest();
  const keys = Array.from({ length: 1200 }, (_, n) => `${n}`).sort();
  for (const part of [keys.slice(0, 600), keys.slice(600)])
    await app.kv.transact({ writes: part.map((key) => ({ key, value: "" })) });
  assert.equal(await keysOf(app.kv), keys);
});

test("an empty page or an empty cursor does not end the walk, and a break reads no further page", async () => {
  const pages = [{ entries: [], next: "" }, { entries: [{ key: "a" }], next: "a" }, { entries: [] }];
  for await (const _ of entriesOf({ list: async () => pages.shift() })) break;
  assert.is(pages.length, 1);
});

test("a wrong range is refused, and the options reach the read", async () => {
  await using app = await openTest();
  const codeOf = (range, options?) => keysOf(app.kv, range, options).catch(({ code }) => code);
  for (const range of ["users/", null, { limit: 5 }, { prefx: "a" }]) assert.is(await codeOf(range), "InvalidOptions");
  assert.is(await codeOf({ prefix: 1 }), "InvalidInput");
  assert.is(await codeOf({}, { timeoutMs: -1 }), "InvalidOptions");
});

test.run();
