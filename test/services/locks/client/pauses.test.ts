// Wherever a pause ends the session, every call still settles, and a holder that checks its lock never finds it held
// after it has moved on. No user's code runs inside a turn. The scripts use plain and cached locks, groups and
// semaphores.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../../../harness/seeds.ts";
import { runScript } from "../scripts/run.ts";
import { scriptOf } from "../scripts/script.ts";

// A drain that cuts a callback off warns of it.
const { warn } = console;
test.before(() => void (console.warn = () => {}));
test.after(() => void (console.warn = warn));

async function check(seed: number, length: number, pauseAt?: number) {
  const result = await runScript(scriptOf(seed, length), pauseAt);
  assert.equal(result.broken, [], `runScript(scriptOf(${seed}, ${length}), ${pauseAt})`);
  return result;
}

test("short scripts keep the invariants with a pause at each reading of the clock", async () => {
  let checksAfterLoss = 0;
  for (const seed of [2, 4, 5, 1, 3, 17].slice(0, sample(3, 6))) {
    const { readings } = await check(seed, 8);
    for (let pauseAt = 1; pauseAt <= readings; pauseAt++)
      checksAfterLoss += (await check(seed, 8, pauseAt)).checksAfterLoss;
  }
  assert.ok(checksAfterLoss > sample(5, 10), `only ${checksAfterLoss} checks came after a loss`);
});

test("long scripts keep the invariants with a pause at one reading of the clock", async () => {
  let grants = 0;
  const seeds = sample(10, 100);
  for (let seed = 1; seed <= seeds; seed++) grants += (await check(seed, 30, 7 * seed)).grants;
  assert.ok(grants > 10 * seeds, `only ${grants} grants`);
});

test.run();
