// Real nodes and lock clients in one process, on the real clock, with timeouts that a slow machine does not reach.
import { startCluster } from "../../../src/entry/cluster.ts";
import { connectLocks, locks } from "../../../src/entry/locks.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";

/** Disposing of the result closes the clients too. */
export async function startLocks(nodes: number, machine = locks) {
  const cluster = await startCluster({ nodes, machine, ...PATIENT_NODE });
  const clients = [];
  return {
    async connect(options = {}) {
      const { urls, transport } = cluster;
      const client = await connectLocks({ cluster: urls, transport, ...PATIENT_CLIENT, ...options });
      clients.push(client);
      return client;
    },
    /** Resolves with the id of the node. */
    async killPrimary(): Promise<string> {
      const { primary } = await cluster.status("a");
      await cluster.kill(primary);
      return primary;
    },
    restart: (id: string) => cluster.restart(id),
    async [Symbol.asyncDispose]() {
      await Promise.all(clients.map((client) => client.close()));
      await cluster.close();
    },
  };
}
