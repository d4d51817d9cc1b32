// The limits that keep one client from taking the cluster down, and what a node reports of them.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { withAccount } from "../../../src/kernel/machine/contracts/account.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { Table } from "../../../src/kernel/machine/tables/table.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type { CoreOptions } from "../../../src/kernel/protocol/options.ts";
import { StateMeter } from "../../../src/kernel/rsm/state/state-meter.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { CoreCluster } from "./core-cluster.ts";
import { answer, answers, loseNode, open } from "./kit.ts";

const QUOTA = 1_000_000;
const fail = () => {
  throw new RangeError("planted");
};

const own = defineMachine({
  name: "own",
  version: 1,
  init: () => ({ items: [] as unknown[] }),
  commands: {
    allocate: command(v.number(), (state, size) => void state.items.push(new Uint8Array(size))),
    keep: command(v.unknown(), (state, item) => void state.items.push(item)),
    echo: command(v.number(), (_, size) => new Uint8Array(size)),
    fail: command(v.undefined(), fail),
  },
  queries: { failing: query(v.undefined(), fail) },
  gauges: (state) => [{ name: "items", value: state.items.length }],
});

function start(options: Partial<CoreOptions> = { maxStateBytes: QUOTA }) {
  const world = new CoreCluster(["a", "b", "c"], options, undefined, {}, () => replicated([kv, locks, own]));
  world.until("a is active", () => world.node("a").core.acceptsRequests);
  return world;
}

const gauge = (world: CoreCluster, id: string, name: string) =>
  world
    .node(id)
    .core.status()
    .gauges?.find((one) => one.name === name);

/** A session that retries what may be retried, and skips a number that was refused for good. */
function sessionAt(world: CoreCluster, id: string) {
  const session = open(world, id, 600_000);
  let last = 0;
  const send = (number: number, call: string, input: unknown, acknowledgedThrough = number - 1) => {
    const [machine = "", name = ""] = call.split(".");
    const body = encodeCall(machine, name, input);
    world.client(id, { type: "request", session, number, acknowledgedThrough, skip: call === "skip", body });
  };
  const once = (...args: Parameters<typeof send>) => {
    world.node(id).answers.length = 0;
    send(...args);
    world.run(10);
    return answers(world, id, "reply").length > 0 ? "ok" : answer(world, id, "requestRefused").code;
  };
  const call = (name: string, input: unknown) => {
    let outcome = once(++last, name, input);
    for (let tries = 0; outcome === "OVERLOADED" && tries < 20; tries++) outcome = once(last, name, input);
    if (outcome === "QUOTA_EXCEEDED") assert.is(once(last, "skip", undefined), "ok");
    return outcome;
  };
  /** Returns how many calls succeeded before the quota refused one. */
  const fill = (name: string, input: (index: number) => unknown) => {
    for (let done = 0; done < 500; done++) {
      const outcome = call(name, input(done));
      if (outcome === "ok") continue;
      assert.is(outcome, "QUOTA_EXCEEDED");
      return done;
    }
    throw new Error("the quota was never reached");
  };
  return { send, once, call, fill };
}

const put = (index: number) => ({ key: `k${index}`, value: new Uint8Array(100_000) });

test("puts are refused at the quota, deletes go on, and a delete ends the refusal", () => {
  const world = start();
  const client = sessionAt(world, "a");
  assert.is(client.fill("kv.put", put), 10);
  assert.ok(gauge(world, "a", "state_bytes")!.value >= QUOTA);
  assert.is(client.call("kv.delete", "k0"), "ok");
  assert.is(client.call("kv.put", put(0)), "ok");
  assert.is(client.call("kv.put", put(20)), "QUOTA_EXCEEDED");
});

/** Takes cached shared locks, and returns for each a function that makes the input of its `settle`. */
function cacheLocks(world: CoreCluster, client: ReturnType<typeof sessionAt>, count: number) {
  let xid = count;
  return Array.from({ length: count }, (_, index) => {
    const request = { name: `lock${index}`, xid: index + 1 };
    client.call("locks.acquire", { ...request, mode: "shared", owner: "", how: "wait", keep: true, ageMs: 0 });
    const { token } = decodeReply(answer(world, "a", "reply").body).value;
    const use = () => ({ xid: ++xid, token, mode: "shared", ageMs: 0 });
    return (uses: number) => ({ ...request, token, uses: Array.from({ length: uses }, use) });
  });
}

