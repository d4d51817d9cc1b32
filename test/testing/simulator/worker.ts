/**
 * A campaign's worker. It runs one seed for each line of JSON input, and prints the outcome as JSON. It exits when its
 * input closes, and so when its parent dies.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { campaign } from "./campaign.ts";
import { fastParts } from "./fast-parts.ts";
import type { Run } from "./workers.ts";

// Runs create many errors whose stacks are never read.
Error.stackTraceLimit = 1;

let isBroken = false;
// Some runtimes would ignore an unhandled rejection.
process.on("unhandledRejection", (error) => {
  isBroken = true;
  process.stderr.write(`nobody heeds ${error instanceof Error ? error.stack : String(error)}\n`, () => process.exit(1));
});

for await (const line of createInterface({ input: process.stdin })) {
  const { seed, overrides } = JSON.parse(line) as Run;
  const totals = await campaign({ firstSeed: seed, seeds: 1, overrides }, fastParts);
  // A seed never yields to the event loop, so its unhandled rejections are reported only now.
  await new Promise((resolve) => setImmediate(resolve));
  if (!isBroken) process.stdout.write(`${JSON.stringify(totals)}\n`);
}
