// Live queries: on real nodes in one process, and against scripted nodes for silence and old releases.
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, startCluster } from "../../../mod.ts";
import { liveQuery } from "../../../src/kernel/client/live.ts";
import { encodeReply } from "../../../src/kernel/protocol/calls.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { within } from "../../harness/within.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

async function next(iterator) {
  return (await within("the live query yields", iterator.next())).value;
}

const codeOf = (promise) =>
  promise.then(
    () => "resolved",
    ({ code }) => code,
  );

/** `runs` counts the runs of `count` by input. With `reportsNames` the machine says which names have changed. */
function stockMachine(reportsNames = false) {
  const runs = new Map();
  const machine = defineMachine({
    name: "stock",
    version: 1,
    init: () => new Map(),
    commands: {
      add: command(v.string(), (state, sku, { viewstamp }) => {
        state.set(sku, { count: (state.get(sku)?.count ?? 0) + 1, seqno: viewstamp.seqno });
      }),
      watch: command(v.undefined(), () => "a command"),
      live: command(v.undefined(), (_state, _input, { now }) => now),
    },
    queries: {
      count: query(
        v.string(),
        (state, sku) => {
          runs.set(sku, (runs.get(sku) ?? 0) + 1);
          const count = state.get(sku)?.count ?? 0;
          if (sku === "refused" && count > 0) throw new MachineError("GONE");
          if (sku === "broken" && count > 0) throw new RangeError("a bug");
          return count;
        },
        { names: (sku) => [sku] },
      ),
      isAfter: query(v.number(), (_state, time, { now }) => now > time),
    },
    ...(reportsNames && {
      changedNames: (state, after) => [...state].filter(([, { seqno }]) => seqno > after).map(([sku]) => sku),
    }),
  });
  return { machine, runs };
}

test("a live query gives its result now, then only different ones, and skips to the latest", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: stockMachine().machine });
  const client = await cluster.connect();
  const counts = client.count.live("bolt");
  assert.is(await next(counts), 0);
  const waiting = next(counts);
  await client.add("nut");
  await client.add("bolt");
  assert.is(await waiting, 1);
  await client.add("bolt");
  await client.add("bolt");
  assert.is(await next(counts), 3);
  const afterFailover = next(counts);
  await cluster.kill((await cluster.status(cluster.ids[0])).primary);
  await client.add("bolt");
  assert.is(await afterFailover, 4);
  assert.is(await client.watch(), "a command");
});

test("equal subscriptions run once for a change, and those on other names not at all", async () => {
  const { machine, runs } = stockMachine(true);
  await using cluster = await startCluster({ nodes: 1, machine });
  const clients = await Promise.all(Array.from({ length: 20 }, () => cluster.connect()));
  const all = clients.flatMap((client) => [client.count.live("bolt"), client.count.live("nut")]);
  await Promise.all(all.map(next));
  const waiting = all.map((iterator) => iterator.next());
  await Promise.all(clients.map((client) => client.count("a read after the pulls")));
  runs.clear();
  await clients[0].add("bolt");
  const results = await within("all results", Promise.all(waiting.filter((_, index) => index % 2 === 0)));
  assert.equal(new Set(results.map(({ value }) => value)), new Set([1]));
  assert.equal([...runs], [["bolt", 1]]);
});

test("a query that reads the time changes without a log entry", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stockMachine().machine });
  const client = await cluster.connect();
  const results = client.isAfter.live((await client.live()) + 600);
  if ((await next(results)) === false) assert.is(await next(results), true);
});

test("a live query throws what the query throws, and bad input at once", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stockMachine().machine });
  const client = await cluster.connect();
  assert.throws(
    () => client.count.live(7),
    ({ code }) => code === "InvalidInput",
  );
  assert.throws(
    () => client.count.live("", { consistency: "local" }),
    ({ code }) => code === "InvalidOptions",
  );
  for (const [sku, message] of [
    ["refused", /GONE/],
    ["broken", /RangeError: a bug/],
  ]) {
    const counts = client.count.live(sku);
    await next(counts);
    const failure = next(counts).catch((error) => error.message);
    await client.add(sku);
    assert.match(await failure, message);
  }
});

test("at the limit a new subscription is refused, and running ones go on", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stockMachine().machine, maxSubscriptions: 2 });
  const client = await cluster.connect();
  const running = [client.count.live("a"), client.count.live("b")];
  await Promise.all(running.map(next));
  const waiting = running.map(next);
  await client.count("a read after the pulls");
  assert.is(await codeOf(next(client.count.live("c"))), "QuotaExceeded");
  await client.add("a");
  assert.is(await waiting[0], 1);
  await running[1].return();
  assert.is(await next(client.count.live("c")), 0);
});

