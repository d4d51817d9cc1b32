// An upgrade and the snapshot after it may each encode a whole plain state, so their pauses must not add up.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SnapshotPolicy } from "../../../../src/kernel/rsm/snapshots/policy.ts";

const OPTIONS = { suspectMs: 500, snapshotEveryBytes: 2 ** 20 };

/** Whether a snapshot is due at each of the times after an upgrade, given the chunks of the newest. */
function dueAt(chunks: number, times: number[]): boolean[] {
  const policy = new SnapshotPolicy(OPTIONS, { otherRecords: 0 }, () => 0);
  policy.executed({ kind: "upgrade", seqno: 7, bytes: new Uint8Array(20) });
  return times.map((ms) => {
    policy.followUpgrade(chunks, 60_000 + ms);
    return policy.isDue(6);
  });
}

test("a small state is saved at once", () => {
  assert.equal(dueAt(3, [0]), [true]);
});

test("a large state is saved once heartbeats have passed", () => {
  assert.equal(dueAt(300, [0, 500, 1000, 1100]), [false, false, true, true]);
});

test.run();
