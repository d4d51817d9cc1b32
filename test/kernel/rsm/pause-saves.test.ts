import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { PauseSaves } from "../../../src/kernel/rsm/snapshots/pause-saves.ts";
import { Host } from "../machine/support.ts";

/** An hour with a command every `gapMs`, and then five idle minutes. */
function run(stateBytes: number, gapMs: number) {
  const pauses = new PauseSaves(
    () => stateBytes,
    () => [],
  );
  let [commands, saved, saves] = [0, 0, 0];
  for (let now = 0; now < 3_900_000; now += 100) {
    if (now % gapMs === 0 && now < 3_600_000) commands++;
    if (pauses.take(commands, saved, now)) [saved, saves] = [commands, saves + 1];
  }
  return { saves, unsaved: commands - saved };
}

test("a busy machine is saved only when it pauses, and a large state never", () => {
  assert.equal(run(1000, 200), { saves: 1, unsaved: 0 });
  assert.equal(run(1000, 10_000), { saves: 360, unsaved: 0 });
  assert.equal(run(5 << 20, 10_000), { saves: 0, unsaved: 360 });
});

test("frequent pauses stay within the budget, and the last command is saved in the end", () => {
  for (const bytes of [1000, 1 << 20, 4 << 20]) {
    const { saves, unsaved } = run(bytes, 500);
    assert.ok(saves * Math.max(bytes, 256 << 10) <= (8 << 20) + 3900 * (32 << 10));
    assert.is(unsaved, 0);
  }
});

/** A real machine with a plain `Map`, which is measured only when the test or the save asks for it. */
function plainMap() {
  const resize = command(v.number(), ({ rows }, count) => {
    rows.clear();
    while (rows.size < count) rows.set(rows.size, "x".repeat(1000));
  });
  const host = new Host(
    defineMachine({ name: "map", version: 1, init: () => ({ rows: new Map() }), commands: { resize } }),
  );
  const { memory } = host.machine;
  const pauses = new PauseSaves(
    () => memory.bytes(),
    () => memory.measure(),
  );
  let [commands, now] = [0, 0];
  const saves = () => pauses.take(commands, 0, (now += 250));
  const savesWith = (count) => {
    host.run("map", "resize", count);
    commands++;
    return saves() || saves();
  };
  return { saves, savesWith, measure: () => [...memory.measure()] };
}

test("a plain state that has outgrown its last measurement is not saved, until it is measured as small", () => {
  const { saves, savesWith, measure } = plainMap();
  assert.equal([10, 12_000, 12_001, 10, 12_000].map(savesWith), [true, false, false, true, false]);
  measure();
  assert.not(savesWith(10));
  measure();
  assert.equal([saves(), saves()], [true, false]);
});

test("the budget is charged with the size at the save", () => {
  assert.equal([3000, 3000, 3000].map(plainMap().savesWith), [true, true, false]);
});

test.run();
