/**
 * What one seed draws: how many nodes and clients, options, the mix of faults.
 * @module
 */
import { CORE_DEFAULTS, type CoreOptions } from "../protocol/options.ts";
import { FAULTS, MOST_DRIFT, PROGRAM_FAULTS } from "./faults/faults.ts";
import { FOUNDING_FAULTS, INSTANTS } from "./faults/instants.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import { LONG_PLOTS } from "./faults/plots.ts";
import { LEAST_KV_KEYS } from "./workload/kv-calls.ts";
import type { LeadingOptions } from "./workload/leading.ts";
import { drawWishes } from "./workload/lock-wishes.ts";
import type { LockingOptions } from "./workload/locking.ts";
import type { LoadOptions } from "./workload/registers.ts";
import type { Random } from "./world/random.ts";

/** What a run is made of, all of it drawn from the seed unless asked for. */
export interface Plan {
  readonly nodes: number;
  readonly clients: number;
  /** Calls that one client has under way at once. */
  readonly lanes: number;
  readonly load: LoadOptions;
  readonly locking: LockingOptions;
  readonly leading: LeadingOptions;
  readonly options: CoreOptions;
  readonly sessionTtlMs: number;
  readonly turnMs: number;
  /** A segment of the log on disk ends at about this size. */
  readonly segmentBytes: number;
  /** The clocks of nodes run fast or slow by up to this share. */
  readonly drift: number;
  readonly faults: readonly string[];
  /** What befalls the cluster while it is founded. */
  readonly founding: string | undefined;
  /** Mean time from fault to fault. */
  readonly faultEveryMs: number;
  /** Faults end at the latest after this long. */
  readonly troubleMs: number;
  /** The nodes start within this time. */
  readonly startMs: number;
  /** The newest machine version that there is; with 1 nothing is upgraded. */
  readonly newestProgram: number;
  /** The program that adds a machine instead of raising the tester's version; `undefined` if none does. */
  readonly addingProgram?: number | undefined;
  /** The newest machine version that each node's first program can run. */
  readonly programs: readonly number[];
  /** How many slices more than it needs a node takes to try whether it can migrate its state. */
  readonly trialSlices: number;
  /** Of what healing leaves, one after another: each lasts until the others have answered every client without the victim. */
  readonly lasting: readonly string[];
  /** Whether other nodes may be restarted as one of these begins. */
  readonly restarts: boolean;
  /** How long a message takes from anybody to anybody, in `suspectMs`; 0 for next to nothing. */
  readonly distance: number;
  /** How often an operator asks for a copy of the state in the trouble; if ever, also after it, and a new cluster is made. */
  readonly copies: number;
  /** How often an operator asks for a change of the membership in the trouble. */
  readonly changes: number;
  /** The others do not know of the last node until an operator adds it. */
  readonly isLastAdded: boolean;
}

export const WORKS = ["calls", "locks"] as const;
export type Work = (typeof WORKS)[number];

/** What may be asked for instead of drawn. */
export type PlanWishes = Partial<Pick<Plan, "nodes" | "clients" | "faults" | "faultEveryMs">> & {
  /** `newestProgram`. */
  readonly versions?: number;
  readonly calls?: number;
  /** The one fault that lasts into the healing, in a cluster that can miss a node. */
  readonly lasting?: string;
  /** Only calls, and what goes wrong, or locks above all: see `callsAlone` and `locksMostly`. */
  readonly work?: Work;
};

const SIZES: readonly (readonly [number, number])[] = [
  [4, 1],
  [4, 2],
  [60, 3],
  [10, 4],
  [16, 5],
  [3, 6],
  [3, 7],
];

const CALLS = 200;

/** Calls under way at one key, on an average: the orders of more are too many to try. */
const MOST_AT_A_KEY = 12;

/** Longer than any run: such calls are answered, or nobody gives them up; such locks go back when they are revoked. */
const NEVER_MS = 3_600_000;

const FAR_TTL_MS = 10_000;

const RESTARTED_IN_UPGRADE = "restarted in an upgrade";

/** The share of upgrades in which one program adds a machine. */
const ADDS_MACHINE = 0.4;

/** What else happens to programs. */
const WITH_PROGRAMS: readonly (readonly string[])[] = [[], ["older program"], ["left behind"]];

