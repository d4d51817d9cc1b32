import { test } from "uvu";
import * as assert from "uvu/assert";
import { PauseSaves } from "../../src/rsm/snapshots/pause-saves.ts";

/** An hour with a command every `gapMs`, and then five idle minutes. */
function run(stateBytes: number, gapMs: number) {
  const pauses = new PauseSaves(() => stateBytes);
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

test.run();
