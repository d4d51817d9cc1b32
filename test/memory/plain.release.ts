// No handler exhausts the heap by reading or changing all of a plain state that fits its quota. The quota counts all
// that the guards take, and what undoes the changes takes at most twice as much again.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandFor } from "../harness/program.ts";
import { getRuntime, root } from "../runtimes.ts";

const HEAP_MB = 32;
/** The default quota is a quarter of the heap. */
const QUOTA_BYTES = (HEAP_MB / 4) * 2 ** 20;
/** The program's code, which would be a negligible part of a real node's heap. */
const CODE_MB = 16;
/** The engine reserves 16 further slots when such an array first grows, which belongs to no undo. */
const TINY_ARRAYS = /^(lists|near|far)/;

for (const level of [6, 7, 8])
  test(`every step can read and change all of a state that fills the quota, at feature level ${level}`, () => {
    const [node, ...program] = commandFor(getRuntime("node"), join(root, "test/memory/plain-program.ts"));
    const limit = `--max-old-space-size=${HEAP_MB + CODE_MB}`;
    const output = execFileSync(node, [limit, ...program, `${QUOTA_BYTES}`, `${level}`], { encoding: "utf8" });
    for (const line of output.trim().split("\n")) {
      const { kind, reading, changing } = JSON.parse(line);
      const shares = `${kind} take ${reading.toFixed(2)} times their count, and ${changing.toFixed(2)} while they change`;
      console.log(shares);
      assert.ok(reading <= 1.25 && changing <= (TINY_ARRAYS.test(kind) ? 3.1 : 2.1), shares);
    }
  });

test.run();
