// Generated handlers against a plain reference. A longer run: --handlers 20000. One seed: --seed N --handlers 1.
// One law: --law replay, --law moves, --law undo or --law changes.

import { parseArgs } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { onVirtualTime } from "../../harness/virtual-time.ts";
import { checkChanges, FAMILIES } from "./law/changes.ts";
import { checkLaw, withoutStacks } from "./law/check.ts";
import * as moves from "./law/moves.ts";
import { checkSagas } from "./law/sagas.ts";

const text = { type: "string" } as const;
const options = { seed: text, handlers: text, law: text, "exhaustive-every": text };
// A runner that shares its process has arguments of its own.
const { values } = parseArgs({ options, strict: false });
const { seed = SEED, handlers = sample(6, 40), "exhaustive-every": every = values.handlers ? 1 : 10 } = values;

function law(name: string, title: string, check: () => Promise<void>) {
  if ((values.law ?? name) !== name) return;
  test(title, async () => {
    using _ = withoutStacks();
    await check();
  });
}

law("replay", "sleeps, waits and crashes are invisible to a handler whose effects are in steps", async () => {
  const { runs, violations } = await checkLaw({
    firstSeed: +seed,
    handlers: +handlers,
    exhaustiveEvery: +every,
    maxViolations: 1,
  });
  assert.is(violations.length, 0, violations[0]);
  console.log(`${handlers} handlers agree with the reference in ${runs} runs`);
});

law(
  "moves",
  "a job has the same effects wherever it moves to another worker, and gets the newest version",
  async () => {
    let runs = 0;
    for (let at = +seed; at < +seed + +handlers; at++) {
      const program = moves.generate(at);
      const run = (movesAt) => moves.run(program, viewstampJobs, movesAt);
      const steady = await run(() => false);
      const where = `seed ${at}`;
      assert.not.ok(steady.versions.has(1), `${where}: a new job got version 1`);
      if (steady.outcome.end === undefined) continue;
      for (const point of ["each", ...Array(sample(Math.min(steady.points, 4), steady.points)).keys()]) {
        const { outcome, lacksChange } = await run((reached) => point === "each" || reached === point);
        const moved = `${where}, moved at point ${point}`;
        if (lacksChange) {
          const forward = ({ effects }) => effects.filter((effect) => !effect.startsWith("undo"));
          assert.match(JSON.stringify(program), '"changesData":true', moved);
          assert.equal(forward(outcome), forward(steady.outcome).slice(0, forward(outcome).length), moved);
        } else assert.equal(outcome, steady.outcome, moved);
        runs++;
      }
    }
    console.log(`${handlers} handlers agree with one worker in ${runs} runs`);
  },
);

law("undo", "a job ends done with nothing undone, or with each recorded step undone, newest first", async () => {
  const { runs, undos, retried, violation } = await checkSagas({
    firstSeed: +seed,
    handlers: +handlers,
    exhaustiveEvery: +every,
  });
  assert.ok(violation === undefined, violation);
  console.log(`${handlers} sagas keep the law in ${runs} runs, with ${undos} tries of undos and ${retried} retries`);
});

law("changes", "a job whose data changes ends as plain JavaScript does, or fails and names the change", async () => {
  const total = { right: 0, refused: 0 };
  const families = Object.keys(FAMILIES);
  for (const [index, family] of families.entries()) {
    const seeds = Array.from({ length: +handlers }, (_, n) => +seed + n).filter((n) => n % families.length === index);
    for (const one of seeds) {
      const { breaches, right, refused } = await onVirtualTime(`seed ${one}`, () => checkChanges(family, [one]));
      assert.equal(breaches, [], family);
      total.right += right;
      total.refused += refused;
    }
  }
  console.log(`${handlers} handlers end right in ${total.right} runs, and are refused in ${total.refused}`);
});

test.run();
