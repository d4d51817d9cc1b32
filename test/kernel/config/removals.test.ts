// The history that decides when a removed node may return.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Removals } from "../../../src/kernel/config/removals.ts";

const node = { incarnation: "c1" };

test("the probation doubles with each relapse, whatever the fault, up to a limit, and is forgotten later", () => {
  const removals = new Removals({ suspectMs: 500 });
  let now = 0;
  const probationSeconds = (round: number) => {
    const fault = round % 2 === 0 ? "slow" : "stalled";
    const since = now;
    removals.recordFault(node, fault, now);
    while (removals.isOnProbation(node, fault, now)) now += 1000;
    removals.admissionBegan(node, now);
    return (now - since) / 1000;
  };
  assert.equal([0, 1, 2, 3, 4, 5, 6].map(probationSeconds), [10, 20, 40, 80, 160, 320, 320]);
  now += 601_000;
  assert.is(probationSeconds(0), 10);
});

test("a late acknowledgement counts only against an incarnation that has blocked writes and was not forgiven", () => {
  const removals = new Removals({ suspectMs: 500 });
  const counts = (learner: typeof node) => {
    removals.acknowledgedLate(learner, 0);
    return removals.isOnProbation(learner, "stalled", 0);
  };
  assert.not(counts(node));
  removals.blockedWrites(node, 0);
  assert.ok(counts(node));
  assert.not(counts({ incarnation: "c2" }));
  removals.forgive();
  assert.not(counts(node));
});

test("relapses do not delay the return from a crash, and crashes do not lengthen a probation", () => {
  const removals = new Removals({ suspectMs: 500 });
  for (const at of [0, 100_000]) {
    removals.recordFault(node, "slow", at);
    removals.admissionBegan(node, at + 20_000);
  }
  assert.ok(removals.isAdmissionDue(node, 121_000, false));
  const crashing = { incarnation: "b1" };
  for (let at = 0; at <= 320_000; at += 32_000) removals.admissionBegan(crashing, at);
  removals.recordFault(crashing, "slow", 320_000);
  assert.not(removals.isOnProbation(crashing, "slow", 330_000));
  assert.not(removals.isAdmissionDue(crashing, 351_000, false));
  removals.forgive();
  assert.ok(removals.isAdmissionDue(crashing, 330_000, false), "an operator's change does not wait out the gap");
});

test.run();
