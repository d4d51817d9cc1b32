// A failed step leaves a state of `VersionedMap`s as it was. Of another state with a `snapshot`, it undoes nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, VersionedMap } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { hostAt, SESSION } from "./support.ts";

const SEEDS = Number(process.env["SEEDS"] ?? 10);

/** Runs functions as the handlers of a machine with its own `snapshot`. */
function bank(state, level?) {
  let next = (_state, _ctx) => {};
  const handler = (given, _input, ctx) => next(given, ctx);
  const machine = defineMachine({
    name: "bank",
    version: 1,
    init: () => state,
    commands: { run: command(v.any(), handler) },
    queries: { read: query(v.any(), handler) },
    deadline: () => 0,
    tick: (given, ctx) => next(given, ctx),
    sessionEnded: (given, _session, ctx) => next(given, ctx),
    snapshot: () => [].values(),
    restore: () => ({ chunk() {}, finish: () => state }),
  });
  const host = hostAt(machine, level);
  const ways = {
    command: () => host.run("bank", "run"),
    query: () => host.query("bank", "read"),
    tick: () => host.tick(),
    sessionEnded: () => host.endSession(SESSION),
  };
  const run = (code, way = "command") => {
    next = code;
    return ways[way]();
  };
  return { host, run };
}

const refuse = () => {
  throw new MachineError("NO");
};

test("generated steps match a reference that copies its maps, and disturb no open snapshot", () => {
  const entriesOf = (state) => Object.entries(state).map(([name, map]) => [name, [...map].sort(([a], [b]) => a - b)]);
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const below = (count) => Math.floor(random.next() * count);
    const state = { a: new VersionedMap(), b: new VersionedMap((x, y) => x - y) };
    let reference = { a: new Map(), b: new Map() };
    const { run } = bank(state);
    const open = [];
    for (let round = 0; round < 60; round++) {
      const steps = Array.from({ length: below(12) }, () => [below(20), below(2) ? "a" : "b", below(200), below(80)]);
      const perform = (maps, Kind) => {
        for (const [action, name, from, count] of steps) {
          if (action === 0) maps[name].clear();
          else if (action === 1) maps[name] = new Kind();
          else if (action === 2) [maps.a, maps.b] = [maps.b, maps.a];
          for (let key = from; action > 2 && key < from + count; key++)
            if (action < 12) maps[name].set(key, round);
            else maps[name].delete(key);
        }
      };
      const way = ["command", "command", "query", "tick", "sessionEnded"][below(5)];
      const fails = below(2) === 0;
      if (below(4) === 0) open.push([state.a.snapshot(), [...state.a]]);
      let hasRun = false;
      run((maps) => {
        hasRun = true;
        perform(maps, VersionedMap);
        if (fails) refuse();
      }, way);
      if (hasRun && !fails && way !== "query") {
        reference = { a: new Map(reference.a), b: new Map(reference.b) };
        perform(reference, Map);
      }
      assert.equal(
        JSON.stringify(entriesOf(state)),
        JSON.stringify(entriesOf(reference)),
        `seed ${seed}, round ${round}`,
      );
      assert.equal([state.a.size, state.b.size], [reference.a.size, reference.b.size]);
    }
    for (const [snapshot, entries] of open) assert.equal([...snapshot], entries);
  }
});

test("a refused command keeps its change and its notice at level 6, and neither from level 7", () => {
  for (const [level, kept] of [
    [6, 1],
    [7, 0],
  ]) {
    const cents = new VersionedMap();
    const { host, run } = bank(cents, level);
    run((state, ctx) => [state.set("ada", 70), ctx.notify(SESSION, "paid"), refuse()]);
    assert.equal([cents.size, host.notices.length], [kept, kept]);
  }
});

test("a map that is a value of a map is undone with it", () => {
  const takers = [
    (map) => map.get(0),
    ...["entries", "reversed", "snapshot"].map((by) => (map) => [...map[by]()][0][1]),
  ];
  for (const take of takers) {
    const inner = new VersionedMap().set("ada", 100);
    const outer = new VersionedMap().set(0, inner);
    bank(outer).run((state) => [take(state).set("ada", 70), state.set(1, 1), refuse()]);
    assert.equal([outer.size, [...inner]], [1, [["ada", 100]]]);
  }
});

test("fields that a refused command adds or deletes are put back in order", () => {
  const state = { a: new VersionedMap(), b: new VersionedMap() };
  bank(state).run((maps) => [delete maps.a, Object.assign(maps, { n: 1 }), refuse()]);
  assert.equal(Object.keys(state), ["a", "b"]);
});

test("numbers, strings and the like beside the maps are kept at level 7, and undone from level 8", () => {
  const scalars = { total: 0, last: "", isOpen: true, serial: 0n };
  const changed = { total: 70, last: "ada", isOpen: false, serial: 1n };
  for (const level of [7, 8])
    for (const way of ["command", "tick", "sessionEnded"]) {
      const state = { cents: new VersionedMap(), ...scalars };
      const { host, run } = bank(state, level);
      const pay = (given, ctx) => {
        Object.assign(given, changed).cents.set("ada", 70);
        ctx.notify(SESSION, "paid");
      };
      const seen = () => [state.cents.size, host.notices.length, { ...state, cents: 0 }];
      run((given, ctx) => [pay(given, ctx), refuse()], way);
      const kept = [1, 1, { cents: 0, ...changed }];
      assert.equal(seen(), level === 7 ? kept : [0, 0, { cents: 0, ...scalars }], `${way} at level ${level}`);
      if (level === 7) continue;
      run(pay);
      assert.equal(seen(), kept);
    }
});

test("a field with any other primitive turns the undo off at level 8, and is undone itself from level 9", () => {
  for (const level of [8, 9])
    for (const banner of [null, undefined, Symbol("none")])
      for (const way of ["command", "tick", "sessionEnded"]) {
        const state = { cents: new VersionedMap(), banner };
        bank(state, level).run((given) => [Object.assign(given, { banner: {} }).cents.set("ada", 70), refuse()], way);
        assert.equal([state.cents.size, state.banner], level === 8 ? [1, {}] : [0, banner], `${way} at level ${level}`);
      }
});

test("a state with any other part is not undone in part", () => {
  class Counted extends VersionedMap {}
  class Bank {
    cents = new VersionedMap();
  }
  const states = [
    { cents: new VersionedMap(), totals: [0] },
    Object.defineProperty({ cents: new VersionedMap() }, "total", { get: () => 0, enumerable: true }),
    { cents: new Counted() },
    { cents: Object.assign(new VersionedMap(), { total: 0 }) },
    new Bank(),
  ];
  for (const state of states) {
    bank(state).run(({ cents }) => [cents.set("ada", 70), refuse()]);
    assert.is(state.cents.get("ada"), 70);
  }
});

test.run();
