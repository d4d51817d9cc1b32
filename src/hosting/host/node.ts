/**
 * The plan by which `replica/start.ts` starts the node of `open`, in the current thread.
 * @module
 */

import { assert } from "../../kernel/protocol/errors.ts";
import type { Transport } from "../../kernel/protocol/transport.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import { OpenedStorage } from "../../kernel/replica/opened-storage.ts";
import { type NodePlan, startNode } from "../../kernel/replica/start.ts";
import { ownLock } from "../../kernel/storage/file/lock.ts";
import { recordGuard } from "../../kernel/storage/file/secured.ts";
import { fileStorage } from "../../kernel/storage/file.ts";
import { loadPlatform, type Platform } from "../setup/platform.ts";
import { resolveSetup } from "../setup/replica-setup.ts";
import { checkRuntimeForNode } from "../setup/runtime.ts";
import type { Accept } from "./channel.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { hideFromGit, onceFree } from "./directory.ts";
import { guardedStart } from "./guard.ts";
import { type LocalServiceOptions, serveDirectory } from "./local-service.ts";
import { builtInMachines, type UserMachines } from "./machines.ts";
import { offerOf } from "./offer.ts";
import { NO_ADDRESS, placementOf } from "./placement.ts";
import { awaitReplay } from "./replay.ts";
import { dropNotesBeyond } from "./session-notes.ts";

/** What a node needs that cannot cross between threads. */
export interface NodeParts extends UserMachines {
  readonly transport: Transport;
  readonly observer: (event: ReplicaEvent) => void;
  /** For `status`. */
  readonly thread: string;
}

export type StartedNode = Omit<RunningNode, "dial"> & { readonly accept: Accept };

/** `undefined` if the data shows that this process is only a client. */
export async function startInThisThread(given: NodeSettings, parts: NodeParts): Promise<StartedNode | undefined> {
  const { data, inlineSync, heapBytes, memoryBytes } = given;
  const platform = { ...(await loadPlatform(given.replica)), heapBytes, memoryBytes, thread: parts.thread };
  const warn = (text: string): void => parts.observer({ event: "warning", text });
  const storage = fileStorage(data, { inlineSync });
  return startNode({
    openDirectory: () => onceFree(given, warn, () => OpenedStorage.open(storage, given)),
    identify: ({ held, settings }) => planFor(held, settings, platform, parts, warn),
  });
}

async function planFor(
  opened: OpenedStorage,
  settings: NodeSettings,
  platform: Platform,
  { machines, passive, transport, observer }: NodeParts,
  warn: (text: string) => void,
): Promise<NodePlan<StartedNode> | undefined> {
  const { data, advertise } = settings;
  const lock = ownLock(data);
  assert(lock !== undefined, "an open directory is locked");
  // A process that is only a client needs no secret.
  if (placementOf(settings, opened.durable) === undefined) return undefined;
  const { guard, listen } = guardedStart(settings, warn);
  const placement = placementOf({ ...settings, listen }, opened.durable);
  if (placement === undefined) return undefined;
  const { renaming, ...addresses } = placement;
  const hasPort = placement.listen !== NO_ADDRESS;
  const isTightened = settings.replica.allowAnonymous === true && guard?.allowAnonymous === false;
  const guarded = isTightened ? { ...settings.replica, allowAnonymous: false } : settings.replica;
  const { security } = isTightened ? await loadPlatform(guarded) : platform;
  const { promise: active, resolve: activated } = Promise.withResolvers<void>();
  const options = {
    ...guarded,
    ...addresses,
    ...(hasPort && advertise !== undefined && { advertise }),
    machines: [...builtInMachines, ...machines],
    storage: opened.storage,
    transport: hasPort ? transport : withoutPort(transport),
    observer(event: ReplicaEvent): void {
      if (event.event === "active") activated();
      observer(event);
    },
  };
  // Invalid options must leave the data as it was, so the first write comes after this.
  const setup = resolveSetup(options, { ...platform, security, passive });
  const { identity, view } = opened.durable;
  if (identity === undefined) await hideFromGit(data);
  recordGuard(data, guard);
  await dropNotesBeyond(data, opened.durable);
  if (renaming !== undefined) await opened.adopt(renaming);
  const http = hasPort ? (await import("../setup/http-routes.ts")).httpRoutes : undefined;
  checkRuntimeForNode(setup.listen);
  const isOnlyNode = view?.acceptors.length === 1 && view.acceptors[0]?.incarnation === identity?.incarnation;
  return {
    setup: { ...setup, http },
    ...(isOnlyNode && { awaitReplay }),
    async serve(replica) {
      const address = {
        clusterId: identity?.clusterId,
        id: replica.id,
        url: hasPort ? replica.url : undefined,
        advertised: setup.advertise ?? replica.url,
      };
      const { maxClients } = setup.limits;
      const offer = offerOf({ ...settings, listen, machines, replica: guarded });
      let { shared } = settings;
      const terms: LocalServiceOptions["terms"] = () => ({ guard, offer, shared });
      const endService = await serveDirectory({ settings, lock, address, terms, replica, maxClients, active, warn });
      const stopped = replica.stopped.finally(endService);
      return {
        ...address,
        stopped,
        accept: (connection) => replica.lifetime.accept(connection),
        status: () => replica.status(),
        pin: () => void (shared = false),
        stop: async () => void (await Promise.all([replica.stop(), stopped])),
      };
    },
  };
}

function withoutPort(transport: Transport): Transport {
  return {
    dial: (url, handler) => transport.dial(url, handler),
    listen: async (url) => ({ url, close: async () => {} }),
  };
}
