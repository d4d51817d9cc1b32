/**
 * The plan of a campaign's run: the cluster, and the few traits that its workloads, machines and operators share.
 * @module
 */

import { CORE_DEFAULTS } from "../../../src/kernel/protocol/options.ts";
import {
  generatePlan,
  type Plan,
  type PlanOverrides,
  RESTARTED_IN_UPGRADE,
  withoutOperations,
} from "../../../src/testing/simulator/plan.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";

/**
 * `calls` runs only plain calls and faults. `locks` spends most calls on locks, and `jobs` on jobs. `quota` drains a
 * full cluster. `load` gives time to handlers, disks and connections, and checks that every client is served.
 */
export const WORKS = ["calls", "locks", "jobs", "quota", "load"] as const;
export type Work = (typeof WORKS)[number];

export interface CampaignOverrides extends PlanOverrides {
  readonly calls?: number;
  readonly work?: Work;
}

export interface CampaignPlan extends Plan {
  readonly seed: number;
  /** `undefined` for the default mix. */
  readonly work: Work | undefined;
  /** Roughly how many calls all clients make together. Workloads scale with it. */
  readonly calls: number;
  /** How many calls one client has in flight. */
  readonly lanes: number;
  /** The minimum size of a register's value. */
  readonly valueBytes: number;
  /** The build that adds a machine instead of raising the tester's version. */
  readonly addingBuild: number | undefined;
  /** How many backups an operator requests during the fault phase. If any, the run ends with a restore. */
  readonly copies: number;
  /** Whether the nodes run the jobs machine, and the clients use it. */
  readonly hasJobs: boolean;
  /** Whether some jobs have streams, large values, `onEnd` and `job.call`. */
  readonly hasAgents?: boolean;
}

const DEFAULT_CALLS = 200;
const QUOTA_CHANCE = 0.02;
const LOAD_CHANCE = 1 / 12;
/** Lower seeds are pinned in tests, or recorded for mutants, and keep their plans. Seeds from the clock are higher. */
const FIRST_FRESH_SEED = 1_798_600_000_000_000;
const GUARDS_EDITS_CHANCE = 0.5;
/** Likewise. The seeds before this one have a fixed interval between snapshots. */
const FIRST_SCALING_SEED = 1_798_870_000_000_000;
const SCALING_CHANCE = 0.3;
/** Likewise. The seeds before this one have this fault only on request. */
const FIRST_ROT_SEED = 1_799_000_000_000_000;
const ROT = "rot before a transfer";
/** Likewise. The seeds before this one have no agents. */
const FIRST_AGENT_SEED = 1_799_500_000_000_000;
const AGENTS_CHANCE = 0.7;
/** With small commands, a value is large at a tenth of the usual size, which keeps the run cheap. */
const AGENT_BODY_BYTES = 16_384;
/** From this seed on, a plan can have every trait. */
export const FIRST_COMPLETE_SEED: number = FIRST_AGENT_SEED;
const JOBS_CHANCE = 0.15;
const ADDED_MACHINE_CHANCE = 0.4;
/** Large values make a snapshot longer than the window of chunks that is sent to a learner at once. */
const LARGE_VALUE_BYTES = 20_000;
const LARGE_VALUES_CHANCE = 0.02;
/** Snapshots of large values take megabytes, so they must be rare. */
const MIN_VALUES_PER_SNAPSHOT = 20;

export function campaignPlan(seed: number, overrides: CampaignOverrides = {}): CampaignPlan {
  const scaled = withScaling(withAgents(workloadPlan(seed, overrides)));
  const mayRot = seed >= FIRST_ROT_SEED || overrides.faults !== undefined;
  const plan = mayRot ? scaled : { ...scaled, faults: scaled.faults.filter((kind) => kind !== ROT) };
  const guardsEdits = seed >= FIRST_FRESH_SEED && new Random(seed).fork("edits").chance(GUARDS_EDITS_CHANCE);
  return guardsEdits ? { ...plan, options: { ...plan.options, guardsEdits } } : plan;
}

function withAgents(plan: CampaignPlan): CampaignPlan {
  const { seed, work, hasJobs, valueBytes, options } = plan;
  const isEligible = seed >= FIRST_AGENT_SEED && hasJobs && valueBytes === 0 && work !== "load" && work !== "quota";
  if (!isEligible || !new Random(seed).fork("agents").chance(AGENTS_CHANCE)) return plan;
  const limits = {
    maxBodyBytes: AGENT_BODY_BYTES,
    maxPendingBytes: options.maxPendingBytes + 3 * AGENT_BODY_BYTES,
    snapshotEveryBytes: Math.max(options.snapshotEveryBytes, 2 * AGENT_BODY_BYTES),
  };
  return { ...plan, hasAgents: true, options: { ...options, ...limits } };
}

