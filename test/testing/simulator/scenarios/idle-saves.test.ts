// The law: with default options, a member of a whole cluster that has been idle for five seconds has little to replay,
// whatever it did before. The snapshots that this takes cost no view change, no history that a watcher needs, and no
// log that a single or an absent node needs.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { coreOptionsOf } from "../../../../src/kernel/replica/setup/core-options.ts";
import { watch } from "../../../../src/services/kv/client/watch.ts";
import { sample } from "../../../harness/seeds.ts";
import { FLOOR, INTERVAL, restartAll, start } from "./replay-stage.ts";

const ENTRY_BYTES = 1024;
/** Enough entries to outweigh `FLOOR`, in a fraction of its bytes. */
const MANY = 60;

const entriesToReplay = ({ core }) => core.log.end - (core.snapshot?.at.seqno ?? 0);
const repeat = async (times, act) => {
  for (let n = 0; n < times; n++) await act(n);
};

test("after generated histories and five idle seconds, every node has little to replay, and saves no more", async () => {
  for (let seed = 1; seed <= sample(2, 12); seed++) {
    const { stage, costs, client, call, put, count } = await start(seed, {
      nodes: [3, 2, 5][seed % 3],
      hasHook: false,
    });
    const { random } = stage;
    const sizes = new Map();
    let inserted = 0;
    const set = (key, bytes) => put(key, sizes.set(key, bytes).get(key));
    const some = (act) => repeat(random.integer(1, 2 * MANY), act);
    const steps = [
      () => some(() => set(`k${inserted++}`, random.integer(1, 100))),
      () => some((n) => set(`k${n % 3}`, random.integer(1, 2000))),
      () => some((n) => sizes.delete(`k${n}`) && call("kv", "delete", `k${n}`)),
      () => some(() => call("own", "work", null)),
      () => stage.passes(random.between(0, 4000)),
      () => restartAll(stage),
      async () => {
        const id = random.pick([...stage.ids]);
        stage.kill(id);
        if (stage.ids.length > 2) await some(() => call("own", "work", null));
        stage.restart(id);
        await stage.writableView(stage.ids, { withinMs: 10_000 });
      },
    ];
    // The rest after such a save is almost as long as the idle time.
    costs.snapshotMs = random.pick([0, 95]);
    for (let round = 0; round < 3; round++) {
      await repeat(random.integer(1, 5), () => random.pick(steps)());
      await stage.passes(5000);
      const stateBytes = [...sizes.values()].reduce((sum, bytes) => sum + bytes + 300, 0);
      const most = Math.max(...stage.cluster.nodes.map(entriesToReplay));
      assert.ok(most * ENTRY_BYTES <= Math.max(FLOOR, stateBytes), `seed ${seed}: ${most} entries would be replayed`);
    }
    const saves = count("savedEarly");
    await stage.passes(10_000);
    assert.is(count("savedEarly"), saves);
    await restartAll(stage);
    for (const [key, bytes] of sizes)
      assert.is((await stage.within("a read", client.ask("kv", "get", key))).value.length, bytes);
  }
});

test("an idle node does not rest after a slow snapshot", async () => {
  const { stage, costs, write, count } = await start(1);
  costs.snapshotMs = 200;
  await write(2 * FLOOR);
  await stage.passes(500);
  costs.snapshotMs = 0;
  await write(FLOOR);
  assert.is(count("savedEarly"), 3);
  await stage.passes(5000);
  assert.equal(stage.cluster.nodes.map(entriesToReplay), [0, 0, 0]);
});

for (const [title, given, saves] of [
  ["with the real defaults, nodes save once after 2,100 small inserts", {}, 3],
  ["a set snapshotEveryBytes turns that save off", { snapshotEveryBytes: 32 << 20 }, 0],
  ["a set snapshotEveryEntries turns that save off", { snapshotEveryEntries: 100_000 }, 0],
])
  test(title, async () => {
    const { stage, client, count } = await start(1, { ...coreOptionsOf(given, 3, 2 ** 30, 2 ** 31), hasHook: false });
    await repeat(21, (n) => {
      const puts = Array.from({ length: 100 }, (_, at) =>
        client.execute("kv", "put", { key: `${n}/${at}`, value: "v" }),
      );
      return stage.within("the replies", Promise.all(puts));
    });
    await stage.passes(20_000);
    assert.is(count("savedEarly"), saves);
  });

test("a single node keeps its whole log, which needs neither a snapshot nor spare files", async () => {
  const { stage, call, put } = await start(1, { nodes: 1, hasHook: false });
  await repeat(MANY, () => call("own", "work", null));
  await repeat(MANY, (n) => put(`k${n}`, 1));
  await stage.passes(10_000);
  const { log, snapshot } = stage.node("a").core;
  assert.equal([log.base.seqno, snapshot], [0, undefined]);
});

test("idle nodes keep the log for a node that is away", async () => {
  const { stage, put, count } = await start(1, { hasHook: false });
  stage.kill("c");
  await repeat(MANY, (n) => put(`small${n}`, 1));
  await stage.passes(5000);
  // The regular snapshot drops the log before the previous one.
  await repeat(12, (n) => put(`large${n}`, INTERVAL / 10));
  stage.restart("c");
  await stage.writableView("abc", { withinMs: 10_000 });
  assert.is(count("snapshotInstalled"), 0);
});

test("a user's hook is not first tried for the number of entries, because it may cause a view change", async () => {
  const { stage, costs, put } = await start(1);
  Object.assign(costs, { snapshotMs: 1500, snapshotsOn: "a" });
  await repeat(MANY, (n) => put(`k${n}`, 1));
  await stage.passes(10_000);
  stage.hadViews("Abc");
});

for (const [fault, nodes] of [
  ["a rolling restart", 3],
  ["crashes of a single node", 1],
])
  test(`quiet and busy watchers get no snapshot through ${fault}`, async () => {
    for (let seed = 1; seed <= sample(1, 6); seed++) {
      const { stage, client, call, put } = await start(seed, { nodes, hasHook: false });
      const { random } = stage;
      const seen = { quiet: [], busy: [], slow: [] };
      for (const [name, batches] of Object.entries(seen))
        void (async () => {
          for await (const { type, changes } of watch(client, { prefix: name === "quiet" ? "q" : "k" })) {
            batches.push(...(changes?.map(() => type) ?? [type]));
            // In a cluster, a watcher may lag by the idle time. A single node's may lag by any.
            if (name === "slow") await stage.sleep(nodes === 1 ? 8000 : 2500);
          }
        })();
      await stage.until("all watch", () => Object.values(seen).every(({ length }) => length === 1));
      for (let round = 0; round < 2; round++) {
        await repeat(MANY / 2, () => put("k", 1));
        await repeat(MANY / 2, () => call("own", "work", null));
        await stage.passes(random.pick([0, 300, 1000, 3300, 5000]));
        for (const id of [...stage.ids].reverse()) {
          if (nodes === 1) stage.kill(id);
          else await stage.stop(id);
          stage.restart(id);
          await stage.writableView(stage.ids, { withinMs: 10_000 });
        }
      }
      await put("q", 1);
      await stage.passes(20_000);
      const expected = (changes) => ["snapshot", ...Array(changes).fill("changes")];
      assert.equal(seen, { quiet: expected(1), busy: expected(MANY), slow: expected(MANY) }, `seed ${seed}`);
    }
  });

test.run();
