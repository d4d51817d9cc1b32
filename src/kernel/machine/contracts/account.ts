/**
 * Defines `Account`, with which a built-in machine counts its own memory as its state changes. The quota then uses that
 * count, instead of measuring the state by walking it.
 * @module
 */
import type { Gauge } from "../../protocol/gauge.ts";
import type { Counted } from "../../protocol/machine-memory.ts";
import type { StepContext } from "../definitions/definition.ts";

/** All figures are upper estimates. The primary reads them after every entry, so none may take a loop. */
export interface Account<State> {
  /** False for a state that a borrowing machine has built itself. Such a state is measured. */
  readonly covers?: (state: State) => boolean;
  /** The whole state, with its indexes and what `onTick` can free. */
  readonly bytes: (state: State) => number;
  /** What counts towards the quota, if that is less than `bytes`, and how it divides. */
  readonly count?: (state: State) => Partial<Counted>;
  /** What a refusal adds after "machine … takes …", if this machine is the largest. `gauges` are the machine's own. */
  readonly advice?: (bytes: number, gauges: readonly Gauge[]) => string;
  /** Executes a tick that `Admitter.takeTick` has proposed. Every replica runs it at the same entry. */
  readonly onTick?: (state: State, body: object, ctx: StepContext) => void;
}

type Snapshot<State> = (state: State) => Iterator<unknown>;

/** The account travels with the `snapshot` function, so a machine that borrows one gets both. */
export function withAccount<State>(snapshot: Snapshot<State>, account: Account<NoInfer<State>>): Snapshot<State> {
  return Object.assign((state: State) => snapshot(state), { account });
}
