/**
 * What the clients believe at this instant, by their own clocks. Rule 13 asks when the cluster ends a session or grants
 * a lock.
 * @module
 */
import type { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";

/** Dead and paused clients believe nothing. */
export interface ObservedClients {
  /** The number of a client that trusts the session. */
  trusting(session: string): number | undefined;
  /** The tokens under which clients believe that they hold the lock. */
  believed(name: string): readonly bigint[];
}

/** Runs `read` in the client's process. Returns false if the client is dead or paused. */
export type Inside = (client: number, read: () => boolean) => boolean;

export function clientBeliefs(
  cluster: SimCluster,
  believed: (name: string, inside: Inside) => readonly bigint[] = () => [],
): ObservedClients {
  const inside: Inside = (client, read) => {
    const proc = cluster.clients[client - 1]?.host.proc;
    // A paused process checks its clock before it does anything else.
    if (proc === undefined || proc.paused) return false;
    let result = false;
    proc.enter(() => {
      result = read();
    });
    return result;
  };
  return {
    trusting: (session) =>
      cluster.clients.find((client) => inside(client.number, () => cluster.coreOf(client)?.session?.id === session))
        ?.number,
    believed: (name) => believed(name, inside),
  };
}
