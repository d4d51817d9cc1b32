/**
 * The code of a node. `startReplica` and `startCluster` load it on demand, so that importing the package does not.
 * @module
 */
import { exposureWarning } from "../auth/exposure.ts";
import type { ReplicaSetup } from "../replica/contract.ts";
import { launch, type Replica } from "../replica/replica.ts";
import type { Host } from "./host.ts";
import { checkRuntimeForNode } from "./runtime.ts";

export { loadHost } from "./host.ts";
export { setupOf } from "./replica-setup.ts";
export { launch };

/** Starts a node, and warns of what is unwise in its setup. */
export async function launchReplica(setup: ReplicaSetup, host: Host, signal?: AbortSignal): Promise<Replica> {
  checkRuntimeForNode(setup.listen);
  const replica = await launch(setup, signal);
  for (const text of host.warnings ?? []) replica.emit({ event: "warning", text });
  const exposure = exposureWarning(replica.url, setup.security, setup.transport.sharesServer);
  if (exposure !== undefined) replica.emit({ event: "warning", text: exposure });
  if (setup.cluster.length === 2)
    replica.emit({
      event: "warning",
      text: "two nodes have no fault tolerance, because the majority of two is two: use three",
    });
  return replica;
}
