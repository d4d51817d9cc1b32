/**
 * `status --verify`: collects a digest of each node's state at one log index. The index is that of the entry which ends
 * a session opened for the purpose.
 * @module
 */

import { NodeRequester } from "../kernel/client/admin/node-requester.ts";
import { credentialOnce } from "../kernel/client/connection/credential.ts";
import { ViewstampError } from "../kernel/protocol/errors.ts";
import type { Viewstamp } from "../kernel/protocol/view.ts";
import { systemEnvironment } from "../kernel/time/environment.ts";
import type { ClusterReport } from "../services/app/cluster-report.ts";
import type { ClusterAccess } from "./connection.ts";
import { type NodeDigest, type Verification, verificationOf } from "./output/verification.ts";

const SESSION_TTL_MS = 10_000;
/**
 * A node that takes longer than this to confirm the request is left out, because the session would expire during the
 * wait.
 */
const CONFIRM_MS = 2_000;

/** @throws {ViewstampError} if the cluster is not serving or refuses the comparison */
export async function verifyStates(
  { serving, primary, nodes, barred }: ClusterReport,
  { transport, credential: given }: ClusterAccess,
  timeoutMs: number,
): Promise<Verification> {
  const leader = nodes.find(({ status }) => status?.id === primary);
  const why = serving ? "the primary's own address was not reached" : "the cluster is not serving";
  if (!serving || leader === undefined)
    throw new ViewstampError("NoQuorum", `states cannot be compared, because ${why}`);
  const credential = await credentialOnce(given, systemEnvironment, timeoutMs);
  const access = { environment: systemEnvironment, transport, credential };
  const peers = nodes
    .filter(
      ({ id }, at) => id === undefined || (!barred.includes(id) && nodes.findIndex((one) => one.id === id) === at),
    )
    .map(({ id, url }) => ({ id: id ?? url, node: new NodeRequester(url, access) }));
  const control = new NodeRequester(leader.url, access);
  try {
    const { session } = await control.ask({ type: "open", ttlMs: SESSION_TTL_MS }, "opened", timeoutMs);
    const digests = peers.map(({ id, node }) => digestOf(id, node, session, timeoutMs));
    // A node handles a connection's messages in order, so its status answer proves that it has received the request.
    await Promise.allSettled(peers.map(({ node }) => node.ask({ type: "askStatus" }, "status", CONFIRM_MS)));
    await control.ask({ type: "end", session }, "ended", timeoutMs);
    const answers = await Promise.all(digests);
    const own = answers.find(({ id }) => id === primary);
    if (own?.error !== undefined) throw own.error;
    return verificationOf(answers, primary);
  } finally {
    for (const node of [control, ...peers.map(({ node }) => node)]) node.close();
  }
}

async function digestOf(
  id: string,
  node: NodeRequester,
  endOf: Viewstamp,
  timeoutMs: number,
): Promise<NodeDigest & { readonly error?: ViewstampError }> {
  try {
    return { id, digest: await node.ask({ type: "askDigest", endOf }, "digest", timeoutMs), reason: "" };
  } catch (error) {
    if (!(error instanceof ViewstampError)) throw error;
    return { id, digest: undefined, reason: error.message, error };
  }
}
