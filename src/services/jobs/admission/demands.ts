/**
 * Which threshold applies to a command (docs/internals/resources.md).
 * @module
 */
import { NOTHING_COUNTED } from "../../../kernel/protocol/machine-memory.ts";
import type { Candidate, Demand } from "../../../kernel/protocol/quota.ts";
import { plainDemand } from "../../../kernel/quota/plain-policy.ts";
import { freeForWrites, usageOf } from "../../../kernel/quota/usage.ts";
import { type AddedJobs, ANY_QUEUE, addedJobsOf, type Claim, type SetAside } from "../machine/quota/figures.ts";
import { SHORTAGE, WORK_RESERVE } from "../machine/quota/shares.ts";
import {
  areIdsLarger,
  freeForClients,
  freeForJobs,
  freeForWork,
  leastFreeForJobs,
  type Usage,
  withJobs,
} from "./free-quota.ts";
import { type JobMemory, NO_JOBS } from "./job-memory.ts";
import { freeForFirstRecords } from "./shortage.ts";

/** The threshold of a command that sets nothing aside. Gives `undefined` if it uses no quota. */
export function demandOf(command: Candidate, usage: Usage, memory: JobMemory): Demand | undefined {
  const { body, session, access } = command;
  const claim = access.invalid === undefined ? memory.claimOf(body, session) : undefined;
  const plain = plainDemand(command, usage);
  if (plain === undefined)
    return claim === "worker" || claim === "follow" ? { kind: claim, free: freeForClients(usage, claim) } : undefined;
  const added = addedJobsOf(access);
  const free = freeForAddedJobs(usage, memory, added, claim);
  // A user's command changes its own machine too, so its growth is estimated as that of any write.
  if (free !== undefined && added.addsFrom !== ANY_QUEUE) return { kind: "jobs", free };
  const demand = demandOfWork(command, plain, claim, usage);
  return demand && free !== undefined ? { ...demand, free } : demand;
}

/** Work that is under way has more free quota than the `plain` demand. */
function demandOfWork(command: Candidate, plain: Demand, claim: Claim | undefined, usage: Usage): Demand | undefined {
  const { reserve } = command.access;
  const { reserveBytes } = plain;
  // Once the machine knows of the shortage, it bounds records itself, so we set no limit here.
  const isShort = usage.jobs.work?.shortage !== undefined;
  if (isShort && claim === "record") return undefined;
  if (isShort && claim === "firstRecord")
    return { kind: claim, free: freeForFirstRecords(usage, command.body.length), reserveBytes };
  if (reserve === WORK_RESERVE) return { kind: "work", free: freeForWork(usage), reserveBytes };
  if (reserve !== undefined || claim !== "undo") return plain;
  // Any write of an undo's session has its claim, and keys stay. They must leave quota for commits and messages.
  return { ...plain, free: freeForWork(usage) - usage.quota * WORK_RESERVE.share * SHORTAGE.slack };
}

/**
 * The free quota for the jobs of a call. It is `undefined` if the call adds none, or if accepted jobs could deadlock
 * without it. Such a call is work that is under way.
 */
function freeForAddedJobs(
  usage: Usage,
  memory: JobMemory,
  { addsTo = [], keepsIds, addsFrom }: AddedJobs,
  claim: Claim | undefined,
): number | undefined {
  if (addsTo.length === 0) return undefined;
  const backlog = Math.max(...addsTo.map((queue) => memory.backlogOf(queue)));
  const reserve = (usage.quota * WORK_RESERVE.share) / usage.jobWeight;
  // A short queue takes any commit. In a cycle the longest queue must go on, since only its own jobs can free quota.
  const drains =
    addsFrom !== undefined &&
    (backlog < reserve ||
      ((addsTo.length === 1 || addsTo.includes(addsFrom)) && backlog <= memory.backlogOf(addsFrom)));
  // Ids outlast their jobs, so running more jobs would not free them.
  const fillsWithIds = keepsIds === true && areIdsLarger(usage) && usage.jobs.idBytes > reserve;
  // The session of an undo may also be the one that floods a queue, so its claim holds only for a backlog below the
  // reserve.
  const isClaimed = claim === "undo" ? backlog < reserve : claim !== undefined;
  if ((drains || isClaimed) && !fillsWithIds) return undefined;
  // Clients may keep a queue full, so a commit has the free quota of an empty one.
  const ownIdBytes = keepsIds ? Math.max(...addsTo.map((queue) => memory.idBytesOf(queue))) : undefined;
  return freeForJobs(usage, addsFrom === undefined ? backlog : 0, ownIdBytes);
}

/** What would be left for new jobs. Failed jobs may have taken all of that, and a retry must still drain them. */
export function freeAfter(setAside: SetAside, usage: Usage, memory: Pick<JobMemory, "backlogOf">): number {
  const { queue, bytes, underWayBytes, value } = setAside;
  const charge = bytes * (value === undefined ? usage.jobWeight : usage.outsideWeight);
  // A large value must leave a part of the reserve to the small steps of other jobs.
  if (value === "work")
    return freeForWrites(usage) + usage.quota * WORK_RESERVE.share * (1 - SHORTAGE.keptForBegunJobs) - charge;
  const free = freeForJobs(usage, memory.backlogOf(queue)) - charge * (1 + 1 / SHORTAGE.backlogPerFree);
  const drains = underWayBytes !== undefined && underWayBytes * usage.jobWeight < usage.quota * WORK_RESERVE.share;
  return drains ? Math.max(free, freeForWork(usage) - charge) : free;
}

/**
 * What a step's large value may take while another job goes first. That one needs no more than any job can. With less
 * free, it keeps all that a full backlog leaves, and at least as much as the begun jobs hold.
 */
export function freeOutOfTurn({ bytes, turn }: SetAside, usage: Usage): number {
  const { quota, outsideWeight, jobs } = usage;
  const charge = bytes * outsideWeight;
  const begun = (jobs.work?.begunBytes ?? 0) * outsideWeight + charge;
  const left = freeForWrites(usage) - charge;
  const asJob = leastFreeForJobs(usage, false) - charge * (1 + 1 / SHORTAGE.backlogPerFree);
  // The first job can use this much of the reserve, so the others take nothing from it while they hold less.
  const inReserve = quota * WORK_RESERVE.share * (1 - SHORTAGE.keptForBegunJobs) - begun;
  return Math.max(left - turn!.maxJobBytes * outsideWeight, Math.min(asJob, left - begun), inReserve);
}

/** Whether a large value would be refused even if the state were empty. */
export function neverFits(setAside: SetAside, usage: Usage): boolean {
  const empty = withJobs(usageOf(usage.quota, usage.outsideWeight, NOTHING_COUNTED, NOTHING_COUNTED), NO_JOBS);
  return freeAfter(setAside, empty, { backlogOf: () => 0 }) <= 0;
}

export function doBegunJobsExceedReserve({ quota, jobs, outsideWeight }: Usage): boolean {
  return (jobs.work?.begunBytes ?? 0) * outsideWeight > quota * WORK_RESERVE.share;
}

/** Jobs are counted and need no measurement, and waiting for one would hold up the handlers that share the session. */
export function isRefusedAtOnce(kind: string, { jobs, bytes }: Usage): boolean {
  return kind === "firstRecord" || (kind === "jobs" && 2 * (jobs.backlogBytes + jobs.idBytes + jobs.rateBytes) > bytes);
}
