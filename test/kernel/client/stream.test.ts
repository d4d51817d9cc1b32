// The limits of a client's stream: slow queries, large results, slow readers, outages, refusals and older primaries.
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import * as v from "valibot";
import {
  command,
  connect,
  defineMachine,
  issueCredential,
  MachineError,
  query,
  startCluster,
  Table,
} from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { storesOf } from "../../../src/kernel/client/store.ts";
import { encodeReply } from "../../../src/kernel/protocol/calls.ts";
import { decodeHelloReply, encodeHelloReply } from "../../../src/kernel/protocol/codec/hello-codec.ts";
import { decodeServerFrame } from "../../../src/kernel/protocol/codec/wire.ts";
import { MAX_PAGE_ENTRIES } from "../../../src/services/kv/pages.ts";
import { block, sleep, test, until } from "../../harness/virtual-time.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const countOf = ({ counts }) => counts.get("n") ?? 0;
const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ counts: new Table() }),
  commands: {
    add: command(v.optional(v.string()), (state, key = "n") => {
      if (key === "bad") throw new MachineError("NO");
      state.counts.set(key, (state.counts.get(key) ?? 0) + 1);
      return countOf(state);
    }),
  },
  queries: {
    count: query(v.any(), countOf),
    slow: query(v.tuple([v.number(), v.number()]), (state, [ms]) => {
      block(ms);
      return countOf(state);
    }),
    large: query(v.tuple([v.number(), v.number()]), (state, [bytes]) => [countOf(state), "x".repeat(bytes)]),
  },
});

const secret = "0123456789abcdef".repeat(4);
const codeOf = (promise) => promise.then(String, ({ code }) => code);
const plusOne = (store) => ({ optimistic: (update) => update(store, (old) => old + 1) });
const range = (length) => Array.from({ length }, (_, at) => at);

/** Subscribes, and returns the counts and the liveness of all the stores at each call of a listener. */
function listen(stores) {
  const looks = [];
  const look = () => {
    const all = stores.map((store) => store.getSnapshot());
    looks.push({ counts: all.map(({ value }) => value?.[0] ?? value), isLive: all.every(({ isLive }) => isLive) });
  };
  for (const [at, store] of stores.entries()) store.subscribe(at < 8 ? look : () => {});
  return looks;
}

/** Keeps three commands in flight for a time, and returns how long each took. */
async function writeFor(writer, ms) {
  const [end, delays] = [performance.now() + ms, []];
  const write = async (startMs) => {
    await sleep(startMs);
    for (let began = performance.now(); began < end; began = performance.now()) {
      await writer.add();
      delays.push(performance.now() - began);
    }
  };
  await Promise.all([0, 7, 13].map(write));
  return delays;
}

/** A client whose incoming frames the test counts, may hold back, and may strip of the primary's streams. */
async function tapped(cluster, tap) {
  Object.assign(tap, { bytes: 0, types: new Set(), held: undefined });
  const dial = (url, handler) => {
    let isWelcomed = false;
    const received = (frame) => {
      if (!isWelcomed) {
        isWelcomed = true;
        const { hasStreams: _, ...older } = decodeHelloReply(frame);
        return handler.received(tap.isOld ? encodeHelloReply(older) : frame);
      }
      tap.bytes += frame.length;
      for (const { type } of decodeServerFrame(frame)) tap.types.add(type);
      if (tap.held === undefined) handler.received(frame);
      else tap.held.push(() => handler.received(frame));
    };
    return cluster.transport.dial(url, { ...handler, received });
  };
  return await connect({
    cluster: cluster.urls,
    machine: counter,
    transport: { dial },
    onTrouble() {},
    ...tap.options,
  });
}

for (const [ms, isWhole] of [
  [20, true],
  [60, false],
])
  test(`under continuous writes, four queries of ${ms} ms advance, and are live only when they agree`, async () => {
    await using cluster = await startCluster({ nodes: 1, machine: counter });
    const [page, writer] = [await cluster.connect(), await cluster.connect()];
    const stores = range(4).map((at) => page.slow.store([ms, at]));
    const looks = listen(stores);
    await stores[0].sync();
    looks.length = 0;
    const delays = await writeFor(writer, 4000);
    assert.ok(new Set(looks.map(({ counts }) => counts[0])).size >= 4, "the stores advance");
    assert.is(
      looks.every(({ isLive }) => isLive),
      isWhole,
    );
    assert.ok(looks.every(({ isLive, counts }) => !isLive || new Set(counts).size === 1));
    assert.ok(Math.max(...delays) < 4 * 60 + 100, `a command took ${Math.max(...delays)} ms`);
    await stores[0].sync();
    for (const store of stores)
      assert.equal(store.getSnapshot(), { value: delays.length, error: undefined, isLive: true });
  });

