/**
 * Chooses the most recent among the statuses of several nodes.
 * @module
 */
import type { NodeStatus } from "../../protocol/client-messages.ts";

/**
 * Returns the status with the newest view, or `undefined` if no view is known. Views of different clusters do not
 * compare. If the nodes belong to several, as when a restore left one out, only clusters with an active primary count.
 */
export function newestStatus(statuses: readonly NodeStatus[]): NodeStatus | undefined {
  const served = new Set(
    statuses.filter(({ role, active }) => role === "primary" && active).map(({ clusterId }) => clusterId),
  );
  let newest: NodeStatus | undefined;
  for (const status of statuses) {
    const counts = served.size === 0 || served.has(status.clusterId);
    if (counts && status.vid > (newest?.vid ?? 0)) newest = status;
  }
  return newest;
}
