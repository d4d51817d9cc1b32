/**
 * The output of `viewstamp status`.
 * @module
 */

import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { Gauge } from "../../kernel/protocol/machine.ts";
import { sizeText } from "../../kernel/protocol/memory-uses.ts";
import type { NodeId } from "../../kernel/protocol/view.ts";
import {
  ACCESS_DENIED,
  type ClusterReport,
  clusters,
  heldBackQueues,
  limitsReached,
  lostMajority,
  membersText,
  type NodeAnswer,
  repairs,
  slowText,
  whyNoView,
} from "../../services/app/cluster-report.ts";
import { largestUseText, THRESHOLDS } from "../../services/assembly/use-texts.ts";
import { columns } from "./table.ts";
import type { Style } from "./terminal.ts";

/** The report for people: a headline, and a line for each node. */
export function reportLines(report: ClusterReport, style: Style): string[] {
  const [header = "", ...rows] = columns([
    ["NODE", "ROLE", "STATE", "VIEW", "LOG", "COMMITTED", "APPLIED", "SESSIONS", "RELEASE", "RUNTIME", "ADDRESS"],
    ...report.nodes.map(rowOf),
  ]);
  const stuck = [...clusters(report), ...lostMajority(report)].map((line) => style.red(line));
  const head = [headline(report, style), ...reach(report), ...stuck, ...membership(report)];
  return [
    ...head,
    ...kernel(report),
    ...machines(report),
    ...pending(report),
    "",
    style.dim(header),
    ...rows,
    ...memory(report),
    ...threads(report),
    ...pauses(report, style),
    ...reasons(report),
    ...anonymous(report).map((line) => style.yellow(line)),
    ...report.slow.map((node) => style.yellow(`${node.id}: ${slowText(node)}`)),
    ...repairs(report).map((line) => style.yellow(line)),
    ...report.notes.map((note) => style.yellow(`note: ${note}`)),
    ...[...limitsReached(report), ...heldBackQueues(report)].map((line) => style.red(line)),
    ...nodeProblems(report, style),
  ];
}

function headline(report: ClusterReport, style: Style): string {
  const missing = whyNoView(report);
  if (missing !== undefined) return missing.isFailure ? style.red(missing.text) : style.yellow(missing.text);
  const state = report.serving ? style.green("serving") : style.red("not serving");
  return `${style.bold(`view ${report.vid}`)}: ${membersText(report)}, ${state}`;
}

/** An address that is out of reach from here, as through a tunnel, does not mean that its member is down. */
function reach({ nodes, members }: ClusterReport): string[] {
  const list = (some: readonly NodeAnswer[]): string => some.map(({ id, url }) => `${id} at ${url}`).join(", ");
  const reached = nodes.filter(({ status }) => status !== undefined);
  const missed = nodes.filter(
    ({ id = "", status, trouble }) => members.includes(id) && status === undefined && trouble !== ACCESS_DENIED,
  );
  return missed.length === 0 ? [] : [`reached ${list(reached)}; not reached from here: ${list(missed)}`];
}

/** A state below this part of its quota is not worth a line. */
const NOTABLE_SHARE = 1 / 100;

function memory({ nodes, primary }: ClusterReport): string[] {
  const { gauges = [], memory: uses = [] } = nodes.find(({ id }) => id === primary)?.status ?? {};
  const quota = gauges.find(({ name }) => name === "state_bytes")?.limit;
  const total = uses.reduce((sum, { queue, bytes }) => (queue === undefined ? sum + bytes : sum), 0);
  const dropped = gauges.find(({ name }) => name === "viewstampJobs.dropped")?.value ?? 0;
  const isNotable = quota !== undefined && total >= quota * NOTABLE_SHARE;
  return [
    ...(isNotable ? ["", ...thresholds(gauges), largestUseText(uses, gauges)] : []),
    ...(dropped > 0 ? [`finished jobs that gave up their data and results to make room: ${dropped}`] : []),
  ];
}

function thresholds(gauges: readonly Gauge[]): string[] {
  const gauge = (wanted: string): Gauge | undefined => gauges.find(({ name }) => name === wanted);
  const rows = THRESHOLDS.flatMap(([name, label, atLimit]) => {
    const { value = 0, limit } = gauge(name) ?? {};
    return limit === undefined ? [] : [[label, sizeText(value), sizeText(limit), atLimit]];
  });
  const fitting = gauge("jobs_that_fit")?.value;
  return [
    ...columns([["MEMORY", "USED", "LIMIT", "AT THE LIMIT"], ...rows]),
    ...(fitting === undefined ? [] : [`about ${fitting} more jobs of the present average size fit`]),
    ...(gauge("room_is_short")?.value === 1 ? ["room is short, so jobs that have begun go first"] : []),
  ];
}

const IN_MAIN_THREAD: readonly string[] = [
  "  That works, and risks no data. But slow application code then delays the node, and can cause a failover.",
  "  To give the node its own thread, pass machinesUrl to open: the URL of a module that exports your machines.",
];

function threads({ nodes }: ClusterReport): string[] {
  const lines = nodes.flatMap(({ id, status }) =>
    status?.thread ? `${id}: inside an application, ${status.thread}` : [],
  );
  const last = lines.findLastIndex((line) => line.endsWith("without machinesUrl"));
  return last < 0 ? lines : lines.toSpliced(last + 1, 0, ...IN_MAIN_THREAD);
}

