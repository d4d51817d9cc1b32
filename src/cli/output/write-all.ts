/**
 * Synchronous writes to standard output and standard error, so that nothing is lost when the process exits.
 * @module
 */
import { writeSync } from "node:fs";

/**
 * What happens when the bytes cannot be written:
 * - `complete`: every error is thrown, because partial output is useless.
 * - `required`: a closed pipe ends the process quietly, and other errors are thrown.
 * - `whileRead`: a closed pipe drops the bytes, and other errors are thrown.
 * - `ignoreErrors`: any error drops the bytes.
 * - `neverBlock`: any error drops the bytes, and so does a pipe that stays full.
 */
export type Delivery = "complete" | "required" | "whileRead" | "ignoreErrors" | "neverBlock";

const RETRY_MS = 5;

/** How long `neverBlock` waits for a full pipe. Deno's writes block in the kernel, so there it has no effect. */
const MAX_WAIT_MS = 50;

/** Descriptors whose pipe stayed full. `neverBlock` does not wait for them again until a write succeeds. */
const stalled = new Set<number>();

export function writeAll(descriptor: 1 | 2, bytes: Uint8Array, delivery: Delivery): void {
  let rest = bytes;
  let waitedMs = 0;
  while (rest.length > 0) {
    try {
      rest = rest.subarray(writeSync(descriptor, rest));
      stalled.delete(descriptor);
    } catch (error) {
      const { code } = error as { code?: string };
      if (code === "EAGAIN" && !(delivery === "neverBlock" && (stalled.has(descriptor) || waitedMs >= MAX_WAIT_MS))) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
        waitedMs += RETRY_MS;
        continue;
      }
      if (code === "EAGAIN") stalled.add(descriptor);
      if (delivery === "ignoreErrors" || delivery === "neverBlock") return;
      if (code !== "EPIPE" || delivery === "complete") throw error;
      if (delivery === "whileRead") return;
      process.exit(0);
    }
  }
}
