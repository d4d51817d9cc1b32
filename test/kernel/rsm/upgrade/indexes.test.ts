// The law: no step of a node indexes more than a slice of rows, and all nodes end with the same index, wherever in the
// build or the switch one of them restarts or gets a snapshot.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../../mod.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { featureLevel, SYSTEM_MACHINE, versionOf } from "../../../../src/kernel/protocol/machine-versions.ts";
import { SeededRandom } from "../../../../src/kernel/util/random.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { sample } from "../../../harness/seeds.ts";
import { tableDigests } from "../../../harness/table-digests.ts";
import { CoreCluster } from "../core-cluster.ts";
import { open, pathCount, replies } from "../kit.ts";

const ROWS = 3000;
const DAY = 24 * 3_600_000;

let calls = 0;
const byCents = (lot) => [++calls && lot.cents.valueOf()];

const v1 = defineMachine({
  name: "shop",
  version: 1,
  init: () => ({ lots: new Table() }),
  commands: {
    fill: command(v.number(), ({ lots }, count) => {
      for (let id = 0; id < count; id++) lots.set(id, { cents: (id * 7) % 100 });
    }),
    put: command(v.any(), ({ lots }, [id, cents]) => void lots.set(id, { cents })),
    trim: command(v.number(), ({ lots }, size) => {
      while (lots.size > size) lots.delete(lots.size - 1);
    }),
  },
  queries: {
    isSorted: query(v.undefined(), ({ lots }) => {
      const sorted = [...lots].sort(([, a], [, b]) => a.cents - b.cents);
      return JSON.stringify([...lots.by(byCents)]) === JSON.stringify(sorted);
    }),
  },
});
const indexed = (previous, more = {}) =>
  defineMachine({ ...previous, version: previous.version + 1, previous, indexes: { lots: { byCents } }, ...more });

function cluster(nodes: string, level = 8, options = {}) {
  const ids = [...nodes];
  const build = { machines: [v1], level, hooks: {} };
  const floorVersions = [{ name: SYSTEM_MACHINE, version: 7 }];
  const world = new CoreCluster(ids, { floorVersions, ...options }, 7, {}, () =>
    replicated(withSystem(build.machines, build.level), build.hooks),
  );
  const primary = () => ids.find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
  const settle = () =>
    world.until("all serve", () => primary() !== undefined && ids.every((id) => world.members(id) === nodes), 60_000);
  settle();
  const session = open(world, "a", 60_000);
  let number = 0;
  return {
    world,
    build,
    settle,
    stateOf: (id: string) => world.node(id).core.state,
    versions: (name = "shop") => ids.map((id) => versionOf(world.node(id).core.state.versions, name)).join(""),
    restart(...some: string[]) {
      for (const id of some) world.kill(id);
      for (const id of some) world.restart(id);
    },
    /** Sends the command again until it is answered. */
    call(name: string, input: unknown) {
      const request = { session, number: ++number, acknowledgedThrough: number - 1, skip: false };
      const isAnswered = () => {
        if (ids.some((id) => replies(world, id).at(-1)?.number === number)) return true;
        const at = primary();
        if (at !== undefined) world.client(at, { type: "request", ...request, body: encodeCall("shop", name, input) });
        return false;
      };
      world.until("the reply", isAnswered, 60_000);
    },
  };
}

for (let seed = 1; seed <= Number(process.env["VIEWSTAMP_SEEDS"] ?? sample(2, 16)); seed++)
  test(`an index is built in slices through restarts, seed ${seed}`, () => {
    const random = new SeededRandom(seed);
    const below = (limit: number) => Math.floor(random.next() * limit);
    const options = below(2) === 0 ? {} : { snapshotEveryEntries: 8 };
    const ids = seed % 4 === 0 ? ["a"] : ["a", "b", "c"];
    const { world, build, settle, stateOf, versions, restart, call } = cluster(ids.join(""), 8 + (seed % 2), options);
    call("fill", ROWS);
    world.sliceMs = 10;
    // Without a snapshot after the switch, a restart replays it.
    if (below(3) === 0) world.saveMs = 1e9;
    let mostCalls = 0;
    world.watch = (_id, _core, step) => {
      calls = 0;
      step();
      mostCalls = Math.max(mostCalls, calls);
    };
    const migrate = (state) => void state.lots.set(-1, { cents: 50 }) ?? state;
    build.machines = [indexed(v1, below(2) === 0 ? {} : { migrate })];
    restart(...ids);
    for (let round = 0, disturbances = 6; disturbances > 0 || versions().includes("1"); round++) {
      assert.ok(round < 2000, "the cluster switches");
      call("put", [below(ROWS + 50), below(100)]);
      world.run(below(30));
      if (disturbances === 0 || below(8) > 0) continue;
      disturbances--;
      restart(ids[below(ids.length)]);
    }
    restart(ids.at(-1));
    settle();
    call("put", [1, 1]);
    world.until("all have executed it", () => new Set(ids.map((id) => stateOf(id).appliedSeqno)).size === 1, 5000);
    assert.ok(mostCalls > 0 && mostCalls < ROWS / 4, `a step indexed ${mostCalls} rows`);
    for (const id of ids) {
      assert.equal(decodeReply(stateOf(id).query(encodeCall("shop", "isSorted", undefined))).value, true);
      assert.equal([stateOf(id).hash, world.node(id).core.status().divergence], [stateOf("a").hash, undefined]);
    }
  });

