// A divergence in entries that edited code has served is put down to the deploy, also once that code no longer leads.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { servedResult } from "../../../../src/kernel/protocol/codec/result-schemas.ts";
import type { ServedResult } from "../../../../src/kernel/protocol/results.ts";
import { ResultCheck } from "../../../../src/kernel/rsm/results/result-check.ts";

const EDITS = [{ name: "shop", since: 1, version: 2 }];

/** A replica at version 1, whose snapshot ends at log index 10. `recorded` is what its last process has stored. */
function replica(code: "old" | "edited", recorded?: ServedResult) {
  const build = { users: ["shop"], knownFaults: [], edits: code === "old" ? [] : EDITS };
  const versions = [{ name: "shop", version: 1 }];
  const machine = { build, versions, lastUserCommand: 0 };
  const state = { applied: { seqno: 10 }, hash: 0, versions, machine, standingIn: code === "old" ? [] : ["shop"] };
  const results = new ResultCheck({
    ...{ state, options: { guardsEdits: true }, runtime: "test" },
    log: { base: { seqno: 10 }, entry: (seqno) => ({ seqno, kind: "tick" }) },
    output: { path() {}, happened() {} },
    recorded: recorded && v.parse(servedResult, recorded),
  } as never);
  const execute = (hash: number) => {
    machine.lastUserCommand = ++state.applied.seqno;
    state.hash = hash;
    results.executed({ kind: "command", seqno: state.applied.seqno } as never);
  };
  return { results, execute };
}

const heartbeat = (vid: number, seqno: number, hash: number) => ({ vid, seqno, hash, runtime: "test" });

/** A backup with the old code, which has heard that a primary with the edit has the hash 1 at log index 11. */
function followerOfEdit() {
  const follower = replica("old");
  follower.results.primaryEdits = EDITS;
  follower.results.learn(heartbeat(1, 11, 1), true);
  return follower;
}

test("a node with the old code that restarts before its repair still knows the cause", () => {
  const { results, execute } = replica("old", followerOfEdit().results.newest);
  execute(2);
  assert.equal([results.isDiverged, results.isOfEdit, results.needsOldCode], [true, true, false]);
});

test("a node that was away learns the cause from a later primary with the old code", () => {
  const edited = replica("edited");
  edited.execute(1);
  edited.results.serve(1);
  const successor = replica("old");
  successor.results.learn(edited.results.newest, false);
  successor.execute(1);
  successor.results.serve(2);
  const { results, execute } = replica("old");
  results.learn(successor.results.message(2).served, false);
  execute(2);
  assert.equal([results.isDiverged, results.isOfEdit], [true, true]);
});

test("a divergence after the edited entries have matched is reported", () => {
  const { results, execute } = replica("old", followerOfEdit().results.newest);
  execute(1);
  execute(2);
  results.learn(heartbeat(2, 12, 3), true);
  assert.equal([results.isDiverged, results.isOfEdit], [true, false]);
});

test("a node whose acknowledged results have changed reports its divergence", () => {
  const { results, execute } = replica("old", heartbeat(1, 11, 1));
  execute(1);
  results.learn({ ...heartbeat(2, 11, 2), editedThrough: 11 }, true);
  results.learnHashes({ from: 11, hashes: [2] });
  assert.equal([results.isDiverged, results.isOfEdit], [true, false]);
});

test("a cluster that has run no edit stores and sends the results as before", () => {
  const { results, execute } = replica("old");
  execute(1);
  results.serve(1);
  assert.equal(results.newest, heartbeat(1, 11, 1));
});

test.run();
