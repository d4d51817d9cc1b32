/**
 * Generates the cluster of one seed: its size, its options and its mix of faults. Workloads generate their own plans.
 * @module
 */
import { CORE_DEFAULTS, type CoreOptions } from "../../kernel/protocol/options.ts";
import { FAULTS, MAX_DRIFT, UPGRADE_FAULTS } from "./faults/faults.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { LONG_FAULTS } from "./faults/multi-step.ts";
import { BOOTSTRAP_FAULTS } from "./faults/timed.ts";
import type { ClusterOptions } from "./world/cluster.ts";
import type { Random } from "./world/random.ts";

export interface Plan extends Required<ClusterOptions> {
  readonly sessionTtlMs: number;
  readonly faults: readonly string[];
  /** The fault that is injected while the cluster bootstraps. */
  readonly bootstrapFault: string | undefined;
  /** The mean time between two faults. */
  readonly faultEveryMs: number;
  readonly faultPhaseMs: number;
  /** Nodes and clients start within this time. */
  readonly startMs: number;
  /** Faults that follow the fault phase, one by one. Each lasts until every client has been served despite it. */
  readonly lasting: readonly string[];
  /** Whether other nodes may restart as a lasting fault begins. */
  readonly restarts: boolean;
  /** The latency of every link, as a fraction of `suspectMs`; 0 for a local network. */
  readonly distance: number;
  /** How many membership changes an operator requests during the fault phase. */
  readonly changes: number;
}

/** Values to use instead of generated ones. */
export type PlanOverrides = Partial<Pick<Plan, "nodes" | "clients" | "faults" | "faultEveryMs">> & {
  /** The number of machine versions that the nodes are upgraded through. */
  readonly versions?: number;
  /** The only lasting fault. It is ignored if the cluster cannot spare a node. */
  readonly lasting?: string;
};

export const RESTARTED_IN_UPGRADE = "restarted in an upgrade";
const OLDER_BUILD_AT_BOOTSTRAP = "older program at genesis";

const CLUSTER_SIZES: readonly (readonly [weight: number, nodes: number])[] = [
  [4, 1],
  [4, 2],
  [60, 3],
  [10, 4],
  [16, 5],
  [3, 6],
  [3, 7],
];

/** The share of runs with each trait, among those that can have it. */
const PROBABILITIES = {
  longFault: 0.05,
  restartInUpgrade: 0.1,
  bootstrapFault: 0.2,
  lastNodeAdded: 0.1,
  farApart: 0.01,
  unusualMinCopies: 0.05,
  allCopies: 0.1,
} as const;

const FAR_SESSION_TTL_MS = 10_000;

export function generatePlan(random: Random, overrides: PlanOverrides = {}): Plan {
  const nodes = overrides.nodes ?? random.weighted(CLUSTER_SIZES);
  const isMixed = overrides.faults === undefined;
  const upgrade = random.fork("upgrade");
  const newestBuild = overrides.versions ?? upgrade.pick([1, 1, 1, 2, 2, 3]);
  const bootstrapFault = isMixed ? generateBootstrapFault(random.fork("bootstrap")) : undefined;
  const firstBuild = (): number =>
    bootstrapFault === OLDER_BUILD_AT_BOOTSTRAP ? newestBuild : upgrade.pick([1, 1, upgrade.integer(1, newestBuild)]);
  const changes = nodes >= 3 && isMixed ? random.fork("changes").pick([0, 0, 0, 0, 0, 0, 1, 2, 4]) : 0;
  const lasting = nodes >= 3 ? generateLasting(random.fork("lasting"), overrides) : [];
  const minCopies = generateMinCopies(random.fork("min copies"), nodes, lasting.length > 0 || changes > 0);
  const plan: Plan = {
    nodes,
    clients: overrides.clients ?? random.integer(1, 5),
    options: generateOptions(random.fork("options"), nodes, minCopies),
    sessionTtlMs: random.pick([500, 500, 1000, 2000]),
    iterationMs: random.pick([0, 0.2, 0.5, 2]),
    segmentBytes: random.pick([1000, 30_000, 1 << 20]),
    drift: MAX_DRIFT,
    newestBuild,
    builds: Array.from({ length: nodes }, firstBuild),
    faults: overrides.faults ?? generateFaults(random.fork("faults"), newestBuild),
    bootstrapFault,
    faultEveryMs: overrides.faultEveryMs ?? random.pick([40, 100, 200, 500]),
    faultPhaseMs: random.pick([1500, 2500, 4000, 6000]),
    startMs: random.pick([0, 50, 1000]),
    changes,
    isLastAdded: nodes > 3 && isMixed && random.fork("added later").chance(PROBABILITIES.lastNodeAdded),
    restarts: isMixed,
    // With `minCopies` 1, the victim of a lasting fault could be the only member of the newest view.
    lasting: minCopies === 1 ? [] : lasting,
    distance: 0,
  };
  const distance = random.fork("distance");
  if (!distance.chance(PROBABILITIES.farApart)) return plan;
  return { ...withoutOperations(plan), distance: distance.between(0.05, 0.2), sessionTtlMs: FAR_SESSION_TTL_MS };
}

