// More runs than `npm test` has time for, and proof that runs find the faults that were once missed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MAX_VALUE_DEPTH } from "../../src/jobs/machine/limits.ts";
import { extractRelease } from "../compat/release.ts";
import { buildOf } from "./build.ts";
import { setVersions } from "./calls/primary.ts";
import { check, QUICK_RUNS } from "./check.ts";
import { Generator } from "./generator.ts";
import { Inputs } from "./inputs.ts";
import { Law } from "./law.ts";
import { RELEASED_FAULTS } from "./released-faults.ts";
import { JOBS } from "./replica.ts";
import { versionsOf } from "./runs.ts";

const edited = (from: string, to: string) => buildOf(undefined, (text) => text.replace(from, to));

function finds(build, pattern: RegExp, options = {}): boolean {
  const seeds = Array.from({ length: 200 }, (_, seed) => seed);
  const first = seeds.find((seed) => pattern.test(check(build, seed, options).violation ?? ""));
  console.log(`${pattern} is first found by seed ${first}; npm test runs those below ${QUICK_RUNS}`);
  return first !== undefined;
}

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

test("200 runs find the stale worker rows of 0.5.0", async () => {
  assert.ok(finds(await buildOf(extractRelease("0.5.0")), /differs in .*(workers\.woken|timers)/, { isStrict: true }));
});

test("200 runs find a restore that fails for a queue with only large jobs", async () => {
  assert.ok(finds(await edited("if (slice.rows.length > 0) ", ""), /a queue exists while it has a row/));
});

test("200 runs find a private index of kv that keeps a deleted key", async () => {
  assert.ok(finds(await edited("this.#bySession.delete([from, key]);", ""), /differs in \.kv\.\$bySession/));
});

test("200 runs find a private index of locks that counts an ended session", async () => {
  assert.ok(finds(await edited("this.#lowerCounts(name, count, 0)", "{}"), /differs in \.locks\.\$sessionCounts/));
});

test("a field that is never generated is reported", async () => {
  const build = await edited("const jobFields = {", "$& unheardOf: v.optional(v.string()),");
  const inputs = new Inputs(build);
  for (let seed = 0; seed < 20; seed++) check(build, seed, { inputs });
  assert.ok(inputs.required.some((part) => part.endsWith("command add.unheardOf")));
});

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
