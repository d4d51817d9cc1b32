/**
 * Admits new jobs, whether a client, a parent, a commit or a user's machine adds them (docs/internals/memory.md).
 * @module
 */
import type { CallAccess } from "../../protocol/access.ts";
import { RESERVES } from "../../protocol/heap-shares.ts";
import type { Claim, MachineMemory } from "../../protocol/machine-memory.ts";
import { areIdsLarger, roomForJobs, type Usage } from "../state/quota.ts";

/**
 * The room for the jobs of a call. It is `undefined` if the call adds none, or if accepted jobs could deadlock without it.
 * Such a call is work that is under way.
 */
export function roomForAddedJobs(
  usage: Usage,
  memory: MachineMemory,
  access: CallAccess,
  claim: Claim | undefined,
): number | undefined {
  const { addsTo = [], keepsIds, addsFrom } = access;
  if (addsTo.length === 0) return undefined;
  const backlog = Math.max(...addsTo.map((queue) => memory.backlogOf(queue)));
  const reserve = (usage.quota * RESERVES.work) / usage.jobWeight;
  // A short queue takes any commit. So does a queue that one job enters from a longer one, which lets a cycle go on.
  const drains =
    addsFrom !== undefined && (backlog < reserve || (addsTo.length === 1 && backlog <= memory.backlogOf(addsFrom)));
  // Ids outlast their jobs, so running more jobs would not free them.
  const fillsWithIds = keepsIds === true && areIdsLarger(usage) && usage.counted.idBytes > reserve;
  if ((drains || claim !== undefined) && !fillsWithIds) return undefined;
  // Clients may keep a queue full, so a commit has the room of an empty one.
  return roomForJobs(usage, addsFrom === undefined ? backlog : 0, keepsIds);
}
