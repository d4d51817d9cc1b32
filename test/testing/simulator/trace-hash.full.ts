// One seed gives one trace on every runtime: Node runs a few seeds on each runtime that is there, and compares their
// hashes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runCommand } from "../../gate/process.ts";
import { NODE, needing } from "../../harness/needs.ts";
import { commandFor } from "../../harness/program.ts";
import { HANG_MS } from "../../harness/within.ts";
import { getRuntime, type Runtime } from "../../runtimes.ts";

const PROGRAM = "test/testing/simulator/trace-hash.ts";
const SEEDS = 10;
const LIMIT_MS = 5 * HANG_MS;

async function hashesOn(runtime: Runtime, ...args: string[]): Promise<string[]> {
  const command = [...commandFor(runtime, PROGRAM), ...args];
  const { code, output, timedOut } = await runCommand(command, { limitMs: LIMIT_MS });
  if (code !== 0) throw new Error(`${runtime.name} ${timedOut ? "takes too long" : `ends with ${code}`}: ${output}`);
  // Some simulated handlers outlast their abort on purpose, which draws a warning.
  return output
    .trim()
    .split("\n")
    .filter((line) => !line.startsWith("viewstamp: "));
}

needing(test, NODE)("a seed gives the same trace on Node, Bun and Deno, in a campaign and replayed", async () => {
  const [node, ...others] = (["node", "bun", "deno"] as const).map(getRuntime);
  const expected = await hashesOn(node!);
  assert.is(expected.length, SEEDS);
  assert.is(new Set(expected).size, SEEDS, "different seeds give different traces");
  for (const other of others) assert.equal(await hashesOn(other), expected, other.name);
  for (const one of others) assert.equal(await hashesOn(one, "--fast"), expected, `${one.name}, fast`);
});

test.run();
