/**
 * Stops a node from starting on another node's data.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import type { DurableState } from "../protocol/storage.ts";
import type { NodeId } from "../protocol/view.ts";

/**
 * Returns an error if the data belongs to another node. Its votes and log are valid only under that node's id, and that
 * node would lose them. Any node may use data whose incarnation is not in the stored view.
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
