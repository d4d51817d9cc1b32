/**
 * The handle on a directory: of the process that has it alone, or of one that shares it.
 * @module
 */

import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { CORE_DEFAULTS } from "../../kernel/protocol/options.ts";
import type { Transport } from "../../kernel/protocol/transport.ts";
import type { App, AppHooks } from "../../services/app/app.ts";
import { type AppOptions, type DirectoryNode, makeApp } from "../setup/app-client.ts";
import type { AppNode } from "../setup/open-options.ts";
import type { NodeSettings, RunningNode, Takeover } from "./contract.ts";
import { isBusy, type Stop, waitForDrainingInstances } from "./leaving.ts";
import { offerOf } from "./offer.ts";
import { processWide } from "./process-wide.ts";
import { credentialsFrom, routesOf } from "./reach.ts";
import { noteSession } from "./session-notes.ts";
import type { NodeShare } from "./shared-nodes.ts";
import { Sharing } from "./sharing.ts";

/**
 * An instance must reach its own node and the primary when they are full, which takes an operator's slot. With more
 * handles on its directory than this, it may be leaking them, and would leave no slot for `status`.
 */
const FEW_HANDLES = 4;

export type Handle = App & { readonly node: AppNode | undefined };

export interface HandleSetup {
  readonly settings: NodeSettings;
  readonly client: AppOptions & { readonly transport: Transport };
  /** Starts the node, or shares the one that this process has. `undefined` if this process is only a client. */
  readonly take: (dataWaitMs: number, takeover?: Takeover) => Promise<NodeShare | undefined>;
  readonly hooks: AppHooks;
  readonly warn: (text: string) => void;
}

export async function exclusiveHandle(setup: HandleSetup): Promise<Handle | undefined> {
  const { settings, client: given, take } = setup;
  const { data, cluster } = settings;
  const share = await take(settings.dataWaitMs);
  if (share === undefined) return undefined;
  const { node } = share;
  node.pin();
  const client = { ...given, ...routesOf(node, cluster, node.dial, given.transport) };
  const handle = await connectHandle(setup, cluster, client, {
    clusterId: cluster && node.clusterId,
    fatalError: cluster === undefined ? node.stopped.then((error) => error && stoppedError(data, error)) : undefined,
    isBusy: () => isBusy(node),
    stop: (graceMs, isSignalled) => release(share, settings, client, { graceMs, isSignalled }),
  });
  // A node that has failed stays in the handle, because programs read `node.stopped` to learn why.
  void node.stopped.then((error) => error && Object.assign(handle, { role: "client" }));
  // Not getters, because programs replace `role` and `node` in their tests.
  return Object.assign(handle, { node: publicPartOf(node) });
}

export async function sharedHandle(setup: HandleSetup): Promise<Handle | undefined> {
  const { settings, client: given, take, warn } = setup;
  const { data } = settings;
  const sharing = new Sharing({
    directory: data,
    offer: offerOf(settings),
    take: (takeover) => take(0, takeover),
    warn,
  });
  const role = await sharing.join(settings.dataWaitMs);
  if (role === undefined) return undefined;
  const address = role.kind === "client" ? role.contact.about : role.share.node;
  const about = role.kind === "client" ? role.contact.about : undefined;
  const cluster = settings.cluster ?? about?.cluster;
  // Only the other nodes of a cluster ask for a credential.
  const lent =
    about?.cluster !== undefined && given.secret === undefined ? credentialsFrom(data, sharing.lender) : undefined;
  const client = {
    ...given,
    ...routesOf(address, cluster, (handler) => sharing.dial(handler), given.transport),
    credential: given.credential ?? lent,
    // A single node trusts its directory's processes, and its next owner may have another secret.
    secret: cluster && given.secret,
  };
  const handle = await connectHandle(setup, cluster, client, {
    clusterId: cluster && address.clusterId,
    isBusy: () => isBusy(sharing.node),
    stop: async (graceMs, isSignalled) =>
      release(await sharing.leave(), settings, client, { graceMs, isSignalled, isShared: true }),
  });
  return Object.defineProperties(handle, {
    role: { get: () => (sharing.node === undefined ? "client" : "node") },
    node: { get: () => sharing.node && publicPartOf(sharing.node) },
  });
}

async function connectHandle(
  { settings, hooks }: HandleSetup,
  cluster: NodeSettings["cluster"],
  client: AppOptions,
  given: Omit<DirectoryNode, "mayUseOperatorSlot">,
): Promise<Handle> {
  countHandles(settings.data, 1);
  let hasLeft = false;
  const node: DirectoryNode = {
    ...given,
    mayUseOperatorSlot: () => countHandles(settings.data) <= FEW_HANDLES,
    stop(graceMs, isSignalled) {
      hasLeft = true;
      countHandles(settings.data, -1);
      return given.stop(graceMs, isSignalled);
    },
  };
  try {
    // The file that `noteSession` writes tells the next node which process owns a session. Only a running node removes
    // it, because a session can outlast its handle, or a client that closes during a takeover.
    const onSession: DirectoryNode["onSession"] = (change) => {
      if (change.type === "opened" || (handle.role === "node" && !hasLeft)) noteSession(settings.data, change);
    };
    const app = makeApp(client, cluster === undefined ? { ...node, onSession } : node, hooks);
    const handle: Handle = { ...app, node: undefined };
    return handle;
  } catch (error) {
    await node.stop(0);
    throw error;
  }
}

/** Returns how many handles this process has on the directory, after the change. */
function countHandles(directory: string, change: number = 0): number {
  const counts = processWide("handles", () => new Map<string, number>());
  const count = (counts.get(directory) ?? 0) + change;
  if (count > 0) counts.set(directory, count);
  else counts.delete(directory);
  return count;
}

async function release(
  share: NodeShare | undefined,
  { replica }: NodeSettings,
  client: AppOptions,
  stop: Stop,
): Promise<void> {
  if (share === undefined || !share.release()) return;
  // A stopping node has one such handle, which must learn of draining instances even from a full primary.
  const node: DirectoryNode = { mayUseOperatorSlot: () => true, stop: async () => {} };
  const connect = (): App => makeApp({ ...client, onTrouble: () => {} }, node);
  await waitForDrainingInstances(share.node, connect, stop, replica.suspectMs ?? CORE_DEFAULTS.suspectMs);
  await share.node.stop();
}

/** The code is the node's, because `Closed` would end watches silently, as if the program had asked for that. */
function stoppedError(directory: string, cause: ViewstampError): ViewstampError {
  const text = `this process's node has stopped: ${cause.message}. Mend that, and then open ${directory} again`;
  return new ViewstampError(cause.code, text, { cause, data: { ...cause.data, nodeStopped: true } });
}

function publicPartOf({ id, url, stopped, status }: RunningNode): AppNode {
  return { id, url, stopped, status };
}
