/**
 * Finds the running node of a directory, and gives a client its way there.
 * @module
 */

import { readdirSync } from "node:fs";
import { canonicalUrl } from "../../kernel/client/connection/cluster-list.ts";
import { CREDENTIAL_SEPARATOR, firstCredential } from "../../kernel/client/connection/credential.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { invalidOption } from "../../kernel/protocol/option-checks.ts";
import { lacksPermission } from "../../kernel/protocol/permission-errors.ts";
import type { Connection, ConnectionHandler, Transport } from "../../kernel/protocol/transport.ts";
import { leftByRecovery } from "../../kernel/storage/file/advice.ts";
import { currentLock } from "../../kernel/storage/file/lock.ts";
import { nameOf } from "../../kernel/storage/file/owner.ts";
import type { Guard } from "../../kernel/storage/file/secured.ts";
import { areUntouched } from "../../kernel/storage/names.ts";
import { systemClock, wait } from "../../kernel/time/clock.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import type { NodeAddress, NodeSettings } from "./contract.ts";
import { dialDirectory } from "./local-socket.ts";
import type { Offer } from "./offer.ts";

/** Long enough for a node to open its socket for another container. */
export const REACH_MS = 2000;
export const RETRY_MS = 25;
/** A process asks for the node with this frame, and the owner passes it on to the others. */
export const HAND_OVER = '"hand over"';

/** What a node tells the processes of its directory, as JSON. Other releases read it, so fields may only be added. */
export interface About extends NodeAddress, Pick<NodeSettings, "cluster"> {
  /** The user that runs the node, where the system has user ids. */
  readonly uid: number | undefined;
  /** With every right, if the node has a secret. */
  readonly credential: string | undefined;
  /** The same, signed with each of the node's secrets. */
  readonly credentials: readonly string[];
  /** What a takeover must keep. It may be that of an earlier owner. */
  readonly guard?: Guard | undefined;
  readonly offer: Offer;
  /** Whether the owner hands the node over on request. */
  readonly shared?: boolean;
  /** Absent if the owner has set its quota. */
  readonly isShortOfRoom?: boolean | undefined;
}

/** An idle connection to the node. It lasts while the node's process is paused, and ends when that process does. */
export interface Contact {
  readonly kind: "contact";
  readonly about: About;
  /** `promised`: the owner has left so that another process can have the node. */
  readonly ended: Promise<"vacant" | "promised">;
  askForNode(): void;
  close(): void;
}

export interface Unreachable {
  readonly kind: "unreachable";
  readonly reason: string;
}

export interface Routes {
  readonly cluster: Readonly<Record<string, string>>;
  readonly transport: Transport;
}

export interface Reached extends Routes {
  readonly about: About;
  /** For a client, which tries each of the node's secrets. */
  readonly credentials: (() => Promise<string>) | undefined;
  /** For an HTTP request to this node. */
  readonly credential: (() => Promise<string>) | undefined;
}

/** Makes one attempt. */
export function contactNode(directory: string): Promise<Contact | Unreachable> {
  return new Promise((resolve) => {
    const ended: Contact["ended"] = new Promise((end) => {
      let ending: Awaited<Contact["ended"]> = "vacant";
      const askForNode = (): void => connection.send(new TextEncoder().encode(HAND_OVER));
      const close = (): void => connection.close("it did not describe itself", true);
      let timer: { cancel(): void } | undefined;
      const connection = dialDirectory(directory, "about", {
        opened() {
          timer = systemClock.setTimer(REACH_MS, close);
        },
        received(frame) {
          timer?.cancel();
          const text = new TextDecoder().decode(frame);
          if (text === HAND_OVER) ending = "promised";
          else resolve({ kind: "contact", about: JSON.parse(text), ended, askForNode, close });
        },
        closed({ reason }) {
          timer?.cancel();
          resolve({ kind: "unreachable", reason });
          end(ending);
        },
      });
    });
  });
}

/**
 * The options with which a client reaches the node of a directory. `network` dials the other nodes of its cluster.
 * @throws {ViewstampError} `NoQuorum`; with `data.isFinal` if waiting cannot help
 */
