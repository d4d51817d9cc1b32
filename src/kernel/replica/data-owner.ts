/**
 * Stops a node from starting on another node's data.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import type { DurableState } from "../protocol/storage.ts";
import type { NodeId } from "../protocol/view.ts";

/**
 * Why this node must not start on this data, or `undefined`. The votes and the log in it count only under their owner's
 * id, and the owner would lose them. Data that no view mentions yet may be used by any node.
 */
export function refuseForeign(id: NodeId, { identity, view }: DurableState): ViewstampError | undefined {
  const known = [...(view?.members ?? []), ...(view?.acceptors ?? [])];
  const owner = known.find(({ incarnation }) => incarnation === identity?.incarnation)?.id;
  if (owner === undefined || owner === id) return undefined;
  return new ViewstampError(
    "InvalidOptions",
    `the data belongs to node "${owner}", but this is node "${id}": start it with its own data, or as "${owner}"`,
    { data: { option: "id", owner } },
  );
}
