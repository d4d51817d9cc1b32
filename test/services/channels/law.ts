// Once `subscribe` resolves, it gets every later message once and in the cluster's order, or `onGap` first says that it
// may have missed some. Once faults end, a subscriber that can keep up hears new messages again. Meanwhile a bystander
// on each handle loses no key, and has no call refused as `Overloaded`.
import assert from "node:assert/strict";
import { createChannels } from "../../../src/entry/channels.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { MAX_HISTORY_BYTES } from "../../../src/services/kv/history.ts";
import { idOf, Ledger } from "./ledger.ts";
import { VirtualCluster } from "./virtual-cluster.ts";

const NAMES = ["a", "a/", "a/b", "ab", "b"];
const TARGETS = [...NAMES, { prefix: "" }, { prefix: "a" }, { prefix: "a/" }];

/** Runs the seeds, and requires that together they reach each case of the law. */
export async function checkLaw(first: number, count: number, run: (seed: number) => Promise<object> = runSeed) {
  const total = {};
  for (let seed = first; seed < first + count; seed++) {
    const reached = await run(seed).catch((cause) => {
      throw new Error(`seed ${seed}: ${cause.stack}`);
    });
    for (const [name, times] of Object.entries(reached)) total[name] = (total[name] ?? 0) + times;
  }
  for (const [name, times] of Object.entries(total)) assert.ok(times > 0, `no message was ${name}`);
  return total;
}

async function runSeed(seed: number) {
  const random = new SeededRandom(seed);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  await using cluster = await new VirtualCluster({ seed, nodes: seed % 2 ? 3 : 1, maxStateBytes: 1 << 20 }).start();
  const ledger = new Ledger();
  const handles = [];
  for (const to of [{ prefix: "" }, pick(TARGETS), pick(TARGETS)]) {
    const handle = await cluster.connect({ maxOutstanding: 64 });
    handles.push({ ...handle, ...ledger.publisher(handle.client) });
    await cluster.run(ledger.subscribe(handle.client, to));
  }
  await cluster.run(handles[0].client.put({ key: "channels", value: "kept" }));

  const pending = [];
  const bystanders = [];
  const burst = ({ publish, client }, length, size) => {
    const names = pick([NAMES, [pick(NAMES)]]);
    pending.push(...Array.from({ length }, () => publish(pick(names), size)));
    bystanders.push(client.get("channels", { timeoutMs: Infinity }).then((found) => found?.value, String));
  };
  const uses = [
    (handle) => burst(handle, pick([1, 5, 100]), 0),
    (handle) => burst(handle, 3, pick([10, 5000])),
    ({ commit }) => pending.push(commit([pick(NAMES), pick(NAMES), pick(NAMES)])),
  ];
  const outage = async (how, ids) => {
    await cluster.end(how, ids);
    pick(uses)(pick(handles));
    await cluster.clock.advance(pick([0, 100, 6000, 6000, 31_000]));
    await cluster.start();
  };
  const events = [
    ({ client }) => pending.push(ledger.subscribe(client, pick(TARGETS))),
    async () => outage(pick(["kill", "stop"]), [await cluster.primary()]),
    () => outage(pick(["kill", "stop"]), cluster.ids),
    ({ cut }) => cut(true),
    ({ delay }) => delay(pick([1, 30, 300])),
    () => handles.map(({ cut }) => cut(false)),
    () => cluster.clock.advance(pick([1000, 6000, 15_000, 29_990])),
  ];
  for (let step = 0; step < 24; step++) {
    if (step === seed % 48) burst(pick(handles), 30, 15_000);
    pick(uses)(pick(handles));
    await cluster.clock.advance(pick([0, 1, 2, 3, 50, 2000]));
    await pick(events)(pick(handles));
  }

  for (const { cut } of handles) cut(false);
  for (const { delay } of handles) delay(1);
  await cluster.run(Promise.all(pending));
  assert.deepEqual(new Set(["kept", ...(await cluster.run(Promise.all(bystanders)))]), new Set(["kept"]));
  await cluster.clock.advance(40_000);
  const { entries } = await cluster.run(handles[0].client.scan({ prefix: "" }));
  assert.deepEqual(
    entries.map(({ key }) => key),
    ["channels"],
    "every message has expired",
  );
  // No gap excuses these, so every subscription must still be alive.
  const [last] = await cluster.run(handles[0].commit(NAMES));
  assert.ifError(last.error);
  await cluster.clock.advance(1000);

  const errors = ledger.sent.flatMap(({ error }) => error ?? []);
  for (const { code } of errors) assert.match(code, /^(QuotaExceeded|Timeout|SessionExpired)$/);
  return {
    missed: ledger.check(),
    heard: ledger.subscribers.reduce((sum, { heard }) => sum + heard.length, 0),
    replayed: ledger.replayed,
    "over the quota": errors.filter(({ code }) => code === "QuotaExceeded").length,
    "of unknown outcome": errors.filter(({ outcomeUnknown }) => outcomeUnknown).length,
  };
}

