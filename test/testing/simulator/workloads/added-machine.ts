/**
 * The machine that a newer build adds to a running cluster, and the calls to it.
 * @module
 */

import * as v from "valibot";
import { command, defineMachine } from "../../../../src/kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../../../src/kernel/machine/definitions/definition.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { LoadFactory } from "./load.ts";

interface Counts {
  calls: number;
  endedSessions: number;
}

/**
 * Its replies show every call and session end that it has seen, so a replica that starts it at another entry has
 * another hash. Its name sorts first, so adding it moves every other machine in the lists of versions.
 */
export const added: AnyMachine = defineMachine({
  name: "added",
  version: 1,
  init: (): Counts => ({ calls: 0, endedSessions: 0 }),
  commands: { count: command(v.null(), (state: Counts) => [++state.calls, state.endedSessions]) },
  sessionEnded: (state) => void state.endedSessions++,
});

const CALLS_PER_CLIENT = 12;
const MAX_PAUSE_MS = 800;

export const addedMachineLoad: LoadFactory = ({ plan, violated }) => {
  if (plan.addingBuild === undefined) return undefined;
  const calls = new AddedCalls(violated);
  return { begin: (client) => [calls.lane(client)] };
};

class AddedCalls {
  readonly #violated: Violated;
  /** The highest count that any client has been told. */
  #highest = 0;

  constructor(violated: Violated) {
    this.#violated = violated;
  }

  /** A call is refused until the switch. After it, none is refused and the count rises. */
  async lane({ core, random, sleep }: ClientProcess): Promise<void> {
    const pauses = random.fork("added machine");
    for (let call = 0; call < CALLS_PER_CLIENT; call++) {
      await sleep(pauses.integer(0, MAX_PAUSE_MS));
      const before = this.#highest;
      try {
        const [count] = (await core.execute("added", "count", null)) as [number];
        if (count <= before) this.#violated(8, `the added machine counted ${count} after it had counted ${before}`);
        this.#highest = Math.max(this.#highest, count);
      } catch (error) {
        if (!(error instanceof ViewstampError)) throw error;
        if (error.code === "Closed") return;
        if (error.code === "UnknownCommand" && before > 0)
          this.#violated(8, `the added machine was unknown after it had counted ${before}`);
      }
    }
  }
}