export function drawPlan(random: Random, wishes: PlanWishes = {}): Plan {
  const plan = withEveryCopy(possible(drawWhole(random, wishes)), random.fork("every copy"));
  const { work, calls = CALLS } = wishes;
  if (work === "calls") return { ...callsAlone(plan, calls), distance: 0 };
  // How long locks are kept and waited for is drawn for nodes in one place.
  // One after another, more calls than usual would take longer than a run may.
  if (plan.distance > 0) return { ...callsAlone(plan, Math.min(calls, CALLS)), sessionTtlMs: FAR_TTL_MS };
  return work === undefined ? plan : locksMostly(plan, calls);
}

/** Of so many larger clusters operators want another number of copies than most do. */
const OTHER_COPIES = 0.05;

/** One copy is enough, or only as many as there are in any majority. */
function drawCopies(random: Random, nodes: number): number {
  if (nodes < 3) return nodes;
  return random.chance(OTHER_COPIES) ? random.pick([1, Math.floor(nodes / 2) + 1]) : 2;
}

/** Where one copy is enough, the newest view may be of one node alone, and that be the one that is missing. */
function possible(plan: Plan): Plan {
  return plan.options.minCopies === 1 ? { ...plan, lasting: [] } : plan;
}

/** Of clusters of three that need not do without one, so many take requests only while all have them. */
const EVERY_COPY = 0.1;

function withEveryCopy(plan: Plan, random: Random): Plan {
  const { nodes, lasting, changes, options } = plan;
  if (!random.chance(EVERY_COPY) || nodes !== 3 || lasting.length > 0 || changes > 0) return plan;
  return { ...plan, options: { ...options, minCopies: nodes } };
}

/** Every seed has every way of asking for a lock, and most of its calls are for locks. */
function locksMostly(plan: Plan, calls: number): Plan {
  const { load, locking } = plan;
  const rounds = Math.round(0.4 * calls);
  return {
    ...plan,
    load: { ...load, calls: calls - 2 * rounds },
    locking: { ...locking, rounds, steals: true, shared: Math.max(locking.shared, 0.3) },
  };
}

/** No locks, elections, upgrades, operators, large values, nor faults that last into the healing: what a core alone goes through. */
function callsAlone(plan: Plan, calls: number): Plan {
  const { load, locking, leading, faults, founding, programs } = plan;
  return {
    ...plan,
    load: { ...load, calls, valueBytes: 0, mayBeTooNew: false, readsLocally: false },
    locking: { ...locking, rounds: 0 },
    leading: { ...leading, rounds: 0, runs: 0 },
    newestProgram: 1,
    addingProgram: undefined,
    programs: programs.map(() => 1),
    faults: faults.filter((kind) => !(kind in PROGRAM_FAULTS)),
    founding: founding === OLDER_PROGRAM ? undefined : founding,
    copies: 0,
    changes: 0,
    isLastAdded: false,
    lasting: [],
  };
}

