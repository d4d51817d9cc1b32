import { test } from "uvu";
import * as assert from "uvu/assert";
import { LogDurability } from "../../../../src/kernel/rsm/log/durability.ts";
import { open, replies, request, start } from "../kit.ts";

test("a log is durable as far as its completed writes go, and so are writes without entries", () => {
  const durability = new LogDurability(3);
  durability.appended(1, 5, 1);
  durability.appended(3, 8, 1);
  assert.is(durability.seqno, 3);
  durability.durable(1, 0);
  assert.is(durability.seqno, 5);
  durability.durable(2, 0);
  assert.is(durability.seqno, 5);
  assert.is(durability.write, 2);
  durability.durable(3, 0);
  assert.is(durability.seqno, 8);
});

test("one completion may be for several writes", () => {
  const durability = new LogDurability(0);
  durability.appended(1, 2, 1);
  durability.appended(2, 4, 1);
  durability.appended(3, 6, 1);
  durability.durable(2, 0);
  assert.is(durability.seqno, 4);
});

test("a stale write completion is ignored after a truncation", () => {
  const durability = new LogDurability(0);
  durability.appended(1, 5, 1);
  durability.truncated(2, 3);
  durability.appended(2, 5, 1);
  durability.durable(1, 0);
  assert.is(durability.seqno, 3, "places 4 and 5 hold other entries now");
  durability.durable(2, 0);
  assert.is(durability.seqno, 5);
});

test("a node whose disk does not finish a write says so", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 600_000);
  const problemOf = (id: string): string => world.node(id).core.status().trouble;
  assert.is(problemOf("c"), "");
  world.intercept = (id, { type }) => id === "c" && type === "durable";
  request(world, "a", session, 1);
  world.run(3000);
  assert.is(problemOf("c"), "its disk has not finished a write for 3 s");
  assert.is(problemOf("a"), "");
});

for (const ids of [["a"], ["a", "b", "c"]])
  for (const syncMs of [200, 300, 400])
    test(`a cluster of ${ids.length} answers every request while each sync takes ${syncMs} of 500 ms`, () => {
      const world = start(ids, { suspectMs: 500 });
      const session = open(world, "a", 600_000);
      world.syncMs = syncMs;
      for (let number = 1; number <= 100; number++) {
        request(world, "a", session, number, "c", 0);
        world.run(70);
        assert.ok(world.node("a").core.acceptsRequests, `after request ${number}`);
        assert.is(world.node("a").core.status().trouble, "");
      }
      world.run(1000);
      assert.is(replies(world, "a").length, 100);
      assert.is(world.node("a").core.view.vid, 1);
    });

test("truncation lowers the durable index", () => {
  const durability = new LogDurability(9);
  durability.truncated(1, 4);
  assert.is(durability.seqno, 4);
  durability.durable(1, 0);
  assert.is(durability.seqno, 4);
});

test("a truncation is final once its write is durable", () => {
  const durability = new LogDurability(9);
  assert.ok(durability.isTruncated);
  durability.truncated(2, 4);
  durability.durable(1, 0);
  assert.not(durability.isTruncated);
  durability.durable(2, 0);
  assert.ok(durability.isTruncated);
});

test("a snapshot makes its prefix durable, and keeps the rest only if the log contains its viewstamp", () => {
  const kept = new LogDurability(9);
  kept.appended(1, 12, 1);
  kept.restarted(5, true);
  assert.is(kept.seqno, 9);
  kept.restarted(11, true);
  assert.is(kept.seqno, 11);
  kept.durable(1, 0);
  assert.is(kept.seqno, 12);

  const replaced = new LogDurability(9);
  replaced.appended(1, 12, 1);
  replaced.restarted(5, false);
  assert.is(replaced.seqno, 5);
  replaced.durable(1, 0);
  assert.is(replaced.seqno, 5, "the entries of that write are gone");
});

test.run();
