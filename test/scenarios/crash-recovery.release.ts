// Recovery from crashes, pauses and restarts of nodes (scenarios 20 to 24, 26, 27 and 32).
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Cluster } from "../harness/cluster.ts";
import { eitherWay, oneWay, SUSPICIOUS_NODE, scenario } from "../harness/scenario.ts";
import { within } from "../harness/within.ts";
import { underLoad } from "./load.ts";
import { reachesOnly } from "./moments.ts";
import { steadily } from "./steady.ts";

const three = { nodes: 3 };
const suspicious = { ...three, core: SUSPICIOUS_NODE };

/** Of the session of a client that dies. */
const DEAD_TTL_MS = 1_000;

/** Restarts nodes as fast as a process can end and another start: a few hundredths of a second on a quiet machine. */
async function restartAtOnce(cluster: Cluster, ...ids: string[]): Promise<void> {
  await cluster.warmUp(...ids);
  await cluster.kill(...ids);
  await cluster.restart(...ids);
}

/** While the others stand still they cannot miss the node, however slow the machine is. */
async function restartUnnoticed(cluster: Cluster, id: string): Promise<void> {
  const others = cluster.ids.filter((other) => other !== id);
  await cluster.warmUp(id);
  for (const other of others) cluster.node(other).pause();
  await cluster.kill(id);
  await cluster.restart(id);
  for (const other of others) cluster.node(other).resume();
}

for (const [how, restart] of [
  ["at once", restartAtOnce],
  ["before anyone missed it", restartUnnoticed],
] as const) {
  eitherWay(`20: the bootstrapper is killed and restarted ${how}`, three, async (cluster, visitors) => {
    const locks = await visitors.locks();
    const others = await visitors.locks();
    const held = await locks.acquire("house");
    await restart(cluster, "p0");
    const second = others.request("house", { ifAvailable: true }, (lock) => lock?.token ?? null);
    assert.is(await within("the second client is answered", second), null);
    held.assertHeld();
    await held.release();
    const next = await within("the lock is granted again", others.acquire("house"));
    assert.ok(next.token > held.token);
    await cluster.view("p0", "p1", "p2");
    for (const { members } of cluster.viewsSeen()) assert.ok(members.length >= 2, `a view of ${members}`);
  });
}

eitherWay("21: all nodes are killed at once and restarted", three, async (cluster, visitors) => {
  const client = await visitors.client();
  const locks = await visitors.locks();
  const others = await visitors.locks();
  const held = await locks.acquire("house");
  const keys = Array.from({ length: 30 }, (_, index) => `key ${index}`);
  await Promise.all(keys.map((key) => client.kv.put({ key, value: key })));
  await restartAtOnce(cluster, ...cluster.ids);
  await cluster.view("p0", "p1", "p2");
  for (const key of keys) {
    const found = await within(`${key} is read`, client.kv.get(key));
    assert.is(found?.value, key);
  }
  held.assertHeld();
  const second = others.request("house", { ifAvailable: true }, (lock) => lock);
  assert.is(await within("the second client is answered", second), null);
  await client.kv.put({ key: "after", value: "all" });
  await visitors.agree("p0", "p1", "p2");
});

for (const [has, misses] of [
  ["p1", "p2"],
  ["p2", "p1"],
] as const) {
  scenario(
    `22: a request that reached only ${has} is done on all nodes or on none`,
    three,
    async (cluster, visitors) => {
      const [client, die] = await visitors.mortal();
      const witness = await visitors.client();
      assert.is(await client.tally.add({ name: "t", by: 1 }), 1);
      await cluster.trap("p0", reachesOnly(has, misses));
      client.tally.add({ name: "t", by: 10 }).catch(() => {});
      await cluster.node("p0").trapped(`${misses} misses an entry`);
      die();
      await cluster.died("p0", `only ${has} has the entry`);
      await cluster.view("p1", "p2");
      const sum = await witness.tally.sum("t");
      assert.ok(sum === 1 || sum === 11, `the sum is ${sum}`);
      await cluster.restart("p0");
      await cluster.view("p0", "p1", "p2");
      assert.is(await witness.tally.add({ name: "t", by: 100 }), sum + 100);
      await visitors.agree("p0", "p1", "p2");
    },
  );

  const title = `22: a request for a lock reached only ${has}, and its client dies; the lock comes free`;
  eitherWay(title, three, async (cluster, visitors) => {
    const [locks, die] = await visitors.mortalWithLocks({ sessionTtlMs: DEAD_TTL_MS });
    const others = await visitors.locks();
    // So short a session can end by itself, which must free the lock too.
    await locks.request("hut", () => {}).catch(() => {});
    await cluster.trap("p0", reachesOnly(has, misses));
    void locks.acquire("house").catch(() => {});
    await cluster.node("p0").trapped(`${misses} misses an entry`);
    die();
    await cluster.died("p0", `only ${has} has the entry`);
    await cluster.view("p1", "p2");
    for (const name of ["house", "hut"]) {
      const lock = others.acquire(name);
      await within(`the dead client's ${name} comes free`, lock);
    }
    await cluster.restart("p0");
    await cluster.view("p0", "p1", "p2");
    await visitors.agree("p0", "p1", "p2");
  });
}

