/**
 * Runs a user's workload: each client's rounds, across its restarts, and then the final check.
 * @module
 */

import { typedClient } from "../../../kernel/client/connect.ts";
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { invalidOption } from "../../../kernel/protocol/option-checks.ts";
import type { ClientProcess, Workload } from "./contract.ts";
import { expiringClient } from "./expiring-client.ts";
import { CallLog, RecordingCore } from "./user-calls.ts";
import type { ReportViolation, UserMachines } from "./user-machine.ts";

/** A seeded random source that gives the same values on every runtime. */
export interface SimulatedRandom {
  /** A number in [0, 1). */
  fraction(): number;
  /** A whole number from `min` to `max`, both included. */
  integer(min: number, max: number): number;
  /** True with the given probability, from 0 to 1. */
  chance(probability: number): boolean;
  /** A random item; the list must not be empty. */
  pick<Item>(list: readonly Item[]): Item;
  /** The same items in random order. */
  shuffle<Item>(list: readonly Item[]): Item[];
}

/** The argument of `workload`, for one round of one client. */
export interface SimulatedRound<Client, Notes = undefined> {
  /** A connected client with the machine's calls. It is replaced when the simulated client restarts. */
  readonly client: Client;
  /** The client's number, from 1. */
  readonly number: number;
  /** Counts this client's rounds from 1, across restarts. */
  readonly round: number;
  /** All randomness must come from here, so that the seed can be replayed. */
  readonly random: SimulatedRandom;
  /** Waits for `ms` simulated milliseconds. A round must end within one simulated hour. */
  readonly sleep: (ms: number) => Promise<void>;
  /** The value that the `notes` option created for this seed. All clients share it. */
  readonly notes: Notes;
}

/** The parts of a user's simulation, without their types. */
export interface UserSimulation {
  readonly machines: AnyMachine | readonly AnyMachine[];
  /** The older definitions that the run begins with, if it deploys. */
  readonly from: readonly AnyMachine[] | undefined;
  readonly workload: (round: SimulatedRound<unknown, unknown>) => unknown;
  readonly notes: (() => unknown) | undefined;
  readonly check: ((end: UserEnd) => unknown) | undefined;
  readonly clients: number;
  readonly rounds: number;
  /** Between two rounds a client pauses for at most this long. */
  readonly pauseMs: number;
}

interface UserEnd {
  readonly state: unknown;
  readonly calls: CallLog["calls"];
  readonly client: unknown;
  readonly notes: unknown;
}

/** Errors that faults can cause. They only end the round. */
const EXPECTED_CODES: readonly string[] = [
  "Timeout",
  "SessionExpired",
  "NoQuorum",
  "Busy",
  "Overloaded",
  "QuotaExceeded",
  "CalendarNotReady",
  "Closed",
];

/** Further errors that are expected until the cluster runs the newest versions. */
const UPGRADE_CODES: readonly string[] = ["WrongMachine", "UnknownCommand", "InvalidInput"];

const PROBE_RETRY_MS = 50;
const MAX_SLEEP_MS = 3_600_000;

/** A client process that is running rounds. */
interface Worker {
  round: number;
  asleep: number;
}

export class UserWorkload implements Workload {
  readonly ticks: boolean;
  readonly #history: CallLog;
  readonly #simulation: UserSimulation;
  readonly #machines: UserMachines;
  readonly #report: ReportViolation;
  readonly #workers: Map<number, Worker> = new Map();
  /** Rounds that each client has begun. */
  readonly #begun: number[];
  readonly #notes: unknown;
  #concluding: "not yet" | "to do" | "begun" = "not yet";
  #isOver = false;

  constructor(simulation: UserSimulation, machines: UserMachines, now: () => number, report: ReportViolation) {
    this.#simulation = simulation;
    this.#machines = machines;
    this.#report = report;
    this.#history = new CallLog(now, (text) => report(15, text));
    this.#begun = Array.from({ length: simulation.clients }, () => 0);
    try {
      this.#notes = simulation.notes?.();
    } catch (error) {
      report(0, `notes threw: ${error instanceof Error ? error.message : String(error)}`, error);
    }
    this.ticks = [simulation.machines].flat().some(({ deadline }) => deadline !== undefined);
  }

  get answered(): number {
    return this.#history.answered;
  }

  get progressAt(): number {
    return this.#history.progressAt;
  }

