/**
 * What a node says of itself and of the cluster.
 * @module
 */
import type { Config } from "../config/config.ts";
import type { News, NodeStatus } from "../protocol/client-messages.ts";
import type { Gauge } from "../protocol/machine.ts";
import { versionOf, versionsOf, withoutSystem } from "../protocol/machine-versions.ts";
import type { DurableState } from "../protocol/storage.ts";
import { primaryOf } from "../protocol/view.ts";
import type { ReplicatedLog } from "./log/replicated-log.ts";
import { divergedText } from "./results/texts.ts";

/** To be said once the view is durable; the cluster's id was written before it. */
export function newsOf({ view, clusterId = "" }: Pick<Config, "view" | "clusterId">, active: boolean): News {
  if (view === undefined)
    return { type: "news", vid: 0, clusterId: "", primary: "", primaryUrl: "", active: false, urls: [] };
  const { vid, primary, acceptors } = view;
  const urls = acceptors.map((acceptor) => acceptor.url);
  return { type: "news", vid, clusterId, primary, primaryUrl: primaryOf(view).url, active, urls };
}

export function statusOf(
  replica: ReplicatedLog,
  { runtime, durable }: { readonly runtime: string; readonly durable: DurableState },
  role: NodeStatus["role"],
  active: boolean,
  writingMs: number,
): NodeStatus {
  const { config, log, commit, state } = replica;
  const { view, self } = config;
  const pending = withoutSystem(replica.able).filter(({ name }) => versionOf(state.versions, name) === 0);
  return {
    id: self.id,
    incarnation: self.incarnation,
    clusterId: config.clusterId ?? "",
    runtime,
    role,
    active,
    vid: view?.vid ?? 0,
    primary: view?.primary ?? "",
    members: view?.members ?? [],
    acceptors: view?.acceptors ?? [],
    barred: view?.barred ?? [],
    invited: view?.invited ?? [],
    viewstamp: log.last,
    commit,
    applied: state.applied.seqno,
    hash: state.hash,
    sessions: state.sessions.size,
    snapshotPauseMs: replica.snapshotPauseMs,
    restorePauseMs: replica.restorePauseMs,
    trouble: stateProblem(replica) || hangText(writingMs, replica.options.suspectMs) || lossOf(replica, durable),
    machines: withoutSystem(state.versions).map((running) => ({
      ...running,
      able: versionsOf(replica.able, running.name),
    })),
    ...(pending.length > 0 && { pendingMachines: pending.map(({ name }) => name) }),
    gauges: gaugesOf(replica),
    ...(replica.results.divergence && { divergence: replica.results.divergence }),
  };
}

function gaugesOf({ state, options, meter, config, results }: ReplicatedLog): readonly Gauge[] {
  const { sessions, machine } = state;
  return [
    { name: "sessions", value: sessions.size, limit: options.maxSessions },
    ...(meter.bytes === undefined
      ? []
      : [{ name: "state_bytes", value: meter.bytes, limit: meter.quota(config.view) }]),
    { name: "retained_reply_bytes", value: sessions.replyBytes, limit: options.maxRetainedReplyBytes },
    { name: "diverged", value: results.differs ? 1 : 0 },
    { name: "divergences", value: results.divergence?.count ?? 0 },
    ...machine.gauges(),
  ];
}

/** A learner that has begun this many snapshot transfers without finishing one is reported. */
const MANY_LOADS = 3;

function stateProblem({ snapshots, whyUnrestored, loadsBegun, readiness, results }: ReplicatedLog): string {
  if (snapshots.failure !== "")
    return `it cannot take a snapshot, so its log keeps growing on disk and in memory: ${snapshots.failure}`;
  if (whyUnrestored !== "") return `it cannot restore the snapshot that the primary sent: ${whyUnrestored}`;
  if (results.divergence?.repaired === false) return divergedText(results.divergence);
  if (loadsBegun >= MANY_LOADS)
    return `it has started ${loadsBegun} snapshot transfers without catching up: writes arrive faster than it can load them, or its connections keep breaking`;
  return readiness.hasFailed
    ? "it cannot upgrade its machines because migrate fails; its log output has the error"
    : "";
}

function hangText(writingMs: number, suspectMs: number): string {
  return writingMs <= suspectMs ? "" : `its disk has not finished a write for ${Math.round(writingMs / 1000)} s`;
}

/** While it holds nothing. A view it may know, and then lose all who have a copy. */
function lossOf({ config, log }: ReplicatedLog, { setAside }: DurableState): string {
  if (setAside === undefined || config.isMember() || log.last.seqno > 0) return "";
  const missing = config.view === undefined ? "no node it reaches has a copy" : "it has not caught up since";
  return `its data was quarantined, and ${missing}: ${setAside.reason}`;
}
