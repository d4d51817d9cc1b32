/**
 * A part of a campaign: runs its seeds, and prints what it comes to as lines of JSON. It ends
 * with its standard input: whoever started it is gone then, and nobody reads what it says. If that says anything, what is done by
 * then is enough.
 */
import process from "node:process";
import { addTotals, campaign, noTotals } from "../../src/simulator/campaign.ts";
import { FAST_PARTS } from "./fast-parts.ts";
import { parseOptions } from "./options.ts";
import type { Line } from "./workers.ts";

// Errors are made all the time here, and nobody reads where.
Error.stackTraceLimit = 1;

const { firstSeed, seeds, stride, wishes, keepGoing } = parseOptions(process.argv.slice(2));
const say = (line: Line): void => void process.stdout.write(`${JSON.stringify(line)}\n`);

// Some runtimes would go on, as if nothing had been.
process.on("unhandledRejection", (error) => {
  process.stderr.write(`nobody heeds ${error instanceof Error ? error.stack : String(error)}\n`, () => process.exit(1));
});

process.stdin.on("end", () => process.exit(1));
let isEnough = false;
process.stdin.on("data", () => {
  isEnough = true;
});

const totals = noTotals();
for (let index = 0; index < seeds; index++) {
  const seed = firstSeed + index * stride;
  const outcome = await campaign({ firstSeed: seed, seeds: 1, wishes }, FAST_PARTS);
  addTotals(totals, outcome);
  for (const failure of outcome.failures) say({ failure });
  // A seed is one long turn: the input is seen between two, and what nobody has heeded in it.
  await new Promise((resolve) => setImmediate(resolve));
  say({ done: seed });
  if (isEnough || (totals.failures.length > 0 && !keepGoing)) break;
}
// Its input is still open, which on Deno keeps it alive whatever is done to the stream.
process.stdout.write(`${JSON.stringify({ totals } satisfies Line)}\n`, () => process.exit(0));
