/**
 * The state of the cluster as one node sees it. The node asks the others, because the browser may not reach them.
 * @module
 */

import { clusterStatus } from "../../../kernel/client/admin/admin.ts";
import type { NodeStatus } from "../../../kernel/protocol/client-messages.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { compareIds, type NodeId } from "../../../kernel/protocol/view.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";
import {
  type ClusterReport,
  causeText,
  type NodeAnswer,
  nodeAnswer,
  reportOf,
} from "../../../services/app/cluster-report.ts";
import type { Overview } from "./api.ts";
import type { Caller } from "./caller.ts";

const ANSWER_TIMEOUT_MS = 1000;
/** Pages with the same credential share the other nodes' answers for this long. */
const SHARE_MS = 500;
const NEAR_LIMIT = 0.8;

/** `at` is when it arrived, on this node's clock. */
type Answer = NodeAnswer & { readonly at: number };

export class Overviews {
  readonly #recent: Map<string | undefined, { readonly at: number; readonly rows: Promise<Answer[]> }> = new Map();

  async of(caller: Caller): Promise<Overview> {
    const { node, principal } = caller;
    const others = await this.#others(caller, (await caller.inspect()).status);
    // Asked again, because the view may have changed while a node failed to answer.
    const { status, obstacle, views } = await caller.inspect();
    const url = node.advertised();
    const own = { ...nodeAnswer({ url, status, error: undefined }, status.id), at: node.environment.now() };
    const nodes = [own, ...others]
      .map(({ at, ...answer }) => ({ ...answer, ageMs: own.at - at }))
      .sort((a, b) => compareIds(a.id ?? "", b.id ?? ""));
    const report = reportOf(nodes);
    const answering = nodes.flatMap((row) => row.status?.id ?? []);
    return {
      ...report,
      present: report.members.filter((id) => answering.includes(id)).length,
      problems: [
        ...missingMajority(report, answering, status.id),
        ...report.problems,
        ...(obstacle === undefined ? [] : [`${status.id} is not ready: ${obstacle}`]),
      ],
      warnings: [...nodes.flatMap((row) => (row.status === undefined ? [] : warningsOf(row.status))), ...report.notes],
      self: status.id,
      isCurrent: obstacle === undefined,
      nodes,
      views,
      subject: principal?.subject,
      isAdmin: principal?.rights.includes("admin") ?? true,
    };
  }

  #others(caller: Caller, status: NodeStatus): Promise<Answer[]> {
    const now = caller.node.environment.now();
    for (const [credential, { at }] of this.#recent) if (now - at >= SHARE_MS) this.#recent.delete(credential);
    const shared = this.#recent.get(caller.credential);
    if (shared !== undefined) return shared.rows;
    const others = [...addressesOf(caller.node, status)].filter(([id]) => id !== status.id);
    const rows = Promise.all(others.map(([id, urls]) => askNode(caller, id, urls)));
    this.#recent.set(caller.credential, { at: now, rows });
    return rows;
  }
}

/**
 * Every known node with the address that it advertises, and then the one in this node's `cluster` option if that
 * differs.
 */
function addressesOf({ cluster }: HttpNode, { acceptors, invited }: NodeStatus): Map<NodeId, string[]> {
  const addresses = new Map<NodeId, string[]>();
  for (const { id, url } of [...acceptors, ...invited, ...cluster])
    addresses.set(id, [...new Set([...(addresses.get(id) ?? []), url])]);
  return addresses;
}

/** Resolves with the first status, or else with the failure of the first address. */
function askNode({ node, credential }: Caller, id: NodeId, urls: readonly string[]): Promise<Answer> {
  const { environment, transport } = node;
  const failure = (url: string, error: ViewstampError) => ({ url, status: undefined, error });
  return new Promise((resolve) => {
    const done = (answer: Parameters<typeof nodeAnswer>[0]): void => {
      timer.cancel();
      resolve({ ...nodeAnswer(answer, id), at: environment.now() });
    };
    // A status request may exceed its time limit during a slow DNS look-up, but the page must not wait for that.
    const timer = environment.setTimer(ANSWER_TIMEOUT_MS, () =>
      done(
        failure(urls[0]!, new ViewstampError("Timeout", `${urls[0]} gave no answer within ${ANSWER_TIMEOUT_MS} ms`)),
      ),
    );
    const probes = urls.map(async (url) => {
      const [answer] = await clusterStatus([url], environment, transport, ANSWER_TIMEOUT_MS, credential).catch(
        (error: ViewstampError) => [failure(url, error)],
      );
      if (answer!.status !== undefined) done(answer!);
      return answer!;
    });
    void Promise.all(probes).then(([first]) => done(first!));
  });
}

function missingMajority({ serving, acceptors }: ClusterReport, answering: readonly NodeId[], self: NodeId): string[] {
  const absent = acceptors.filter((id) => !answering.includes(id));
  const [reached, needed] = [acceptors.length - absent.length, Math.floor(acceptors.length / 2) + 1];
  if (serving || absent.length === 0 || reached >= needed) return [];
  const advice = `start ${absent.join(" or ")}, or mend the network`;
  return [
    `there is no majority: ${self} reaches ${reached} of ${acceptors.length} nodes and needs ${needed}; ${advice}`,
  ];
}

function warningsOf(status: NodeStatus): string[] {
  const { id, gauges = [], anonymous = [] } = status;
  const nearLimits = gauges.flatMap(({ name, value, limit }) =>
    limit !== undefined && value < limit && value >= NEAR_LIMIT * limit
      ? [
          `${id}: ${name} is at ${Math.floor((100 * value) / limit)}% of its limit (${value} of ${limit})${causeText(name, status)}`,
        ]
      : [],
  );
  const unproven = anonymous.length === 0 ? [] : [`${id}: connected without proof: ${anonymous.join(", ")}`];
  return [...nearLimits, ...unproven];
}
