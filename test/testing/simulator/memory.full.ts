// An idle cluster uses no more memory after an hour than before.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { collectGarbage } from "../../harness/garbage.ts";
import { NODE, needing } from "../../harness/needs.ts";
import { Stage } from "./scenarios/stage.ts";

const HOUR_MS = 3_600_000;
/** A heartbeat comes 36,000 times in an hour: eight bytes for each would be more. */
const MAX_BYTES = 250_000;

/** After all garbage is gone. */
function heapBytes(): number {
  collectGarbage();
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

async function grownInAnHour(): Promise<number> {
  const stage = new Stage(1, { nodes: 3 }, false);
  await stage.begin();
  // The engine itself takes its time until it keeps nothing new.
  await stage.passes(2 * HOUR_MS);
  const before = heapBytes();
  await stage.passes(HOUR_MS);
  const after = heapBytes();
  await stage.finish();
  return after - before;
}

needing(test, NODE)("a quiet cluster does not grow", async () => {
  const grown = await grownInAnHour();
  assert.ok(grown < MAX_BYTES, `${grown} bytes in an hour`);
});

test.run();