function drawWhole(random: Random, wishes: PlanWishes): Plan {
  const nodes = wishes.nodes ?? random.weighted(SIZES);
  const kinds = Object.keys(FAULTS).filter((kind) => kind !== RESTARTED_IN_UPGRADE && !(kind in LONG_PLOTS));
  const density = random.pick([0.1, 0.25, 0.5, 0.8]);
  const calls = wishes.calls ?? CALLS;
  const clients = wishes.clients ?? random.integer(1, 5);
  const lanes = random.pick([1, 2, 4, 8, 16]);
  // A round of the lock tester is two calls or so.
  const rounds = Math.round(calls * random.pick([0, 0.1, 0.25]));
  const instants = random.fork("instants");
  const drawn = kinds.filter((kind) => (kind in INSTANTS ? instants : random).chance(density));
  drawn.push(...Object.keys(LONG_PLOTS).filter((kind) => random.fork(kind).chance(WITH_LONG_PLOT)));
  const founding = wishes.faults === undefined ? drawFounding(random.fork("founding")) : undefined;
  const upgrade = random.fork("upgrade");
  const newestProgram = wishes.versions ?? upgrade.pick([1, 1, 1, 2, 2, 3]);
  // Programs are replaced whatever else goes wrong.
  const faults = newestProgram > 1 ? [...new Set([...drawn, "newer program", ...upgrade.pick(WITH_PROGRAMS)])] : drawn;
  const isAskedFor = wishes.faults?.includes(RESTARTED_IN_UPGRADE);
  const areTrialsLong = newestProgram > 1 && (isAskedFor ?? random.fork("rehearsals").chance(LONG_TRIALS));
  if (areTrialsLong) faults.push(RESTARTED_IN_UPGRADE);
  const programs = Array.from({ length: nodes }, () => upgrade.pick([1, 1, upgrade.integer(1, newestProgram)]));
  const adding = random.fork("added machine");
  const addsMachine = wishes.versions === undefined && newestProgram > 1 && adding.chance(ADDS_MACHINE);
  const valueBytes = random.fork("values").chance(LARGE_VALUES) ? LARGE_VALUE_BYTES : 0;
  return {
    nodes,
    clients,
    lanes,
    load: {
      calls: calls - 2 * rounds,
      keys: Math.max(
        random.integer(1, 6),
        Math.ceil((clients * lanes) / MOST_AT_A_KEY),
        valueBytes > 0 ? LARGE_VALUE_KEYS : 0,
      ),
      valueBytes,
      thinkMs: random.pick([0, 0, 2, 10, 30]),
      reads: random.pick([0.2, 0.5]),
      kv: random.fork("kv").pick([0, 0, 0.1, 0.3]),
      kvKeys: Math.max(LEAST_KV_KEYS, Math.floor((clients * lanes) / MOST_AT_A_KEY)),
      timeoutMs: random.pick([1000, 5000, 30_000, NEVER_MS]),
      mayBeTooNew: newestProgram > 1,
      readsLocally: random.fork("reads anywhere").chance(LOCAL_READS),
    },
    locking: {
      rounds,
      names: random.integer(1, 3),
      holdMs: random.pick([0, 10, 100]),
      shared: random.pick([0, 0.3]),
      steals: random.chance(0.2),
      cache: drawCache(random.fork("cache")),
      wishes: drawWishes(random.fork("lock wishes")),
    },
    leading: drawLeading(random.fork("leading"), calls),
    options: drawOptions(random, nodes, valueBytes),
    distance: drawDistance(random.fork("distance")),
    sessionTtlMs: random.pick([500, 500, 1000, 2000]),
    turnMs: random.pick([0, 0.2, 0.5, 2]),
    segmentBytes: random.pick([1000, 30_000, 1 << 20]),
    drift: MOST_DRIFT,
    newestProgram,
    addingProgram: addsMachine ? adding.integer(2, newestProgram) : undefined,
    // A cluster begins with what all can run.
    programs: founding === OLDER_PROGRAM ? programs.map(() => newestProgram) : programs,
    trialSlices: areTrialsLong ? LONG_TRIAL_SLICES : 0,
    faults: wishes.faults ?? faults,
    founding,
    faultEveryMs: wishes.faultEveryMs ?? random.pick([40, 100, 200, 500]),
    troubleMs: random.pick([1500, 2500, 4000, 6000]),
    startMs: random.pick([0, 50, 1000]),
    copies: random.fork("copies").pick([0, 0, 0, 0, 0, 0, 0, 1, 3, 8]),
    changes: nodes < 3 || wishes.faults !== undefined ? 0 : random.fork("changes").pick([0, 0, 0, 0, 0, 0, 1, 2, 4]),
    isLastAdded: nodes > 3 && wishes.faults === undefined && random.fork("added later").chance(ADDED),
    restarts: wishes.faults === undefined,
    lasting: nodes < 3 ? [] : lastingOf(random, wishes),
  };
}

/** So many runs have a state, and replies, of several chunks each: more than are under way to a learner at once. */
const LARGE_VALUES = 0.02;
const LARGE_VALUE_BYTES = 20_000;
const LARGE_VALUE_KEYS = 8;

/** So many runs have each of the plots that take long. */
const WITH_LONG_PLOT = 0.05;

/** In so many runs some reads are answered by any node. */
const LOCAL_READS = 0.05;

/** So many of the clusters of more than three get their last node later. */
const ADDED = 0.1;

/** In so many of the runs with upgrades it takes long to try one, and nodes are restarted meanwhile. */
const LONG_TRIALS = 0.1;
const LONG_TRIAL_SLICES = 200;

