/**
 * What a node does for the processes of its directory: it accepts their connections, and ends the sessions of dead
 * ones.
 * @module
 */

import { readdir } from "node:fs/promises";
import { appCredentials } from "../../kernel/auth/app-credential.ts";
import { parseSecrets } from "../../kernel/auth/secrets.ts";
import type { Connection } from "../../kernel/protocol/transport.ts";
import type { ReplicaDriver } from "../../kernel/replica/replica.ts";
import type { LockName } from "../../kernel/storage/file/lock.ts";
import { ownUid } from "../../kernel/storage/file/user.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import type { Accept } from "./channel.ts";
import type { NodeAddress, NodeSettings } from "./contract.ts";
import { dashboardService } from "./dashboard-requests.ts";
import { LocalListener } from "./local-socket.ts";
import { lacksQuota } from "./offer.ts";
import { type About, HAND_OVER } from "./reach.ts";
import { endAbandonedSessions } from "./session-notes.ts";

const SCAN_MS = 500;
/** After a takeover, other containers soon ask for their socket. */
const FIRST_SCAN_MS = 20;

export interface LocalServiceOptions {
  readonly settings: NodeSettings;
  readonly lock: LockName;
  readonly address: NodeAddress;
  readonly terms: () => Pick<About, "guard" | "offer" | "shared">;
  readonly replica: ReplicaDriver;
  readonly maxClients: number;
  /** Resolves when the node first serves as the primary. */
  readonly active: Promise<void>;
  readonly warn: (text: string) => void;
}

/** Resolves, once the node can be reached, to the function that ends the service. */
export async function serveDirectory(options: LocalServiceOptions): Promise<() => Promise<void>> {
  const { settings, lock, replica, maxClients, active, warn } = options;
  const directory = settings.data;
  const client: Accept = (connection) => replica.lifetime.accept(connection);
  const services = { client, about: aboutService(options), dashboard: dashboardService(replica.httpNode()) };
  // A handle has one connection to each service.
  const listener = new LocalListener({ directory, lock, services, maxConnections: 2 * maxClients, warn });
  let isClosed = false;
  const scan = async (): Promise<void> => {
    const names = await readdir(directory).catch(() => []);
    if (!isClosed) await listener.answerRequest(names);
    await endAbandonedSessions(directory, names, replica.lifetime);
  };
  const scanRegularly = async (delayMs: number): Promise<void> => {
    if (isClosed) return;
    await scan();
    systemClock.setTimer(delayMs, () => scanRegularly(Math.min(2 * delayMs, SCAN_MS)), true);
  };
  await listener.start();
  void scanRegularly(FIRST_SCAN_MS);
  void active.then(scan);
  return () => {
    isClosed = true;
    return listener.close();
  };
}

function aboutService({ settings, address, terms, replica }: LocalServiceOptions): Accept {
  const { secret } = settings.replica;
  const lend = async (): Promise<Pick<About, "credential" | "credentials">> => {
    const credentials = secret === undefined ? [] : await appCredentials(parseSecrets(secret), systemClock.wallNow());
    return { credential: credentials[0], credentials };
  };
  const describe = async (): Promise<About> => ({
    ...address,
    ...terms(),
    // A new directory gets its cluster after the node has started.
    clusterId: address.clusterId || (await replica.status()).clusterId || undefined,
    cluster: settings.cluster,
    isShortOfRoom: terms().offer.isLimit ? undefined : lacksQuota(await replica.status()),
    uid: ownUid(),
    ...(await lend()),
  });
  /** Those that have the description, which is always the first frame. */
  const contacts = new Set<Connection>();
  const pending = new Set<Connection>();
  let successor: Connection | undefined;
  const send = (connection: Connection, text: string): void => connection.send(new TextEncoder().encode(text));
  return (connection) => ({
    opened() {
      pending.add(connection);
      describe().then(
        (about) => {
          if (!pending.delete(connection)) return;
          contacts.add(connection);
          send(connection, JSON.stringify(about));
          if (successor !== undefined) send(connection, HAND_OVER);
        },
        () => connection.close("the node could not describe itself"),
      );
    },
    received(frame) {
      if (new TextDecoder().decode(frame) !== HAND_OVER || !terms().shared || successor !== undefined) return;
      successor = connection;
      for (const other of contacts) if (other !== successor) send(other, HAND_OVER);
      void replica.stop();
    },
    closed: () => void (pending.delete(connection) || contacts.delete(connection)),
  });
}
