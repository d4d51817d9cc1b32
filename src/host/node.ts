/**
 * Starts the node of `open` in the current thread.
 * @module
 */

import type { AnyMachine } from "../machine/definition.ts";
import { assert } from "../protocol/errors.ts";
import type { Transport } from "../protocol/transport.ts";
import type { ReplicaEvent } from "../replica/contract.ts";
import { loadHost } from "../setup/host.ts";
import { launchReplica } from "../setup/launch.ts";
import { setupOf } from "../setup/replica-setup.ts";
import { ownLock } from "../storage/file/lock.ts";
import { fileStorage } from "../storage/file.ts";
import type { Accept } from "./channel.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { Directory, hideFromGit } from "./directory.ts";
import { guardedStart, recordGuard, takeoverOf } from "./guard.ts";
import { type LocalServiceOptions, serveDirectory } from "./local-service.ts";
import { builtInMachines } from "./machines.ts";
import { offerOf } from "./offer.ts";
import { NO_ADDRESS, placementOf } from "./placement.ts";
import { awaitReplay } from "./replay.ts";
import { dropNotesBeyond } from "./session-notes.ts";

/** What a node needs that cannot cross between threads. */
export interface NodeParts {
  readonly machines: readonly AnyMachine[];
  readonly transport: Transport;
  readonly observer: (event: ReplicaEvent) => void;
  /** For `status`. */
  readonly thread: string;
}

export type StartedNode = Omit<RunningNode, "dial"> & { readonly accept: Accept };

/** `undefined` if the data shows that this process is only a client. */
export async function startNode(settings: NodeSettings, parts: NodeParts): Promise<StartedNode | undefined> {
  const { data, inlineSync, advertise, heapBytes, memoryBytes } = settings;
  const { machines, transport, observer, thread } = parts;
  const host = { ...(await loadHost(settings.replica)), heapBytes, memoryBytes, thread };
  const directory = new Directory(fileStorage(data, { inlineSync }));
  const warn = (text: string): void => observer({ event: "warning", text });
  let activated = (): void => {};
  const active = new Promise<void>((resolve) => {
    activated = resolve;
  });
  const opened = await directory.open(settings, warn);
  try {
    const lock = ownLock(data);
    assert(lock !== undefined, "an open directory is locked");
    const takeover = await takeoverOf(opened);
    const { guard, listen } = guardedStart({ ...settings, takeover }, warn);
    const placement = placementOf({ ...settings, listen }, directory.state);
    if (placement === undefined) return void (await directory.close());
    const { renaming, ...addresses } = placement;
    const hasPort = placement.listen !== NO_ADDRESS;
    const isTightened = settings.replica.allowAnonymous === true && guard?.allowAnonymous === false;
    const guarded = isTightened ? { ...settings.replica, allowAnonymous: false } : settings.replica;
    if (isTightened) host.security = (await loadHost(guarded)).security;
    const options = {
      ...guarded,
      ...addresses,
      ...(hasPort && advertise !== undefined && { advertise }),
      machines: [...builtInMachines, ...machines],
      storage: directory.forNode(),
      transport: hasPort ? transport : withoutPort(transport),
      observer(event: ReplicaEvent): void {
        if (event.event === "active") activated();
        observer(event);
      },
    };
    // Invalid options must leave the data as it was.
    const setup = setupOf(options, host);
    const { identity, view } = directory.state;
    if (identity === undefined) await hideFromGit(data);
    recordGuard(data, guard);
    await dropNotesBeyond(data, directory.state);
    if (renaming !== undefined) await directory.adopt(renaming);
    const http = hasPort ? (await import("../http/app.ts")).httpRoutes : undefined;
    const replica = await launchReplica({ ...setup, http }, host);
    if (view?.acceptors.length === 1 && view.acceptors[0]?.incarnation === identity?.incarnation)
      await awaitReplay(replica, data, () => setup.impurity?.());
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
      accept: (connection) => replica.accept(connection),
      status: () => replica.status(),
      pin() {
        shared = false;
      },
      stop: async () => void (await Promise.all([replica.stop(), stopped])),
    };
  } catch (error) {
    await directory.close();
    throw error;
  }
}

function withoutPort(transport: Transport): Transport {
  return {
    dial: (url, handler) => transport.dial(url, handler),
    listen: async (url) => ({ url, close: async () => {} }),
  };
}
