/**
 * Which of several nodes knows how things are.
 * @module
 */
import type { NodeStatus } from "../../protocol/client-messages.ts";

/**
 * The newest view that anybody tells of. Views of different clusters do not compare: if nodes are of several, as after a backup was
 * restored and a node forgotten, those count whose cluster is served. `undefined` if no view is known.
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
