// A job that ended done or undone on the last release ends so on this code, and repeats no more effects, even if
// its handler breaks the manual's rules. Its only worker then holds none of its errors. --handlers and --seed choose
// the handlers.
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInThisContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { buildRelease, LAST_RELEASE } from "../../compat/release.ts";
import { collectGarbage } from "../../harness/garbage.ts";
import { generate, runOn } from "./imperfect/handlers.ts";

const { values } = parseArgs({
  options: { handlers: { type: "string", default: "1000" }, seed: { type: "string", default: "1" } },
});

const ENDS = ["done", "undone"];

const repeatsOf = (here, there) =>
  Object.keys(here.effects).filter((name) => here.effects[name] > (there.effects[name] ?? 1));

const shown = ({ state, effects, error = "" }) => `${state} ${JSON.stringify(effects)} ${error.slice(0, 150)}`;

async function countHeld(errors: WeakRef<object>[]): Promise<number> {
  // A `WeakRef` keeps its target until the current task ends.
  await new Promise((resolve) => setImmediate(resolve));
  // While V8 optimizes a closure in the background, it holds everything that the closure can reach.
  setFlagsFromString("--allow-natives-syntax");
  runInThisContext("%FinalizeOptimization()");
  collectGarbage();
  return errors.filter((error) => error.deref() !== undefined).length;
}

test("a job that ended done or undone on the last release ends so here, repeats no more effects, and leaves no errors", async () => {
  const built = await buildRelease(LAST_RELEASE);
  const release = { ...built, ...(await import(new URL("testing.js", pathToFileURL(built.cli)).href)) };
  const totals: Record<string, number> = {};
  const count = (what: string) => (totals[what] = (totals[what] ?? 0) + 1);
  const violations: string[] = [];
  for (let seed = Number(values.seed); seed < Number(values.seed) + Number(values.handlers); seed++) {
    const plan = generate(seed);
    // A garbage collection takes longer than a job.
    const isCounted = plan.changes.length === 0 && seed % 4 === 0;
    const here = await runOn({ openTest, PermanentError, RetryAfter }, plan, isCounted ? countHeld : undefined);
    if (ENDS.includes(here.state)) {
      count(`${here.state} here`);
      if (here.held > 0) violations.push(`seed ${seed}: ${JSON.stringify(plan)}\n  ${here.held} errors are held`);
    }
    const there = await runOn(release, plan);
    if (!ENDS.includes(there.state)) continue;
    count(`${there.state} on ${LAST_RELEASE}`);
    if (here.state === there.state && repeatsOf(here, there).length === 0) continue;
    violations.push(`seed ${seed}: ${JSON.stringify(plan)}\n  here ${shown(here)}\n  ${LAST_RELEASE} ${shown(there)}`);
  }
  for (const violation of violations) console.log(violation);
  console.log(totals);
  assert.is(violations.length, 0, `${violations.length} outcomes are worse than on a release`);
});

test.run();
