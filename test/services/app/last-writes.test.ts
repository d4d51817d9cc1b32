// The law of `close`: each write that was accepted before it is stored, before the next holder gets a lock. Only a
// cluster that is gone or silent, or the end of the grace period, makes it give writes up, and then it says so. On
// virtual time.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { typedClient } from "../../../src/kernel/client/connect.ts";
import { createChannels } from "../../../src/services/channels/channels.ts";
import { commit } from "../../../src/services/commit/client.ts";
import { JobClient } from "../../../src/services/jobs/client/client.ts";
import { KV_SIGNATURE } from "../../../src/services/kv/signature.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { watch } from "../../kernel/client/scripted-cluster.ts";
import { aborted, instanceOn, muteWarnings, startStage, warnings } from "./stage.ts";

muteWarnings(test);

const SEEDS = Number(process.env.SEEDS ?? 12);
const LARGE = "x".repeat(60_000);
const times = (length: number, make: (n: number) => unknown) => Array.from({ length }, (_, n) => make(n));

const WRITES = {
  put: ({ app }, key) => app.kv.put({ key, value: "" }),
  large: ({ app }, key) => Promise.all(times(12, () => app.kv.put({ key, value: LARGE }))),
  own: ({ app }, name) => app.machines.tally.add({ name, by: 1 }),
  commit: ({ app }, key) => app.commit({ writes: [{ key, value: "" }], jobs: [{ queue: "q", data: 0 }] }),
  adds: ({ app }) => Promise.all(times(20, (n) => app.jobs.add("q", n, { key: "ordered" }))),
  parts: ({ app }) =>
    app.jobs.addMany(
      "q",
      times(12, () => ({ data: LARGE })),
    ),
  cancelAll: ({ app }) => app.jobs.cancelAll("q", "waiting"),
  schedule: ({ app }, name) => app.jobs.schedule(name, { queue: "q", everyMs: 3_600_000 }),
  deletePrefix: ({ app }) => app.kv.deletePrefix("write"),
  messages: ({ channels }) => Promise.all(times(3, () => channels.publish("news", LARGE))),
};

/** Node "a" as a node of the handle's own process. While it is blocked, it answers nothing. */
function ownNode(stage) {
  let unblocked: Promise<unknown> = Promise.resolve();
  return {
    stop: async () => {},
    isBusy: () => unblocked.then(() => false),
    block(ms: number) {
      stage.pause("a");
      unblocked = stage.sleep(ms).then(() => stage.resume("a"));
    },
  };
}

for (let seed = 1; seed <= SEEDS; seed++)
  test(`the writes of seed ${seed} are stored before the lock passes on`, async () => {
    const random = new Random(seed);
    const stage = startStage(seed);
    const node = ownNode(stage);
    const { app, signal } = instanceOn(stage, { cache: false, node });
    const other = instanceOn(stage).app;
    const writer = { app, channels: createChannels(app.kv) };
    const drainLocks = ["finish", "abort", "release"][seed % 3];
    const holder = ["request", "acquire", undefined][Math.floor(seed / 3) % 3];
    if (holder === "request") watch(app.locks.request("a", aborted));
    if (holder === "acquire") watch(app.locks.acquire("a"));
    await stage.passes(1000);
    let endsAtHandover: unknown;
    const next = holder && other.locks.request("a", () => (endsAtHandover = ends()));
    await stage.passes(100);

    const busyMs = random.fork("busy").pick([0, 0, 700, 1500, 2500]);
    if (busyMs > 0) node.block(busyMs);
    const kinds = times(random.integer(1, 6), () => random.pick(Object.keys(WRITES)));
    const outcomes = kinds.map((kind, n) => watch(WRITES[kind](writer, `write ${n}`)));
    const ends = () => outcomes.map(({ state, error }, n) => `${kinds[n]}: ${error?.message ?? state}`);
    if (random.chance(0.5)) signal();
    await stage.within("the close", Promise.all([app.close({ drainLocks }), next]), 2000 + busyMs);
    const stored = kinds.map((kind) => `${kind}: resolved`);
    assert.equal(ends(), stored);
    if (holder) assert.equal(endsAtHandover, stored);
    assert.equal(warnings, []);
  });

const CLIENTS = {
  handle(stage) {
    const { app } = instanceOn(stage);
    return { close: app.close, write: () => app.jobs.add("q", LARGE) };
  },
  jobs(stage) {
    const jobs = new JobClient(stage.visitor().core, commit);
    return { close: (options) => jobs.close(options), write: () => jobs.add("q", LARGE) };
  },
  kv(stage) {
    const store = typedClient(stage.visitor().core, KV_SIGNATURE);
    const channels = createChannels(store);
    return { close: () => store.close(), write: () => channels.publish("news", LARGE) };
  },
};

/** Closes a client that has a session and `count` writes in progress. */
async function closed(name: string, count: number, fault = (_stage) => {}, options = undefined) {
  const stage = startStage();
  const { write, close } = CLIENTS[name](stage);
  await stage.within("a session", write());
  await stage.passes(100);
  fault(stage);
  await stage.passes(100);
  const outcomes = times(count, () => watch(write()));
  const began = stage.world.now;
  await stage.within("the close", close(options), 20_000);
  const ms = stage.world.now - began;
  await stage.passes(10);
  return { ms, ends: [...new Set(outcomes.map(({ state, code }) => code ?? state))] };
}

