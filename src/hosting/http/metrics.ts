/**
 * The metrics of `/metrics` (docs/reference/metrics.md), except those by queue. Labels hold only node ids and names
 * that come from code, never a key, a lock name or a subject.
 * @module
 */

import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { Gauge } from "../../kernel/protocol/machine.ts";
import type { Distribution, Metrics } from "../../kernel/replica/metrics.ts";
import type { Inspection } from "../../kernel/replica/monitor.ts";
import { JOB_STATES } from "../../services/jobs/machine/limits.ts";
import { costFamilies } from "./cost-metrics.ts";
import { type Family, histogramSamples, type Sample } from "./prometheus.ts";

export function metricsOf({ status, metrics, obstacle }: Inspection): Family[] {
  return [
    gauge("ready", "1 if a request through this node would be served.", Number(obstacle === undefined)),
    ...statusFamilies(status),
    ...measuredFamilies(metrics),
    ...usageFamilies(status.gauges ?? []),
    ...costFamilies(status.costs ?? []),
  ];
}

const ROLES: readonly NodeStatus["role"][] = ["primary", "backup", "learner", "none"];

function statusFamilies(status: NodeStatus): Family[] {
  const { id, clusterId, runtime, release = "", lag = [], anonymous = [], slow = [] } = status;
  const roles = ROLES.map((role) => ({ labels: { role }, value: Number(role === status.role) }));
  const lags = lag.map((one) => ({ labels: { backup: one.id }, value: one.entries }));
  const slowAcks = [...new Set([...lag, ...slow].map((one) => one.id))].map((node) => ({
    labels: { node },
    value: (slow.find((one) => one.id === node)?.ackMs ?? 0) / 1000,
  }));
  const versions = status.machines.map(({ name, version }) => ({ labels: { machine: name }, value: version }));
  return [
    gauge("node_info", "The identity of this node.", [
      { labels: { id, cluster_id: clusterId, runtime, release }, value: 1 },
    ]),
    gauge("role", "1 for the role that this node has in the newest view it knows.", roles),
    gauge("view", "The number of the newest view that this node knows.", status.vid),
    gauge("members", "The replicas in that view.", status.members.length),
    gauge("acceptors", "The nodes that vote on the next view.", status.acceptors.length),
    gauge("problem", "1 if the status of this node reports a problem.", Number(status.trouble !== "")),
    gauge("log_end_index", "The index of the last entry in the log.", status.viewstamp.seqno),
    gauge("commit_index", "The index of the last entry known to be committed.", status.commit),
    gauge("applied_index", "The index of the last executed entry.", status.applied),
    gauge("backup_lag_entries", "On the primary: the entries that a backup or learner has not acknowledged.", lags),
    gauge("slow_nodes", "On the primary: the nodes that are too slow to be members.", slow.length),
    gauge(
      "slow_node_ack_seconds",
      "On the primary: how long a slow node takes to make a write durable; 0 for others.",
      slowAcks,
    ),
    gauge("machine_version", "The running version of each state machine.", versions),
    gauge("anonymous_sources", "The peers and client addresses connected without proof.", anonymous.length),
    gauge("snapshot_pause_max_seconds", "The longest pause caused by a snapshot.", status.snapshotPauseMs / 1000),
    gauge("restore_pause_max_seconds", "The longest pause caused by a restore.", status.restorePauseMs / 1000),
  ];
}

function measuredFamilies(metrics: Metrics): Family[] {
  const refusals = [...metrics.refusals].map(([code, value]) => ({ labels: { code }, value }));
  return [
    counter("view_changes_total", "The views that this node has entered after its first.", metrics.viewChanges),
    counter("refusals_total", "Refused requests and handshakes, by code.", refusals),
    histogram(
      "commit_duration_seconds",
      "On the primary: from appending an entry to its commit.",
      metrics.commitLatency,
    ),
    histogram("fsync_duration_seconds", "The time to make a batch of log writes durable.", metrics.fsyncLatency),
    histogram("event_loop_delay_seconds", "How late the periodic timer of the node fired.", metrics.eventLoopDelay),
  ];
}

type NamedMetric = readonly [name: string, help: string, limit?: string];

