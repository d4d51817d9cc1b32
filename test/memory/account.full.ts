// Drives every built-in command, and compares the memory that it takes with what the quota counts.
// Arguments: a seed, and a part of the titles to run.
import { setImmediate } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HEAP_SHARES } from "../../src/kernel/protocol/heap-shares.ts";
import { RecentChanges } from "../../src/services/jobs/machine/state/changes.ts";
import { History } from "../../src/services/kv/history.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { SEED } from "../harness/seeds.ts";
import { Driver, SHAPES } from "./driver.ts";
import { RECIPES } from "./recipes.ts";

const [seed = SEED, only = ""] = process.argv.slice(2);
const FILL_BYTES = 3_000_000;
const MAX_ROUNDS = 4000;
/** What V8 learns about the code, and the codec's buffers. */
const NOISE_BYTES = 400_000;
const SETTLED_BYTES = 20_000;
const { lasting, uncounted } = HEAP_SHARES;

/** Keys and locks are measured without their indexes, so only they may use the whole share for what the quota omits. */
function maxRatio(title: string) {
  const hasIndexes = /^(kv|locks|~system\.commit)/.test(title);
  return hasIndexes ? 1 + uncounted / (lasting.state + lasting.reserves) : 1.25;
}

// The histories for watches have fixed bounds of their own, which would hide the figures of so small a state.
History.prototype.add = () => {};
RecentChanges.prototype.note = () => {};

/** V8 discards the code that it has optimized for a driver together with that driver. */
function codeBytes() {
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => /code|trusted/.test(space_name));
  return spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0);
}

/**
 * Byte arrays and some other garbage outlast the collection that finds them, so this collects until little is freed.
 */
async function memory() {
  collectGarbage();
  for (let before = Infinity; ;) {
    await setImmediate();
    collectGarbage();
    const { heapUsed, external } = process.memoryUsage();
    const bytes = heapUsed + external - codeBytes();
    if (before - bytes < SETTLED_BYTES) return Math.min(before, bytes);
    before = bytes;
  }
}

function fill(driver: Driver, title: string) {
  for (let round = 0, checkAt = 1; round < MAX_ROUNDS && driver.sentBytes < 2 * FILL_BYTES; round++) {
    if (round % 200 === 0) driver.newSession();
    const body = driver.encode(title.split(":")[0], RECIPES[title](driver));
    driver.apply(body);
    if (round < checkAt) continue;
    if (driver.account().all > FILL_BYTES && round > 1) return;
    checkAt *= 1.5;
  }
}

for (const title of Object.keys(RECIPES).filter((one) => one.includes(only))) {
  for (const shape of SHAPES) {
    test(`${title}, with ${shape} inputs of seed ${seed}`, async () => {
      const drivers = [new Driver(shape, Number(seed))];
      fill(drivers[0], title);
      const counted = drivers[0].account().all;
      const full = await memory();
      drivers.pop();
      const taken = full - (await memory());
      assert.ok(taken <= maxRatio(title) * counted + NOISE_BYTES, `it takes ${taken} bytes, and counts as ${counted}`);
    });
  }
}

test.run();
