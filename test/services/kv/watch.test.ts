// Watches on real nodes in one process. Several tests are mistakes that other stores have made.
import * as assert from "uvu/assert";
import { connect, startCluster } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { decodeServerFrame } from "../../../src/kernel/protocol/codec/wire.ts";
import { watch } from "../../../src/services/kv/client/watch.ts";
import { MAX_HISTORY_BYTES } from "../../../src/services/kv/history.ts";
import { test, until } from "../../harness/virtual-time.ts";

const LARGE = "x".repeat(60_000);

const next = async (watcher) => (await watcher.next()).value;

const pairs = (items) => items.map(({ key, value }) => [key, value]);

async function primaryOf(cluster, up = cluster.ids) {
  return (await cluster.status(up[0])).primary;
}

/** Waits until the primary holds exactly so many subscriptions. */
async function subscribed(cluster, client, count) {
  await until(`${count} subscriptions`, async () => {
    // A linearizable read is confirmed after the subscriptions that were sent before it.
    await client.get("");
    const { gauges } = await cluster.status(await primaryOf(cluster));
    return gauges.find(({ name }) => name === "subscriptions")?.value === count;
  });
}

/** Writes enough to push everything earlier out of the history. */
async function overflowHistory(client, key) {
  for (let bytes = 0; bytes < 1.2 * MAX_HISTORY_BYTES; bytes += LARGE.length) await client.put({ key, value: LARGE });
}

/** A client whose incoming messages are recorded. */
async function tapped(cluster, options = {}) {
  const received = [];
  const dial = (url, handler) => {
    let isWelcomed = false;
    return cluster.transport.dial(url, {
      opened: () => handler.opened(),
      closed: (closed) => handler.closed(closed),
      received(frame) {
        if (isWelcomed) received.push(...decodeServerFrame(frame));
        isWelcomed = true;
        handler.received(frame);
      },
    });
  };
  return { received, client: await connect({ cluster: cluster.urls, machine: kv, transport: { dial }, ...options }) };
}

test("a snapshot, then puts, deletes, expiries and whole transactions under the prefix", async () => {
  await using cluster = await startCluster({ nodes: 1, machines: [kv] });
  const { kv: client } = await cluster.connect();
  const { version } = await client.put({ key: "a/1", value: "one" });
  const watcher = client.watch({ prefix: "a/" });
  assert.equal(await next(watcher), { type: "snapshot", version, entries: [{ key: "a/1", value: "one", version }] });
  const waiting = next(watcher);
  await client.put({ key: "b/1", value: "elsewhere" });
  const writes = [
    { key: "a/2", value: "two" },
    { key: "b/2", value: "" },
    { key: "a/1", delete: true },
  ];
  const done = await client.transact({ writes });
  assert.equal(await waiting, {
    type: "changes",
    version: done.version,
    changes: [
      { key: "a/2", value: "two", version: done.version },
      { key: "a/1", value: undefined, version: done.version },
    ],
  });
  await client.put({ key: "a/3", value: "brief", ttlMs: 20 });
  const changes = [];
  while (changes.length < 2) changes.push(...(await next(watcher)).changes);
  assert.equal(pairs(changes), [
    ["a/3", "brief"],
    ["a/3", undefined],
  ]);
});

test("watching writes nothing to the log, and an idle watcher is sent no results", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const writer = await cluster.connect();
  await writer.put({ key: "busy", value: "" });
  const before = (await cluster.status(cluster.ids[0])).viewstamp;
  const { client, received } = await tapped(cluster);
  await using _ = client;
  const watcher = client.watch({ prefix: "quiet/" });
  await next(watcher);
  void watcher.next();
  await subscribed(cluster, client, 1);
  assert.equal((await cluster.status(cluster.ids[0])).viewstamp, before);
  for (let count = 0; count < 50; count++) await writer.put({ key: "busy", value: `${count}` });
  await client.get("");
  assert.is(received.filter(({ type }) => type === "published").length, 1);
});

test("a transaction larger than a page comes in one batch", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const watcher = client.watch();
  await next(watcher);
  const writes = ["a", "b", "c", "d"].map((key) => ({ key, value: LARGE }));
  await client.transact({ writes });
  assert.equal(pairs((await next(watcher)).changes), pairs(writes));
});

test("a snapshot of many pages is the state at one version, although writes go on", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await Promise.all(Array.from({ length: 20 }, (_, index) => client.put({ key: `m${index}`, value: LARGE })));
  const write = (round) => client.transact({ writes: ["a", "z"].map((key) => ({ key, value: `${round}` })) });
  await write(0);
  let isWriting = true;
  const writing = (async () => {
    for (let round = 1; isWriting; round++) await write(round);
  })();
  const watcher = client.watch();
  const { entries, version } = await next(watcher);
  const { changes } = await next(watcher);
  isWriting = false;
  await writing;
  assert.is(entries.length, 22);
  assert.ok(Number(entries[0].value) > 0, "writes overlapped the snapshot");
  assert.equal([entries.at(-1).value, entries.at(-1).version], [entries[0].value, version]);
  assert.is(changes[0].value, `${Number(entries[0].value) + 1}`);
});

