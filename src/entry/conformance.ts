/**
 * Tests for your own transport or storage, in any test runner.
 *
 * @example
 * ```ts
 * import { test } from "node:test";
 * import { transportTests } from "viewstamp/conformance";
 * import { webSocket } from "viewstamp/transports/websocket";
 *
 * for (const { name, run } of transportTests({ transport: webSocket, freshUrl: () => "ws://127.0.0.1:0" }))
 *   test(name, run);
 * ```
 * @module
 */

import { invalidOption } from "../kernel/protocol/option-checks.ts";
import { type StorageFixture, storageSuite } from "../testing/conformance/storage.ts";
import type { ConformanceTest } from "../testing/conformance/suite.ts";
import { type TransportFixture, transportSuite } from "../testing/conformance/transport.ts";

export type { ConformanceTest, StorageFixture, TransportFixture };

/**
 * One test for each rule of the `Transport` contract.
 *
 * A test waits up to 20 seconds for an event, so set your runner's time limit above that, and use real timers.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function transportTests(fixture: TransportFixture): ConformanceTest[] {
  requireFunctions(fixture, "transport", "freshUrl");
  return transportSuite(fixture, "contract");
}

/**
 * One test for each rule of the `Storage` contract, and some that compare generated histories with a model.
 *
 * A test has 20 seconds, and a single `append` record can hold thousands of entries. Write those entries as one batch,
 * or the test may time out.
 *
 * The tests cannot cut the power, so they do not notice a missing sync. With SQLite, for example, set `PRAGMA
 * synchronous = FULL` and use WAL mode. They also do not check `mayAnswer`, what follows a failed write, fields that
 * later releases add, or that dropped data is deleted.
 *
 * @example
 * ```ts
 * const tests = storageTests({
 *   freshData() {
 *     const directory = mkdtempSync(join(tmpdir(), "storage-"));
 *     return () => fileStorage(directory);
 *   },
 * });
 * for (const { name, run } of tests) test(name, run);
 * ```
 * @throws {ViewstampError} `InvalidOptions`
 */
export function storageTests(fixture: StorageFixture): ConformanceTest[] {
  requireFunctions(fixture, "freshData");
  return storageSuite(fixture, "contract");
}

function requireFunctions<Fixture>(fixture: Fixture, ...names: (keyof Fixture & string)[]): void {
  for (const name of names)
    if (typeof fixture?.[name] !== "function") throw invalidOption(name, `${name} must be a function`);
}
