import { cpSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { until } from "../../harness/until.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, openedHere as node } from "./support.ts";

onPacedClock(test);
test.after.each(closeAll);

async function usedDirectory() {
  const data = newDirectory();
  const app = await node({ data });
  await app.kv.put({ key: "k", value: "v" });
  const { clusterId } = await app.node.status();
  await app.close();
  return { data, clusterId };
}

// The smallest id bootstraps a new cluster, so it matters whether that node has the data.
for (const holder of ["a", "c"]) {
  for (const order of ["abc", "cba", "acb", "bac", "bca", "cab"].slice(0, sample(2, 6))) {
    test(`the data of ${holder} is kept when the nodes start in the order ${order}`, async () => {
      const { data, clusterId } = await usedDirectory();
      const cluster = await clusterOf("a", "b", "c");
      const apps = [];
      for (const id of order) apps.push(await node({ cluster, id, data: id === holder ? data : newDirectory() }));
      for (const app of apps) {
        await hasMembers(app, 3);
        assert.is((await app.node.status()).clusterId, clusterId);
        assert.is((await app.kv.get("k")).value, "v");
      }
    });
  }
}

test("writes wait for the second node, and the way back is open only until it joins", async () => {
  const { data } = await usedDirectory();
  const cluster = await clusterOf("a", "b", "c");
  assert.match((await rejection(node({ cluster, data }))).message, "would be left behind");
  const waiting = await node({ cluster, data, id: "b" });
  await rejection(waiting.kv.put({ key: "early", value: "" }, { timeoutMs: 300 }));
  await closeAll();
  await (await node({ data })).kv.put({ key: "k", value: "alone again" });
  await closeAll();

  const second = newDirectory();
  const [b, a] = [await node({ cluster, data }), await node({ cluster, data: second, id: "a" })];
  assert.is(b.node.id, "b");
  assert.is((await a.kv.get("k")).value, "alone again");
  await closeAll();
  for (const one of [data, second])
    assert.match((await rejection(node({ data: one }))).message, "belongs to a cluster");
  assert.match((await rejection(node({ cluster, data, id: "c" }))).message, 'belongs to node "b"');
  const unlisted = await node({ cluster: { a: cluster.a, c: cluster.c }, data });
  assert.equal([unlisted.node.id, unlisted.node.url], ["b", cluster.b]);
});

test("a copy of the single node's directory is refused, and cannot replace the cluster's writes", async () => {
  const { data } = await usedDirectory();
  const copy = newDirectory();
  cpSync(data, copy, { recursive: true });
  // Each start makes a view, so the copy's is the newest.
  for (let run = 0; run < 8; run++) {
    await (await node({ data: copy })).kv.put({ key: "k", value: "of the copy" });
    await closeAll();
  }
  const cluster = await clusterOf("a", "b", "c");
  const [a, c] = [await node({ cluster, data, id: "a" }), await node({ cluster, data: newDirectory(), id: "c" })];
  await a.kv.put({ key: "k", value: "of the cluster" });
  const b = await node({ cluster, data: copy, id: "b" });
  const isRefused = ({ events }) => events.some(({ text }) => /copy/.test(text));
  await until("all report the copy", () => [a, b, c].every(isRefused));
  assert.is((await c.kv.get("k")).value, "of the cluster");
  assert.equal(
    (await c.node.status()).members.map(({ id }) => id),
    ["a", "c"],
  );
});

test("a handle uses no other cluster than its directory's, and works once the others have joined that", async () => {
  const [real, stray] = [await usedDirectory(), await usedDirectory()];
  const cluster = await clusterOf("a", "b", "c");
  const others = [
    await node({ cluster, id: "b", data: stray.data }),
    await node({ cluster, id: "c", data: newDirectory() }),
  ];
  await others[0].kv.put({ key: "k", value: "stray" });
  const a = await node({ cluster, id: "a", data: real.data });
  const calls = [a.kv.get("k"), a.kv.put({ key: "k", value: "twice" }), a.jobs.add("q", 1), a.locks.acquire("l")];
  for (const { message } of await Promise.all(calls.map((call) => rejection(call, "WrongCluster"))))
    assert.match(message, real.clusterId);
  assert.is((await others[1].kv.get("k")).value, "stray");
  const advice = () => a.events.filter(({ text }) => /empty/.test(text));
  await until("the node's advice", () => advice().length > 0);
  for (const { text } of advice()) assert.match(text, /which directory has your data.*log verify.*empty/);

  for (const other of others) await other.close({ graceMs: 0 });
  await hasMembers(await node({ cluster, id: "c", data: newDirectory() }), 2);
  await node({ cluster, id: "b", data: stray.data });
  assert.is((await a.kv.get("k")).value, "v");
});

test.run();
