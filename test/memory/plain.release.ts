// Reading a plain state that fits its quota never exhausts the heap: the quota counts all that the guards take.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandFor } from "../harness/program.ts";
import { getRuntime, root } from "../runtimes.ts";

const HEAP_MB = 64;
/** The default quota is a quarter of the heap. */
const QUOTA_BYTES = (HEAP_MB / 4) * 2 ** 20;

for (const level of [6, 7])
  test(`the count covers a state whose handler has read all of it, at feature level ${level}`, () => {
    const [node, ...program] = commandFor(getRuntime("node"), join(root, "test/memory/plain-program.ts"));
    const output = execFileSync(node, [`--max-old-space-size=${HEAP_MB}`, ...program, `${QUOTA_BYTES}`, `${level}`]);
    const shares = JSON.parse(`${output}`);
    console.log(shares.map(([kind, share]) => `${kind} ${share.toFixed(2)}`).join(", "));
    for (const [kind, share] of shares) assert.ok(share <= 1.25, `${kind} take ${share} times their count`);
  });

test.run();