test("a primary that loses its majority says so, and the live query resumes when it is back", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: stockMachine().machine });
  const client = await cluster.connect();
  const problems = [];
  let onProblem = (_count) => {};
  const reported = new Promise((resolve) => (onProblem = resolve));
  const counts = client.count.live("bolt", { onTrouble: (trouble) => onProblem(problems.push(trouble?.code)) });
  const impatient = client.count.live("bolt", { timeoutMs: 1500 });
  await Promise.all([next(counts), next(impatient)]);
  const waiting = next(counts);
  const timedOut = codeOf(next(impatient));
  const { primary } = await cluster.status(cluster.ids[0]);
  const backups = cluster.ids.filter((id) => id !== primary);
  await Promise.all(backups.map((id) => cluster.kill(id)));
  await within("the problem is reported", reported);
  assert.is(await timedOut, "Timeout");
  await Promise.all(backups.map((id) => cluster.restart(id)));
  await client.add("bolt");
  assert.is(await waiting, 1);
  assert.equal(
    problems.map((code) => code !== undefined),
    [true, false],
  );
});

/** A primary that answers first pulls and pings, and holds everything else. */
function holdingPrimary() {
  const world = new ScriptedCluster();
  const node = world.node("a");
  const state = { isSilent: false, pulls: 0, pings: 0, intervalMs: 0 };
  const body = encodeReply({ type: "ok", value: 1 });
  node.answer = ({ type, xid, known }) => {
    if (type === "subscribe" || type === "resume") state.pulls++;
    if (type === "ping") state.pings++;
    if (state.isSilent) return [];
    if (type === "ping") return [{ type: "pong", xid, at: 1, intervalMs: state.intervalMs, unchanged: [] }];
    return type === "subscribe" && known === "" ? [{ type: "published", xid, at: 1, unchangedAt: 0, body }] : [];
  };
  return { world, state, core: world.client() };
}

test("a held pull is not silence, but an unanswered heartbeat is", async () => {
  const { world, state, core } = holdingPrimary();
  const results = liveQuery(core, "m", "q", null);
  void results.next().then(() => results.next());
  await world.clock.advance(100_000);
  assert.equal([state.pulls, core.trouble], [2, undefined]);
  state.isSilent = true;
  await world.clock.advance(1700);
  assert.is(state.pulls, 3, "the pull is sent again on a new connection");
  void core.close();
  await world.clock.advance(1);
  assert.is(world.clock.timers, 0);
});

test("a primary with many subscribers spaces their heartbeats, which is not a timeout", async () => {
  const { world, state, core } = holdingPrimary();
  state.intervalMs = 2500;
  const results = liveQuery(core, "m", "q", null, { timeoutMs: 1000 });
  void results.next().then(() => results.next());
  await world.clock.advance(25_000);
  assert.equal([state.pulls, state.pings], [2, 10]);
});

/** The messages that a live query sends to a primary that answers each at once, and refuses the second `resume`. */
async function sentRequests() {
  const world = new ScriptedCluster();
  const requests = [];
  world.node("a").answer = ({ type, xid, keeps }) => {
    if (type === "ping") return [{ type: "pong", xid, at: 1, unchanged: [] }];
    const value = requests.push(keeps ? "keep" : type);
    if (type === "resume" && value === 3)
      return [{ type: "declined", xid, code: "INVALID", outcomeUnknown: false, text: "not kept" }];
    return [{ type: "published", xid, at: 1, unchangedAt: 0, body: encodeReply({ type: "ok", value }) }];
  };
  const results = liveQuery(world.client(), "m", "q", null);
  for (const pauseMs of [10, 10, 10, 2000, 10]) await Promise.all([results.next(), world.clock.advance(pauseMs)]);
  return requests;
}

test("a live query resumes its subscription while the primary keeps it", async () => {
  assert.equal(await sentRequests(), ["keep", "resume", "resume", "keep", "resume", "keep"]);
});

test("the requests of calm live queries share frames, and a command takes them along", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stockMachine().machine });
  const [reader, writer] = [await cluster.connect(), await cluster.connect()];
  await reader.add("for the session");
  const counts = { a: 0, b: 0 };
  for (const sku of ["a", "b"])
    void (async () => {
      for await (counts[sku] of reader.count.live(sku));
    })();
  for (const second of [writer, reader]) {
    await sleep(200);
    await writer.add("a");
    await sleep(3);
    await writer.add("b");
    await sleep(3);
    const before = counts.b;
    await second.add("b");
    await sleep(3);
    assert.is(counts.b, second === reader ? before + 1 : before);
    await sleep(20);
    assert.is(counts.b, before + 1);
  }
});

test.run();
