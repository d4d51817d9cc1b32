// The law: a node's deadline is what the hook would return now, and the hook runs only after a write to its reads.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { wrapKeptGlobals } from "../../../src/kernel/machine/handlers/captured-globals.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { keyDigest } from "../../../src/kernel/util/digests.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { first, generator } from "../rsm/reads/generated-reads.ts";
import { Primary } from "../rsm/reads/primary.ts";
import { hostAt } from "./support.ts";

const CALLER = { now: 0, subject: "ada", readable: [], mayRead: () => true };

test("a kept deadline equals a fresh one through generated writes, live queries, restores and upgrades", () => {
  const counts = { runs: 0, checks: 0 };
  for (let run = 0; run < sample(20, 500); run++) {
    const random = new Random(SEED * 1000 + run);
    const { pick, reads, writes } = generator(random);
    const versionOf = (version, steps, previous?) => {
      const timeOf = (state) => {
        try {
          return 1e6 + (keyDigest(JSON.stringify(first.queries.read(state, steps, CALLER), asText)) >>> 0);
        } catch {
          return 1e5;
        }
      };
      const deadline = (state) => ++counts.runs && timeOf(state);
      const queries = { ...first.queries, fresh: query(v.undefined(), timeOf) };
      return defineMachine({ ...first, version, previous, queries, deadline });
    };
    const primary = new Primary(versionOf(2, reads(), versionOf(1, reads())));
    const { machine } = primary;
    const save = () => Array.from(Iterator.from(machine.snapshot()), (chunk) => chunk.slice());
    let saved = save();
    const watchers = [];
    const rare = [
      () => watchers.push(primary.watch("read", reads())),
      () => watchers.length > 0 && primary.leave(watchers.pop()),
      () => primary.failOver(),
      () => (saved = save()),
      () => {
        const restoration = machine.restore();
        for (const chunk of saved) restoration.chunk(chunk);
        restoration.finish();
      },
      () => machine.upgrade(primary.versions(2), primary.entry()),
    ];
    for (let turn = 0; turn < 100; turn++) {
      if (random.chance(0.15)) pick(rare)();
      else primary.execute("run", writes());
      if (random.chance(0.3)) primary.settle(300);
      if (random.chance(0.3)) continue;
      counts.checks++;
      const fresh = decodeReply(machine.query(encodeCall("m", "fresh", undefined), 0)).value;
      assert.is(machine.nextDeadline(0), fresh, `run ${run}, turn ${turn}`);
    }
  }
  assert.ok(counts.runs < counts.checks / 2, `${counts.runs} runs for ${counts.checks} checks`);
});

const asText = (_key, value) => (typeof value === "bigint" ? `${value}n` : value);

/** Counts the runs of `deadline` that each change causes, in the primary's questions and in a tick. */
function shop(deadline, more = {}, level?) {
  let runs = 0;
  let next = (_state) => {};
  const machine = defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ carts: new Table([[1, 1e9]]), views: new Table(), count: 0, extraMs: 0 }),
    commands: { run: command(v.any(), (state) => void next(state)) },
    deadline: (state) => ++runs && deadline(state),
    tick() {},
    ...more,
  });
  const host = hostAt(machine, level);
  host.machine.nextDeadline();
  return (change = (_state) => {}) => {
    [next, runs] = [change, 0];
    host.value("shop", "run");
    host.machine.ticking.needOf("shop", host.now, undefined);
    host.tick();
    host.machine.nextDeadline();
    return runs;
  };
}

const firstCart = ({ carts, extraMs }) => carts.values().next().value + extraMs;

test("only a write to a row, a range or a field that the deadline has read runs it again", () => {
  for (const level of [8, undefined]) {
    const runsAfter = shop(firstCart, {}, level);
    const changes = [
      [0, ({ views }) => views.set("home", 1)],
      [0, (state) => state.count++],
      [0, ({ carts }) => carts.set(2, 2e9)],
      [1, ({ carts }) => carts.set(1, 3e9)],
      [1, ({ carts }) => carts.set(0, 1e9)],
      [1, (state) => state.extraMs++],
    ];
    for (const [runs, change] of changes) assert.is(runsAfter(change), runs, `${change}`);
  }
});

test("a deadline that reads the clock, draws a number or throws runs each time, as does one without tables", () => {
  const [now, random] = [Date.now, Math.random];
  wrapKeptGlobals();
  const [keptNow, keptRandom] = [Date.now, Math.random];
  try {
    const impure = [() => Date.now(), () => new Date().getUTCDay(), () => Math.random(), keptNow, keptRandom];
    for (const checks of [{}, { clock: false, randomness: false }])
      for (const read of [...impure, () => crypto.randomUUID().length])
        assert.is(shop((state) => firstCart(state) + read(), { checks })(), 3, `${read}`);
    assert.is(shop(() => JSON.parse("{"))(), 3);
    assert.is(shop(() => 1e9, { init: () => ({}) })(), 3);
  } finally {
    [Date.now, Math.random] = [now, random];
  }
});

test.run();