test("settle cannot take a session past its limit of locks, even in a pipeline", () => {
  const world = start({ maxStateBytes: 1000 * QUOTA });
  const client = sessionAt(world, "a");
  const inputs = cacheLocks(world, client, 8).map((settlement) => settlement(4000));
  for (let round = 0; round < 10; round++) {
    for (const [index, input] of inputs.entries()) client.send(9 + index, "locks.settle", input, 8);
    world.run(10);
  }
  const numbers = (list: { number: number }[]) => [...new Set(list.map(({ number }) => number))].filter((n) => n > 8);
  assert.equal(numbers(answers(world, "a", "reply")), [9, 10, 11, 12]);
  assert.equal(numbers(answers(world, "a", "requestRefused").filter(({ code }) => code === "QUOTA_EXCEEDED")), [13]);
});

test("at the quota settle goes on within a reserve, and a refused lock can still be cancelled", () => {
  const world = start();
  const client = sessionAt(world, "a");
  const [small, large, refused, single] = cacheLocks(world, client, 4);
  client.fill("kv.put", put);
  assert.is(client.call("locks.settle", small(3)), "ok");
  assert.is(client.call("locks.settle", large(1000)), "ok");
  assert.is(client.call("locks.settle", refused(2)), "QUOTA_EXCEEDED");
  assert.is(client.call("locks.cancel", { name: "lock2", xid: 3 }), "ok");
  assert.is(client.call("locks.settle", single(1)), "ok");
});

test("a machine that overshoots the quota takes nothing from the locks, nor do runOnce claims", () => {
  const world = start();
  const client = sessionAt(world, "a");
  client.call("own.allocate", 3 * QUOTA);
  world.run(10_000);
  assert.is(client.once(2, "kv.put", put(0)), "QUOTA_EXCEEDED");
  assert.match(answer(world, "a", "requestRefused").text, "machine own takes 2.9 MiB");
  const other = sessionAt(world, "a");
  const name = (index: number) => `${index}`.padEnd(10_000, "-");
  const options = { mode: "shared", owner: "", how: "wait", keep: false, ageMs: 0 };
  assert.is(
    other.fill("locks.once", (index) => ({ key: name(index), id: "i", ttlMs: 1e6 })),
    7,
  );
  assert.is(
    other.fill("locks.acquire", (index) => ({ name: name(index), xid: index + 1, ...options })),
    5,
  );
});

test("near the quota, a lock or a write does not wait for other clients' deletes to be measured", () => {
  const world = start();
  const [filler, deleter, client] = [1, 2, 3].map(() => sessionAt(world, "a"));
  for (let index = 0; index < 9; index++) filler.call("kv.put", put(index));
  world.run(2000);
  let deletes = 0;
  const amidDeletes = (number: number, call: string, input: unknown) => {
    for (let count = 0; count < 80; count++) deleter.send(++deletes, "kv.delete", "-".repeat(4000), 0);
    client.send(number, call, input);
    world.run(20);
    return answers(world, "a", "requestRefused").map(({ text }) => text);
  };
  const lock = { name: "door", xid: 1, mode: "shared", owner: "", how: "wait", keep: false, ageMs: 0 };
  assert.equal(amidDeletes(1, "locks.acquire", lock), []);
  filler.call("own.allocate", QUOTA - gauge(world, "a", "state_bytes")!.value - 2000);
  world.run(2000);
  assert.equal(amidDeletes(2, "kv.put", { key: "k", value: "v" }), []);
});

test("a tick that throws is reported by every node, and does not fill the log", () => {
  const broken = defineMachine({
    name: "broken",
    version: 1,
    init: () => ({}),
    commands: {},
    deadline: () => 0,
    tick: fail,
  });
  const world = new CoreCluster(["a", "b", "c"], {}, undefined, {}, () => replicated(broken));
  world.until("a is active", () => world.node("a").core.acceptsRequests);
  world.run(6000);
  for (const id of ["a", "b", "c"]) {
    const { trouble, applied } = world.node(id).core.status();
    assert.match(trouble, /^tick of machine "broken" throws.*planted$/);
    assert.ok(applied >= 3 && applied <= 8, `${applied} entries`);
  }
});

test("overwrites that keep the state small are never refused", () => {
  const client = sessionAt(start(), "a");
  for (let round = 0; round < 50; round++) assert.is(client.call("kv.put", put(0)), "ok");
});

test("the quota holds for a machine that grows by much more than its input", () => {
  assert.is(
    sessionAt(start(), "a").fill("own.allocate", () => 100_000),
    10,
  );
});

test("the quota counts memory, not encoded bytes", () => {
  const done = sessionAt(start(), "a").fill("own.keep", () => Array.from({ length: 2000 }, () => ({})));
  assert.ok(done < 10, `${done}`);
});

test("requests in flight count against the quota", () => {
  const world = start();
  const client = sessionAt(world, "a");
  for (let number = 1; number <= 100; number++) client.send(number, "kv.put", put(number), 0);
  world.run(100);
  const done = answers(world, "a", "reply").length;
  assert.ok(done > 0 && done <= 10, `${done}`);
});