const OLDER_PROGRAM = "older program at genesis";
/** Of so many clusters all come to be in peace. */
const FOUNDED_IN_PEACE = 0.8;

function drawFounding(random: Random): string | undefined {
  return random.chance(FOUNDED_IN_PEACE) ? undefined : random.pick(Object.keys(FOUNDING_FAULTS));
}

/** Of so many clusters all are in one place. */
const IN_ONE_PLACE = 0.99;

function drawDistance(random: Random): number {
  return random.chance(IN_ONE_PLACE) ? 0 : random.between(0.05, 0.2);
}

function drawCache(random: Random): LockingOptions["cache"] {
  return {
    share: random.pick([0, 0.5, 1, 1]),
    size: random.pick([1, 2, 100]),
    idleMs: random.pick([20, 200, NEVER_MS]),
  };
}

function drawLeading(random: Random, calls: number): LeadingOptions {
  return {
    rounds: Math.round(calls * random.pick([0, 0, 0.05, 0.1])),
    names: random.integer(1, 2),
    termMs: random.pick([0, 10, 100]),
    ttlMs: random.pick([100, 500, 2000]),
    runs: Math.round(calls * random.pick([0, 0.05, 0.2])),
    drift: MOST_DRIFT,
  };
}

const UNDIALED = "stays undialed";
const APART = "stays cut off from one";
const APART_SHARE = 0.08;

function lastingOf(random: Random, { lasting, faults }: PlanWishes): string[] {
  if (lasting !== undefined) return [lasting];
  return faults?.length === 0 ? [] : drawLasting(random);
}

function drawLasting(random: Random): string[] {
  const kinds = Object.keys(LASTING_FAULTS).filter((kind) => kind !== UNDIALED && kind !== APART);
  const drawn = Array.from({ length: random.pick([0, 0, 1, 2]) }, () => random.pick(kinds));
  // By draws of their own: the seeds that are kept for what they have found stay as they were, most of them.
  const [undialed, apart] = [random.fork(UNDIALED), random.fork("apart")];
  return drawn
    .map((kind) => (undialed.chance(1 / (kinds.length + 1)) ? UNDIALED : kind))
    .map((kind) => (apart.chance(APART_SHARE) ? APART : kind));
}

/** What clients have open at once is less, and what they have in a whole run is more. */
const SOME_BYTES = 4000;
const SOME_REPLIES = 50;
const SOME_SESSIONS = 20;
/** With large values a snapshot is written after so many at the earliest: each is of megabytes. */
const VALUES_A_SNAPSHOT = 20;

function drawOptions(random: Random, nodes: number, valueBytes: number): CoreOptions {
  const limits = random.fork("limits");
  return {
    ...CORE_DEFAULTS,
    heartbeatMs: random.pick([50, 100, 100]),
    suspectMs: random.pick([300, 500, 500, 1000]),
    minSuspectMs: random.fork("min suspect").pick([undefined, CORE_DEFAULTS.minSuspectMs]),
    minCopies: drawCopies(random.fork("min copies"), nodes),
    // Of three nobody is ever forgotten.
    forgetAfterMs: nodes === 3 ? undefined : random.fork("forgetting").pick([undefined, 600, 1500]),
    maxInvokeBytes: random.pick([200, 2000, CORE_DEFAULTS.maxInvokeBytes]),
    maxInFlightBytes: random.pick([1000, 20_000, CORE_DEFAULTS.maxInFlightBytes]),
    maxPendingEntries: random.pick([10, 1000, CORE_DEFAULTS.maxPendingEntries]),
    maxPendingBytes: limits.pick([3 * valueBytes + SOME_BYTES, CORE_DEFAULTS.maxPendingBytes]),
    maxSessionReplies: limits.pick([SOME_REPLIES, CORE_DEFAULTS.maxSessionReplies]),
    maxSessions: limits.pick([SOME_SESSIONS, CORE_DEFAULTS.maxSessions]),
    snapshotEveryBytes: Math.max(
      random.pick([1000, 5000, 20_000, CORE_DEFAULTS.snapshotEveryBytes]),
      VALUES_A_SNAPSHOT * valueBytes,
    ),
  };
}
