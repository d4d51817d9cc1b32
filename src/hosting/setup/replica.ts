import type { Replica } from "../../kernel/replica/launch.ts";
import type { ReplicaOptions } from "../../kernel/replica/setup/options.ts";

/**
 * Starts a node. Resolves once it listens, before it has found its peers. The node keeps the process alive until it is
 * stopped.
 *
 * @example
 * ```ts
 * const replica = await startReplica({
 *   id: "a", cluster, machine: stock, storage: fileStorage("data/a"),
 *   observer: (event) => console.log(event),
 * });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`, `AddressInUse`, `DataInUse`, `StorageFailed`, `WrongMachine`, `Closed`,
 * `Internal`
 */
export async function startReplica(options: ReplicaOptions): Promise<Replica> {
  const { checkRuntimeForNode, hostOf, launch, loadPlatform, refuseLostSecret } = await import("./node-code.ts");
  return launch(options, {
    host: async () => hostOf(await loadPlatform(options)),
    async prepare({ listen }) {
      const { httpRoutes } = await import("./http-routes.ts");
      checkRuntimeForNode(listen);
      return { http: httpRoutes, started: refuseLostSecret(options) };
    },
  });
}

export type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
export type { ReplicaEvent } from "../../kernel/replica/contract.ts";
export type { Replica } from "../../kernel/replica/launch.ts";
export type { ReplicaOptions } from "../../kernel/replica/setup/options.ts";
