/**
 * The parts of a `ReplicatedMachine` whose state counts as empty, and whose calls cost nothing.
 * @module
 */
import type { CostMeter } from "../../../kernel/protocol/costs.ts";
import { NOTHING_COUNTED } from "../../../kernel/protocol/machine-memory.ts";
import type { MachineMemory } from "../../../kernel/protocol/quota.ts";
import { plainPolicy } from "../../../kernel/quota/plain-policy.ts";

export const NO_MEMORY: MachineMemory = {
  counted: () => NOTHING_COUNTED,
  measure: () => [].values(),
  bytes: () => 0,
  calleeOf: () => undefined,
  expectedBytes: () => 0,
  freeInSession: () => undefined,
  uses: () => [],
  policy: /* @__PURE__ */ plainPolicy({ reserves: [], adviceOf: () => "" }),
};

export const NO_COSTS: CostMeter = {
  timeWith: () => {},
  replayThrough: () => {},
  denied: () => {},
  watchCounts: () => undefined,
  report: () => [],
};
