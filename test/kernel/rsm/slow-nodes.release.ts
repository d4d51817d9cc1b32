// A node that stays far slower than a majority becomes a learner, and a slow primary hands over.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type { CoreOptions } from "../../../src/kernel/protocol/options.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { CoreCluster } from "./core-cluster.ts";
import { answer, open } from "./kit.ts";

const parts = { init: () => ({ n: 0 }), commands: { add: command(v.undefined(), (state) => ++state.n) }, queries: {} };
const counter = defineMachine({ name: "counter", version: 1, ...parts });
const newer = defineMachine({ name: "counter", version: 2, ...parts, previous: counter, migrate: (state) => state });
const body = encodeCall("counter", "add", undefined);

function cluster(ids = "abc", options: Partial<CoreOptions> = {}, builds = [...ids].map(() => withSystem(counter))) {
  const build = () => replicated(builds.shift() ?? withSystem(counter));
  const world = new CoreCluster([...ids], { keepsMajority: true, ...options }, undefined, {}, build);
  const syncMs: Record<string, number> = {};
  world.watch = (id, _core, step) => {
    world.writeMs = syncMs[id] ?? 2;
    step();
  };
  const primary = () => [...ids].find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
  const serves = () => world.until("a primary serves", () => primary() !== undefined, 3000);
  serves();
  world.run(200);
  const session = open(world, "a", 600_000);
  let number = 1;
  /** Writes one command after the other, 20 ms apart, and retries like a client. */
  const write = (ms: number) => {
    for (const end = world.now + ms; world.now < end; world.run(20)) {
      const id = primary();
      if (id === undefined) continue;
      if (world.node(id).core.state.sessions.get(session)?.lastNumber === number) number++;
      world.client(id, { type: "request", session, number, acknowledgedThrough: number - 1, skip: false, body });
    }
  };
  const status = () => {
    serves();
    return world.node(primary() as string).core.status();
  };
  /** The view as `3: a* b`. */
  const view = () => {
    const { vid, members, primary } = status();
    return `${vid}: ${members.map(({ id }) => (id === primary ? `${id}*` : id)).join(" ")}`;
  };
  const move = (id: string) => {
    world.client("a", { type: "change", xid: 7, action: "primary", id, url: "" });
    world.run(100);
  };
  return { world, syncMs, write, view, status, move };
}

test("a slow backup leaves within seconds, stays out while it is slow, and returns after a quiet period", () => {
  const { world, syncMs, write, view, status } = cluster();
  syncMs["c"] = 100;
  write(6000);
  assert.is(view(), "2: a* b");
  write(40_000);
  assert.is(view(), "2: a* b");
  assert.equal(status().slow, [{ id: "c", ackMs: 102, majorityMs: 4 }]);
  const warnings = world.node("a").happened.filter(({ event }) => event === "warning");
  assert.is(warnings.length, 1);
  assert.match(JSON.stringify(warnings), /node \\"c\\" is slow.*102 ms.*4 ms/);
  syncMs["c"] = 2;
  write(8000);
  assert.is(view(), "2: a* b");
  write(4000);
  assert.equal([view(), status().slow], ["3: a* b c", undefined]);
});

test("a slow primary hands over to its fastest backup, which then leaves it out", () => {
  const { syncMs, write, view, status } = cluster();
  Object.assign(syncMs, { a: 100, b: 6 });
  write(7000);
  assert.is(view(), "3: b c*");
  write(30_000);
  assert.equal([view(), status().slow?.[0]?.id], ["3: b c*", "a"]);
});

test("a slow learner returns at once when a member fails", () => {
  const { world, syncMs, write, view } = cluster();
  syncMs["c"] = 100;
  write(6000);
  world.kill("b");
  write(1500);
  assert.is(view(), "3: a* c");
});

