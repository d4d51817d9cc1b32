// `npm run state`: searches for violations of the law (docs/internals/contributing.md#the-state-law).
//
//   --minutes=N  how long to try fresh seeds
//   --seed=N     replays one run; add --trace to print it
//   --eager      restores after every entry, which shows the first entry that breaks an index
//   --release    tests the source of the last release
//   --coverage   lists the branches that the runs did not reach
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { extractRelease, LAST_RELEASE } from "../compat/release.ts";
import { buildOf } from "./build.ts";
import { check } from "./check.ts";
import { startCoverage } from "./coverage.ts";
import { Inputs } from "./inputs.ts";

const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
const { values } = parseArgs({
  options: {
    seed: text,
    runs: text,
    minutes: text,
    release: flag,
    strict: flag,
    trace: flag,
    eager: flag,
    coverage: flag,
  },
});
const first = Number(values.seed ?? randomInt(2 ** 31));
const runs = Number(values.runs ?? (values.minutes ? Infinity : values.seed ? 1 : 1000));
const endAt = performance.now() + 60_000 * Number(values.minutes ?? Infinity);

const printCoverage = values.coverage && (await startCoverage());
const build = await buildOf(values.release ? extractRelease(LAST_RELEASE) : undefined);
const options = { inputs: new Inputs(build), isStrict: values.strict, isTraced: values.trace, isEager: values.eager };
const counts: Record<string, number> = { runs: 0, entries: 0, violations: 0 };
const count = (name: string) => (counts[name] = (counts[name] ?? 0) + 1);

for (; counts.runs < runs && performance.now() < endAt; counts.runs++) {
  const { entries, exempted, violation } = check(build, first + counts.runs, options);
  counts.entries += entries;
  if (exempted) count(`exempted: ${exempted}`);
  if (violation === undefined) continue;
  counts.violations++;
  // Violations that begin alike are printed once.
  if (
    count(
      violation
        .split("\n")[0]
        .replaceAll(/\d+|(?<= differs in .*):.*/g, "")
        .slice(0, 120),
    ) === 1
  )
    console.log(`${violation}\n`);
}

if (printCoverage) await printCoverage(build);
if (counts.runs >= 300) console.log("never part of a successful call:", options.inputs.unused);
console.log(`from seed ${first}:`, counts);
process.exitCode = counts.violations > 0 ? 1 : 0;
