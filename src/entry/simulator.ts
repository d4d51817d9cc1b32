/**
 * Tests your state machine under faults. The simulator runs a cluster with its network, disks, clocks and clients in
 * one process. All randomness comes from a seed, so every failure can be reproduced.
 *
 * @example
 * ```ts
 * import { simulate } from "viewstamp/simulator";
 *
 * const report = await simulate({
 *   machine: stock,
 *   workload: ({ client, random }) => client.add({ sku: "bolt", by: random.integer(1, 5) }),
 * });
 * if (!report.ok) throw new Error(report.text);
 * ```
 * @module
 */

export type {
  Caller,
  CallsOf,
  ClientMembers,
  CommandCaller,
  MachineClient,
  MachinesClient,
  QueryCaller,
} from "../kernel/client/connect.ts";
export type { CallOptions, LiveSession, QueryOptions, SessionChange } from "../kernel/client/contract.ts";
export { type ErrorCode, type ErrorDetails, MachineError, ViewstampError } from "../kernel/protocol/errors.ts";
export { type SimulationFailure, type SimulationReport, simulate } from "../testing/simulator/simulate.ts";
export {
  faultKinds,
  type SimulatedEnd,
  type SimulateMachineOptions,
  type SimulateMachinesOptions,
  type SimulateOptions,
  type StatesOf,
} from "../testing/simulator/simulate-options.ts";
export type { SimulatedRandom, SimulatedRound } from "../testing/simulator/workload/user.ts";
export type {
  CallFacts,
  NamedCall,
  SimulatedCall,
  SimulatedOutcome,
} from "../testing/simulator/workload/user-calls.ts";
export type * from "./machine-types.ts";