test("stores that are too slow to agree show each own command once", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const page = await cluster.connect();
  const stores = range(4).map((at) => page.slow.store([60, at]));
  const looks = listen(stores);
  await stores[0].sync();
  let made = 0;
  for (const store of stores) store.subscribe(({ value }) => looks.push({ isLive: true, isRight: value === made }));
  const optimistic = (update) => {
    made++;
    for (const store of stores) update(store, (old) => old + 1);
  };
  const calls = [];
  while (made < 40) calls.push(page.add("n", { optimistic }), await sleep(30));
  await Promise.all(calls);
  await stores[0].sync();
  assert.ok(looks.some(({ isLive, counts }) => !isLive && counts[0] > 0));
  assert.ok(looks.every(({ isRight }) => isRight !== false));
});

test("thousands of stores that each write changes stay at one position", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const [page, writer] = [await cluster.connect(), await cluster.connect()];
  const stores = range(5000).map((at) => page.count.store(at));
  const looks = listen(stores);
  await stores[0].sync();
  looks.length = 0;
  await writeFor(writer, 30);
  await stores[0].sync();
  assert.ok(looks.length > 0 && looks.every(({ isLive, counts }) => isLive && new Set(counts).size === 1));
});

test("an update above a cut's burst arrives in parts, and never starts over", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const tap = {};
  await using page = await tapped(cluster, tap);
  const stores = range(50).map((at) => page.large.store([200_000, at]));
  const looks = listen(stores);
  await stores[0].sync();
  assert.equal(looks.at(-1), { counts: range(50).fill(0), isLive: true });
  assert.ok(tap.bytes < 51 * 200_000 && !tap.types.has("declined"), `${tap.bytes} bytes`);
});

test("a store above the limit on subscriptions fails alone, and joins when there is capacity", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter, maxSubscriptions: 2 });
  const page = await cluster.connect();
  const [first, second, third] = range(3).map((at) => page.count.store(at));
  const stop = first.subscribe(() => {});
  const looks = listen([second, third]);
  await page.add("n", plusOne(second));
  await second.sync();
  assert.equal([looks.at(-1).counts, third.getSnapshot().error.code], [[1, undefined], "QuotaExceeded"]);
  stop();
  await until("the retry", () => looks.at(-1).isLive);
  assert.equal(looks.at(-1).counts, [1, 1]);
});

test("a store that the primary refuses for now is not live while the others go on, and then joins them", async () => {
  const world = new ScriptedCluster();
  const members = [];
  let [count, isRefusing, turn] = [0, false, 0];
  const cut = () => {
    const body = encodeReply({ type: "ok", value: count });
    const results = members
      .slice(0, isRefusing ? 1 : 2)
      .map((member) => ({ type: "streamed", xid: turn, member, number: 0, body }));
    return [...results, { type: "reached", xid: turn, number: 0, isWhole: true }];
  };
  const refusal = () => ({ type: "declined", xid: members[1], code: "OVERLOADED", outcomeUnknown: false, text: "" });
  const node = world.node("a", { welcome: { hasStreams: true } });
  node.answer = ({ type, xid }) => {
    if (type === "ping") return [{ type: "pong", xid, at: 1, unchanged: [] }];
    if (type === "subscribe" && !members.includes(xid)) members.push(xid);
    if (type !== "advance") return isRefusing ? [refusal()] : [];
    turn = xid;
    return cut();
  };
  const storeOf = storesOf(world.client(), "m", "count", { live() {} });
  const stores = [storeOf(0), storeOf(1)];
  const stateOf = () => stores.map((store) => store.getSnapshot()).map(({ value, isLive }) => [value, isLive]);
  listen(stores);
  await world.clock.advance(10);
  [count, isRefusing] = [1, true];
  node.end.send(refusal(), ...cut());
  for (const ms of [0, 5000]) {
    await world.clock.advance(ms);
    await world.settle();
    assert.equal(stateOf(), [
      [1, true],
      [0, false],
    ]);
  }
  isRefusing = false;
  await world.clock.advance(5000);
  assert.equal(stateOf(), [
    [1, true],
    [1, true],
  ]);
});

test("a reader that has stopped is sent one window, and gets the latest state when it reads again", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const tap = { options: { silenceMs: 60_000 } };
  await using page = await tapped(cluster, tap);
  const writer = await cluster.connect();
  const stores = range(2).map((at) => page.large.store([10_000, at]));
  const looks = listen(stores);
  await stores[0].sync();
  Object.assign(tap, { bytes: 0, held: [] });
  for (let count = 0; count < 100; count++) await Promise.all([writer.add(), sleep(10)]);
  assert.ok(tap.bytes > 0 && tap.bytes < 65_536 + 21_000, `${tap.bytes} bytes`);
  const { held } = tap;
  tap.held = undefined;
  for (const deliver of held) deliver();
  await until("the latest state", () => looks.at(-1).counts[0] === 100);
  assert.ok(looks.every(({ counts }) => counts[0] === counts[1]));
});

