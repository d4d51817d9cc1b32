import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type { CoreOptions } from "../../../src/kernel/protocol/options.ts";
import { suspectsText } from "../../../src/kernel/protocol/results.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { CoreCluster } from "./core-cluster.ts";
import { answer, answers, open, pathCount } from "./kit.ts";

const IDS = ["a", "b", "c"];
const COUNT = encodeCall("stock", "count", undefined);

/** How a build of the machine behaves. The default is the build that the cluster starts with. */
interface Build {
  factor: number;
  /** Changes the state without showing in a reply. */
  hidden: number;
  /** How many items its snapshot yields at a time. */
  batch: number;
}

const ORIGINAL: Build = { factor: 1, hidden: 0, batch: 1 };

function stock(build: Build) {
  return defineMachine({
    name: "stock",
    version: 1,
    // Without a calendar, the log has only the entries that the tests count.
    checks: { clock: false },
    init: () => ({ n: 0, notes: [] as number[] }),
    commands: {
      add: command(v.number(), (state, by) => {
        state.notes.push(by + build.hidden);
        state.n += build.factor * by;
        return state.n;
      }),
      peek: command(v.number(), () => 0),
    },
    queries: { count: query(v.undefined(), (state) => state.n) },
    *snapshot({ n, notes }) {
      const items = [n, ...notes];
      for (let at = 0; at < items.length; at += build.batch) yield items.slice(at, at + build.batch);
    },
    restore: () => {
      const items: number[] = [];
      return {
        chunk: (some) => void items.push(...(some as number[])),
        finish: () => ({ n: items[0] as number, notes: items.slice(1) }),
      };
    },
  });
}

function cluster(options: Partial<CoreOptions> = {}) {
  const builds = new Map<string, Build>();
  const starting = [...IDS];
  const machine = () => {
    const id = starting.shift() as string;
    const build = builds.get(id) ?? { ...ORIGINAL };
    builds.set(id, build);
    return replicated(withSystem(stock(build)));
  };
  const world = new CoreCluster(IDS, options, undefined, {}, machine);
  const primary = () => IDS.find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
  const serves = () => world.until("a primary serves", () => primary() !== undefined, 5000);
  serves();
  world.run(100);
  const session = open(world, "a", 600_000);
  let number = 0;
  const start = (id: string, build: Partial<Build> = {}) => {
    builds.set(id, { ...ORIGINAL, ...build });
    starting.push(id);
    world.restart(id);
  };
  return {
    world,
    primary,
    serves,
    start,
    build: (id: string) => builds.get(id) as Build,
    /** Sends the commands at once, so that no heartbeat comes between them. */
    burst(names: readonly string[]) {
      for (const name of names) {
        const body = encodeCall("stock", name, 1);
        world.client("a", { type: "request", session, number: ++number, acknowledgedThrough: 0, skip: false, body });
      }
    },
    add(by: number, waitMs = 15) {
      const id = primary() as string;
      const body = encodeCall("stock", "add", by);
      world.client(id, {
        type: "request",
        session,
        number: ++number,
        acknowledgedThrough: number - 1,
        skip: false,
        body,
      });
      world.run(waitMs);
      const reply = answer(world, id, "reply");
      assert.is(reply.number, number);
      return valueIn(reply.body);
    },
    restartAll(edits: Record<string, Partial<Build>>) {
      for (const id of IDS) world.kill(id);
      for (const id of IDS) start(id, edits[id]);
    },
    counts: () => IDS.map((id) => valueIn(world.node(id).core.state.query(COUNT))),
    status: (id: string) => world.node(id).core.status(),
    readLocally: (id: string) => world.client(id, { type: "query", xid: 9, consistency: "local", body: COUNT }),
  };
}

function valueIn(body: Uint8Array): unknown {
  const reply = decodeReply(body);
  return reply.type === "ok" ? reply.value : reply;
}

const EDITED = { factor: 2 };
const ALL_EDITED = { a: EDITED, b: EDITED, c: EDITED };

