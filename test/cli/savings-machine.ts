// A machine for the tests of divergence: its results depend on the build, the engine and the process.
import * as v from "valibot";
import { command, defineMachine, query } from "../../mod.ts";

/** The writes to a state with its own snapshot are not compared, so only `status --verify` finds a difference there. */
const OWN_SNAPSHOT = {
  snapshot: (state) => [{ ...state }].values(),
  restore() {
    let state: unknown;
    return { chunk: (value) => void (state = value), finish: () => state };
  },
};

export function savings(factor: number, hasOwnSnapshot = false) {
  return defineMachine({
    ...(hasOwnSnapshot && OWN_SNAPSHOT),
    name: "savings",
    version: 1,
    init: () => ({ n: 0, pid: 0 }),
    commands: {
      add: command(v.number(), (state, by) => (state.n += factor * by)),
      compound: command(v.number(), (state, years) => (state.n = 100 * 1.05 ** years)),
      notePid: command(v.undefined(), (state) => {
        state.pid = process.pid;
      }),
    },
    queries: { count: query(v.undefined(), (state) => state.n) },
  });
}
