/**
 * What the two conformance suites share.
 * @module
 */
import assert from "node:assert/strict";

/** One rule of a contract, as a test for any runner: `test(name, run)`. */
export interface ConformanceTest {
  /** The rule. */
  readonly name: string;
  /** Rejects if the rule is broken, and closes what it has opened. */
  readonly run: () => Promise<void>;
}

/** `builtIn` also checks texts and codes that this package's own implementations give, but that no node relies on. */
export type Strictness = "contract" | "builtIn";

export const TIMEOUT_MS = 20_000;

/** Waits until `start` calls back. */
export async function within(what: string, start: (done: () => void) => void): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    await new Promise<void>((resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`not within ${TIMEOUT_MS} ms: ${what}`)), TIMEOUT_MS);
      start(resolve);
    });
  } finally {
    clearTimeout(timer);
  }
}

/** Polls for a condition that no event announces. */
export async function until(what: string, holds: () => boolean): Promise<void> {
  for (const start = performance.now(); !holds();) {
    assert.ok(performance.now() - start < TIMEOUT_MS, `not within ${TIMEOUT_MS} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

/** The promise's outcome, or a timeout. */
export async function bounded<Value>(what: string, promise: Promise<Value>): Promise<Value> {
  await within(what, (done) => void promise.then(done, done));
  return promise;
}

/** A failed clean-up must not hide the failure of the test. */
export async function withCleanUp(body: () => Promise<void>, cleanUp: () => Promise<unknown>): Promise<void> {
  try {
    await body();
  } catch (error) {
    await cleanUp().catch(() => {});
    throw error;
  }
  await cleanUp();
}

/** A test runner's diff of two large arrays may not finish. */
export function assertSameBytes(actual: Uint8Array | undefined, expected: Uint8Array, what: string): void {
  assert.ok(actual?.length === expected.length, `${what}: got ${actual?.length} bytes instead of ${expected.length}`);
  const at = expected.findIndex((byte, index) => actual[index] !== byte);
  assert.ok(at === -1, `${what}: differs at byte ${at}`);
}
