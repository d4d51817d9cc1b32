/**
 * What takes time in a run under load, and the bound of rule 40 that follows from it (docs/internals/invariants.md).
 * @module
 */
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { CampaignPlan } from "../plan.ts";

export const LOAD_KINDS = ["commands", "reads", "localReads", "subscriptions"] as const;
export const EVENTS = ["slow pages", "fail-over", "upgrade", "transfer", "closing"] as const;
export const SLOW_PAGES = 4;

/** The network's rare delay in both directions, and an event-loop iteration at each end. */
export const ROUND_TRIP_MS = 25;

export interface LoadPlan {
  readonly event: (typeof EVENTS)[number];
  readonly syncMs: number;
  /** A busy client keeps `lanes` calls of each of the `kinds` in flight. Each takes `handlerMs`, in a replay too. */
  readonly kinds: readonly (typeof LOAD_KINDS)[number][];
  readonly lanes: number;
  readonly handlerMs: number;
  /** The longest turn of one kind. */
  readonly turnMs: number;
  /** Sessions must outlast a failover, which takes a dozen syncs. */
  readonly sessionTtlMs: number;
  readonly migrateMs: number;
  /** The number of further clients, which each hold a lock. */
  readonly crowd: number;
  /** A node takes this long for each new connection of a client. */
  readonly acceptMs: number;
  /** Slower plans check safety only. */
  readonly isWithinLimit: boolean;
  readonly boundMs: number;
}

export function loadPlan({ seed, nodes, options: { heartbeatMs, suspectMs }, sessionTtlMs }: CampaignPlan): LoadPlan {
  const random = new Random(seed).fork("load plan");
  const event = random.pick(nodes >= 3 ? EVENTS : (["slow pages", "closing"] as const));
  const syncMs = random.pick([
    1,
    1,
    random.between(1, 40),
    random.between(0, suspectMs),
    random.between(0.5, 0.8) * suspectMs,
  ]);
  const handlerMs = random.pick([5, 10, 20, 60]);
  const density = random.pick([0, 0.3, 0.3, 0.8]);
  const kinds = LOAD_KINDS.filter(() => random.chance(density));
  const lanes = Math.ceil(random.pick([100, 320]) / handlerMs);
  const crowd = random.chance(event === "fail-over" ? 0.5 : 0.03) ? random.integer(100, 300) : 0;
  const turnMs = kinds.length === 0 ? 0 : heartbeatMs / 2 + handlerMs;
  const turnsAhead = Math.ceil((lanes * handlerMs) / Math.max(heartbeatMs / 2, handlerMs));
  const migrateMs = random.between(0, 2000);
  const acceptMs = crowd === 0 ? random.pick([0, 5]) : (random.between(0.1, 0.45) * sessionTtlMs) / crowd;
  // These events may replace a primary before the last of the crowd has reached it. Those clients then queue again.
  const furtherQueues = event === "upgrade" ? nodes - 1 : event === "slow pages" ? SLOW_PAGES : 0;
  return {
    event,
    syncMs,
    kinds,
    lanes,
    handlerMs,
    turnMs,
    sessionTtlMs: sessionTtlMs + Math.round(20 * syncMs + furtherQueues * crowd * acceptMs),
    migrateMs,
    crowd,
    acceptMs,
    isWithinLimit: ROUND_TRIP_MS + syncMs + turnMs <= 0.8 * suspectMs,
    boundMs: heartbeatMs + 4 * (ROUND_TRIP_MS + syncMs) + (turnsAhead + 4) * kinds.length * turnMs,
  };
}
