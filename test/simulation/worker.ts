/**
 * A part of a campaign: for each line of its input it runs a seed, and prints what that came to; both are JSON. It ends with its
 * input, so also when whoever started it is gone.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { campaign } from "./campaign.ts";
import { fastParts } from "./fast-parts.ts";
import type { Run } from "./workers.ts";

// Errors are made all the time here, and nobody reads where.
Error.stackTraceLimit = 1;

let isBroken = false;
// Some runtimes would go on, as if nothing had been.
process.on("unhandledRejection", (error) => {
  isBroken = true;
  process.stderr.write(`nobody heeds ${error instanceof Error ? error.stack : String(error)}\n`, () => process.exit(1));
});

for await (const line of createInterface({ input: process.stdin })) {
  const { seed, overrides } = JSON.parse(line) as Run;
  const totals = await campaign({ firstSeed: seed, seeds: 1, overrides }, fastParts);
  // A seed is one long turn: what nobody has heeded in it is seen after that.
  await new Promise((resolve) => setImmediate(resolve));
  if (!isBroken) process.stdout.write(`${JSON.stringify(totals)}\n`);
}