test("a duplicate of a refused command is refused after quota was freed", () => {
  const world = start();
  const [first, second] = [sessionAt(world, "a"), sessionAt(world, "a")];
  first.fill("kv.put", put);
  assert.is(second.once(1, "kv.put", put(30)), "QUOTA_EXCEEDED");
  first.call("kv.delete", "k0");
  world.run(100);
  assert.is(second.once(1, "kv.put", put(30)), "QUOTA_EXCEEDED");
});

test("the quota holds on a new primary and after a restart from a snapshot", () => {
  const world = start({ maxStateBytes: QUOTA, snapshotEveryBytes: 300_000 });
  sessionAt(world, "a").fill("kv.put", put);
  const primary = () => ["a", "b", "c"].find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
  world.kill("a");
  world.until("a new primary", () => primary() !== undefined, 5000);
  assert.is(sessionAt(world, primary()!).call("kv.put", put(30)), "QUOTA_EXCEEDED");
  for (const id of ["b", "c"]) world.kill(id);
  for (const id of ["a", "b", "c"]) world.restart(id);
  world.run(3000);
  assert.is(sessionAt(world, primary()!).call("kv.put", put(30)), "QUOTA_EXCEEDED");
});

test("the smallest quota applies, also while its node is down", () => {
  const world = start();
  world.step("a", { type: "inboundUp", peer: world.node("c").member, maxStateBytes: 300_000 });
  loseNode(world, "c", "a", "ab");
  assert.is(sessionAt(world, "a").fill("kv.put", put), 3);
  assert.is(gauge(world, "a", "state_bytes")?.limit, 300_000);
});

test("retained replies delay only their own session, until it acknowledges them", () => {
  const world = start({ maxRetainedReplyBytes: 300_000 });
  const [greedy, other] = [sessionAt(world, "a"), sessionAt(world, "a")];
  for (const number of [1, 2, 3]) assert.is(greedy.once(number, "own.echo", 100_000, 0), "ok");
  assert.is(greedy.once(4, "own.echo", 100_000, 0), "OVERLOADED");
  assert.is(greedy.once(1, "own.echo", 100_000, 0), "ok", "no reply is dropped");
  assert.is(greedy.once(4, "kv.delete", "k", 0), "ok");
  assert.is(other.call("own.echo", 1), "ok");
  assert.is(greedy.once(5, "own.echo", 1, 4), "ok");
  assert.ok(gauge(world, "a", "retained_reply_bytes")!.value < 1000);
});

test("a full session table refuses with the name of the limit", () => {
  const world = start({ maxSessions: 1 });
  open(world, "a");
  world.client("a", { type: "open", xid: 2, ttlMs: 1000 });
  assert.is(answer(world, "a", "declined").code, "QUOTA_EXCEEDED");
  assert.match(answer(world, "a", "declined").text, "maxSessions");
  assert.equal(gauge(world, "a", "sessions"), { name: "sessions", value: 1, limit: 1 });
});

for (const [title, bytes, options, min, max] of [
  ["a small state keeps the interval between snapshots", 0, {}, 16, 17],
  ["the interval between snapshots grows with the state", 80_000, {}, 35, 42],
  ["the interval between snapshots grows at most fourfold", 1e9, {}, 64, 65],
  ["a longer interval between snapshots stays within the log's memory", 1e9, { maxLogBytes: 30_000 }, 26, 32],
  ["an interval between snapshots that the user has set is kept", 1e9, { scalesSnapshots: false }, 16, 17],
] as const) {
  test(title, () => {
    const packed = defineMachine({
      name: "packed",
      version: 1,
      init: () => ({}),
      commands: { ignore: command(v.string(), () => {}) },
      snapshot: withAccount(() => [0].values(), { bytes: () => bytes }),
      restore: () => ({ chunk() {}, finish: () => ({}) }),
    });
    const all = { snapshotEveryEntries: 16, scalesSnapshots: true, ...options };
    const world = new CoreCluster(["a", "b", "c"], all, undefined, {}, () => replicated([packed]));
    world.until("a is active", () => world.node("a").core.acceptsRequests);
    const client = sessionAt(world, "a");
    const { log } = world.node("a").core;
    for (let round = 0; round < 140 && log.base.seqno === 0; round++) client.call("packed.ignore", "x".repeat(1000));
    assert.ok(log.base.seqno >= min && log.base.seqno <= max, `the first snapshot is at ${log.base.seqno}`);
    assert.ok(log.end <= max + 17, "the log keeps at most one further interval");
  });
}

