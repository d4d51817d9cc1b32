// Each fault of the soak once. A slow machine places fewer orders, or finishes them later.
import { test } from "uvu";
import { soak } from "./soak.ts";

test("each order is applied exactly once through pauses and kills", () =>
  soak({ rounds: 6, roundMs: 15_000, backlog: 20_000, ordersPerSecond: 10, judgesPace: false }));

test.run();