function anonymous({ nodes }: ClusterReport): string[] {
  return nodes.flatMap(({ id, status }) =>
    (status?.anonymous ?? []).map((who) => `${id}: connected without proof (--allow-anonymous): ${who}`),
  );
}

function nodeProblems({ nodes }: ClusterReport, style: Style): string[] {
  return nodes.flatMap(({ status }) =>
    status === undefined || status.trouble === "" ? [] : [style.red(`${status.id}: ${status.trouble}`)],
  );
}

/** Sliced work never pauses for this long, so such a pause points to a machine without its own `snapshot`. */
const LONG_PAUSE_MS = 20;

function pauses({ nodes }: ClusterReport, style: Style): string[] {
  return nodes.flatMap(({ status }) => {
    if (status === undefined) return [];
    const { snapshotPauseMs, restorePauseMs } = status.recent ?? status;
    const parts = [
      ...(snapshotPauseMs >= LONG_PAUSE_MS ? [`${Math.round(snapshotPauseMs)} ms to take a snapshot`] : []),
      ...(restorePauseMs >= LONG_PAUSE_MS
        ? [`${Math.round(restorePauseMs)} ms to restore a snapshot or test a migration`]
        : []),
    ];
    return parts.length === 0 ? [] : [style.yellow(`${status.id}: paused for ${parts.join(", and for ")}`)];
  });
}

/** Why each unreachable node is unreachable: a stopped process, a wrong port, an unknown host name. */
function reasons({ nodes }: ClusterReport): string[] {
  return nodes.flatMap(({ id, reason }) => (reason === "" ? [] : [`${id ?? "?"}: ${reason}`]));
}

function membership({ acceptors, members, barred, invited }: ClusterReport): string[] {
  const absent = acceptors.filter((id) => !members.includes(id));
  const named = (what: string, ids: readonly NodeId[]): string[] =>
    ids.length > 0 ? [`${what}: ${ids.join(" ")}`] : [];
  return [
    ...named("absent but still counted for majorities", absent),
    ...named("barred", barred),
    ...named("invited", invited),
  ];
}

/**
 * The running version of each machine, and the nodes that support a newer one. The cluster upgrades once all members
 * do.
 */
function machines({ nodes, primary, members }: ClusterReport): string[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const running = statuses.find(({ id }) => id === primary)?.machines ?? [];
  return running.flatMap(({ name, version }) => {
    const newer = statuses.flatMap(({ id, machines: own }) => {
      const newest = own.find((one) => one.name === name)?.able.at(-1) ?? version;
      return newest > version ? [{ id, newest }] : [];
    });
    const could = newer.map(({ id, newest }) => `${id} supports version ${newest}`);
    const couldAll = !isHeld(statuses, name) && members.every((id) => newer.some((one) => one.id === id));
    return [[`machine ${name}: version ${version}`, ...could].join(", "), ...(couldAll ? WHY_NOT_UPGRADED : [])];
  });
}

function kernel({ nodes, primary }: ClusterReport): string[] {
  const level = nodes.find(({ status }) => status?.id === primary)?.status?.kernelLevel;
  return level === undefined ? [] : ["the cluster runs only viewstamp/kernel"];
}

/** A machine is added once every member has it. */
function pending({ nodes, primary, members }: ClusterReport): string[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  const running = statuses.find(({ id }) => id === primary)?.machines;
  const names = new Set(statuses.flatMap(({ pendingMachines = [] }) => pendingMachines));
  return [...names].flatMap((name) => {
    // A node that is still replaying its log reports a machine as pending although the primary already runs it.
    if (running === undefined || running.some((one) => one.name === name)) return [];
    const having = statuses.filter(({ pendingMachines }) => pendingMachines?.includes(name)).map(({ id }) => id);
    const lacking = members.filter((id) => !having.includes(id));
    if (lacking.length === 0 && isHeld(statuses, name)) return [`machine ${name}: not added yet`];
    const why =
      lacking.length > 0
        ? `restart ${lacking.join(" ")} with it`
        : "all members have it, so if this lasts, see the nodes' logs for a failed init or migration";
    return [`machine ${name}: not added yet; ${why}`];
  });
}

/** A note explains why such a machine waits. */
function isHeld(statuses: readonly NodeStatus[], machine: string): boolean {
  return statuses.some(({ hold }) => hold?.machines.some(({ name }) => name === machine));
}

/** An upgrade takes a moment, so this advice applies only if the state persists. */
const WHY_NOT_UPGRADED: readonly string[] = [
  "  All members support a newer version. If no upgrade follows, the migration failed and the nodes' logs say why.",
  "  Fix it and restart every node with the new build; the upgrade waits until all have been restarted.",
];

function stateOf({ active, divergence }: NodeStatus): string {
  if (divergence?.repaired === false) return "diverged";
  return active ? "active" : "waiting";
}

function rowOf({ url, id, status, trouble }: NodeAnswer): string[] {
  if (status === undefined) return [id ?? "?", "-", "-", "-", "-", "-", "-", "-", "-", trouble, url];
  const { viewstamp, commit, applied } = status;
  return [
    status.id,
    status.role,
    stateOf(status),
    String(status.vid),
    `${viewstamp.vid}.${viewstamp.seqno}`,
    String(commit),
    String(applied),
    String(status.sessions),
    status.release ?? "-",
    status.runtime,
    url,
  ];
}
