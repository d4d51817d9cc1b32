/**
 * Defines `Account`, with which a built-in machine counts its own memory as its state changes. The quota then uses that
 * count, instead of measuring the state by walking it.
 * @module
 */
import type { Gauge } from "../../protocol/gauge.ts";
import type { Counted } from "../../protocol/machine-memory.ts";
import type { StepContext } from "../definitions/definition.ts";

/** All figures are upper estimates. The primary reads them after every entry, so they must take constant time. */
export interface Account<State> {
  /** False if the account does not apply, because a user's machine has built the state itself. It is then measured. */
  readonly covers?: (state: State) => boolean;
  /** The memory of the whole state, including its indexes and what `onTick` can free. */
  readonly bytes: (state: State) => number;
  /** The part of `bytes` that counts towards the quota, by category. By default all of it counts. */
  readonly count?: (state: State) => Partial<Counted>;
  /** Advice for the quota error, used if this machine is the largest. `gauges` are this machine's gauges. */
  readonly advice?: (bytes: number, gauges: readonly Gauge[]) => string;
  /** Executes a tick that `Admitter.takeTick` has proposed. Every replica runs it at the same entry. */
  readonly onTick?: (state: State, body: object, ctx: StepContext) => void;
}

type Snapshot<State> = (state: State) => Iterator<unknown>;

/** Attaches the account to the `snapshot` function, so that a user's machine that reuses `snapshot` gets it too. */
export function withAccount<State>(snapshot: Snapshot<State>, account: Account<NoInfer<State>>): Snapshot<State> {
  return Object.assign((state: State) => snapshot(state), { account });
}
