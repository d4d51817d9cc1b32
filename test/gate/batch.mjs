// Runs several suites in one process. They are named in a variable, because some read their own arguments.
import fc from "fast-check";
import { run } from "uvu/run";

const { suites, seed } = JSON.parse(process.env.VIEWSTAMP_BATCH);
if (seed !== undefined) fc.configureGlobal({ seed });
await run(suites);

// The totals of the others would hide such a suite.
const idle = suites.filter((_, index) => globalThis.UVU_QUEUE[index].length === 0);
if (idle.length > 0) throw new Error(`no test ran in ${idle.map(({ name }) => name).join(", ")}`);