test("a node that gets a snapshot during its build ends with the same index", () => {
  const { world, build, settle, stateOf, versions, restart, call } = cluster("abc", 8, { snapshotEveryEntries: 4 });
  call("fill", ROWS);
  for (let id = 0; id < 8; id++) call("put", [id, 1]);
  world.kill("c");
  build.machines = [indexed(v1)];
  restart("a", "b");
  world.until("the switch", () => versions() === "221", 20_000);
  for (let id = 0; id < 12; id++) call("put", [id, 2]);
  world.run(1000);
  // Its data is of version 1, and the primary's log begins after the switch.
  restart("a", "b");
  world.sliceMs = 50;
  world.restart("c");
  settle();
  world.until("c has switched", () => versions() === "222", 20_000);
  assert.is(pathCount(world, "c", "snapshotInstalled"), 1);
  assert.equal(tableDigests(stateOf("c").machine), tableDigests(stateOf("a").machine));
});

test("a row that the index refuses keeps the old version running, until it is fixed", () => {
  const { world, build, settle, versions, restart, call } = cluster("abc");
  call("put", [1, undefined]);
  build.machines = [indexed(v1)];
  restart("a", "b", "c");
  settle();
  world.run(3000);
  call("put", [1, 5]);
  assert.is(versions(), "111");
  assert.match([..."abc"].map((id) => world.node(id).core.status().trouble).join(), /an index fails/);
  restart("a", "b", "c");
  world.until("the switch", () => versions() === "222", 20_000);
});

for (const nodes of ["a", "abc"])
  test(`${nodes}: a switch that the quota refuses is tried again when the state has shrunk`, () => {
    const { world, build, settle, stateOf, versions, restart, call } = cluster(nodes, 9);
    call("fill", ROWS);
    const bytes = stateOf("a").machine.memory.counted().bytes;
    let refusals = 0;
    Object.assign(build, { machines: [indexed(v1)], hooks: { maxStateBytes: bytes * 1.2, trace: () => refusals++ } });
    restart(...nodes);
    settle();
    const refusalsAfter = (size: number) => {
      refusals = 0;
      call("trim", size);
      world.run(2000);
      return refusals / nodes.length;
    };
    refusalsAfter(ROWS);
    assert.equal([ROWS - 1, ROWS - 2, ROWS - 100].map(refusalsAfter), [0, 0, 1]);
    assert.ok(stateOf("a").machine.memory.counted().bytes < bytes, "a refused build leaves nothing in the quota");
    assert.not.match(versions(), "2");
    call("trim", 100);
    world.until("the switch", () => !versions().includes("1"), 20_000);
    for (const id of nodes) assert.is(world.node(id).core.status().trouble, "");
  });

test("a node with another function rebuilds a peer's index in slices, and agrees with the others", () => {
  const { world, build, settle, stateOf, versions, restart, call } = cluster("abc", 9, { snapshotEveryEntries: 4 });
  build.machines = [indexed(v1)];
  restart("a", "b", "c");
  world.until("the switch", () => versions() === "222", 20_000);
  world.kill("c");
  call("fill", 10 * ROWS);
  for (let id = 0; id < 12; id++) call("put", [id, id]);
  world.run(1000);
  restart("a", "b");
  call("put", [1, 1]);
  const byCentsDown = (lot) => [-byCents(lot)[0]];
  const queries = { dearest: query(v.undefined(), ({ lots }) => lots.by(byCentsDown).next().value[0]) };
  build.machines = [indexed(v1, { indexes: { lots: { byCents: byCentsDown } }, queries })];
  let mostCalls = 0;
  world.watch = (id, _core, step) => {
    calls = 0;
    step();
    if (id === "c") mostCalls = Math.max(mostCalls, calls);
  };
  world.sliceMs = 20;
  world.restart("c");
  settle();
  call("put", [5, 1000]);
  world.run(1000);
  assert.is(pathCount(world, "c", "snapshotInstalled"), 1);
  assert.ok(mostCalls > 0 && mostCalls < 2 * ROWS, `a step indexed ${mostCalls} rows`);
  assert.is(decodeReply(stateOf("c").query(encodeCall("shop", "dearest", undefined))).value, 5);
  assert.equal([stateOf("c").hash, world.node("c").core.status().divergence], [stateOf("a").hash, undefined]);
});

for (const nodes of ["a", "abc"])
  test(`${nodes}: a version with indexes waits for level 8, and an earlier one does not`, () => {
    const { world, build, settle, stateOf, versions, restart } = cluster(nodes, 7);
    const v2 = defineMachine({ ...v1, version: 2, previous: v1 });
    const added = defineMachine({ ...v1, name: "added", indexes: { lots: { byCents } } });
    const deploy = (machines, level: number) => {
      Object.assign(build, { machines, level });
      restart(...nodes);
      settle();
      world.run(2000);
      return [featureLevel(stateOf("a").versions), versions()[0], versions("added")[0]].join();
    };
    assert.is(deploy([indexed(v2), added], 8), "7,2,0");
    assert.is(deploy([v2], 7), "7,2,0");
    deploy([indexed(v2), added], 8);
    assert.equal(
      world
        .node("a")
        .core.status()
        .hold.machines.map(({ name }) => name),
      ["added", "shop", SYSTEM_MACHINE],
    );
    for (const id of nodes) world.wallSkews[id] = DAY;
    assert.is(deploy([indexed(v2), added], 8), "8,3,1");
  });

test.run();