test("deleting much of the state soon drops the log on every node, and deleting little does not", () => {
  const world = start({ snapshotEveryBytes: 1_000_000 });
  const client = sessionAt(world, "a");
  const logs = ["a", "b", "c"].map((id) => world.node(id).core.log);
  for (let index = 0; index < 30; index++) client.call("kv.put", put(index));
  const remove = (from: number, to: number) => {
    for (let index = from; index < to; index++) client.call("kv.delete", `k${index}`);
    world.run(7000);
    return logs.map(({ base, end }) => base.seqno === end);
  };
  assert.equal(remove(0, 8), [false, false, false]);
  assert.equal(remove(8, 20), [true, true, true]);
  assert.equal(remove(20, 21), [false, false, false]);
});

for (const when of ["the first", "a later"])
  test(`keys and tables are written up to the quota while ${when} measurement does not end`, () => {
    const rows = defineMachine({
      name: "rows",
      version: 1,
      init: () => ({ rows: new Table<number, Uint8Array>() }),
      commands: { add: command(v.number(), ({ rows }, key) => void rows.set(key, new Uint8Array(100_000))) },
    });
    const { advance } = StateMeter.prototype;
    const stall = () => void (StateMeter.prototype.advance = () => false);
    try {
      if (when === "the first") stall();
      const world = new CoreCluster(["a", "b", "c"], { maxStateBytes: QUOTA }, undefined, {}, () =>
        replicated([kv, own, rows]),
      );
      world.until("a is active", () => world.node("a").core.acceptsRequests);
      stall();
      const [user, client] = [1, 2].map(() => sessionAt(world, "a"));
      let number = 1;
      while (user.once(number, "own.keep", "x".repeat(100_000)) === "ok") number++;
      assert.match(answer(world, "a", "requestRefused").text, "is measuring");
      for (let at = 1; at < 10; at += 2) {
        assert.is(client.once(at, "kv.put", put(at)), "ok");
        assert.is(client.once(at + 1, "rows.add", at), "ok");
      }
      assert.is(client.once(11, "rows.add", 0), "QUOTA_EXCEEDED");
    } finally {
      StateMeter.prototype.advance = advance;
    }
  });

test("many small entries cause a snapshot", () => {
  const world = start({ snapshotEveryEntries: 16 });
  const client = sessionAt(world, "a");
  for (let round = 0; round < 50; round++) client.call("own.echo", 1);
  const { log } = world.node("a").core;
  assert.ok(log.end - log.base.seqno <= 34);
});

for (const consistency of ["linearizable", "local"] as const) {
  test(`a ${consistency} read does not wait behind those of another client, even with the queue full`, () => {
    const world = start({ maxPendingEntries: 100 });
    const ask = (client: number, xid: number) =>
      world.feed("a", {
        type: "client",
        client,
        message: { type: "query", xid, consistency, body: encodeCall("kv", "get", "k") },
      });
    for (let xid = 1; xid <= 100; xid++) ask(1, xid);
    ask(2, 1000);
    world.run(100);
    const order = answers(world, "a", "answer").map(({ xid }) => xid);
    assert.equal([order.length, ...order.slice(0, 3)], [101, 1, 1000, 2]);
  });

  test(`a ${consistency} listing shows only the caller's scope`, () => {
    const world = start();
    const client = sessionAt(world, "a");
    for (const key of ["mine", "theirs"]) client.call("kv.put", { key, value: "" });
    const scope = () => [{ name: "m", isPrefix: true }];
    world.client("a", { type: "query", xid: 1, consistency, body: encodeCall("kv", "list", { limit: 1 }), scope });
    world.run(50);
    const value = { entries: [{ key: "mine", value: "", version: 2 }] };
    assert.equal(decodeReply(answer(world, "a", "answer").body), { type: "ok", value });
  });
}

test("what a machine threw comes directly before its reply or answer, and is in neither", () => {
  const world = start();
  sessionAt(world, "a").call("own.fail", undefined);
  world.client("a", { type: "query", xid: 1, consistency: "local", body: encodeCall("own", "failing", undefined) });
  world.run(10);
  assert.equal(
    world.node("a").answers.map(({ type }) => type),
    ["thrown", "reply", "thrown", "answer"],
  );
  assert.equal(answer(world, "a", "thrown"), { type: "thrown", name: "RangeError", message: "planted" });
  assert.not.match(JSON.stringify(decodeReply(answer(world, "a", "reply").body)), "planted");
});

test("status has the machines' gauges, and on the primary each backup's lag", () => {
  const world = start();
  const client = sessionAt(world, "a");
  client.call("own.keep", 1);
  assert.equal(gauge(world, "a", "own.items"), { name: "own.items", value: 1 });
  world.drop = (_from, to) => to === "c";
  client.send(2, "own.keep", 2);
  world.run(20);
  assert.equal(world.node("a").core.status().lag, [
    { id: "b", entries: 0 },
    { id: "c", entries: 1 },
  ]);
  assert.is(world.node("b").core.status().lag, undefined);
});

test.run();
