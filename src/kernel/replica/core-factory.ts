/**
 * Creates a node's replicated state and its replication logic (the *core*). The I/O code gets them through this
 * factory, so that tests can substitute their own.
 * @module
 */
import { Core } from "../rsm/core.ts";
import { ReplicatedState } from "../rsm/state/state.ts";
import type { MakeCoreFactory } from "./contract.ts";

export const realCoreFactory: MakeCoreFactory = (machine) => {
  const state = new ReplicatedState(machine);
  return { restore: (at) => state.restore(at), createCore: (start) => new Core({ ...start, state }) };
};
