/**
 * Sends an operator's requests to a cluster: it asks each node for its status, adds and removes nodes, and moves the
 * primary.
 * @module
 */
import type { Change, NodeStatus } from "../../protocol/client-messages.ts";
import type { Environment } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Transport } from "../../protocol/transport.ts";
import { addressesOf, type ClusterAddresses } from "../connection/cluster-list.ts";
import { credentialOnce } from "../connection/credential.ts";
import { startCore } from "../core.ts";
import { type ClientCredential, checkCredential } from "../options.ts";
import { newestStatus, ownStatuses } from "./newest-status.ts";
import { NodeRequester } from "./node-requester.ts";

/** The status of the node at one address, or the error that prevented it. */
export type StatusAnswer =
  | { readonly url: string; readonly status: NodeStatus; readonly error: undefined }
  | { readonly url: string; readonly status: undefined; readonly error: ViewstampError };

/**
 * Asks every address at once. Each node has `timeoutMs` to answer, and more while the transport waits for DNS. A node
 * that fails gives an answer with an error, not a rejection.
 * @throws {ViewstampError} `InvalidOptions`, or `Unauthorized` if the credential function fails
 */
export async function clusterStatus(
  cluster: ClusterAddresses,
  environment: Environment,
  transport: Transport,
  timeoutMs = 2000,
  credential?: ClientCredential,
): Promise<StatusAnswer[]> {
  checkCredential(credential);
  const addresses = addressesOf(cluster, transport);
  const access = { environment, transport, credential: await credentialOnce(credential, environment, timeoutMs) };
  return await Promise.all(addresses.map(({ url }) => statusOf(new NodeRequester(url, access), timeoutMs)));
}

async function statusOf(node: NodeRequester, timeoutMs: number): Promise<StatusAnswer> {
  try {
    const { status } = await node.ask({ type: "askStatus" }, "status", timeoutMs);
    return { url: node.url, status, error: undefined };
  } catch (error) {
    return { url: node.url, status: undefined, error: error as ViewstampError };
  } finally {
    node.close();
  }
}

/** A membership change, and the cluster to send it to. */
export interface MembershipChange {
  readonly cluster: ClusterAddresses;
  readonly environment: Environment;
  readonly transport: Transport;
  readonly credential?: ClientCredential | undefined;
  /** `add` lets a node join. `remove` takes a node out and bans it. `lift` ends the ban. `primary` hands over. */
  readonly action: Change["action"];
  readonly id: string;
  /** The address of a node to add. */
  readonly url?: string;
  /** Default 30 000. */
  readonly timeoutMs?: number;
}

/**
 * Sends a change to the primary, and resolves with the number of the view that includes it.
 * @throws {ViewstampError} `ChangeRefused`, `Timeout`, or the reason why every node refuses this client
 */
export async function changeMembership(change: MembershipChange): Promise<number> {
  const { action, cluster, credential, environment, id, timeoutMs, transport, url = "" } = change;
  const core = startCore({ cluster, credential, environment, transport, machines: [], silenceMs: DECIDE_MS });
  try {
    return await core.change(action, id, url, timeoutMs === undefined ? {} : { timeoutMs });
  } finally {
    await core.close();
  }
}

/**
 * Makes the member `id` the primary. Without an id it first chooses the backup that is least behind, so that a retry
 * cannot move the primary twice.
 * @throws {ViewstampError} `ChangeRefused`, `Timeout`, or the reason why no node answers
 */
export async function movePrimary(
  move: Omit<MembershipChange, "action" | "id" | "url"> & { readonly id?: string | undefined },
): Promise<{ readonly vid: number; readonly primary: string }> {
  const { cluster, environment, transport, credential } = move;
  const primary = move.id ?? bestBackup(await clusterStatus(cluster, environment, transport, undefined, credential));
  return { vid: await changeMembership({ ...move, action: "primary", id: primary }), primary };
}

function bestBackup(answers: readonly StatusAnswer[]): string {
  const statuses = ownStatuses(answers);
  const view = newestStatus(statuses);
  if (view === undefined)
    throw answers.find(({ error }) => error)?.error ?? new ViewstampError("Busy", "the cluster has not formed yet");
  const { lag = [], slow = [] } = statuses.find(({ id }) => id === view.primary) ?? {};
  const behind = (id: string): number => lag.find((one) => one.id === id)?.entries ?? 0;
  const [best] = view.members
    .filter(({ id }) => id !== view.primary && !slow.some((one) => one.id === id))
    .sort((a, b) => behind(a.id) - behind(b.id));
  if (best === undefined)
    throw new ViewstampError("ChangeRefused", `view ${view.vid} has no backup that could take over`);
  return best.id;
}

/** The primary answers a change only after a view is decided, which may take several attempts. */
const DECIDE_MS = 5000;
