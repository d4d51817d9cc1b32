// A job that ended done on a release from 0.6.0 on ends done on this code, and repeats no more effects, even if its handler
// breaks the manual's rules. --handlers and --seed choose the handlers.
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { RetryAfter } from "../../src/entry/jobs.ts";
import { openTest } from "../../src/entry/testing.ts";
import { buildRelease, isAtLeast, RELEASE_NAMES } from "../compat/release.ts";
import { generate, runOn } from "./imperfect/handlers.ts";
import type { Loose } from "./support.ts";

const { values } = parseArgs({
  options: { handlers: { type: "string", default: "1000" }, seed: { type: "string", default: "1" } },
});

/** The releases that gave every replay a copy of a step's error. */
const ONLY_COPIES = ["0.6.0", "0.7.0"];
const UNSTEADY = /lookup|Attempt/;
const hasTest = ({ parts }, pattern: RegExp) => parts.some(({ test }) => pattern.test(test));
const wasTold = ({ reports, error = "" }, pattern: RegExp) => [...reports, error].some((text) => pattern.test(text));

/** Each is deliberate, and is in docs/operations/earlier-releases.md. None applies to a release that it does not name. */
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
    (here.state === "done" || hasTest(plan, UNSTEADY)) &&
    wasTold(here, /only a copy/),
  "a test that only a copy passes now sees the original": ({ release, plan, here }) =>
    ONLY_COPIES.includes(release) &&
    here.state === "failed" &&
    plan.parts.some(({ shape, test }) => test === "otherClass" && /^(log|sleepsFirst|settled)/.test(shape)),
};

const repeatsOf = (here, there) =>
  Object.keys(here.effects).filter((name) => here.effects[name] > (there.effects[name] ?? 1));

const shown = ({ state, effects, error = "" }) => `${state} ${JSON.stringify(effects)} ${error.slice(0, 150)}`;

test("a job that ended done on a release ends done here, and repeats no more effects", async () => {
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
    const here = await runOn({ openTest, RetryAfter }, plan);
    if (here.state === "done") count("done here");
    for (const [release, code] of releases) {
      const there = await runOn(code, plan);
      if (there.state !== "done") continue;
      count(`done on ${release}`);
      if (here.state === "done" && repeatsOf(here, there).length === 0) continue;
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