for (const [how, restart] of [
  ["at once", restartAtOnce],
  ["before anyone missed it", restartUnnoticed],
] as const) {
  oneWay(`23: a backup is killed and restarted ${how}`, three, async (cluster, visitors) => {
    const client = await visitors.client();
    const before = await cluster.view("p0", "p1", "p2");
    await client.tally.add({ name: "t", by: 1 });
    await underLoad(visitors, async (load) => {
      await load.goesOn();
      const restarted = restart(cluster, "p2");
      const next = client.tally.add({ name: "t", by: 1 });
      await restarted;
      assert.is(await within("service continues", next), 2);
      await cluster.view("p0", "p1", "p2");
      const since = cluster.node("p0").views.filter(({ vid }) => vid > before.vid);
      const without = since.filter(({ members }) => !members.includes("p2"));
      assert.ok(without.length <= 1, `${without.length} views without p2`);
      await load.goesOn();
    });
  });
}

oneWay("24: a backup is paused for 10 s", suspicious, async (cluster, visitors) => {
  const client = await visitors.client();
  await underLoad(visitors, async (load) => {
    const { done } = await steadily(
      () => client.tally.add({ name: "t", by: 1 }),
      async (goesOn) => {
        await goesOn();
        const { primary } = await cluster.view("p0", "p1", "p2");
        const victim = cluster.node(primary === "p2" ? "p1" : "p2");
        victim.pause();
        await goesOn();
        await cluster.view(...cluster.ids.filter((id) => id !== victim.id));
        await goesOn(10_000);
        await load.goesOn();
        victim.resume();
        await cluster.view("p0", "p1", "p2");
        await goesOn();
      },
    );
    assert.is(await client.tally.sum("t"), done, "nothing is lost or done twice");
  });
  await visitors.agree("p0", "p1", "p2");
});

oneWay("26: a joiner is admitted and the old primary dies before anything else", three, async (cluster, visitors) => {
  const client = await visitors.client();
  await client.tally.add({ name: "t", by: 1 });
  await cluster.kill("p0");
  assert.is((await cluster.view("p1", "p2")).primary, "p1");
  for (let round = 0; round < 20; round++) await client.tally.add({ name: "t", by: 1 });
  await underLoad(visitors, async (load) => {
    await load.goesOn();
    await cluster.trap("p1", {
      name: "p0 is admitted",
      at: "happened",
      event: "view",
      members: ["p0", "p1", "p2"],
      actions: [{ do: "kill" }],
    });
    await cluster.restart("p0");
    await cluster.died("p1", "p0 is admitted");
    assert.is((await cluster.view("p0", "p2")).primary, "p0", "the joiner is the smallest of the last view");
    assert.is(await within("the joiner answers", client.tally.sum("t")), 21);
    await load.goesOn();
  });
  assert.is(await client.tally.add({ name: "t", by: 1 }), 22);
  await visitors.agree("p0", "p2");
});

oneWay("27: replicas are killed and restarted one by one, ten rounds", suspicious, async (cluster, visitors) => {
  const client = await visitors.client();
  const add = (): Promise<number> => client.tally.add({ name: "t", by: 1 });
  await underLoad(visitors, async (load) => {
    const { done } = await steadily(add, async (goesOn) => {
      for (let round = 0; round < 10; round++) {
        const victim = cluster.ids[round % 3]!;
        await cluster.warmUp(victim);
        await cluster.kill(victim);
        await cluster.view(...cluster.ids.filter((id) => id !== victim));
        await goesOn();
        await cluster.restart(victim);
        await cluster.view("p0", "p1", "p2");
        await goesOn();
      }
      await load.goesOn();
    });
    assert.is(await client.tally.sum("t"), done, "nothing is lost or done twice");
  });
  await visitors.agree("p0", "p1", "p2");
});

// No node is suspected within the time limit, so a stop that left the others waiting would hang. `npm run bench` has
// the gaps.
oneWay(
  "32: a rolling restart with graceful stops, under load",
  { nodes: 3, core: { suspectMs: 600_000 } },
  async (cluster, visitors) => {
    const client = await visitors.client();
    const add = (): Promise<number> => client.tally.add({ name: "t", by: 1 });
    await underLoad(visitors, async (load) => {
      await load.goesOn();
      const { done: sum } = await steadily(add, async (goesOn) => {
        for (const id of cluster.ids) {
          await goesOn();
          await cluster.node(id).stop();
          await goesOn();
          await cluster.kill(id);
          await cluster.restart(id);
          await cluster.view("p0", "p1", "p2");
        }
        await goesOn();
      });
      assert.is(await client.tally.sum("t"), sum, "nothing is lost or done twice");
      await load.goesOn();
    });
    await visitors.agree("p0", "p1", "p2");
  },
);

test.run();
