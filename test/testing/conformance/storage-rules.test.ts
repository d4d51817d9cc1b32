// For each documented rule of a storage, `storageTests` fails a storage that breaks only that rule, and names it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { storageTests } from "../../../src/entry/conformance.ts";
import { TIMEOUT_MS } from "../../../src/testing/conformance/suite.ts";
import { fixtureWith } from "./faulty-storage.ts";

/** Part of a test's name, part of its message, and the faults that it must find. */
const RULES = [
  ["begins empty", "null", "gives null for no view", "succeeds with null"],
  ["locks the data", "", "has no lock", "has another code for the lock", "keeps the lock"],
  ["across crashes", "newest identity", "buffers until close"],
  [
    "in order, each write once",
    "",
    "acknowledges inside the call",
    "acknowledges twice",
    "acknowledges large writes last",
  ],
  ["one write in order", "every entry", "groups records by kind"],
  ["what was acknowledged", "byte arrays", "gives bodies as lists"],
  ["thousands of entries in order", "every entry", "appends 1,000 entries at most", "loads 5,000 entries at most"],
  ["thousands of entries in order", "in order", "sorts entries by three digits"],
  ["large entries", "keeps its bytes", "cuts entries at 64 KiB"],
  ["above 32 bits", "every field", "keeps times in 32 bits", "keeps indexes in 32 bits"],
  ["at truncate", "truncate", "drops 1,000 entries at truncate", "truncates one too many"],
  ["at base", "base", "drops 1,000 entries at base", "keeps the entry at base"],
  ["another vid", "does not contain", "finds a position by seqno alone"],
  ["repeated base", "every entry", "overlooks the old base"],
  ["without its base record", "", "does not store the missing base"],
  ["compares ballots", "highest ballot", "lowers a promise", "compares rounds as text"],
  ["compares ballots", "then by node", "takes the first of equal rounds", "takes the last of equal rounds"],
  ["generated history", "highest ballot", "accepts without a promise", "keeps promised at a view"],
  ["generated history", "newest value accepted", "clears accepted at a promise", "keeps accepted at a view"],
  ["generated history", "newest machines", "keeps the first machines", "merges records"],
  ["generated history", "newest level", "keeps the first level"],
  ["keeps level", "higher vid", "clears level at any view", "keeps level at a view"],
  ["newest result", "", "keeps the first result"],
  ["newest snapshot", "", "reads at any position", "reads a missing chunk", "stops after a failed read"],
  ["newest snapshot", "byte array", "gives chunks as lists"],
  ["aborted or not committed", "", "commits after abort", "publishes before commit"],
  ["a dozen chunks", "as written", "sorts chunks as text", "cuts chunks at 64 KiB", "overwrites chunks in place"],
  ["until the next commit", "", "deletes the old chunks first", "deletes all chunks at abort"],
  ["unfinished snapshot", "", "reuses unfinished chunks"],
  ["after a quarantine", "", "leaves the snapshot at setAside", "stays open after setAside", "reports setAside once"],
  ["entries again", "", "keeps setAside despite entries"],
  ["entries again", "newest identity", "keeps the first identity"],
  ["has a snapshot", "setAside", "keeps setAside despite a snapshot"],
  ["is a member", "setAside", "keeps setAside despite membership"],
  ["waits at close", "", "closes before pending writes"],
  ["before open and after close", "", "works when new", "works when closed", "fails a second close"],
  ["before open and after close", "inside its call", "refuses inside the call"],
];

for (const [title, message, ...faults] of RULES)
  for (const fault of faults)
    test(`a storage that ${fault} fails`, async () => {
      const tests = storageTests(fixtureWith(fault)).filter(({ name }) => name.includes(title));
      const outcomes = await Promise.allSettled(tests.map(({ run }) => run()));
      const failures = outcomes.flatMap(({ reason }) => reason?.message ?? []);
      assert.ok(
        failures.some((text) => text.includes(message)),
        `failures: ${failures}`,
      );
    });

test("a sound storage passes, and at 20 ms a call needs under a quarter of each test's time", async () => {
  let calls = 0;
  for (const { name, run } of storageTests(fixtureWith(undefined, async () => void calls++))) {
    calls = 0;
    await run();
    assert.ok(calls * 20 < TIMEOUT_MS / 4, `${name}: ${calls} calls`);
  }
});

test.run();
