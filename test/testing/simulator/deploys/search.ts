// `npm run deploys -- --seeds 2000` deploys generated edits from fresh seeds. `--seed N --trace` replays one.
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { deploy } from "./deploy.ts";

const { values } = parseArgs({
  options: { seeds: { type: "string" }, seed: { type: "string" }, trace: { type: "boolean", default: false } },
});
const first = Number(values.seed ?? randomInt(2 ** 40));
const count = Number(values.seeds ?? (values.seed === undefined ? 100 : 1));
const tally = new Map<string, number>();
let failed = 0;
for (let seed = first; seed < first + count; seed++) {
  const { failure, kinds, trace } = await deploy(seed, values.trace);
  for (const kind of kinds) tally.set(kind, (tally.get(kind) ?? 0) + 1);
  if (values.trace) console.log(trace.join("\n"));
  if (failure === undefined) continue;
  console.log(failure);
  failed++;
}
console.log(
  [...tally]
    .map(([kind, seeds]) => `${kind}: ${seeds}`)
    .sort()
    .join(", "),
);
console.log(`${count - failed} of ${count} seeds from ${first} passed`);
process.exitCode = failed === 0 ? 0 : 1;
