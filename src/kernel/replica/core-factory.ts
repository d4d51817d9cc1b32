/**
 * Creates the real replicated state and the real core.
 * @module
 */
import { Core } from "../rsm/core.ts";
import { ReplicatedState } from "../rsm/state/state.ts";
import type { MakeCoreFactory } from "./contract.ts";

export const realCoreFactory: MakeCoreFactory = (machine) => {
  const state = new ReplicatedState(machine);
  return { restore: (at) => state.restore(at), createCore: (start) => new Core({ ...start, state }) };
};
