/**
 * Asks the listed nodes for their status, and then the other nodes that they know.
 * @module
 */

import { clusterStatus, type StatusAnswer } from "../kernel/client/admin/admin.ts";
import { newestStatus, ownStatuses, reportedStatuses } from "../kernel/client/admin/newest-status.ts";
import { NodeRequester } from "../kernel/client/admin/node-requester.ts";
import { type GivenAddress, leavesTls } from "../kernel/client/connection/cluster-list.ts";
import { credentialOnce } from "../kernel/client/connection/credential.ts";
import type { NodeStatus } from "../kernel/protocol/client-messages.ts";
import { ViewstampError } from "../kernel/protocol/errors.ts";
import { systemEnvironment } from "../kernel/time/environment.ts";
import { type ClusterReport, nodeAnswer, reportOf } from "../services/app/cluster-report.ts";
import type { ClusterAccess } from "./connection.ts";
import { exitCode, exitCodeOf } from "./exit-codes.ts";

export interface AskedCluster {
  readonly report: ClusterReport;
  /** The exit code: 0 if any node answered. */
  readonly code: number;
}

export async function askCluster(
  listed: readonly GivenAddress[],
  { transport, credential }: Omit<ClusterAccess, "cluster">,
  timeoutMs: number,
): Promise<AskedCluster> {
  const ask = async (urls: readonly string[]): Promise<StatusAnswer[]> =>
    urls.length === 0 ? [] : await clusterStatus(urls, systemEnvironment, transport, timeoutMs, credential);
  const ids = new Map(listed.map(({ id, url }) => [url, id]));
  const first = await ask([...ids.keys()]);
  const known = reportedStatuses(first).flatMap(({ acceptors, members, invited }) => [
    ...acceptors,
    ...members,
    ...invited,
  ]);
  const given = [...ids.keys()];
  const others = [...new Set(known.map(({ url }) => url))].filter((url) => !ids.has(url));
  const more = [
    ...(await ask(others.filter((url) => !leavesTls(given, url)))),
    ...others.filter((url) => leavesTls(given, url)).map(notAsked),
  ];
  for (const { id, url } of known) ids.set(url, id);
  return {
    report: reportOf([...first, ...more].map((answer) => nodeAnswer(answer, ids.get(answer.url)))),
    code: codeOf(first),
  };
}

/**
 * Like `askCluster`. But behind a tunnel or a balancer the primary's own address is out of reach, so the nodes that
 * answered are asked to relay the question, as they do for clients.
 */
export async function askWithRelay(
  listed: readonly GivenAddress[],
  access: Omit<ClusterAccess, "cluster">,
  timeoutMs: number,
): Promise<AskedCluster> {
  const { report, code } = await askCluster(listed, access, timeoutMs);
  const reached = report.nodes.filter(({ status }) => status !== undefined);
  if (report.vid === 0 || reached.some(({ id }) => id === report.primary)) return { report, code };
  const credential = await credentialOnce(access.credential, systemEnvironment, timeoutMs);
  const options = { environment: systemEnvironment, transport: access.transport, credential, relay: true };
  const relays = reached.map(({ url }) => new NodeRequester(url, options));
  const ask = async (relay: NodeRequester): Promise<NodeStatus> => {
    const { status } = await relay.ask({ type: "askStatus" }, "status", timeoutMs);
    // A node that cannot reach the primary answers for itself.
    return status.role === "primary" ? status : Promise.reject(new Error(`${relay.url} did not relay`));
  };
  const primary = await Promise.any(relays.map(ask)).catch(() => undefined);
  for (const relay of relays) relay.close();
  return { report: reportOf(report.nodes, primary), code };
}

function notAsked(url: string): StatusAnswer {
  const text = `not asked, because ${url} has no TLS (list it in --cluster to ask it anyway, which sends any credential in clear text)`;
  return { url, status: undefined, error: new ViewstampError("InvalidOptions", text) };
}

function codeOf(answers: readonly StatusAnswer[]): number {
  if (answers.some(({ status }) => status !== undefined)) return exitCode.ok;
  return answers.some(({ error }) => exitCodeOf(error) === exitCode.denied) ? exitCode.denied : exitCode.unreachable;
}

/** The status of the node that knows the newest view, or why there is none. */
export async function newestView(access: ClusterAccess, timeoutMs: number): Promise<NodeStatus | ViewstampError> {
  const { cluster, transport, credential } = access;
  const answers = await clusterStatus(cluster, systemEnvironment, transport, timeoutMs, credential);
  const newest = newestStatus(ownStatuses(answers));
  if (newest !== undefined && newest.vid > 0) return newest;
  if (newest !== undefined) return new ViewstampError("Busy", "the cluster has not formed yet; see viewstamp status");
  const errors = answers.flatMap(({ error }) => error ?? []);
  const denied = errors.find((error) => exitCodeOf(error) === exitCode.denied);
  return denied ?? new ViewstampError("NoQuorum", `no node answers: ${errors.map((one) => one.message).join("; ")}`);
}
