/**
 * Rules 19 to 23. They concern what a client's iterators yield, so the workload checks them (workloads/watching.ts).
 * @module
 */
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";

export const subscriptionRules: readonly Rule[] = [
  "A watcher sees changes in the order of the log, and a snapshot never takes it back.",
  "A watcher misses no change: its snapshots are exact, and every later change reaches it.",
  "A watcher sees no change twice.",
  "A watcher sees each transaction whole, in one batch.",
  "A live query never goes back, never repeats a result, and reaches the latest.",
].map((statement, index) => ({ number: 19 + index, statement, watch: () => ({}) }));

/** Checked by workloads/mirroring.ts. */
export const freshMirrors: Rule = {
  number: 31,
  statement: "A mirror includes every write that was acknowledged more than its age ago, or before a `sync`.",
  watch: () => ({}),
};
