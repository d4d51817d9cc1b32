/**
 * Rule 39. Only workloads/drain.ts fills the quota, and that workload reports the violations.
 * @module
 */
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";

export const draining: Rule = {
  number: 39,
  statement: "With live workers and no new jobs, every due job ends within the quota, and writes are accepted again.",
  watch: () => ({}),
};
