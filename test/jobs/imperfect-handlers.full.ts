// A job that ended done or undone on a release from 0.6.0 on ends so on this code, and repeats no more effects, even if
// its handler breaks the manual's rules. Its only worker then holds none of its errors. --handlers and --seed choose
// the handlers.
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInThisContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../src/entry/jobs.ts";
import { openTest } from "../../src/entry/testing.ts";
import { buildRelease, isAtLeast, RELEASE_NAMES } from "../compat/release.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { generate, runOn } from "./imperfect/handlers.ts";
import type { Loose } from "./support.ts";

const { values } = parseArgs({
  options: { handlers: { type: "string", default: "1000" }, seed: { type: "string", default: "1" } },
});

/** The releases that gave every replay a copy of a step's error. */
const ONLY_COPIES = ["0.6.0", "0.7.0"];
const ENDS = ["done", "undone"];
const UNSTEADY = /lookup|Attempt/;
const hasTest = ({ parts }, pattern: RegExp) => parts.some(({ test }) => pattern.test(test));
const wasTold = ({ reports, error = "" }, pattern: RegExp) => [...reports, error].some((text) => pattern.test(text));
const strandsAtCopy = ({ undo, changes }, { error = "" }) =>
  undo !== undefined && changes.length > 0 && /its undo failed.*only a copy/.test(error);

/**
 * Each is deliberate, and is in docs/operations/earlier-releases.md. None applies to a release that it does not name.
 */
const EXCEPTIONS: Record<string, (facts: Loose) => boolean> = {
  "a name that is used twice, or a sleep inside a step, fails the job at once": ({ release, here }) =>
    release === "0.6.0" && /is used twice|cannot suspend the job/.test(here.error),
  "a catch that changes its mind about an original error does not run the step again": ({ release, plan, here }) =>
    release === "0.6.0" &&
    here.state === "failed" &&
    hasTest(plan, UNSTEADY) &&
    wasTold(here, /does not run again|only replayed/),
  "a catch that tests job.attempt sees a lower one, since no attempt is lost to a copy": ({
    release,
    plan,
    here,
    there,
  }) =>
    ONLY_COPIES.includes(release) &&
    plan.parts.some(({ test }, index) => test.endsWith("Attempt") && here.reachedIn[index] < there.reachedIn[index]),
  "a tolerated step does not run again, so its success does not renew the job's attempts": ({
    release,
    plan,
    here,
    there,
  }) =>
    ONLY_COPIES.includes(release) &&
    here.state === "failed" &&
    !wasTold(here, /was rethrown|only replayed/) &&
    Object.keys(there.effects).some((name) => {
      const index = Number.parseInt(name, 10);
      const wasPassed = index + 1 < here.reachedIn.length;
      return (
        wasPassed && /^(class|nested)/.test(plan.parts[index].test) && there.effects[name] > (here.effects[name] ?? 0)
      );
    }),
  "after a change of worker, the step of a rethrown copy runs again": ({ release, plan, here }) =>
    ONLY_COPIES.includes(release) &&
    plan.changes.length > 0 &&
    (ENDS.includes(here.state) || hasTest(plan, UNSTEADY)) &&
    wasTold(here, /only a copy/),
  "after a change of worker, an undo whose replay throws at a copy does not outlast an outage": ({
    release,
    plan,
    here,
  }) =>
    ONLY_COPIES.includes(release) && strandsAtCopy(plan, here) && plan.undo.outageMs > 0 && hasTest(plan, /unlessDown/),
  "a tolerated step does not run again, so after a change of worker its copy can stop an undo": ({
    release,
    plan,
    here,
    there,
  }) =>
    ONLY_COPIES.includes(release) &&
    strandsAtCopy(plan, here) &&
    hasTest(plan, /^(class|nested)/) &&
    Object.keys(there.effects).some((name) => there.effects[name] > (here.effects[name] ?? 0)),
  "a test that only a copy passes now sees the original": ({ release, plan, here }) =>
    ONLY_COPIES.includes(release) &&
    here.state === "failed" &&
    plan.parts.some(({ shape, test }) => test === "otherClass" && /^(log|sleepsFirst|settled)/.test(shape)),
  "a step that returns all fields of an error now gets those that cannot be stored": ({ release, plan, here }) =>
    ONLY_COPIES.includes(release) &&
    plan.parts.some(({ shape }) => shape === "storesLater") &&
    wasTold(here, /outer.*cannot be stored/),
};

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

test("a job that ended done or undone on a release ends so here, repeats no more effects, and leaves no errors", async () => {
  const releases = new Map();
  for (const name of RELEASE_NAMES.filter((name) => isAtLeast(name, "0.6.0"))) {
    const release = await buildRelease(name);
    releases.set(name, { ...release, ...(await import(new URL("testing.js", pathToFileURL(release.cli)).href)) });
  }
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
    for (const [release, code] of releases) {
      const there = await runOn(code, plan);
      if (!ENDS.includes(there.state)) continue;
      count(`${there.state} on ${release}`);
      if (here.state === there.state && repeatsOf(here, there).length === 0) continue;
      const exception = Object.keys(EXCEPTIONS).find((name) => EXCEPTIONS[name]({ release, plan, here, there }));
      if (exception !== undefined) count(`against ${release}: ${exception}`);
      else
        violations.push(`seed ${seed}: ${JSON.stringify(plan)}\n  here ${shown(here)}\n  ${release} ${shown(there)}`);
    }
  }
  for (const violation of violations) console.log(violation);
  console.log(totals);
  assert.is(violations.length, 0, `${violations.length} outcomes are worse than on a release`);
});

test.run();