test("a slow reader is sent nothing meanwhile, and then loses no change", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const writer = await cluster.connect();
  const { client, received } = await tapped(cluster);
  await using _ = client;
  const watcher = client.watch();
  await next(watcher);
  const values = Array.from({ length: 1000 }, (_, index) => `${index}`.padEnd(200));
  await Promise.all(values.map((value) => writer.put({ key: "k", value })));
  await subscribed(cluster, client, 0);
  assert.is(received.filter(({ type }) => type === "published").length, 1);
  const seen = [];
  while (seen.length < values.length) seen.push(...(await next(watcher)).changes.map(({ value }) => value));
  assert.equal(seen, values);
});

test("a delete that has left the history is not lost: the watcher gets a new snapshot", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await client.put({ key: "a/gone", value: "" });
  const watcher = client.watch({ prefix: "a/" });
  await next(watcher);
  await client.delete("a/gone");
  await overflowHistory(client, "other");
  const { type, entries } = await next(watcher);
  assert.equal({ type, entries }, { type: "snapshot", entries: [] });
});

test("a quiet watcher's position does not age, also across a failover", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: kv });
  const client = await cluster.connect();
  // The history's summary of dropped changes cannot tell these two apart.
  const [quiet, busy] = ["quiet", "busy"].map((name) => `${"long/".repeat(12)}${name}`);
  const watcher = client.watch({ prefix: quiet, onProgress: (version) => progressed(version) });
  let progressed = (_version) => {};
  await next(watcher);
  for (const failsOver of [false, true]) {
    const waiting = watcher.next();
    await overflowHistory(client, busy);
    if (failsOver) {
      const { version } = await client.put({ key: busy, value: "" });
      await new Promise((resolve) => (progressed = (at) => at >= version && resolve()));
      await cluster.kill(await primaryOf(cluster));
    }
    const { version } = await client.put({ key: quiet, value: "now" });
    const { value } = await waiting;
    assert.equal(value, { type: "changes", version, changes: [{ key: quiet, value: "now", version }] });
  }
});

test("through two failovers no change is repeated, missed or reordered, and progress never passes a change", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: kv });
  const client = await cluster.connect();
  const reader = await cluster.connect({ silenceMs: 200 });
  let progress = 0;
  const watcher = reader.watch({ prefix: "k", onProgress: (version) => (progress = version) });
  await next(watcher);
  const seen = [];
  const reading = (async () => {
    for await (const { changes } of watcher) {
      assert.ok(
        changes[0].version > progress,
        `progress ${progress} was reported before version ${changes[0].version}`,
      );
      if (seen.push(...changes) >= 300) return;
    }
  })();
  const written = [];
  for (let count = 0; count < 300; count++) {
    const put = client.put({ key: "k", value: `${count}` });
    if (count === 100 || count === 200) {
      const primary = await primaryOf(cluster);
      await cluster.kill(primary);
      await cluster.restart(primary);
    }
    written.push({ key: "k", value: `${count}`, version: (await put).version });
  }
  await reading;
  assert.equal(seen, written);
});

test("a watch resumes after a version, and starts anew from one that the cluster never had", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const { version } = await client.put({ key: "a", value: "1" });
  await client.put({ key: "b", value: "2" });
  assert.equal(pairs((await next(client.watch({ after: version }))).changes), [["b", "2"]]);
  assert.equal(pairs((await next(client.watch({ after: version + 1000 }))).entries), [
    ["a", "1"],
    ["b", "2"],
  ]);
});

test("a position from before a restore gets a snapshot, because it may include writes that were lost", async () => {
  const at = 100 + 2 ** 32;
  const answers = { changes: { version: 150, changes: [], more: false }, scan: { version: 100, entries: [] } };
  const pull = async (_machine, query, _input, { known }) =>
    known === undefined ? { value: answers[query], at } : assert.unreachable("it waits for changes");
  assert.equal(await next(watch({ pull }, { after: 150 })), { type: "snapshot", version: 100, entries: [] });
});

test("an abort, a return and closing the client each end a waiting watch quietly", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [client, other] = [await cluster.connect(), await cluster.connect()];
  const abort = new AbortController();
  const watchers = [client.watch({ signal: abort.signal }), client.watch(), client.watch()];
  await Promise.all(watchers.map(next));
  const waiting = watchers.map(next);
  await subscribed(cluster, other, 3);
  abort.abort();
  await watchers[1].return();
  await subscribed(cluster, other, 1);
  await client.close();
  assert.equal(await Promise.all(waiting), [undefined, undefined, undefined]);
  await subscribed(cluster, other, 0);
  assert.is(await next(other.watch({ signal: abort.signal })), undefined);
});

test("a signal in the second argument ends the watch", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const controller = new AbortController();
  const watcher = (await cluster.connect()).watch({}, { signal: controller.signal });
  await next(watcher);
  const waiting = watcher.next();
  controller.abort();
  assert.is((await waiting).done, true);
});

test("bad options are refused at once", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const bad = [
    "a/",
    null,
    { prefx: "" },
    { prefix: 1 },
    { after: -1 },
    { signal: {} },
    { timeoutMs: 0 },
    { onTrouble: 1 },
  ];
  for (const options of bad)
    assert.throws(
      () => client.watch(options),
      ({ code }) => code === "InvalidOptions",
    );
});

test.run();