/** Removes upgrades, membership changes and lasting faults. */
export function withoutOperations(plan: Plan): Plan {
  return {
    ...plan,
    newestBuild: 1,
    builds: plan.builds.map(() => 1),
    faults: plan.faults.filter((kind) => !(kind in UPGRADE_FAULTS)),
    bootstrapFault: plan.bootstrapFault === OLDER_BUILD_AT_BOOTSTRAP ? undefined : plan.bootstrapFault,
    changes: 0,
    isLastAdded: false,
    lasting: [],
  };
}

function generateFaults(random: Random, newestBuild: number): string[] {
  const density = random.pick([0.1, 0.25, 0.5, 0.8]);
  const probabilityOf = (kind: string): number => {
    if (kind === RESTARTED_IN_UPGRADE) return newestBuild > 1 ? PROBABILITIES.restartInUpgrade : 0;
    return kind in LONG_FAULTS ? PROBABILITIES.longFault : density;
  };
  // Each kind of fault has its own random stream, so adding a kind does not change which other kinds a seed gets.
  const kinds = Object.keys(FAULTS).filter((kind) => random.fork(kind).chance(probabilityOf(kind)));
  if (newestBuild === 1) return kinds;
  return [...new Set([...kinds, "newer program", ...random.pick([[], ["older program"], ["left behind"]])])];
}

function generateBootstrapFault(random: Random): string | undefined {
  return random.chance(PROBABILITIES.bootstrapFault) ? random.pick(Object.keys(BOOTSTRAP_FAULTS)) : undefined;
}

function generateLasting(random: Random, { lasting, faults }: PlanOverrides): string[] {
  if (lasting !== undefined) return [lasting];
  if (faults?.length === 0) return [];
  return Array.from({ length: random.pick([0, 0, 1, 2]) }, () => random.pick(Object.keys(LASTING_FAULTS)));
}

function generateMinCopies(random: Random, nodes: number, mustSpareNode: boolean): number {
  if (nodes < 3) return nodes;
  if (nodes === 3 && !mustSpareNode && random.chance(PROBABILITIES.allCopies)) return nodes;
  return random.chance(PROBABILITIES.unusualMinCopies) ? random.pick([1, Math.floor(nodes / 2) + 1]) : 2;
}

/** These limits exceed what clients have open at once, but not what they use in a whole run, so a leak shows. */
const TIGHT_LIMITS = { pendingBytes: 4000, replies: 50, sessions: 20 } as const;

function generateOptions(random: Random, nodes: number, minCopies: number): CoreOptions {
  return {
    ...CORE_DEFAULTS,
    heartbeatMs: random.pick([50, 100, 100]),
    suspectMs: random.pick([300, 500, 500, 1000]),
    minSuspectMs: random.pick([undefined, CORE_DEFAULTS.minSuspectMs]),
    minCopies,
    keepsMajority: minCopies === Math.min(CORE_DEFAULTS.minCopies, nodes),
    // A cluster of three never forgets an acceptor.
    forgetAfterMs: nodes === 3 ? undefined : random.pick([undefined, 600, 1500]),
    maxInvokeBytes: random.pick([200, 2000, CORE_DEFAULTS.maxInvokeBytes]),
    maxInFlightBytes: random.pick([1000, 20_000, CORE_DEFAULTS.maxInFlightBytes]),
    maxPendingEntries: random.pick([10, 1000, CORE_DEFAULTS.maxPendingEntries]),
    maxPendingBytes: random.pick([TIGHT_LIMITS.pendingBytes, CORE_DEFAULTS.maxPendingBytes]),
    maxSessionReplies: random.pick([TIGHT_LIMITS.replies, CORE_DEFAULTS.maxSessionReplies]),
    maxSessions: random.pick([TIGHT_LIMITS.sessions, CORE_DEFAULTS.maxSessions]),
    snapshotEveryBytes: random.pick([1000, 5000, 20_000, CORE_DEFAULTS.snapshotEveryBytes]),
  };
}
