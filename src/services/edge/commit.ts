/**
 * `commit` over HTTP.
 * @module
 */
import type { CallOptions } from "../../kernel/client/contract.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { Commit, Committed } from "../jobs/client/commit-types.ts";
import { post } from "./calls.ts";
import { heldLeases } from "./lease.ts";
import type { Settings } from "./send.ts";

export async function commit(settings: Settings, request: Commit, options?: CallOptions): Promise<Committed> {
  const leases = [request?.holding ?? []].flat().map((lock) => {
    const lease = heldLeases.get(lock);
    if (lease === undefined) throw new ViewstampError("InvalidInput", "holding takes the locks of an edge client");
    return lease;
  });
  const input = { ...request, holding: leases.map(({ id }) => id) };
  const committed = post(settings, "commit", "commit", "command", input, options) as Promise<Committed>;
  if (input.release) await Promise.all(leases.map((lease) => lease.releaseWith(committed)));
  return committed;
}