for (const fault of ["killed", "cut off"]) {
  test(`a slow learner replaces a primary that is ${fault} in two view changes`, () => {
    const { world, syncMs, write } = cluster();
    syncMs["c"] = 100;
    write(6000);
    if (fault === "killed") world.kill("a");
    else world.drop = (from, to) => from === "a" || to === "a";
    const { core } = world.node("b");
    world.until("b serves", () => core.acceptsRequests, fault === "killed" ? 800 : 1300);
    assert.equal([core.view?.vid, world.members("b")], [4, "bc"]);
  });
}

/**
 * Gives node c syncs of 800 ms. Like the real storage, it syncs together all writes that arrived during the last sync.
 */
function stallSyncs({ world, syncMs }: ReturnType<typeof cluster>) {
  world.intercept = () => {
    syncMs["c"] = (world.node("c").writing.length === 0 ? 800 : 1600) - (world.now % 800);
    return false;
  };
}

test("a removed node that is late only while it catches up returns without a probation", () => {
  const nodes = cluster();
  const { world, syncMs, write, view } = nodes;
  stallSyncs(nodes);
  write(2000);
  assert.is(view(), "2: a* b");
  world.intercept = () => false;
  syncMs["c"] = 2;
  write(3000);
  assert.is(view(), "3: a* b c");
});

const mixedReleases = () => [2, 1, 2].map((level) => withSystem(counter, level));
for (const [when, make, pauseMs, forMs] of [
  ["under steady writes", () => cluster(), 0, 45_000],
  ["under rare writes", () => cluster(), 2200, 15_000],
  ["when slowNodeMs is 0", () => cluster("abc", { slowNodeMs: 0 }), 0, 15_000],
  ["beside an older release", () => cluster("abc", {}, mixedReleases()), 0, 15_000],
] as const) {
  test(`a node whose syncs outlast suspectMs is removed once, and returns when it recovers, ${when}`, () => {
    const nodes = make();
    const { world, syncMs, write, view } = nodes;
    stallSyncs(nodes);
    for (const end = world.now + forMs; world.now < end; world.run(pauseMs)) write(1000);
    assert.is(view(), "2: a* b");
    assert.not(
      world.sent.some(({ message }) => message.type === "level"),
      "no admission has paused the requests",
    );
    world.intercept = () => false;
    syncMs["c"] = 2;
    write(3000);
    world.run(11_000);
    assert.is(view(), "3: a* b c");
  });
}

for (const [lost, left] of [
  ["a", "b"],
  ["b", "a"],
] as const) {
  test(`a node whose syncs outlast suspectMs is reported as slow, and still replaces node ${lost}`, () => {
    const { world, syncMs, write, status } = cluster();
    syncMs["c"] = 800;
    write(10_000);
    const { slow } = status();
    world.kill(lost);
    world.until("they serve", () => world.members(left) === `${left}c` && world.node(left).core.acceptsRequests, 6000);
    assert.is(slow?.[0]?.id, "c");
  });
}

test("a slow learner returns when nothing is written, and waits twice as long after a relapse", () => {
  const { world, syncMs, write, view } = cluster();
  syncMs["c"] = 100;
  write(6000);
  world.run(13_000);
  assert.is(view(), "3: a* b c");
  write(6000);
  world.run(17_000);
  assert.is(view(), "4: a* b");
  world.run(6000);
  assert.is(view(), "5: a* b c");
});

test("two slow nodes of five leave, but never so many that no majority remains", () => {
  const { syncMs, write, view } = cluster("abcde");
  Object.assign(syncMs, { d: 100, e: 150 });
  write(8000);
  assert.match(view(), /: a\* b c$/);
  syncMs["c"] = 100;
  write(8000);
  assert.match(view(), /: a\* b c$/);
});

