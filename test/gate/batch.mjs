// Runs several suites in one process. They are named in a variable, because some read their own arguments.
import * as fc from "fast-check";

const { suites, seed } = JSON.parse(process.env.VIEWSTAMP_BATCH);
if (seed !== undefined) fc.configureGlobal({ seed });

// This does what `uvu/run` does, and also counts each suite's tests: the totals of the others would hide an empty
// suite.
globalThis.UVU_DEFER = 1;
const { exec } = await import("uvu");
const empty = new Set(suites);
for (const suite of suites) {
  const runs = [];
  globalThis.UVU_INDEX = globalThis.UVU_QUEUE.push(runs) - 1;
  await import(suite.url);
  const counted = (run) => async () => {
    const result = await run();
    const [, , skipped, total] = result;
    if (skipped + total > 0) empty.delete(suite);
    return result;
  };
  globalThis.UVU_QUEUE[globalThis.UVU_INDEX] = [suite.name, ...runs.map(counted)];
}
await exec();
if (empty.size > 0) throw new Error(`no test ran in ${[...empty].map(({ name }) => name).join(", ")}`);
