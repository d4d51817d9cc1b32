// Runs the exported suite on one of our own storages, with fresh histories too.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { checkHistory, storageSuite } from "../../../src/testing/conformance/storage.ts";
import { fc } from "../../harness/properties.ts";
import { close, codeOf, open, write } from "./drive.ts";
import { history } from "./history.ts";
import { entriesFrom } from "./model.ts";

export function testStorage({ name, make, runs }): void {
  const test = suite(`${name} storage`);
  for (const one of storageSuite({ freshData: make }, "builtIn")) test(one.name, one.run);

  test("fails every write after one that contradicts the log", async () => {
    const storage = make()();
    await open(storage);
    const entries = entriesFrom({ vid: 1, seqno: 5 }, 1, 1);
    assert.is(await codeOf(write(storage, { kind: "append", entries })), "Internal");
    assert.is(await codeOf(write(storage, { kind: "identity", incarnation: "i1", clusterId: "c1" })), "Internal");
    await close(storage);
  });

  test("matches the model after any history, across any number of restarts", async () => {
    const check = (changes, changesPerStart) => checkHistory(make(), changes, changesPerStart);
    await fc.assert(fc.property(history, fc.integer({ min: 1, max: 12 }), check), { numRuns: runs });
  });

  test.run();
}
