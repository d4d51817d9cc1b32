/**
 * Runs a user's machine in the simulator and reports the first failing seed.
 * @module
 */

import { startCore } from "../../kernel/client/core.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { Environment } from "../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { realCoreFactory } from "../../kernel/replica/core-factory.ts";
import { CLIENT_SERVICES } from "../../services/app/services.ts";
import { FAULTS, UPGRADE_FAULTS } from "./faults/faults.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { BOOTSTRAP_FAULTS } from "./faults/timed.ts";
import { equalStates } from "./oracle/rules/equal-states.ts";
import { RULES } from "./oracle/rules.ts";
import { generatePlan, type Plan, type PlanOverrides, withoutOperations } from "./plan.ts";
import { DEPLOY_STEP_MS } from "./rolling-deploy.ts";
import {
  checked,
  faultKinds,
  type SimulateMachineOptions,
  type SimulateMachinesOptions,
  type SimulateOptions,
  type Simulation,
} from "./simulate-options.ts";
import { type Outcome, type Parts, simulateSeed } from "./simulation.ts";
import { buildsOf } from "./workload/builds.ts";
import { setTraps } from "./workload/traps.ts";
import { type UserSimulation, UserWorkload } from "./workload/user.ts";
import { type ReportViolation, UserMachines } from "./workload/user-machine.ts";
import { watchedMachine } from "./workload/watched-machine.ts";
import { Random } from "./world/random.ts";

/** What went wrong in one seed. */
export interface SimulationFailure {
  /** The seed that failed. */
  readonly seed: number;
  /** The number of the rule that was broken; 0 if the machine, the workload or the check threw. */
  readonly rule: number;
  /** The text of that rule. */
  readonly statement: string;
  /** What happened. */
  readonly text: string;
  /** The error that the machine, the workload or the check threw, if any. */
  readonly cause?: unknown;
  /** The trace of the seed up to the failure, one event per line. */
  readonly story: readonly string[];
  /** The call that reproduces the failure. */
  readonly replay: string;
}

/** The result of {@link simulate}. */
export interface SimulationReport {
  /** True if every seed passed. */
  readonly ok: boolean;
  /** A readable summary, for use as in `assert.ok(report.ok, report.text)`. */
  readonly text: string;
  /** The number of seeds that ran, including a failed one. */
  readonly seeds: number;
  /** The number of simulated events in all seeds. */
  readonly steps: number;
  /** The number of calls that got a reply. */
  readonly calls: number;
  /** Simulated time, in milliseconds. */
  readonly simulatedMs: number;
  /** How often each kind of fault happened. */
  readonly faults: Readonly<Record<string, number>>;
  /** The failure that ended the run, if any. */
  readonly failure?: SimulationFailure;
}

const PAUSES_MS = [0, 20, 100, 200];
const TIMEOUTS_MS = [1000, 5000, 30_000, 3_600_000];
const NEVER_THROWS = "The machine, the workload and the check do not throw.";

/**
 * Runs a machine on simulated clusters, one for each seed. Nodes crash and lose power or disks, clocks drift, the
 * network drops messages and partitions, and clients die. The promise resolves with a report, also when a seed fails.
 *
 * A seed fails if:
 * - replicas diverge, because the machine reads a clock or a random source, keeps data outside its state, or changes
 *   when it is restored from a snapshot;
 * - the machine or the workload throws an unexpected error;
 * - a wait never ends;
 * - `check` throws or returns `false`.
 *
 * All replicas run in this process, so the simulator cannot detect a dependency on something that they share, such as
 * the process id, the environment, the host name or a cache that is filled once. Use `check` for those. It also misses
 * a clock that the machine's module captured before the run, as in `const { now } = Date`.
 *
 * With `from`, each seed deploys an edit. The report's text then says if the edit changes results before the switch.
 *
 * Otherwise, a machine with `previous` is upgraded in each seed by rolling restarts. If `faults` is given, the upgrade happens
 * after the faults end. A client may declare any of the versions but always has the calls of the newest. Until the
 * cluster switches, a round may therefore also end with `WrongMachine`, `UnknownCommand` or `InvalidInput`.
 *
 * The simulator compares states by their snapshots. If a machine's own `snapshot` leaves out a field, that bug shows
 * only if the field later changes a reply.
 *
 * @example
 * ```ts
 * const report = await simulate({
 *   machine: stock,
 *   workload: ({ client, random }) => client.add({ sku: "bolt", by: random.integer(1, 5) }),
 *   check: ({ state, calls }) => {
 *     const added = calls.flatMap((call) => (call.name === "add" && call.outcome === "done" ? [call.input.by] : []));
 *     const sure = added.reduce((sum, by) => sum + by, 0);
 *     if ((state.counts.get("bolt") ?? 0) < sure)
 *       throw new Error(`${sure} were added, but only ${state.counts.get("bolt")} are in stock`);
 *   },
 * });
 * if (!report.ok) throw new Error(report.text);
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`
 * @throws the reason of `signal`
 */