test("only an optimistic command waits for the stores, and an outage ends that wait but times a sync out", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const page = await cluster.connect({ onTrouble() {} });
  const [store, slow] = [page.count.store(), page.slow.store([300, 0])];
  listen([store, slow]);
  await store.sync();
  assert.is(await page.add("other", plusOne(store)), 0);
  assert.is(store.getSnapshot().value, 0, "a command that changes no result loses its patch too");

  const tap = {};
  await using second = await tapped(cluster, tap);
  const own = second.count.store();
  listen([own]);
  await Promise.all([own.sync(), second.openSession()]);
  const sent = second.add("other", plusOne(own));
  tap.types.clear();
  await until("the reply", () => tap.types.has("reply"));
  await cluster.kill("a");
  assert.is(await sent, 0);
  assert.is(await codeOf(own.sync({ timeoutMs: 5000 })), "Timeout");
  assert.is(await codeOf(own.sync({ signal: AbortSignal.abort({ code: "aborted" }) })), "aborted");
  const waiting = codeOf(store.sync());
  await page.close();
  assert.equal([await waiting, await codeOf(store.sync())], ["Closed", "Closed"]);
});

test("the patch of a command with an unknown outcome stays until the session is lost", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const tap = {};
  await using page = await tapped(cluster, tap);
  const store = page.count.store();
  listen([store]);
  await Promise.all([store.sync(), page.openSession()]);
  const sent = page.add("n", { ...plusOne(store), timeoutMs: 100 }).catch((error) => error);
  await cluster.kill("a");
  assert.is((await sent).outcomeUnknown, true);
  await sleep(4000);
  assert.equal(store.getSnapshot(), { value: 1, error: undefined, isLive: false });
  await until("the loss", () => page.session === undefined);
  assert.is(store.getSnapshot().value, 0);
});

test("a store without listeners keeps the patch of a command that its result lacks", async () => {
  await using app = await openTest({ machines: [counter] });
  const page = app.machines.counter;
  const store = page.count.store();
  const stop = store.subscribe(() => {});
  await store.sync();
  stop();
  await page.add("other", plusOne(store));
  assert.is(await codeOf(page.add("bad", plusOne(store))), "NO");
  assert.equal(store.getSnapshot(), { value: 1, error: undefined, isLive: false });
  listen([store]);
  await store.sync();
  assert.is(store.getSnapshot().value, 0);
});

test("a patch that changes its argument shows like any other, and leaves the result as it was", async () => {
  const resultOf = () => ({ rows: [{ id: 1 }, { id: 2 }], map: new Map([[1, { id: 1 }]]), set: new Set([1]) });
  const queries = { shapes: query(v.undefined(), resultOf) };
  await using app = await openTest({ machines: [defineMachine({ ...counter, queries })] });
  const page = app.machines.counter;
  const store = page.shapes.store();
  const shown = [];
  store.subscribe(({ value }) => shown.push(structuredClone(value)));
  await store.sync();
  const first = store.getSnapshot().value;
  for (const change of [
    ({ rows }) => rows.push({ id: 3 }),
    ({ rows }) => rows.reverse(),
    ({ rows }) => (rows[0].isDone = true),
    ({ rows }) => delete rows[1].id,
    ({ map }) => map.set(2, {}),
    ({ map }) => map.get(1).id++,
    ({ set }) => set.clear(),
  ]) {
    const patch = (old) => {
      change(old);
      return old;
    };
    shown.length = 0;
    assert.is(await codeOf(page.add("bad", { optimistic: (update) => update(store, patch) })), "NO");
    assert.ok(isDeepStrictEqual([first, shown], [resultOf(), [patch(resultOf()), resultOf()]]), String(change));
  }
});

test("a mistake in optimistic rejects the call, and changes nothing", async () => {
  await using app = await openTest({ machines: [counter] });
  await using other = await openTest({ machines: [counter] });
  const page = app.machines.counter;
  const store = page.count.store();
  listen([store]);
  await store.sync();
  const first = (mistake) => (update) => {
    update(store, () => 7);
    return mistake(update);
  };
  const mistakes = [
    7,
    first((update) => update(store, 7)),
    first((update) => update({ ...store }, () => 7)),
    first((update) => update(other.machines.counter.count.store(), () => 7)),
    first(async () => {}),
    first(() => page.count.store(1, { unknown: true })),
  ];
  for (const optimistic of mistakes) assert.is(await codeOf(page.add("n", { optimistic })), "InvalidOptions");
  assert.is(await codeOf(page.count(1, plusOne(store))), "InvalidOptions");
  await page.add("other", { optimistic: (update) => update(store, (old) => old) });
  assert.equal([store.getSnapshot().value, await page.count()], [0, 0]);
});