/** A few results of `toWrite` are committed again and again, also while the subscriber is away for a short time. */
export async function runRepeatingSeed(seed: number) {
  const random = new SeededRandom(seed);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  await using cluster = await new VirtualCluster({ seed, snapshotEveryBytes: 1 << 26 }).start();
  const [{ client }, reader] = [await cluster.connect(), await cluster.connect()];
  const ledger = new Ledger();
  const { heard } = await cluster.run(ledger.subscribe(reader.client, "a"));
  const channels = createChannels(client);
  const writes = [0, 1, 2].map((message) => channels.toWrite("a", message));
  const sent = ["first"];
  await cluster.run(channels.publish("a", "first"));
  for (let round = 0; round < 3; round++) {
    await cluster.clock.advance(3000);
    reader.cut(round === seed % 3 || pick([true, false]));
    for (let count = pick([2, 5]); count > 0; count--) {
      const write = pick(writes);
      sent.push(writes.indexOf(write));
      await cluster.run(pick([() => client.put(write), () => client.transact({ writes: [write] })])());
    }
    // These push the messages out of the history, so the subscriber needs a snapshot.
    const filler = { key: "other", value: new Uint8Array(MAX_HISTORY_BYTES / 64) };
    if (round === seed % 3) await cluster.run(Promise.all(Array.from({ length: 70 }, () => client.put(filler))));
    reader.cut(false);
  }
  await cluster.clock.advance(5000);
  assert.deepEqual(
    heard.map(({ message }) => message),
    sent,
  );
  return { replayed: ledger.replayed };
}

/** Traffic never pauses, and the live messages outgrow the history. Each link is slow, but faster than the traffic. */
export async function runHeavySeed(seed: number) {
  const random = new SeededRandom(seed);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  const options = { seed, nodes: seed % 4 ? 1 : 3, maxStateBytes: 1 << 28, snapshotEveryBytes: 1 << 26 };
  await using cluster = await new VirtualCluster(options).start();
  const ledger = new Ledger();
  const { publish } = ledger.publisher((await cluster.connect()).client);
  // A message fills a page, so a subscriber reads one in each round trip.
  const everyMs = pick([40, 60, 100]);
  const readers = [];
  for (const speed of [pick([1.2, 1.5]), pick([2, 3, 10])]) {
    const reader = { ...(await cluster.connect()), usualMs: Math.floor(everyMs / speed) - 1 };
    reader.delay(reader.usualMs);
    readers.push(reader);
    await cluster.run(ledger.subscribe(reader.client, pick(["a", { prefix: "" }])));
  }

  const pending = [];
  const send = () => {
    pending.push(publish("a", 10_000));
    next = cluster.clock.at(cluster.clock.now() + everyMs, send);
  };
  let next = cluster.clock.at(0, send);
  const faults = [
    ({ cut }) => cut(true),
    ({ delay }) => delay(pick([10 * everyMs, 10_000])),
    async () => {
      await cluster.end("kill", [await cluster.primary()]);
      await cluster.start();
    },
  ];
  await cluster.clock.advance(pick([5000, 30_000]));
  for (let round = pick([1, 2]); round > 0; round--) {
    for (const reader of readers) await pick(faults)(reader);
    await cluster.clock.advance(pick([4000, 15_000, 35_000]));
    for (const { cut } of readers) cut(false);
    for (const { delay, usualMs } of readers) delay(usualMs);
    await cluster.clock.advance(pick([1000, 10_000]));
  }

  // A subscriber may spend a message's lifetime on snapshots, and then has to work off up to a whole history.
  const isCurrent = ({ heard }) => idOf(heard.at(-1).message) >= ledger.sent.length - 1000 / everyMs;
  for (let waitedMs = 0; !ledger.subscribers.every(isCurrent); waitedMs += 1000) {
    assert.ok(waitedMs < 120_000, "a subscriber that can keep up hears no new messages");
    await cluster.clock.advance(1000);
  }
  const gaps = () => ledger.subscribers.map(({ sentAtGap }) => sentAtGap);
  const earlier = gaps();
  await cluster.clock.advance(5000);
  next.cancel();
  await cluster.run(Promise.all(pending));
  await cluster.clock.advance(2000);
  assert.deepEqual(gaps(), earlier, "a subscriber has a gap without a fault");
  return { missed: ledger.check(), replayed: ledger.replayed };
}