export function simulate<Of extends AnyMachine, Notes = undefined>(
  options: SimulateMachineOptions<Of, Notes>,
): Promise<SimulationReport>;
/** Simulates several machines in one cluster. Calls and states go by name: `client.stock.add(…)`, `state.stock`. */
export function simulate<const Of extends readonly AnyMachine[], Notes = undefined>(
  options: SimulateMachinesOptions<Of, Notes>,
): Promise<SimulationReport>;
export async function simulate(options: SimulateOptions): Promise<SimulationReport> {
  const { seeds, firstSeed, signal, overrides, simulation } = checked(options);
  const tally = new Tally();
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    signal?.throwIfAborted();
    const { run, again } = await serially(() => runTwice(seed, simulation, overrides));
    tally.take(run.outcome);
    if (again !== undefined) return tally.report(failureOf(run, again));
  }
  return tally.report(undefined);
}

interface SeedRun {
  readonly outcome: Outcome;
  readonly cause: unknown;
}

/**
 * A failed seed is rerun with tracing. The rerun must follow at once, because a workload that polls forever starves the
 * event loop.
 */
async function runTwice(
  seed: number,
  simulation: Simulation,
  overrides: PlanOverrides,
): Promise<{ readonly run: SeedRun; readonly again: SeedRun | undefined }> {
  const run = await runSeed(seed, simulation, overrides, false);
  const again = run.outcome.violation === undefined ? undefined : await runSeed(seed, simulation, overrides, true);
  return { run, again };
}

async function runSeed(
  seed: number,
  simulation: Simulation,
  overrides: PlanOverrides,
  tracing: boolean,
): Promise<SeedRun> {
  const random = new Random(seed);
  const { machines, from, rounds } = simulation;
  const usual = planOf(random, { ...overrides, versions: buildsOf(machines, from).length });
  const plan = from === undefined ? usual : withDeploy(usual);
  // The rounds must outlast a deploy.
  const pauseMs =
    from === undefined ? random.fork("pauses").pick(PAUSES_MS) : (3 * (plan.nodes + 1) * DEPLOY_STEP_MS) / rounds;
  const seedParts = new SeedParts({ ...simulation, clients: plan.clients, pauseMs });
  const timeoutMs = random.fork("timeout").pick(TIMEOUTS_MS);
  const removeTraps = setTraps({ nowMs: () => seedParts.now(), random: random.fork("outside") });
  try {
    const outcome = await simulateSeed(seed, plan, seedParts.parts(plan, timeoutMs), tracing);
    return { outcome, cause: seedParts.cause };
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new ViewstampError("Internal", `the simulator failed in seed ${seed}: ${why}`, { cause });
  } finally {
    seedParts.over();
    removeTraps();
  }
}

/** `faults` may name lasting faults too, which the plan lists separately. */
function planOf(random: Random, overrides: PlanOverrides): Plan {
  const plan = generatePlan(random.fork("plan"), overrides);
  const { options, faults, nodes } = plan;
  const lasting =
    overrides.faults === undefined
      ? plan.lasting
      : overrides.faults.filter((kind) => kind in LASTING_FAULTS && nodes >= MIN_NODES_FOR_LASTING);
  return {
    ...plan,
    faults: overrides.faults === undefined ? faults : faults.filter((kind) => kind in FAULTS),
    lasting,
    newestBuild: overrides.versions ?? 1,
    options: {
      ...options,
      // As on a real replica, the largest command must fit.
      maxPendingBytes: Math.max(options.maxPendingBytes, options.maxBodyBytes),
      minCopies: lasting.length === 0 ? options.minCopies : Math.min(options.minCopies, MIN_NODES_FOR_LASTING - 1),
    },
  };
}

/** All nodes begin with the old build, and only the deploy replaces it. */
function withDeploy(plan: Plan): Plan {
  const { lasting, options, newestBuild } = plan;
  const deployed = { bootstrapFault: undefined, options: { ...options, guardsEdits: true } };
  return { ...withoutOperations(plan), ...deployed, lasting, newestBuild };
}

/** Nodes with different code have different states and snapshots. `UserMachines` compares the others. */
const RULES_OF_DEPLOY = RULES.map((rule) => (rule === equalStates ? { ...rule, watch: () => ({}) } : rule));

const UNBRANCHED =
  ". The edit changes results before the switch, so if the last node with the old code is killed, the cluster waits for that code. To keep serving, branch on ctx.version";

/** A smaller cluster cannot serve without one of its nodes. */
const MIN_NODES_FOR_LASTING = 3;

/** The parts of one run. */
class SeedParts {
  readonly #simulation: UserSimulation;
  now: () => number = () => 0;
  cause: unknown;
  #machines: UserMachines | undefined;
  #workload: UserWorkload | undefined;

