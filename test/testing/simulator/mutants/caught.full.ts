// The simulator catches each planted bug. `npm run sim -- --mutants` does the same for chosen ones.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runMutants } from "./run.ts";
import { MUTANTS } from "./table.ts";

/** For each rule, a mutant that it catches within a few seeds. This shows that the rule has not gone blind. */
const WITNESSES: Readonly<Record<number, string>> = {
  1: "accept below the promise",
  2: "promise leaves before it is durable",
  3: "the primary stamps on while it waits",
  4: "restarted primary leads its old view again",
  5: "what a turn has taken in is acknowledged though its view ended",
  7: "commit without the primary's own write",
  8: "read without a round",
  10: "session changed while a snapshot is taken",
  11: "a write is acknowledged without a sync",
  12: "a shared request is compatible with anything",
  13: "those let in together share a token",
  14: "the next one is not let in at a release",
  15: "a silent backup is never removed",
};

// A bug can break several rules, and the seed decides which comes first. So each search goes on until its own rule
// fires.
test("the rules catch the bugs that they are there for", async () => {
  const mutants = Object.entries(WITNESSES).map(([rule, name]) => {
    const mutant = MUTANTS.find((one) => one.name.includes(name));
    assert.ok(mutant, `there is no mutant "${name}"`);
    return { ...mutant, rules: [Number(rule)] };
  });
  const { survivors, broken } = await runMutants({ mutants, expectedRulesOnly: true, seeds: 100 });
  assert.equal([survivors, broken], [[], []]);
});

test("every mutant is caught", async () => {
  const { survivors, broken } = await runMutants({ print: console.log });
  assert.equal([survivors, broken], [[], []]);
});

test.run();
