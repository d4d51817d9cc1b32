/**
 * Turns the primary's counters into rates and latencies. The history lives in the page.
 * @module
 */
import type { NodeStatus } from "../../../../kernel/protocol/client-messages.ts";
import type { NodeRow } from "../api.ts";

/** A node's status, and when that was true by the page's own monotonic clock. */
export interface Reading extends Pick<NodeRow, "id" | "status"> {
  readonly at: number;
}

/** `null` is a gap in a chart. */
export interface Sample {
  readonly wallMs: number;
  readonly perSecond: number | null;
  readonly meanMs: number | null;
  readonly p99Ms: number | null;
}

const BUCKET = "commit_ms.le.";

export function gaugeOf(status: NodeStatus | undefined, name: string): number | undefined {
  return status?.gauges?.find((gauge) => gauge.name === name)?.value;
}

/** What happened between two answers of the serving primary. Counters of different nodes cannot be compared. */
export function sampleOf(before: Reading | undefined, after: Reading | undefined, wallMs: number): Sample {
  const gap = { wallMs, perSecond: null, meanMs: null, p99Ms: null };
  if (!before?.status || !after?.status || before.id !== after.id || after.at <= before.at) return gap;
  const growth = (name: string): number => (gaugeOf(after.status, name) ?? 0) - (gaugeOf(before.status, name) ?? 0);
  const [entries, timed] = [after.status.commit - before.status.commit, growth("commit_ms.count")];
  // The primary has restarted.
  if (entries < 0 || timed < 0) return gap;
  const perSecond = (1000 * entries) / (after.at - before.at);
  if (timed === 0) return { ...gap, perSecond };
  const buckets = (after.status.gauges ?? [])
    .filter(({ name }) => name.startsWith(BUCKET))
    .map(({ name }) => [Number(name.slice(BUCKET.length)), growth(name)] as const);
  return { wallMs, perSecond, meanMs: growth("commit_ms.sum") / timed, p99Ms: valueAt(0.99 * timed, buckets) };
}

/** Interpolates within the bucket that holds the value of this rank, as Prometheus does. */
function valueAt(rank: number, buckets: readonly (readonly [bound: number, count: number])[]): number {
  let [lower, below] = [0, 0];
  for (const [bound, count] of buckets) {
    if (count >= rank) return lower + ((bound - lower) * (rank - below)) / (count - below);
    [lower, below] = [bound, count];
  }
  return lower;
}