/** With eight times the interval, a small state is saved early about as often as it was saved otherwise. */
function withScaling(plan: CampaignPlan): CampaignPlan {
  if (plan.seed < FIRST_SCALING_SEED || !new Random(plan.seed).fork("scaling").chance(SCALING_CHANCE)) return plan;
  const snapshotEveryBytes = 8 * plan.options.snapshotEveryBytes;
  return { ...plan, options: { ...plan.options, scalesSnapshots: true, snapshotEveryBytes } };
}

function workloadPlan(seed: number, overrides: CampaignOverrides): CampaignPlan {
  const generated = generatePlan(new Random(seed).fork("plan"), overrides);
  const plan = overrides.faults?.includes(RESTARTED_IN_UPGRADE) === true ? withSlowRestarts(generated) : generated;
  const random = new Random(seed).fork("campaign");
  const { work, calls = DEFAULT_CALLS } = overrides;
  const shared = { seed, work, calls, lanes: random.pick([1, 2, 4, 8, 16]) };
  const plain = { ...shared, work: "calls", valueBytes: 0, addingBuild: undefined, copies: 0, hasJobs: false } as const;
  if (work === "calls") return { ...withoutOperations(plan), ...plain, distance: 0 };
  const isDefaultMix = Object.keys(overrides).length === 0;
  const drawsLoad = isDefaultMix && seed >= FIRST_FRESH_SEED && new Random(seed).fork("load").chance(LOAD_CHANCE);
  if (work === "load" || drawsLoad) return { ...withDefaultLimits(plan), ...plain, work: "load", hasJobs: true };
  if (work === "quota" || (isDefaultMix && new Random(seed).fork("quota").chance(QUOTA_CHANCE))) {
    const oneBuild = generatePlan(new Random(seed).fork("plan"), { ...overrides, versions: 1 });
    const options = { ...oneBuild.options, ...smallMemory(random) };
    return { ...oneBuild, ...plain, work: "quota", hasJobs: true, distance: 0, options };
  }
  // The lock workload's timeouts assume a local network, and more calls would not finish in time.
  if (plan.distance > 0) return { ...plan, ...plain, calls: Math.min(calls, DEFAULT_CALLS) };
  const { options, newestBuild } = plan;
  const valueBytes = random.chance(LARGE_VALUES_CHANCE) ? LARGE_VALUE_BYTES : 0;
  const addsMachine = overrides.versions === undefined && newestBuild > 1 && random.chance(ADDED_MACHINE_CHANCE);
  // The jobs machine needs the calendar, which the builds before an added machine lack.
  const wantsJobs = work === undefined ? new Random(seed).fork("jobs").chance(JOBS_CHANCE) : work === "jobs";
  return {
    ...plan,
    ...shared,
    hasJobs: wantsJobs && !addsMachine,
    valueBytes,
    addingBuild: addsMachine ? random.integer(2, newestBuild) : undefined,
    copies: random.pick([0, 0, 0, 0, 0, 0, 0, 1, 3, 8]),
    options: {
      ...options,
      upgradeAfterMs: new Random(seed).fork("hold").pick([undefined, undefined, undefined, 300, 1500]),
      maxPendingBytes: options.maxPendingBytes + 3 * valueBytes,
      snapshotEveryBytes: Math.max(options.snapshotEveryBytes, MIN_VALUES_PER_SNAPSHOT * valueBytes),
    },
  };
}

/** Tight limits would refuse the load, and short sessions would not outlast a slow handler. */
function withDefaultLimits(plan: Plan): Plan {
  const { heartbeatMs, suspectMs, minSuspectMs } = plan.options;
  const minCopies = Math.min(CORE_DEFAULTS.minCopies, plan.nodes);
  const options = { ...CORE_DEFAULTS, heartbeatMs, suspectMs, minSuspectMs, minCopies, snapshotEveryBytes: 200_000 };
  return { ...plan, options, distance: 0, sessionTtlMs: 10_000, segmentBytes: 1 << 20 };
}

/** The other limits allow for the large steps of that workload. */
function smallMemory(random: Random): Partial<Plan["options"]> {
  const { maxPendingBytes, maxInFlightBytes, maxSessions } = CORE_DEFAULTS;
  return {
    ...random.pick([{ maxStateBytes: 140_000 }, { maxStateBytes: 100_000, maxOutsideBytes: 140_000 }]),
    maxLogBytes: random.pick([undefined, 50_000]),
    snapshotEveryBytes: 100_000,
    maxPendingBytes,
    maxInFlightBytes,
    maxSessions,
  };
}

/**
 * A restarted node reports old versions only if it starts from a snapshot, and its dry run lasts until the primary
 * asks. The long fault phase leaves time for an upgrade and the restarts after it.
 */
function withSlowRestarts(plan: Plan): Plan {
  return { ...plan, iterationMs: 2, faultPhaseMs: 8000, options: { ...plan.options, snapshotEveryBytes: 1000 } };
}