test("both backups diverge: the cluster keeps serving in the same view, and they are repaired", () => {
  const { world, build, add, counts, status } = cluster();
  build("b").factor = build("c").factor = 2;
  assert.is(add(3), 3);
  world.until("both know", () => world.node("b").core.isDiverged && world.node("c").core.isDiverged);
  assert.is(add(0), 3);
  world.run(500);
  assert.equal(counts(), [3, 3, 3]);
  assert.equal(status("b").divergence, {
    seqno: 3,
    runtime: "test",
    expectedRuntime: "test",
    repaired: true,
    count: 1,
    suspects: ["stock.add"],
    firstSeqno: 3,
  });
  assert.equal([status("a").divergence, status("a").vid, status("b").trouble], [undefined, 1, ""]);
});

test("a diverged backup names the command at fault among others, before and after its repair", () => {
  for (const position of [0, 1, 7]) {
    const { world, build, burst, status } = cluster();
    world.drop = (_from, _to, { type }) => type === "snapshotChunk";
    build("c").factor = 2;
    burst(Array.from({ length: 8 }, (_, at) => (at === position ? "add" : "peek")));
    world.run(300);
    const sentence = `The first difference is in stock.add, at log index ${position + 3}.`;
    assert.match(status("c").trouble, sentence);
    world.drop = () => false;
    world.until("c is repaired", () => !world.node("c").core.isDiverged, 5000);
    assert.match(suspectsText(status("c").divergence!), sentence);
  }
});

test("without the primary's hashes, a diverged backup names the commands since its last match", () => {
  const { world, build, burst, status } = cluster();
  world.drop = (_from, _to, { type }) => type === "results";
  burst(["peek"]);
  world.run(300);
  build("c").factor = 2;
  burst(["add", "add"]);
  world.run(300);
  assert.match(status("c").trouble, "The last commands up to that index were stock.add. ");
});

test("a diverged backup answers no local read until it is repaired", () => {
  const { world, build, add, readLocally } = cluster();
  world.drop = (_from, _to, { type }) => type === "snapshotChunk";
  build("c").factor = 2;
  add(3, 100);
  readLocally("c");
  world.run(10);
  assert.match(answer(world, "c", "declined").text, "has diverged");
  assert.is(answers(world, "c", "answer").length, 0);
  world.drop = () => false;
  world.until("c is repaired", () => !world.node("c").core.isDiverged, 5000);
  readLocally("c");
  world.run(10);
  assert.is(valueIn(answer(world, "c", "answer").body), 3);
});

test("a repair that a failover interrupts is made by the next primary", () => {
  const { world, build, add, status, counts } = cluster();
  world.drop = (from, _to, { type }) => from === "a" && type === "snapshotChunk";
  build("c").factor = 2;
  add(3, 300);
  assert.ok(world.sent.some(({ message }) => message.type === "snapshotChunk"));
  world.kill("a");
  world.until("c is repaired", () => status("c").divergence?.repaired === true, 10_000);
  assert.equal(counts(), [3, 3, 3]);
});

test("a replica that diverges while it catches up names both runtimes", () => {
  const { world, add, start, status } = cluster();
  world.kill("c");
  world.run(500);
  add(3, 300);
  // Until it is a learner it hears only heartbeats, which name no runtime.
  world.drop = (_from, _to, { type }) => type === "join";
  start("c", EDITED);
  world.run(300);
  world.drop = () => false;
  world.until("c has diverged", () => status("c").divergence !== undefined, 5000);
  assert.is(status("c").divergence?.expectedRuntime, "test");
});

test("a replica takes no snapshot before it has reached the result that another has recorded", () => {
  const { world, add, start, serves, primary, counts } = cluster({ snapshotEveryBytes: 1e6, snapshotEveryEntries: 40 });
  world.kill("c");
  world.run(500);
  for (let round = 0; round < 70; round++) add(1);
  world.run(300);
  for (const id of ["a", "b"]) world.kill(id);
  for (const id of IDS) start(id, EDITED);
  world.run(3000);
  assert.equal([world.node("c").core.isDiverged, world.node("c").disk.snapshot?.at], [true, undefined]);
  world.kill("c");
  start("c");
  serves();
  world.run(1000);
  assert.equal([primary(), counts()], ["c", [70, 70, 70]]);
});