/** The gauges of a status that have a metric of their own. */
const NAMED: ReadonlyMap<string, NamedMetric> = new Map<string, NamedMetric>([
  ["sessions", ["sessions", "Open sessions.", "sessions_limit"]],
  ["clients", ["clients", "Client connections to this node.", "clients_limit"]],
  ["state_bytes", ["state_bytes", "The estimated memory of the replicated state.", "state_quota_bytes"]],
  [
    "retained_reply_bytes",
    ["retained_reply_bytes", "Replies that clients have not acknowledged.", "retained_reply_limit_bytes"],
  ],
  ["diverged", ["diverged", "1 while this replica has other results than the cluster served."]],
  ["divergences", ["divergences", "How often this process has computed other results than the cluster served."]],
  ["certificate_expiry", ["certificate_expiry_timestamp_seconds", "When the TLS certificate or its chain expires."]],
  ["certificate_expiring", ["certificate_expiring", "1 once the renewal of the TLS certificate is overdue."]],
  ["locks.held", ["locks_held", "Held locks, including cached ones."]],
  ["locks.waiters", ["lock_waiters", "Requests that wait for a lock."]],
  ["locks.once_claims", ["run_once_claims", "Claims in the runOnce table.", "run_once_claims_limit"]],
  ...JOB_STATES.map((state) => [`viewstampJobs.${state}`, [`jobs_${state}`, `Jobs that are ${state}.`]] as const),
  ["viewstampJobs.workers", ["job_workers", "Workers of all queues."]],
  [
    "viewstampJobs.oldest_due_seconds",
    ["jobs_oldest_due_seconds", "For how long the oldest waiting job or unfired slot has been due."],
  ],
]);

/** The lock machine and the node report histograms as the gauges `NAME.le.BOUND`, `NAME.sum` and `NAME.count`. */
const HISTOGRAM_PART = /^(locks\.wait|locks\.hold|commit)_ms\./;

function usageFamilies(reported: readonly Gauge[]): Family[] {
  // A machine may report one name twice, and Prometheus rejects duplicate series.
  const gauges = [...new Map(reported.map((one) => [one.name, one])).values()];
  const others = gauges.filter(({ name }) => !NAMED.has(name) && !HISTOGRAM_PART.test(name));
  const samples = (some: readonly Gauge[], figure: (gauge: Gauge) => number | undefined): Sample[] =>
    some.flatMap((one) => {
      const value = figure(one);
      return value === undefined ? [] : [{ labels: { resource: one.name }, value }];
    });
  const ratio = ({ value, limit }: Gauge): number | undefined => (limit ? value / limit : undefined);
  return [
    ...gauges.flatMap(namedFamilies),
    histogram("lock_wait_duration_seconds", "From a lock request to its grant.", distribution(gauges, "locks.wait_ms")),
    histogram("lock_hold_duration_seconds", "From a grant to its release.", distribution(gauges, "locks.hold_ms")),
    gauge(
      "usage",
      "The other figures that the node and its state machines report.",
      samples(others, (one) => one.value),
    ),
    gauge(
      "usage_limit",
      "The limits of viewstamp_usage.",
      samples(others, (one) => one.limit),
    ),
    gauge(
      "usage_ratio",
      "Each limited resource divided by its limit. At 1, a built-in limit refuses work.",
      samples(gauges, ratio),
    ),
  ];
}

function namedFamilies({ name: reportedName, value, limit }: Gauge): Family[] {
  const named = NAMED.get(reportedName);
  if (named === undefined) return [];
  const [name, help, limitName] = named;
  if (limitName === undefined || limit === undefined) return [gauge(name, help, value)];
  return [gauge(name, help, value), gauge(limitName, `The limit of viewstamp_${name}.`, limit)];
}

function distribution(gauges: readonly Gauge[], name: string): Distribution | undefined {
  const part = (suffix: string): number | undefined => gauges.find((one) => one.name === `${name}.${suffix}`)?.value;
  const [sumMs, count] = [part("sum"), part("count")];
  if (sumMs === undefined || count === undefined) return undefined;
  const prefix = `${name}.le.`;
  const buckets = gauges
    .filter((one) => one.name.startsWith(prefix))
    .map((one) => [Number(one.name.slice(prefix.length)), one.value] as const);
  return { buckets, sumMs, count };
}

function gauge(name: string, help: string, value: number | readonly Sample[]): Family {
  return { name: `viewstamp_${name}`, type: "gauge", help, samples: typeof value === "number" ? [{ value }] : value };
}

function counter(name: string, help: string, value: number | readonly Sample[]): Family {
  return { ...gauge(name, help, value), type: "counter" };
}

function histogram(name: string, help: string, durations: Distribution | undefined): Family {
  return { ...gauge(name, help, durations === undefined ? [] : histogramSamples(durations)), type: "histogram" };
}
