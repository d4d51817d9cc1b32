// The law: with default options, a restart executes at most a sixteenth of the interval between snapshots or the size
// of the state, plus what arrived during a save. That replay holds up no write on a backup, and makes no node seem
// dead.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LazyEntry } from "../../../../src/kernel/protocol/codec/lazy-entry.ts";
import { coreOptionsOf } from "../../../../src/kernel/replica/setup/core-options.ts";
import { watch } from "../../../../src/services/kv/client/watch.ts";
import { FLOOR, INTERVAL, restartAll, start, VALUE_BYTES } from "./replay-stage.ts";

for (const calls of [100, 1000])
  test(`after generated histories of ${calls} calls, a restart executes and reads little, and needs one view`, async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const { stage, client, call, put, count, segmentBytes } = await start(seed, { nodes: [3, 1, 5][seed % 3] });
      const { random } = stage;
      const keys = random.pick([1, 10, 30]);
      const sizes = new Map();
      let stateBytes = 0;
      for (let round = 0; round < 2; round++) {
        for (let n = random.integer(calls / 2, calls); n > 0; n--) {
          const key = `k${random.integer(1, keys)}`;
          sizes.set(key, random.chance(0.1) ? 0 : random.integer(1, VALUE_BYTES));
          await (sizes.get(key) === 0 ? call("kv", "delete", key) : put(key, sizes.get(key)));
          stateBytes = Math.max(
            stateBytes,
            [...sizes.values()].reduce((sum, bytes) => sum + bytes + 300, 0),
          );
          if (random.chance(0.01)) await stage.passes(random.between(0, 1500));
        }
        const { vid } = stage.newest;
        const { replayed, read } = await restartAll(stage);
        // A backup executes its entries in batches of 16, and a few more arrive during a save.
        const bound = Math.max(FLOOR, stateBytes) + 20 * VALUE_BYTES;
        assert.ok(replayed <= bound, `seed ${seed}: ${replayed} bytes were replayed`);
        assert.ok(read <= 2 * bound + segmentBytes, `seed ${seed}: ${read} bytes were read`);
        assert.is(stage.newest.vid, vid + 1);
        for (const [key, bytes] of sizes)
          assert.is((await stage.within("a read", client.ask("kv", "get", key)))?.value.length ?? 0, bytes);
      }
      assert.ok(count("savedEarly") > 0);
    }
  });

for (const [title, given, isEarly] of [
  ["with the real defaults, a restart executes less than 3 MiB", {}, true],
  ["a set snapshotEveryBytes turns early snapshots off", { snapshotEveryBytes: 32 << 20 }, false],
  ["a set snapshotEveryEntries turns early snapshots off", { snapshotEveryEntries: 100_000 }, false],
])
  test(title, async () => {
    const { stage, put, count } = await start(1, coreOptionsOf(given, 3, 2 ** 30, 2 ** 31));
    for (let n = 0; n < 180; n++) await put("k", 32 << 10);
    assert.is(count("savedEarly"), isEarly ? 2 * 3 : 0);
    assert.is((await restartAll(stage)).replayed < 3 << 20, isEarly);
  });

for (const fault of ["a throwing hook", "a full disk"])
  test(`with ${fault}, one early snapshot is tried, and the node is healthy until the required one fails`, async () => {
    const { stage, costs, write, count } = await start(1, { nodes: 1 });
    const { core, disk } = stage.node("a");
    const setFault = (isOn) => (fault === "a full disk" ? (disk.fullForSnapshots = isOn) : (costs.throws = isOn));
    setFault(true);
    await write(0.9 * INTERVAL);
    assert.equal([count("savedEarly"), core.status().trouble], [1, ""]);
    await write(0.5 * INTERVAL);
    assert.match(core.status().trouble, "cannot take a snapshot");
    assert.is(count("savedEarly"), 1);
    setFault(false);
    await write(INTERVAL);
    assert.is(core.status().trouble, "");
    assert.ok(count("savedEarly") > 3, "early snapshots resume after the required one");
  });

