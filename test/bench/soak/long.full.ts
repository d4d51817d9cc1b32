// node test/bench/soak/long.full.ts [--rounds=30] [--round-ms=60000] [--orders-per-second=N] [--backlog=200000]
//
// It fails if orders pile up, because that would hide a leak or mimic one. So run it on an otherwise idle computer.
// A fresh node's heap grows for a while, with compiled code, the keys' history and the log, so a short run looks like a
// leak.
import { parseArgs } from "node:util";
import { test } from "uvu";
import { soak } from "./soak.ts";

const text = { type: "string" } as const;
const { values } = parseArgs({ options: { rounds: text, "round-ms": text, "orders-per-second": text, backlog: text } });

test("the workers keep pace, and each order is applied exactly once through pauses and kills", () =>
  soak({
    rounds: Number(values.rounds ?? 30),
    roundMs: Number(values["round-ms"] ?? 60_000),
    backlog: Number(values.backlog ?? 200_000),
    ordersPerSecond: Number(values["orders-per-second"]) || undefined,
    judgesPace: true,
  }));

test.run();
