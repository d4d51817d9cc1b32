// `status` stops mentioning a pause or a repaired divergence after ten minutes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { reportLines } from "../../../src/cli/output/status-report.ts";
import { RecentProblems } from "../../../src/kernel/replica/recent-problems.ts";
import { reportOf } from "../../../src/services/app/cluster-report.ts";
import { status } from "./stories.ts";

const MINUTE = 60_000;
const plain = new Proxy({}, { get: () => (text: string) => text }) as never;

test("the longest recent pause gives way to a later, shorter one", () => {
  const recent = new RecentProblems();
  recent.paused("copy", 90, 0);
  recent.paused("copy", 30, 5 * MINUTE);
  assert.equal(
    [9, 11, 16].map((minutes) => recent.at(minutes * MINUTE).snapshotPauseMs),
    [90, 30, 0],
  );
});

test("the report drops an old pause and an old repair", () => {
  const recent = new RecentProblems();
  recent.stepped({ type: "measured", work: "restore", ms: 80 }, true, 0);
  const divergence = { seqno: 7, runtime: "bun", expectedRuntime: "node", repaired: true, count: 1 };
  const text = (now: number): string => {
    const own = { ...status(1).status, restorePauseMs: 80, divergence, recent: recent.at(now) };
    const report = reportOf([{ url: "ws://a", id: "a", status: own, trouble: "", reason: "" }]);
    return [...reportLines(report, plain), ...report.problems].join("\n");
  };
  assert.match(text(MINUTE), /paused for 80 ms.*was repaired/s);
  assert.not.match(text(11 * MINUTE), /paused|repaired/);
});

test.run();
