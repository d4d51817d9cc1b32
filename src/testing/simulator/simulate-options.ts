/**
 * The options of `simulate` and their validation.
 * @module
 */

import type { MachineClient, MachinesClient } from "../../kernel/client/connect.ts";
import { isMachine } from "../../kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import { replicated } from "../../kernel/machine/replicated.ts";
import type { SupportedVersions } from "../../kernel/protocol/machine.ts";
import { cannotRun, canRun, versionsOf } from "../../kernel/protocol/machine-versions.ts";
import { checkSignal, checkWhole, invalidOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import { FAULTS, THREE_NODE_FAULTS, UPGRADE_FAULTS } from "./faults/faults.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import type { PlanOverrides } from "./plan.ts";
import type { SimulatedRound, UserSimulation } from "./workload/user.ts";
import type { SimulatedCall } from "./workload/user-calls.ts";

/** Options common to both forms of `simulate`. Each seed chooses the settings that are left out. */
export interface SimulateOptions {
  /** The number of seeds to run. The run stops at the first failure. Default 100. */
  readonly seeds?: number;
  /**
   * The first of the consecutive seeds. Default 1. Pass `Date.now()` for different seeds on each run.
   *
   * A seed gives the same run on every runtime, but only with the same options, code and release of viewstamp.
   */
  readonly firstSeed?: number;
  /** How many nodes, from 1 to 7. Default: chosen by the seed, usually 3. */
  readonly nodes?: number;
  /** How many clients, from 1 to 20. Default: chosen by the seed, from 1 to 5. */
  readonly clients?: number;
  /** How many times each client runs the workload, from 1 to 1000. Default 20. */
  readonly rounds?: number;
  /**
   * The kinds of faults to inject, from `faultKinds`, or `[]` for none. Some kinds need at least three nodes. Default:
   * each seed chooses its own mix.
   *
   * Without this option, some seeds also have faults during bootstrap, and an operator who removes and adds nodes.
   */
  readonly faults?: readonly string[];
  /**
   * The machine as it was before an edit, or a list of several. Each seed then starts with that code, and deploys the
   * edited one by restarting the nodes in turn, while the clients call the edited one. The faults follow the deploy.
   * Default: no such deploy.
   */
  readonly from?: AnyMachine | readonly AnyMachine[];
  /** Stops the run after the current seed. `simulate` rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Options of `simulate` for one machine. */
export interface SimulateMachineOptions<Of extends AnyMachine, Notes = undefined> extends SimulateOptions {
  /** The machine to test. */
  readonly machine: Of;
  /**
   * One round of one client. A client that dies restarts with its next round. An uncaught `Timeout`, `SessionExpired`,
   * `NoQuorum`, `Busy`, `Overloaded`, `QuotaExceeded`, `CalendarNotReady` or `Closed` only ends the round. Any other
   * error fails the seed.
   *
   * A round may await only `sleep` and the client's calls, which include live queries and watches. It must end within a
   * simulated hour, and within 20,000 calls and sleeps.
   */
  readonly workload: (round: SimulatedRound<MachineClient<Of>, Notes>) => unknown;
  /**
   * Creates a fresh value for each seed, which the rounds and `check` receive as `notes`. Record what clients observe
   * there. A variable outside it would carry data over from earlier seeds, and a failure might not reproduce.
   */
  readonly notes?: () => Notes;
  /** Runs at the end of each seed, after the cluster has recovered. The seed fails if it throws or returns `false`. */
  readonly check?: (end: SimulatedEnd<ReturnType<Of["init"]>, SimulatedCall<Of>, MachineClient<Of>, Notes>) => unknown;
}

/** The states of several machines, by name. */
export type StatesOf<Of extends readonly AnyMachine[]> = {
  readonly [One in Of[number] as One["name"]]: ReturnType<One["init"]>;
};

/** Options of `simulate` for several machines in one cluster. */
export interface SimulateMachinesOptions<Of extends readonly AnyMachine[], Notes = undefined> extends SimulateOptions {
  /** The machines to test; clients call each by its name. */
  readonly machines: Of;
  /** As for one machine. */
  readonly workload: (round: SimulatedRound<MachinesClient<Of>, Notes>) => unknown;
  /** As for one machine. */
  readonly notes?: () => Notes;
  /** As for one machine. */
  readonly check?: (end: SimulatedEnd<StatesOf<Of>, SimulatedCall<Of[number]>, MachinesClient<Of>, Notes>) => unknown;
}

/** The argument of `check`. All faults and rounds have ended, and the replicas have the same state. */
export interface SimulatedEnd<State, Call, Client, Notes = undefined> {
  /** The machine's final state. With several machines, a record of states by name. */
  readonly state: State;
  /** Every call that any client has made, in order. */
  readonly calls: readonly Call[];
  /** A fresh client, for queries. */
  readonly client: Client;
  /** The value that the `notes` option created for this seed, as the rounds left it. */
  readonly notes: Notes;
}

/** The kinds of faults, for the option `faults`. */
export const faultKinds: readonly string[] = Object.freeze([
  ...Object.keys(FAULTS).filter((kind) => !(kind in UPGRADE_FAULTS)),
  ...Object.keys(LASTING_FAULTS),
]);

const DEFAULT_SEEDS = 100;
const MAX_SEEDS = 1e9;
const DEFAULT_ROUNDS = 20;
/** The parts of a user's simulation that are the same for every seed. */
export type Simulation = Omit<UserSimulation, "clients" | "pauseMs">;

interface AnyOptions extends SimulateOptions {
  readonly machine?: AnyMachine;
  readonly machines?: readonly AnyMachine[];
  readonly workload: UserSimulation["workload"];
  readonly notes?: UserSimulation["notes"];
  readonly check?: UserSimulation["check"];
}

export interface Checked {
  readonly seeds: number;
  readonly firstSeed: number;
  readonly signal: AbortSignal | undefined;
  readonly overrides: PlanOverrides;
  readonly simulation: Simulation;
}

const OPTION_NAMES = [
  ...["machine", "machines", "from", "workload", "notes", "check"],
  ...["seeds", "firstSeed", "nodes", "clients", "rounds", "faults", "signal"],
];

/** @throws {ViewstampError} `InvalidOptions` */
export function checked(given: SimulateOptions): Checked {
  const options = given as AnyOptions;

  refuseUnknown(options, OPTION_NAMES, "simulate");
  const { machine, machines, workload, notes, check, nodes, clients, faults, signal } = options;
  const { seeds = DEFAULT_SEEDS, firstSeed = 1, rounds = DEFAULT_ROUNDS } = options;
  checkWhole("seeds", seeds, 1, MAX_SEEDS);
  checkWhole("firstSeed", firstSeed, 0, Number.MAX_SAFE_INTEGER - MAX_SEEDS);
  checkWhole("rounds", rounds, 1, 1000);
  const overrides = {
    ...(nodes !== undefined && { nodes: checkWhole("nodes", nodes, 1, 7) }),
    ...(clients !== undefined && { clients: checkWhole("clients", clients, 1, 20) }),
    ...(faults !== undefined && { faults: checkedFaults(faults) }),
  };
  const tooMuch = nodes === undefined || nodes >= 3 ? undefined : faults?.find((kind) => needsThreeNodes(kind));
  if (tooMuch !== undefined)
    throw invalidOption(
      "faults",
      `the fault ${JSON.stringify(tooMuch)} needs at least three nodes, but nodes is ${nodes}`,
    );
  if ((machine === undefined) === (machines === undefined))
    throw invalidOption("machine", "simulate needs either machine or machines, but not both");
  if (Array.isArray(machine))
    throw invalidOption("machine", "machine must be a single machine; use machines for several");
  if (machines !== undefined && !Array.isArray(machines))
    throw invalidOption("machines", "machines must be an array; use machine for a single one");
  const all = (machine ?? machines) as UserSimulation["machines"];
  const { supported } = replicated(all).build;
  const from = options.from === undefined ? undefined : checkedFrom(options.from, supported);
  if (typeof workload !== "function")
    throw invalidOption("workload", "workload must be a function that runs one round of a client");
  if (check !== undefined && typeof check !== "function") throw invalidOption("check", "check must be a function");
  if (notes !== undefined && typeof notes !== "function")
    throw invalidOption("notes", "notes must be a function that creates the notes for each seed");
  checkSignal(signal);
  return { seeds, firstSeed, signal, overrides, simulation: { machines: all, from, workload, notes, check, rounds } };
}

function checkedFrom(given: AnyMachine | readonly AnyMachine[], supported: readonly SupportedVersions[]): AnyMachine[] {
  const from = [given].flat();
  if (from.length === 0 || !from.every(isMachine))
    throw invalidOption("from", "from must be the older definition of the machine, or a list of such definitions");
  if (!canRun(supported, from)) throw invalidOption("from", cannotRun({ supported }, from, "from has").message);
  if (from.every(({ name, version }) => version === versionsOf(supported, name).at(-1)))
    throw invalidOption("from", "from has the same version as the edited machine; raise version, and add since");
  return from;
}

/** These faults have no effect on a smaller cluster, or would stop it. */
function needsThreeNodes(kind: string): boolean {
  return kind in LASTING_FAULTS || THREE_NODE_FAULTS.includes(kind);
}

function checkedFaults(faults: readonly string[]): readonly string[] {
  if (!Array.isArray(faults)) throw invalidOption("faults", "faults must be an array of names from faultKinds");
  for (const kind of faults) {
    if (!faultKinds.includes(kind))
      throw invalidOption("faults", `unknown fault ${JSON.stringify(kind)}; choose from: ${faultKinds.join(", ")}`);
  }
  return faults;
}