test("the stores of kv share the position, and show a write that waits for a prefix delete at once", async () => {
  await using app = await openTest({ machines: [counter] });
  const [list, one] = [app.kv.list.store({ prefix: "a/" }), app.kv.get.store("a/1")];
  const seen = [];
  for (const store of [list, one])
    store.subscribe(() => seen.push([list.getSnapshot().value?.entries[0]?.value, one.getSnapshot().value?.value]));
  await list.sync();
  const entry = { key: "a/1", value: "guess" };
  const optimistic = (update) => {
    update(list, () => ({ entries: [entry] }));
    update(one, () => entry);
  };
  const calls = [app.kv.deletePrefix("a/"), app.kv.put({ key: "a/1", value: "real" }, { optimistic })];
  assert.equal(seen.at(-1), ["guess", "guess"]);
  await Promise.all(calls);
  assert.equal(seen.at(-1), ["real", "real"]);
  assert.ok(seen.every(([listed, got]) => listed === got));
  await Promise.all(range(MAX_PAGE_ENTRIES).map((at) => app.kv.put({ key: `a/x${at}`, value: "" })));
  assert.equal([list.getSnapshot().value, list.getSnapshot().error.code], [undefined, "InvalidInput"]);
});

test("a timeout keeps a value; lost rights and another subject clear it, also without listeners", async () => {
  await using cluster = await startCluster({ nodes: 1, machines: [counter, kv], secret });
  const caller = { subject: "ada", rights: ["counter:read:*", "kv:read:*"] };
  const credential = () => issueCredential({ secret, ...caller, ttlMs: 4000 });
  const page = await cluster.connect({ credential, onTrouble() {} });
  const [impatient, idle, listed] = [
    page.counter.count.store(0, { timeoutMs: 1000 }),
    page.counter.count.store(1),
    page.kv.getMany.store(["k"]),
  ];
  const stop = idle.subscribe(() => {});
  listen([impatient, listed]);
  await idle.sync();
  stop();
  const stateOf = (store) => [store.getSnapshot().value, store.getSnapshot().error?.code];
  await cluster.kill("a");
  await sleep(3000);
  assert.equal(stateOf(impatient), [0, "Timeout"]);
  await cluster.restart("a");
  await until("the recovery", () => impatient.getSnapshot().isLive && listed.getSnapshot().isLive);

  caller.rights = ["counter:read:*"];
  await until("the refusal", () => listed.getSnapshot().error);
  await idle.sync();
  assert.equal(
    [stateOf(listed), stateOf(idle), impatient.getSnapshot().isLive],
    [[undefined, "Forbidden"], [0, undefined], true],
  );

  caller.subject = "bob";
  await until("the other subject", () => impatient.getSnapshot().error);
  assert.equal(stateOf(impatient), [undefined, "Unauthorized"]);
  assert.equal(listen([idle])[0].counts, [undefined]);
  caller.subject = "ada";
  await until("the return", () => impatient.getSnapshot().isLive && idle.getSnapshot().isLive);
});

test("a primary without streams serves stores one by one, and the next primary's stream takes them over", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: counter });
  const tap = { isOld: true };
  await using page = await tapped(cluster, tap);
  const writer = await cluster.connect({ onTrouble() {} });
  const stores = range(2).map((at) => page.count.store(at));
  await stores[0].sync();
  const looks = listen(stores);
  let count = 0;
  for (const isOld of [true, false, true]) {
    await cluster.kill("a");
    Object.assign(tap, { isOld, types: new Set() });
    await sleep(4000);
    await cluster.restart("a");
    await until("the stores are live", () => looks.at(-1).isLive);
    count = await writer.add();
    await stores[0].sync();
    assert.equal(looks.at(-1), { counts: [count, count], isLive: true });
    const from = looks.length;
    await Promise.all([page.add("n", plusOne(stores[0])), page.add("other", { optimistic() {} })]);
    assert.equal(looks.at(-1), { counts: [++count, count], isLive: true });
    assert.ok(looks.slice(from).every(({ counts }) => counts[0] === count));
    await page.add("other", plusOne(stores[0]));
    assert.equal(looks.at(-1).counts, [count, count]);
    await writer.add();
    await until("a change that nobody waits for", () => looks.at(-1).counts.every((one) => one === count + 1));
    assert.equal([tap.types.has("published"), tap.types.has("reached")], [isOld, !isOld]);
  }
});

test.run();