  get isDone(): boolean {
    if (this.#concluding !== "not yet") return this.#concluding === "begun";
    return this.#begun.every((begun) => begun >= this.#simulation.rounds);
  }

  begin(proc: ClientProcess): Promise<void>[] {
    if (this.#concluding === "to do") return [this.#check(proc)];
    return this.#concluding === "begun" ? [] : [this.#work(proc)];
  }

  /** An unknown command goes through the log like any other, and changes nothing. */
  async probe({ core, sleep }: ClientProcess): Promise<void> {
    const [machine] = [this.#simulation.machines].flat();
    for (;;) {
      try {
        await core.execute(machine?.name ?? "", "", undefined);
      } catch (error) {
        if (!(error instanceof ViewstampError)) throw error;
        if (["UnknownCommand", "WrongMachine", "Closed"].includes(error.code)) return;
        await sleep(PROBE_RETRY_MS);
      }
    }
  }

  died(client: number): void {
    this.#workers.delete(client);
    this.#history.died(client);
  }

  open(): string {
    const [first] = this.#workers;
    if (first === undefined) return "not all clients have started";
    const [number, { round, asleep }] = first;
    const calls = this.#history.openOf(number).map(({ machine, name }) => `${machine}.${name}`);
    const waits = [...calls, ...(asleep > 0 ? ["sleep"] : [])];
    const end =
      this.#concluding === "not yet" ? `round ${round} of client ${number} does not end` : "check does not end";
    const outside = "something outside the simulation (await only the client's calls and sleep)";
    return `${end}: it waits for ${waits.length > 0 ? waits.join(", ") : outside}`;
  }

  rested(): void {
    this.#machines.compareStates();
  }

  judge(): void {
    // `rested` has compared the states, and `conclude` runs the user's check.
  }

  conclude(): boolean {
    if (this.#simulation.check === undefined) return false;
    this.#concluding = "to do";
    return true;
  }

  /** Called when the seed has ended for any reason. The clients' calls never settle from then on. */
  over(): void {
    this.#isOver = true;
  }

  async #work(proc: ClientProcess): Promise<void> {
    const { number, random, sleep } = proc;
    const { rounds, pauseMs, workload } = this.#simulation;
    const worker: Worker = { round: 0, asleep: 0 };
    this.#workers.set(number, worker);
    const isAlive = (): boolean => this.#workers.get(number) === worker;
    const rest = async (ms: number): Promise<void> => {
      // Like `setTimeout`, this accepts anything that converts to a number.
      if (!(Number(ms) <= MAX_SLEEP_MS))
        throw invalidOption("sleep", `sleep takes milliseconds, at most ${MAX_SLEEP_MS}, not ${String(ms)}`);
      this.#history.sleeps(number, Number(ms));
      worker.asleep++;
      await sleep(ms);
      worker.asleep--;
    };
    const client = this.#clientOf(proc);
    while (isAlive() && this.#begunBy(number) < rounds) {
      worker.round = this.#begunBy(number) + 1;
      this.#begun[number - 1] = worker.round;
      this.#history.roundBegins(number);
      const own = random.fork(`round ${worker.round}`);
      const { isUpgraded: wasUpgraded, starts } = this.#machines;
      try {
        await workload({ client, number, round: worker.round, random: own, sleep: rest, notes: this.#notes });
      } catch (error) {
        // A replica that was restarted meanwhile may have to execute the upgrade again.
        const isUpgraded = wasUpgraded && starts === this.#machines.starts && this.#machines.isUpgraded;
        const expected = isUpgraded ? EXPECTED_CODES : [...EXPECTED_CODES, ...UPGRADE_CODES];
        const isExpected = error instanceof ViewstampError && expected.includes(error.code);
        if (isAlive() && !isExpected) this.#roundFailed(number, worker.round, error);
      }
      await sleep(random.between(0, pauseMs));
    }
    if (isAlive()) this.#workers.delete(number);
  }

  #begunBy(client: number): number {
    return this.#begun[client - 1] ?? 0;
  }

  #roundFailed(number: number, round: number, error: unknown): void {
    this.#report(0, `the workload threw in round ${round} of client ${number}: ${String(error)}`, error);
  }

  async #check(proc: ClientProcess): Promise<void> {
    this.#concluding = "begun";
    const worker: Worker = { round: 0, asleep: 0 };
    this.#workers.set(proc.number, worker);
    const { machines, check } = this.#simulation;
    const { states } = this.#machines;
    const state = Array.isArray(machines) ? Object.fromEntries(states) : [...states.values()][0];
    const calls = [...this.#history.calls];
    this.#history.roundBegins(proc.number);
    try {
      const result = await check?.({ state, calls, client: this.#clientOf(proc), notes: this.#notes });
      if (result === false) this.#report(0, "the check returned false");
    } catch (error) {
      this.#report(0, `the check threw: ${error instanceof Error ? error.message : String(error)}`, error);
    }
    this.#workers.delete(proc.number);
  }

  #clientOf({ core, number }: ClientProcess): unknown {
    const closed = (): void => {
      // The final check may close its client.
      if (this.#concluding === "not yet")
        this.#report(0, `the workload closed client ${number}, which later rounds need; let the simulator close it`);
    };
    const client = typedClient(new RecordingCore(core, number, this.#history, closed), this.#simulation.machines);
    return expiringClient(client, () => this.#isOver);
  }
}
