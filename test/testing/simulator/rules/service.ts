import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";

/** `load/stretch.ts` checks it. */
export const service: Rule = {
  number: 40,
  statement: "Under steady load, every kind of call is served within its bound, and no session that renews is ended.",
  watch: () => ({}),
};
