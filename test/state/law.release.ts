// More runs than `.ci/run` has time for, and proof that runs find the faults that were once missed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { chainOf } from "../../src/kernel/machine/definitions/chain.ts";
import { buildOf } from "./build.ts";
import { check } from "./check.ts";
import { Inputs } from "./inputs.ts";
import { JOBS } from "./replica.ts";
import { TOUR_EVERY } from "./runs.ts";

/** A multiple of `TOUR_EVERY`. */
const RUNS = 420;

const edited = (from: string, to: string) => buildOf(undefined, (text) => text.replace(from, to));

function finds(build, pattern: RegExp, options = {}): boolean {
  const seeds = Array.from({ length: 200 }, (_, seed) => seed);
  const first = seeds.find((seed) => pattern.test(check(build, seed, options).violation ?? ""));
  console.log(`${pattern} is first found by seed ${first}`);
  return first !== undefined;
}

test("200 runs find the stale worker rows of version 3 of the jobs", async () => {
  const build = await buildOf();
  // Few runs stay in an old version for long, so here it is the newest.
  const upToVersion3 = (one) => ({
    ...one,
    builtInMachines: one.builtInMachines.map((machine) => (machine.name === JOBS ? chainOf(machine)[2] : machine)),
  });
  const old = { ...upToVersion3(build), small: upToVersion3(build.small) };
  assert.ok(finds(old, /differs in .*(workers\.woken|timers)/, { isStrict: true }));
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

// Any change to the generator changes every run, so a fixed number of runs would miss a rare field by chance.
test(`${RUNS} runs keep the law, and every call succeeds in every version, and each field and variant in its last`, async () => {
  const build = await buildOf();
  const inputs = new Inputs(build);
  const keepsLaw = (seed: number) => {
    const { violation } = check(build, seed, { inputs });
    if (violation) assert.unreachable(violation);
  };
  for (let seed = 0; seed < RUNS; seed++) keepsLaw(seed);
  for (let tour = 0; tour < 60 && inputs.required.length > 0; tour++) keepsLaw(RUNS + tour * TOUR_EVERY);
  assert.equal(inputs.required, [], "generate these in test/state/calls");
});

test.run();