test("a backup that cannot be repaired does not hold up commits", () => {
  const { world, build, add } = cluster({ maxPendingEntries: 10 });
  world.drop = (_from, _to, { type }) => type === "snapshotOffer";
  build("c").factor = 2;
  for (let total = 1; total <= 50; total++) assert.is(add(1), total);
  assert.equal([world.members("a"), world.node("c").core.isDiverged], ["abc", true]);
});

test("a backup that keeps diverging is repaired with back-off", () => {
  const { world, build, add, status } = cluster();
  build("c").factor = 2;
  for (let round = 0; round < 300; round++) add(1, 100);
  const repairs = pathCount(world, "c", "divergenceRepaired");
  assert.ok(repairs >= 4 && repairs <= 8, `${repairs} repairs`);
  assert.is(status("c").divergence?.count, repairs + 1);
});

test("every replay differs: nothing is served or changed, and the old program finds its data", () => {
  const { world, add, restartAll, primary, serves, status, counts, readLocally } = cluster({
    snapshotEveryBytes: 1000,
  });
  add(3, 300);
  const data = () =>
    IDS.map((id) => world.node(id).disk).map(({ entries, snapshot }) => [entries.length, snapshot?.at]);
  const before = data();
  restartAll(ALL_EDITED);
  readLocally("b");
  world.run(5000);
  const { vid, primary: leader } = status("a");
  world.run(5000);
  assert.equal([primary(), status("a").vid, data()], [undefined, vid, before]);
  assert.is(answers(world, "b", "answer").length, 0);
  assert.match(status(leader).trouble, /serves nothing.*--accept-results-through 3/);
  world.client(leader, { type: "open", xid: 1, ttlMs: 1000 });
  assert.match(answer(world, leader, "declined").text, "no member that is up has the served results");
  restartAll({});
  serves();
  assert.equal(counts(), [3, 3, 3]);
});

test("the one replica with the old program leads, whichever it is, and repairs the others", () => {
  for (const id of IDS) {
    const { world, add, restartAll, primary, serves, counts } = cluster();
    add(3, 300);
    restartAll({ ...ALL_EDITED, [id]: {} });
    serves();
    world.run(1000);
    assert.equal([primary(), counts()], [id, [3, 3, 3]]);
  }
});

test("a replica with the old program is admitted and leads, although it was no member", () => {
  const { world, add, start, primary, serves, counts } = cluster();
  world.kill("c");
  world.run(500);
  add(3, 300);
  for (const id of ["a", "b"]) world.kill(id);
  for (const id of ["a", "b"]) start(id, EDITED);
  world.run(3000);
  start("c");
  serves();
  world.run(1000);
  assert.equal([primary(), counts()], ["c", [3, 3, 3]]);
});

test("a primary without a record of its own waits for those of the members, even if messages are lost", () => {
  const { world, add, restartAll, primary, serves, counts } = cluster();
  add(3, 300);
  world.node("a").disk.result = undefined;
  world.drop = (_from, _to, { type }) => type === "results";
  restartAll({ a: EDITED });
  world.run(1000);
  assert.is(primary(), undefined);
  world.drop = () => false;
  serves();
  world.run(1000);
  assert.equal([primary(), counts()], ["b", [3, 3, 3]]);
});

test("a clean stop records the very last result", () => {
  const { world, add, restartAll, primary } = cluster();
  add(3, 8);
  for (const id of IDS) world.step(id, { type: "stop" });
  restartAll(ALL_EDITED);
  world.run(3000);
  assert.is(primary(), undefined);
});

test("a kill of all nodes just after a reply leaves that reply checked", () => {
  const { world, add, restartAll, primary } = cluster({ guardsEdits: true });
  add(3, 8);
  restartAll(ALL_EDITED);
  world.run(3000);
  assert.is(primary(), undefined);
});