test("a single node's first early snapshot frees the log that it covers", async () => {
  const { stage, write } = await start(1, { nodes: 1 });
  await write(1.5 * FLOOR);
  const { log, snapshot } = stage.node("a").core;
  assert.equal(log.base, snapshot.at);
});

for (const [snapshotMs, tries] of [
  [150, 2],
  [240, 2],
  [260, 1],
])
  test(`a hook that always blocks for ${snapshotMs} ms ends early snapshots after ${tries}, without a view change`, async () => {
    const { stage, costs, write, count } = await start(1);
    costs.snapshotMs = snapshotMs;
    for (let n = 0; n < 5; n++) await write(INTERVAL / 2).then(() => stage.passes(20_000));
    assert.is(count("savedEarly"), 3 * tries);
    stage.hadViews("Abc");
  });

test("slow snapshots with quick ones between them do not end early snapshots", async () => {
  const { stage, costs, write, count } = await start(1, { nodes: 1 });
  for (const [at, snapshotMs] of [150, 0, 150, 0, 0].entries()) {
    costs.snapshotMs = snapshotMs;
    await write(FLOOR);
    await stage.passes(10_000);
    assert.is(count("savedEarly"), at + 1);
  }
});

test("early snapshots take at most a fiftieth of a node's time", async () => {
  const { stage, costs, write, count } = await start(1, { nodes: 1 });
  costs.snapshotMs = 20;
  const began = stage.world.now;
  for (let n = 0; n < 40; n++) await write(FLOOR).then(() => stage.passes(200));
  const saves = count("savedEarly");
  assert.ok(saves > 2 && (saves - 1) * costs.snapshotMs <= (stage.world.now - began) / 50, `${saves} snapshots`);
});

test("a node that has missed less than an interval catches up from the log, and the log that waits for it is bounded", async () => {
  const { stage, write, count } = await start(1);
  const { core } = stage.node("a");
  for (const [missed, installed] of [
    [0.7 * INTERVAL, 0],
    [5 * INTERVAL, 1],
  ]) {
    await write(3 * FLOOR);
    assert.equal(core.log.base, core.snapshot.at, "members need no entry that a snapshot covers");
    stage.kill("c");
    await write(missed);
    assert.ok((core.log.end - core.snapshot.at.seqno) * VALUE_BYTES < 2 * FLOOR);
    assert.ok((core.log.end - core.log.base.seqno) * VALUE_BYTES < INTERVAL + 2 * FLOOR);
    stage.restart("c");
    await stage.writableView("abc", { withinMs: 10_000 });
    assert.is(count("snapshotInstalled"), installed);
  }
});

test("a watcher that lags by several early snapshots gets only changes through a rolling restart", async () => {
  const { stage, client, write } = await start(1);
  const batches = watch(client, { prefix: "k" });
  const next = async () => (await stage.within("a batch", batches.next())).value;
  const catchUp = async () => {
    const { version } = await stage.within("a read", client.ask("kv", "get", "k"));
    for (let batch = {}; batch.version !== version; assert.is(batch.type, "changes")) batch = await next();
  };
  assert.is((await next()).type, "snapshot");
  await write(3 * FLOOR);
  await catchUp();
  for (const id of "cba") {
    await stage.stop(id);
    await write(3 * FLOOR);
    stage.restart(id);
    await stage.writableView("abc", { withinMs: 10_000 });
    // The watcher reads nothing from the stop of b until b is the primary.
    if (id !== "b") await catchUp();
  }
});

test("a busy node saves for the number of its entries, about once a second", async () => {
  const { stage, put, count } = await start(1, { hasHook: false });
  const began = stage.world.now;
  for (let n = 0; n < 500; n++) await put("k", 1).then(() => stage.passes(10));
  const seconds = (stage.world.now - began) / 1000;
  const saves = count("savedEarly") / 3;
  assert.ok(saves >= seconds / 2 && saves <= seconds + 1, `${saves} snapshots in ${seconds} s`);
  for (const { core } of stage.cluster.nodes) assert.ok(core.log.end - core.snapshot.at.seqno < 150);
});

