// `npm run bench:before`: runs ordinary programs on the last release and on this checkout, side by side, and marks a
// different result or a higher cost. A safeguard that harms a healthy program shows here. It needs the git history.
//
//   --before=VERSION  the release to compare with (default: the newest in test/compat/release.ts)
//   --after=VERSION   a release in place of this checkout
//   --match=TEXT      only the programs whose name contains this
//   --tries=3         a program whose cost is marked runs this often, and its lowest figures count
//
// A program in `programs` imports "viewstamp", runs in an empty folder, and prints its result, which must not depend on
// timing. The exit code is 1 if anything is marked.
import { readdirSync } from "node:fs";
import { parseArgs } from "node:util";
import { buildCheckout, buildRelease, LAST_RELEASE, RELEASE_NAMES } from "../../compat/release.ts";
import { printTable } from "../servers.ts";
import { homeOf, PROGRAMS, runProgram } from "./runs.ts";

const { values: options } = parseArgs({
  options: {
    before: { type: "string", default: LAST_RELEASE },
    after: { type: "string" },
    match: { type: "string", default: "" },
    tries: { type: "string", default: "3" },
  },
});
const MAX_RATIO = 1.25;
/** Each cost, with the difference that the timing of the garbage collector alone can make. */
const COSTS = { cpuMs: { title: "CPU", noise: 0 }, heapMb: { title: "HEAP", noise: 8 } };
const SHOWN_LENGTH = 50;

const excesses = ([before, after]) =>
  Object.entries(COSTS)
    .filter(([cost, { noise }]) => after[cost] > Math.max(MAX_RATIO * before[cost], before[cost] + noise))
    .map(([, { title }]) => title);

const lowest = (a, b) => ({
  result: a.result === b.result ? a.result : `${a.result}\nin another run: ${b.result}`,
  isFailure: a.isFailure || b.isFailure,
  ...Object.fromEntries(Object.keys(COSTS).map((cost) => [cost, Math.min(a[cost], b[cost])])),
});

async function compare(name, homes) {
  // Both run at once, so that they meet the same load.
  const both = () => Promise.all(homes.map((home) => runProgram(home, name)));
  let runs = await both();
  for (let tries = 1; tries < Number(options.tries) && excesses(runs).length > 0; tries++)
    runs = (await both()).map((run, at) => lowest(runs[at], run));
  const [before, after] = runs;
  const outcome = after.isFailure ? ["FAILS"] : before.result === after.result ? [] : ["RESULT"];
  return { name, before, after, marks: [...outcome, ...excesses(runs)] };
}

function rowOf({ name, before, after, marks }) {
  const shown = ({ result }) => {
    const line = result.replaceAll("\n", "; ");
    return line.length > SHOWN_LENGTH ? `${line.slice(0, SHOWN_LENGTH)}…` : line;
  };
  const costs = Object.keys(COSTS).map(
    (cost) => `${Math.round(before[cost])} → ${Math.round(after[cost])} (${(after[cost] / before[cost]).toFixed(2)} ×)`,
  );
  const result = before.result === after.result ? shown(after) : `${shown(before)} → ${shown(after)}`;
  return [name, result, ...costs, marks.join(" ")];
}

for (const release of [options.before, options.after ?? LAST_RELEASE])
  if (!RELEASE_NAMES.includes(release)) throw new Error(`${release} is not one of ${RELEASE_NAMES.join(", ")}`);
const names = readdirSync(PROGRAMS)
  .filter((file) => file.endsWith(".mjs") && file.includes(options.match))
  .map((file) => file.slice(0, -".mjs".length));
if (names.length === 0) throw new Error(`no program's name contains "${options.match}"`);
const builds = [
  await buildRelease(options.before),
  await (options.after ? buildRelease(options.after) : buildCheckout()),
];
const homes = builds.map(homeOf);
const compared = [];
for (const name of names) {
  console.error(`running ${name}`);
  compared.push(await compare(name, homes));
}
const [first, second] = [options.before, options.after ?? "this checkout"];
printTable(`${first} → ${second}`, [
  ["program", "result", "CPU, ms", "peak heap, MB", "marks"],
  ...compared.map(rowOf),
]);
for (const { name, before, after } of compared.filter(({ marks }) => /FAILS|RESULT/.test(marks)))
  console.log(`\n${name} on ${first}:\n${before.result}\n${name} on ${second}:\n${after.result}`);
const marked = compared.filter(({ marks }) => marks.length > 0).length;
console.log(`\n${marked} of ${compared.length} programs are marked.`);
process.exitCode = marked > 0 ? 1 : 0;
