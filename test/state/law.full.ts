// Enough runs to use every field in every version.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MAX_VALUE_DEPTH } from "../../src/services/jobs/machine/limits.ts";
import { buildOf } from "./build.ts";
import { setVersions } from "./calls/primary.ts";
import { check } from "./check.ts";
import { Generator } from "./generator.ts";
import { Inputs } from "./inputs.ts";
import { Law } from "./law.ts";
import { RELEASED_FAULTS } from "./released-faults.ts";
import { JOBS } from "./replica.ts";
import { versionsOf } from "./runs.ts";

/** An old version, a result at the limit and an early end of its retention meet too seldom to be left to chance. */
function faultOfDeepestResult(build, version: number): string | undefined {
  const law = new Law(build, 0, {});
  const g = Object.assign(new Generator(build, 0, law.execute), { oddity: 0, calendarOffset: 1e12 });
  const { run } = g.callsOf(JOBS);
  const work = (outcomes) => run("work", { queue: "q", worker: 0, outcomes, take: 1 });
  const result = Array.from({ length: MAX_VALUE_DEPTH }).reduce((inner) => [inner], 0);
  setVersions(g, "begin", { ...versionsOf(build), [JOBS]: version });
  run("configure", { queue: "q", retention: { done: { count: 0 } } });
  run("add", { queue: "q", data: 1 });
  const [{ id, token }] = work([]).jobs;
  work([{ id, token, ok: true, result }]);
  return law.fault?.name;
}

test("2,000 runs keep the law and use every field in every version, and each released fault is met", async () => {
  const build = await buildOf();
  const inputs = new Inputs(build);
  const unmet = new Set(RELEASED_FAULTS.map(({ name }) => name));
  unmet.delete(faultOfDeepestResult(build, 3));
  assert.is(faultOfDeepestResult(build, 4), undefined);
  for (let seed = 0; seed < 2000; seed++) {
    const { violation, exempted } = check(build, seed, { inputs });
    if (violation) assert.unreachable(violation);
    unmet.delete(exempted);
  }
  assert.equal([inputs.unused, [...unmet]], [[], []]);
});

test.run();
