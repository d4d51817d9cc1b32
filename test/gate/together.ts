// Runs the suites that `VIEWSTAMP_SUITES` lists in one process, which loads and compiles their common code only once.
// They are not arguments, because some suites read their own.
import { existsSync, readFileSync } from "node:fs";
import module from "node:module";
import { pathToFileURL } from "node:url";
import { processorMs } from "../harness/processor.ts";
import { HANG_MS } from "../harness/within.ts";

/** Linux counts the children that have ended, in hundredths of a second. */
function childrenMs(): number {
  if (!existsSync("/proc/self/stat")) return 0;
  const [user, system] = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1).split(" ").slice(13);
  return 10 * (Number(user) + Number(system));
}

// As under uvu's own command, `run()` only queues a suite.
globalThis.UVU_DEFER = 1;
globalThis.UVU_INDEX = 0;
const { exec, test } = await import("uvu");
let spentMs = 0;
for (const file of JSON.parse(process.env["VIEWSTAMP_SUITES"])) {
  globalThis.UVU_QUEUE[0] = [file];
  await import(pathToFileURL(file).href);
  // The suites share uvu's `test`, so a test that follows a file's `run()` would count for the next file.
  test.run();
  // Node would write its cache only at the end, too late for the programs and threads that the suite starts.
  module.flushCompileCache?.();
  await exec();
  const cpuMs = processorMs() + childrenMs() - spentMs;
  spentMs += cpuMs;
  console.log(`\nSUITE ENDED after ${Math.round(cpuMs)} ms of CPU`);
  // The runner judges each suite by its totals, and must not blame the last one for an earlier failure.
  process.exitCode = 0;
}
setTimeout(() => {
  console.log(`A suite has left open: ${process.getActiveResourcesInfo()}. Run each by itself to see which.`);
  process.exit(1);
}, HANG_MS).unref();
