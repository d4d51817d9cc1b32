/**
 * Starts a replica without the services, the HTTP routes or a default transport.
 * @module
 */
import type { Transport } from "../../kernel/protocol/transport.ts";
import { launch, type Replica } from "../../kernel/replica/launch.ts";
import { BARE_HOST, type Host, needsServices } from "../../kernel/replica/setup/host.ts";
import type { ReplicaOptions } from "../../kernel/replica/setup/options.ts";
import { refuseLostSecret } from "./lost-secret.ts";
import { loadPlatform } from "./platform.ts";
import { processFacts } from "./process-facts.ts";
import { checkRuntimeForNode } from "./runtime.ts";

/** The calls of `viewstamp/kernel` have no default transport, so that a bundle contains only the one that it uses. */
export interface WithTransport {
  /** The network transport: `webSocket()`, `memory()`, or your own. */
  readonly transport: Transport;
}

/** The jobs machine needs its own policy for the quota. */
const assemble: Host["assemble"] = (machines, passive) => {
  const jobs = machines.find(({ name }) => name === "viewstampJobs");
  if (jobs !== undefined) throw needsServices(jobs.name, "is the job queue");
  return BARE_HOST.assemble(machines, passive);
};

/**
 * Starts a node that runs only the given machines. Resolves once it listens, before it has found its peers. The node
 * keeps the process alive until it is stopped.
 *
 * @example
 * ```ts
 * const replica = await startReplica({
 *   id: "a", cluster, machine: counter, transport: webSocket(), storage: fileStorage("data/a"),
 * });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`, also for a machine with `queues`; `WrongMachine`, also for the data of a
 * full node; `AddressInUse`, `DataInUse`, `StorageFailed`, `Closed`, `Internal`
 */
export function startReplica(options: ReplicaOptions & WithTransport): Promise<Replica> {
  return launch(options, {
    host: async () => ({ ...BARE_HOST, ...processFacts(await loadPlatform(options)), assemble }),
    async prepare({ listen }) {
      checkRuntimeForNode(listen);
      return { started: refuseLostSecret(options) };
    },
  });
}