export async function reachNode(directory: string, network: Transport): Promise<Reached> {
  const end = systemClock.now() + REACH_MS;
  for (;;) {
    const contact = await contactNode(directory);
    if (contact.kind === "contact") {
      contact.close();
      const { about } = contact;
      const routes = routesOf(about, about.cluster, (handler) => dialDirectory(directory, "client", handler), network);
      const credentials = credentialsFrom(directory, { about });
      return { ...routes, about, credentials, credential: credentials && (() => credentials().then(firstCredential)) };
    }
    refuseIfForbidden(directory, contact.reason);
    const lock = lockOf(directory);
    if (lock?.owner.command === "serve") {
      const text =
        `${directory} belongs to a node of viewstamp serve (${nameOf(lock.owner)}), which --data cannot reach. ` +
        "Use its address instead: --cluster URL, with a credential if the cluster has a secret";
      throw new ViewstampError("NoQuorum", text, { data: { directory, isFinal: true } });
    }
    if (lock === undefined || systemClock.now() >= end)
      throw new ViewstampError("NoQuorum", unreachableText(directory, contact.reason), { data: { directory } });
    await wait(RETRY_MS);
  }
}

/** `undefined` also if the directory cannot be read. A dial or the storage then says why. */
export function lockOf(directory: string): ReturnType<typeof currentLock> {
  return unlessThrown(() => currentLock(directory));
}

export function mayHoldData(directory: string): boolean {
  try {
    return !areUntouched(readdirSync(directory));
  } catch (error) {
    // The storage explains any other error.
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

/** @throws {ViewstampError} `StorageFailed` */
export function requireData(directory: string, option: string): void {
  if (mayHoldData(directory)) return;
  const text = `${directory} holds no node's data. Check the path, and that its volume is mounted. For a first start, a replaced member, or a node that starts empty after a restore, leave out ${option}`;
  throw new ViewstampError("StorageFailed", leftByRecovery(directory) ?? text, { data: { directory } });
}

/** @throws {ViewstampError} `InvalidOptions` if a dial failed for lack of a permission, since waiting cannot help */
export function refuseIfForbidden(directory: string, reason: string): void {
  if (lacksPermission(reason)) throw invalidOption("data", `cannot reach the node of ${directory}: ${reason}`);
}

export function unreachableText(directory: string, reason: string): string {
  const lock = lockOf(directory);
  if (lock === undefined) return `no node can be reached by ${directory}: ${reason}`;
  return (
    `${directory} is in use by ${nameOf(lock.owner)}, which does not answer (${reason}). It may be starting or paused. ` +
    "A directory can be shared only with a node of open on the same machine; reach any other node by its address"
  );
}

/** The last description of a node that lent credentials. Those serve while no node answers. */
export interface Lender {
  about: About | undefined;
}

export function credentialsFrom(directory: string, lender: Lender): Reached["credentials"] {
  if (!lender.about?.credentials?.length) return undefined;
  return async () => {
    const contact = await contactNode(directory);
    if (contact.kind === "contact") contact.close();
    if (contact.kind === "contact" && contact.about.credential !== undefined) lender.about = contact.about;
    return (lender.about as About).credentials.join(CREDENTIAL_SEPARATOR);
  };
}

/** The directory's node comes first, and is reached by `dial`. A single node's stored view may name an old address. */
export function routesOf(
  node: NodeAddress,
  cluster: NodeSettings["cluster"],
  dial: (handler: ConnectionHandler) => Connection,
  network: Transport,
): Routes {
  const own = cluster?.find(({ id }) => id === node.id)?.url ?? node.advertised;
  const names = [own, node.advertised].map(canonicalUrl);
  const isOwn = (url: string): boolean => cluster === undefined || names.includes(canonicalUrl(url));
  return {
    cluster: Object.fromEntries([[node.id, own], ...(cluster ?? []).map(({ id, url }) => [id, url])]),
    transport: {
      dial: (url, handler) => (isOwn(url) ? dial(handler) : network.dial(url, handler)),
      listen: (...all) => network.listen(...all),
    },
  };
}