test("snapshots for the number of entries take at most a fiftieth of a busy node's time", async () => {
  const { stage, costs, put, count } = await start(1, { hasHook: false });
  costs.snapshotMs = 50;
  const began = stage.world.now;
  for (let n = 0; n < 300; n++) await put("k", 1).then(() => stage.passes(30));
  const saves = count("savedEarly") / 3;
  assert.ok(saves > 2 && (saves - 1) * costs.snapshotMs <= (stage.world.now - began) / 50, `${saves} snapshots`);
});

test("a watcher that lags by several snapshots gets only changes after all nodes were killed", async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const { stage, client, write } = await start(seed, { nodes: [3, 1, 5][seed % 3] });
    const batches = watch(client, { prefix: "k" });
    const next = async () => (await stage.within("a batch", batches.next())).value;
    assert.is((await next()).type, "snapshot");
    for (let round = 0; round < 2; round++) {
      await write(3 * FLOOR);
      await stage.passes(500);
      await restartAll(stage);
    }
    const { version } = await stage.within("a read", client.ask("kv", "get", "k"));
    let changes = 0;
    for (let batch = {}; batch.version !== version; changes += batch.changes.length) {
      batch = await next();
      assert.is(batch.type, "changes", `seed ${seed}`);
    }
    assert.is(changes, (6 * FLOOR) / VALUE_BYTES);
  }
});

test("an early snapshot does not keep the save at a pause from dropping a user's commands", async () => {
  const { stage, call, write } = await start(1, { guardsEdits: true });
  stage.kill("c");
  await stage.writableView("ab");
  await call("own", "work", null);
  const { log } = stage.node("a").core;
  const { end } = log;
  await write(1.5 * FLOOR);
  assert.equal([stage.node("a").core.snapshot.at.seqno > end, log.base.seqno < end], [true, true]);
  await stage.passes(1000);
  assert.ok(log.base.seqno >= end);
});

test("restarted backups acknowledge during their replay, until maxPendingEntries new entries wait", async () => {
  const { stage, costs, call } = await start(1, { scalesSnapshots: false, maxPendingEntries: 10 });
  for (let n = 0; n < 1000; n++) await call("own", "work", null);
  const { end } = stage.node("a").core.log;
  const applied = () => Math.max(...[..."bc"].map((id) => stage.node(id).core.applied));
  stage.kill("bc");
  costs.commandMs = 4;
  stage.restart("bc");
  for (let n = 0; n < 10; n++) await call("own", "work", null);
  assert.ok(applied() < end / 2, `the writes waited for the replay of ${applied()} entries`);
  stage.hadViews("Abc");
  for (let n = 0; n < 30; n++) await call("own", "work", null);
  assert.ok(applied() >= end, "further writes wait");
});

test("a new primary that replays for long is not silenced by decoding its log", async () => {
  const { stage, costs, call } = await start(1, { scalesSnapshots: false });
  for (let n = 0; n < 1500; n++) await call("own", "work", null);
  const session = Object.getOwnPropertyDescriptor(LazyEntry.prototype, "session");
  let [decoded, most] = [0, 0];
  stage.world.afterEach(() => ([decoded, most] = [0, Math.max(most, decoded)]));
  Object.defineProperty(LazyEntry.prototype, "session", {
    get() {
      decoded++;
      return session.get.call(this);
    },
  });
  try {
    stage.kill("abc");
    costs.commandMs = 4;
    stage.restart("bc");
    await stage.writableView("bc", { withinMs: 20_000 });
  } finally {
    Object.defineProperty(LazyEntry.prototype, "session", session);
  }
  assert.ok(most < 200, `one step decoded ${most} entries`);
  assert.is(stage.newest.vid, 2);
});

test.run();