  constructor(simulation: UserSimulation) {
    this.#simulation = simulation;
  }

  readonly parts = (plan: Plan, timeoutMs: number): Parts => ({
    machine: (_, node, build) => {
      const machines = this.#machines as UserMachines;
      return watchedMachine(node, machines.instanceFor(node, build), machines);
    },
    makeCoreFactory: realCoreFactory,
    ...(this.#simulation.from && { deploys: true, rules: () => RULES_OF_DEPLOY }),
    connect: (transport, proc, urls) =>
      startCore({
        services: CLIENT_SERVICES,
        cluster: urls,
        transport,
        environment: proc,
        machines: this.#versionsOf(proc),
        sessionTtlMs: plan.sessionTtlMs,
        timeoutMs,
      }),
    workload: (now, violated) => {
      const report: ReportViolation = (rule, text, cause) => {
        this.cause ??= cause;
        violated(rule, text);
      };
      this.now = now;
      this.#machines = new UserMachines(this.#builds, report, this.#simulation.from !== undefined);
      this.#workload = new UserWorkload(this.#simulation, this.#machines, now, report);
      return this.#workload;
    },
  });

  over(): void {
    this.#workload?.over();
  }

  get #builds(): readonly (readonly AnyMachine[])[] {
    return buildsOf(this.#simulation.machines, this.#simulation.from);
  }

  /** Each client process uses the machine versions of a random build, and in a deploy those of the edited one. */
  #versionsOf(proc: Pick<Environment, "random">): readonly AnyMachine[] {
    const builds = this.#builds;
    if (this.#simulation.from !== undefined) return builds.at(-1) ?? [];
    const build = builds.length === 1 ? 0 : Math.floor(proc.random() * builds.length);
    return builds[build] ?? [];
  }
}

let last: Promise<unknown> = Promise.resolve();

/** Runs one seed at a time, because a seed replaces globals. The event loop is free between seeds. */
function serially<Result>(run: () => Promise<Result>): Promise<Result> {
  const queued = last.then(() => new Promise((resolve) => setTimeout(resolve))).then(run);
  last = queued.catch(() => {});
  return queued;
}

class Tally {
  readonly #faults: Record<string, number> = {};
  #seeds = 0;
  #steps = 0;
  #calls = 0;
  #simulatedMs = 0;
  #isUnbranched = false;

  take({ steps, calls, simulatedMs, counts }: Outcome): void {
    this.#seeds++;
    this.#isUnbranched ||= counts.has("path editDiffers");
    this.#steps += steps;
    this.#calls += calls;
    this.#simulatedMs += simulatedMs;
    for (const kind of [...faultKinds, ...Object.keys({ ...UPGRADE_FAULTS, ...BOOTSTRAP_FAULTS })]) {
      const count = counts.get(kind) ?? 0;
      if (count > 0) this.#faults[kind] = (this.#faults[kind] ?? 0) + count;
    }
  }

  report(failure: SimulationFailure | undefined): SimulationReport {
    const numbers = { seeds: this.#seeds, steps: this.#steps, calls: this.#calls, simulatedMs: this.#simulatedMs };
    const faults = { ...this.#faults };
    if (failure !== undefined) return { ok: false, text: failedText(failure), ...numbers, faults, failure };
    const count = Object.values(faults).reduce((sum, one) => sum + one, 0);
    const seconds = Math.round(this.#simulatedMs / 1000);
    const text = `${this.#seeds} seeds passed: ${this.#calls} calls, ${count} faults, ${seconds} simulated seconds`;
    return { ok: true, text: this.#isUnbranched ? text + UNBRANCHED : text, ...numbers, faults };
  }
}

function failedText({ seed, rule, statement, text, replay }: SimulationFailure): string {
  return `seed ${seed} failed: ${text}\n  rule ${rule}: ${statement}\n  to reproduce: ${replay}`;
}

/** Drops the lines that were logged after the violation. */
function upToFailure(trace: readonly string[]): readonly string[] {
  const at = trace.findIndex((line) => line.includes(" !! rule "));
  return at === -1 ? trace : trace.slice(0, at + 1);
}

/** `again` is the rerun of the same seed, with tracing. */
function failureOf({ outcome, cause }: SeedRun, again: SeedRun): SimulationFailure {
  const { seed, violation } = outcome;
  const { rule = 0, statement = "", text = "" } = violation ?? {};
  const same = again.outcome.violation?.text === text;
  const unsure =
    " (a second run of this seed behaved differently, so something depends on state outside the simulation)";
  return {
    seed,
    rule,
    statement: statement === "" ? NEVER_THROWS : statement,
    text: same ? text : `${text}${unsure}`,
    ...(cause !== undefined && { cause }),
    story: upToFailure(again.outcome.trace),
    replay: `simulate({ ...the same options, firstSeed: ${seed}, seeds: 1 })`,
  };
}