for (const [what, backups, old, laterCommands, reports] of [
  ["edited code", EDITED, EDITED, 0, 1],
  ["the old code", EDITED, {}, 0, 1],
  ["the old code, after more commands than a trail holds", EDITED, {}, 4200, 1],
  ["edited code that the others lack", {}, EDITED, 0, 0],
  ["the code of the others", {}, {}, 0, 0],
])
  test(`an old primary that returns late with ${what} reports ${reports} changes of acknowledged results`, () => {
    const { world, add, start, serves, counts, status } = cluster({ guardsEdits: true });
    add(3, 8);
    for (const id of IDS) world.kill(id);
    for (const id of ["b", "c"]) start(id, backups);
    serves();
    for (let count = 0; count < laterCommands; count++) add(0, 8);
    start("a", old);
    world.run(3000);
    const found = world.node("a").happened.filter(({ text = "" }) => text.startsWith("acknowledged results have"));
    assert.is(found.length, reports);
    for (const { text } of found) assert.match(text, /in view 1, at or before log index \d+\..* machine "stock"/);
    assert.equal([counts(), status("a").trouble], [Array(3).fill(reports === 0 ? 3 : 6), ""]);
  });

test("acceptResultsThrough accepts the new results, and a later edit is noticed all the same", () => {
  const { world, add, restartAll, primary, serves, counts } = cluster({ acceptResultsThrough: 3 });
  add(3, 300);
  restartAll(ALL_EDITED);
  serves();
  world.run(500);
  assert.equal(counts(), [6, 6, 6]);
  assert.is(add(1, 300), 8);
  restartAll({});
  world.run(3000);
  assert.is(primary(), undefined);
});

test("acceptResultsThrough does not excuse a difference from an active primary", () => {
  const { world, add, start, counts } = cluster({ acceptResultsThrough: 100 });
  add(3, 300);
  world.kill("c");
  start("c", EDITED);
  world.run(2000);
  assert.equal(counts(), [3, 3, 3]);
});

test("a record of other data is ignored", () => {
  const { world, add, restartAll, serves, status } = cluster();
  add(3, 300);
  for (const { disk } of world.nodes.values()) {
    assert.ok(disk.result);
    disk.result = { ...disk.result, incarnation: "other", served: { ...disk.result.served, hash: 1 } };
  }
  restartAll({});
  serves();
  assert.is(status("a").divergence, undefined);
});

test("commits cause at most one record per heartbeat, and an idle cluster none", () => {
  const { world, add } = cluster();
  const syncs: boolean[] = [];
  world.watch = (id, _core, step) => {
    for (const effect of step()) if (id === "a" && effect.type === "recordResult") syncs.push(effect.sync);
  };
  for (let round = 0; round < 200; round++) add(1, 10);
  world.run(1500);
  const { length } = syncs;
  assert.ok(length <= 23 && syncs.filter(Boolean).length <= 4, `${syncs}`);
  assert.is(syncs.at(-1), true);
  world.run(5000);
  assert.is(syncs.length, length);
});

test("digests show a difference that no reply showed, but not one in how snapshots are cut", () => {
  const { world, build, add } = cluster();
  build("b").batch = 3;
  build("c").hidden = 1;
  for (const by of [1, 2, 3, 4]) add(by);
  const endOf = open(world, "a");
  for (const id of IDS) world.client(id, { type: "askDigest", xid: 5, endOf }, 2);
  world.client("a", { type: "end", xid: 6, session: endOf });
  add(5, 200);
  const [a, b, c] = IDS.map((id) => answer(world, id, "digest"));
  assert.equal(b, a);
  assert.equal([c?.seqno, c?.sessions], [a?.seqno, a?.sessions]);
  assert.not.equal(c?.machines, a?.machines);
  world.client("b", { type: "askDigest", xid: 7, endOf }, 2);
  world.run(50);
  assert.match(answer(world, "b", "declined").text, "has passed that log index");
});

test.run();