for (const name of Object.keys(CLIENTS)) {
  test(`${name}: close sends a burst`, async () => {
    assert.equal((await closed(name, 12)).ends, ["resolved"]);
    assert.equal(warnings, []);
  });

  for (const fault of ["kill", "pause"])
    test(`${name}: after a ${fault} of the node, writes are reported, and do not prolong close`, async () => {
      const idle = await closed(name, 0, (stage) => stage[fault]("a"));
      assert.equal(warnings, []);
      const { ms, ends } = await closed(name, 3, (stage) => stage[fault]("a"));
      assert.equal(ends, ["Closed"]);
      assert.ok(ms < idle.ms + 100, `${ms} ms against ${idle.ms}`);
      assert.is(warnings.length, 1);
      assert.match(warnings[0], "close has given up 3 writes");
    });

  test(`${name}: writes are sent if a node answers while close dials to end the session`, async () => {
    const restart = (stage) => {
      stage.kill("a");
      void stage.sleep(200).then(() => stage.restart("a"));
    };
    assert.equal((await closed(name, 3, restart)).ends, ["resolved"]);
    assert.equal(warnings, []);
  });

  test(`${name}: writes are sent although the first dial is slow`, async () => {
    const stage = startStage();
    await stage.passes(1000);
    stage.pause("a");
    const { write, close } = CLIENTS[name](stage);
    const outcome = watch(write());
    void stage.sleep(700).then(() => stage.resume("a"));
    await stage.within("the close", close());
    assert.equal([outcome.state, warnings], ["resolved", []]);
  });

  test(`${name}: a loop of writes does not prolong close`, async () => {
    const stage = startStage();
    const { write, close } = CLIENTS[name](stage);
    await stage.within("a session", write());
    const loop = watch(
      (async () => {
        for (;;) await write();
      })(),
    );
    await stage.within("the close", close(), 500);
    await stage.until("the end of the loop", () => loop.code === "Closed");
    assert.equal(warnings, []);
  });
}

for (const name of ["handle", "jobs"])
  test(`${name}: the grace period limits the wait for writes`, async () => {
    const slow = ({ cluster: { network } }) => network.setUsual({ ...network.usual, rate: 2000 });
    const { ms, ends } = await closed(name, 40, slow, { graceMs: 700 });
    assert.equal(ends, ["resolved", "Closed"]);
    assert.ok(ms >= 700 && ms < 1800, `${ms} ms`);
    assert.match(warnings[0], "the grace period is over");
  });

for (const [what, fault, isBusy, from, to] of [
  ["blocked for good", (_, node) => node.block(60_000), undefined, 3000, 4200],
  ["busy for good", (stage) => stage.pause("a"), true, 3000, 4200],
  ["idle, and gets no write through", (stage) => stage.pause("a"), false, 1000, 1200],
] as const)
  test(`close gives up after ${from} ms if its own node is ${what}`, async () => {
    const stage = startStage();
    const node = { ...ownNode(stage), ...(isBusy !== undefined && { isBusy: async () => isBusy }) };
    const { app } = instanceOn(stage, { node });
    await stage.within("a session", WRITES.put({ app }, "k"));
    fault(stage, node);
    const [outcome, began] = [watch(WRITES.put({ app }, "k")), stage.world.now];
    await stage.within("the close", app.close({ graceMs: 3000 }), to);
    const ms = stage.world.now - began;
    assert.ok(ms >= from && ms < to, `${ms} ms`);
    assert.equal([outcome.code, warnings.length], ["Closed", 1]);
  });

test("writes are sent although the handle's own node is too busy to answer its first dials", async () => {
  const stage = startStage();
  const node = ownNode(stage);
  await stage.passes(1000);
  node.block(6000);
  const { app } = instanceOn(stage, { node });
  await stage.passes(3000);
  const outcome = watch(WRITES.put({ app }, "k"));
  await stage.within("the close", app.close(), 8000);
  assert.equal([outcome.state, warnings], ["resolved", []]);
});

test("close waits for no read, and for no result of a job", async () => {
  const stage = startStage();
  const { app } = instanceOn(stage);
  await stage.passes(1000);
  stage.pause("a");
  const reads = [app.kv.get("k"), app.jobs.counts("q"), app.jobs.result("q", "1")].map(watch);
  await stage.within("the close", app.close(), 100);
  await stage.until("the rejections", () => reads.every(({ code }) => code === "Closed"));
  assert.equal(warnings, []);
});

test("a handle announces its stop from the signal until its session ends, even if it has only read", async () => {
  const stage = startStage();
  const [{ app, signal }, other] = [instanceOn(stage), instanceOn(stage).app];
  const holders = async () => {
    await stage.passes(200);
    return (await stage.within("the query", other.locks.query({ names: ["~viewstamp/draining"] }))).held.length;
  };
  await stage.within("a read", app.kv.get("k"));
  assert.is(await holders(), 0);
  signal();
  assert.is(await holders(), 1);
  watch(app.locks.request("a", (lock) => aborted(lock).then(() => stage.sleep(1000))));
  await stage.passes(100);
  const closing = app.close();
  assert.is(await holders(), 1);
  await stage.within("the close", closing);
  assert.is(await holders(), 0);
});

test.run();