for (const [what, make, syncs] of [
  ["all nodes are slow", () => cluster(), { a: 100, b: 100, c: 100 }],
  ["a majority is slow", () => cluster(), { b: 100, c: 100 }],
  ["a node is slower by a factor only", () => cluster(), { c: 19 }],
  ["a node is slower by milliseconds only", () => cluster(), { a: 30, b: 30, c: 90 }],
  ["slowNodeMs is 0", () => cluster("abc", { slowNodeMs: 0 }), { c: 100 }],
  ["every copy is needed", () => cluster("abc", { minCopies: 3 }), { c: 100 }],
  [
    "one member runs an older release",
    () =>
      cluster(
        "abc",
        {},
        [2, 2, 1].map((level) => withSystem(counter, level)),
      ),
    { c: 100 },
  ],
  [
    "one member lacks a newer machine version",
    () =>
      cluster(
        "abc",
        {},
        [newer, newer, counter].map((one) => withSystem(one)),
      ),
    { c: 100 },
  ],
] as const) {
  test(`nothing changes when ${what}`, () => {
    const { syncMs, write, view } = make();
    Object.assign(syncMs, syncs);
    write(12_000);
    assert.is(view(), "1: a* b c");
  });
}

test("short bursts of slowness change nothing", () => {
  const { syncMs, write, view } = cluster();
  for (let burst = 0; burst < 4; burst++) {
    syncMs["c"] = 100;
    write(2000);
    syncMs["c"] = 2;
    write(4000);
  }
  assert.is(view(), "1: a* b c");
});

test("a backup may be slow for as long as a snapshot takes", () => {
  const { world, syncMs, write, view } = cluster("abc", { snapshotEveryEntries: 16 });
  world.saveMs = 6000;
  write(7000);
  syncMs["c"] = 100;
  write(7000);
  assert.is(view(), "1: a* b c");
});

test("an operator moves the primary, and all nodes stay members", () => {
  const { world, write, view, move } = cluster();
  write(200);
  move("a");
  assert.is(view(), "1: a* b c");
  move("c");
  assert.equal([view(), answer(world, "a", "changed").vid], ["2: a b c*", 2]);
});

test("after a move, the new primary admits a slow learner once and then keeps it out", () => {
  const { syncMs, write, view, move } = cluster();
  syncMs["c"] = 100;
  write(6000);
  move("b");
  write(8000);
  assert.is(view(), "5: a b*");
  write(30_000);
  assert.is(view(), "5: a b*");
});

test("a move to a node that is not a member is refused", () => {
  const { world, view, move } = cluster();
  world.kill("c");
  world.run(200);
  for (const id of ["c", "z"]) {
    move(id);
    assert.match(answer(world, "a", "declined").text, `${id} is not a member`);
  }
  assert.is(view(), "2: a* b");
});

for (const [ids, slow, removed, after] of [
  ["abc", { c: 40 }, "b", /: a\* c$/],
  ["abcde", { d: 40, e: 40 }, "c", /: a\* b d e$/],
] as const) {
  test(`a removal brings back the slow learners that ${ids.length - 1} remaining nodes need`, () => {
    const { world, syncMs, write, view } = cluster(ids);
    Object.assign(syncMs, slow);
    write(8000);
    assert.is(world.members("a"), ids.slice(0, -Object.keys(slow).length));
    for (let attempt = 0; attempt < 4; attempt++) {
      world.client("a", { type: "change", xid: 7, action: "remove", id: removed, url: "" });
      write(500);
    }
    assert.is(answer(world, "a", "declined").code, "BUSY");
    assert.match(view(), after);
  });
}

test("a removal that needs a node which is down is refused", () => {
  const { world, write, view } = cluster();
  world.kill("c");
  write(1000);
  world.client("a", { type: "change", xid: 7, action: "remove", id: "b", url: "" });
  assert.equal([answer(world, "a", "declined").code, view()], ["INVALID", "2: a* b"]);
});

test("five nodes that stall in turn keep three members, and survive the loss of two of them", () => {
  const { world, write, view } = cluster("abcde");
  for (let round = 0; round < 15; round++) {
    const victim = [..."cde"].find((id) => world.members("a").includes(id));
    world.drop = (from, to) => from === victim || to === victim;
    write(700);
    world.drop = () => false;
    write(300);
    assert.ok(world.members("a").length >= 3, world.members("a"));
  }
  world.kill("a");
  world.kill("b");
  write(3000);
  assert.match(view().replace("*", ""), /: c d e$/);
});

test.run();
