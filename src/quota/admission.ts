/**
 * Which threshold applies to a command (docs/internals/memory.md).
 * @module
 */
import type { CallAccess } from "../protocol/access.ts";
import { RESERVES, SHORTAGE } from "../protocol/heap-shares.ts";
import { type Claim, type MachineMemory, NOTHING_COUNTED, type SetAside } from "../protocol/machine-memory.ts";
import {
  areIdsLarger,
  freeForClients,
  freeForJobs,
  freeForWrites,
  freeInReserve,
  leastFreeForJobs,
  type Usage,
  usageOf,
} from "./free-quota.ts";
import { freeForFirstRecords } from "./shortage.ts";

/** The kinds of commands that use quota. Each is refused at another level. */
export type Kind = "jobs" | "writes" | "countedWrites" | "work" | "firstRecord" | "worker" | "follow" | "locks";

export function kindOf(
  { grows, reserve }: CallAccess,
  claim: Claim | undefined,
  usage: Usage,
  isCounted: boolean,
): Kind | undefined {
  if (!grows) return claim === "worker" || claim === "follow" ? claim : undefined;
  // Once the machine knows of the shortage, it bounds records itself, so we set no limit here.
  const isShort = usage.counted.work?.shortage !== undefined;
  if (isShort && claim === "record") return undefined;
  if (isShort && claim === "firstRecord") return claim;
  if (reserve !== undefined) return reserve === "work" ? "work" : "locks";
  return isCounted ? "countedWrites" : "writes";
}

export function freeFor(
  kind: Kind,
  { reserve }: CallAccess,
  claim: Claim | undefined,
  usage: Usage,
  bytes: number,
): number {
  if (kind === "firstRecord") return freeForFirstRecords(usage, bytes);
  if (kind === "worker" || kind === "follow") return freeForClients(usage, kind);
  if (reserve !== undefined) return freeInReserve(usage, reserve);
  // Any write of an undo's session has its claim, and keys stay. They must leave quota for commits and messages.
  const kept = usage.quota * RESERVES.work * SHORTAGE.slack;
  return claim === "undo" ? freeInReserve(usage, "work") - kept : freeForWrites(usage);
}

/**
 * The free quota for the jobs of a call. It is `undefined` if the call adds none, or if accepted jobs could deadlock
 * without it. Such a call is work that is under way.
 */
export function freeForAddedJobs(
  usage: Usage,
  memory: MachineMemory,
  access: CallAccess,
  claim: Claim | undefined,
): number | undefined {
  const { addsTo = [], keepsIds, addsFrom } = access;
  if (addsTo.length === 0) return undefined;
  const backlog = Math.max(...addsTo.map((queue) => memory.backlogOf(queue)));
  const reserve = (usage.quota * RESERVES.work) / usage.jobWeight;
  // A short queue takes any commit. In a cycle the longest queue must go on, since only its own jobs can free quota.
  const drains =
    addsFrom !== undefined &&
    (backlog < reserve ||
      ((addsTo.length === 1 || addsTo.includes(addsFrom)) && backlog <= memory.backlogOf(addsFrom)));
  // Ids outlast their jobs, so running more jobs would not free them.
  const fillsWithIds = keepsIds === true && areIdsLarger(usage) && usage.counted.idBytes > reserve;
  // The session of an undo may also be the one that floods a queue, so its claim holds only for a backlog below the
  // reserve.
  const isClaimed = claim === "undo" ? backlog < reserve : claim !== undefined;
  if ((drains || isClaimed) && !fillsWithIds) return undefined;
  // Clients may keep a queue full, so a commit has the free quota of an empty one.
  const ownIdBytes = keepsIds ? Math.max(...addsTo.map((queue) => memory.idBytesOf(queue))) : undefined;
  return freeForJobs(usage, addsFrom === undefined ? backlog : 0, ownIdBytes);
}

/** What would be left for new jobs. Failed jobs may have taken all of that, and a retry must still drain them. */
export function freeAfter(setAside: SetAside, usage: Usage, memory: Pick<MachineMemory, "backlogOf">): number {
  const { queue, bytes, underWayBytes, value } = setAside;
  const charge = bytes * (value === undefined ? usage.jobWeight : usage.outsideWeight);
  // A large value must leave a part of the reserve to the small steps of other jobs.
  if (value === "work")
    return freeForWrites(usage) + usage.quota * RESERVES.work * (1 - SHORTAGE.keptForBegunJobs) - charge;
  const free = freeForJobs(usage, memory.backlogOf(queue)) - charge * (1 + 1 / SHORTAGE.backlogPerFree);
  const drains = underWayBytes !== undefined && underWayBytes * usage.jobWeight < usage.quota * RESERVES.work;
  return drains ? Math.max(free, freeInReserve(usage, "work") - charge) : free;
}

/**
 * What a step's large value may take while another job goes first. That one needs no more than any job can. With less
 * free, it keeps all that a full backlog leaves, and at least as much as the begun jobs hold.
 */
export function freeOutOfTurn({ bytes, turn }: SetAside, usage: Usage): number {
  const { quota, outsideWeight, counted } = usage;
  const charge = bytes * outsideWeight;
  const begun = (counted.work?.begunBytes ?? 0) * outsideWeight + charge;
  const left = freeForWrites(usage) - charge;
  const asJob = leastFreeForJobs(usage, false) - charge * (1 + 1 / SHORTAGE.backlogPerFree);
  // The first job can use this much of the reserve, so the others take nothing from it while they hold less.
  const inReserve = quota * RESERVES.work * (1 - SHORTAGE.keptForBegunJobs) - begun;
  return Math.max(left - turn!.maxJobBytes * outsideWeight, Math.min(asJob, left - begun), inReserve);
}

/** Whether a large value would be refused even if the state were empty. */
export function neverFits(setAside: SetAside, usage: Usage): boolean {
  const empty = usageOf(usage.quota, usage.outsideWeight, NOTHING_COUNTED, NOTHING_COUNTED);
  return freeAfter(setAside, empty, { backlogOf: () => 0 }) <= 0;
}

export function doBegunJobsExceedReserve({ quota, counted, outsideWeight }: Usage): boolean {
  return (counted.work?.begunBytes ?? 0) * outsideWeight > quota * RESERVES.work;
}

/** Jobs are counted and need no measurement, and waiting for one would hold up the handlers that share the session. */
export function isRefusedAtOnce(kind: Kind, { counted, bytes }: Usage): boolean {
  return (
    kind === "firstRecord" ||
    (kind === "jobs" && 2 * (counted.backlogBytes + counted.idBytes + counted.rateBytes) > bytes)
  );
}

/**
 * A job's first record waits for begun jobs to free quota. It holds a slot that they may need, so the wait must end
 * even if none is freed. All first records share one wait, so that only one at a time passes without free quota.
 */
export class FirstRecordWait {
  #since: number | undefined;
  /** The size of the record whose append ends the wait: the largest that waits, or the one that was let pass. */
  #awaitedBytes = 0;

  /** Notes a command that finds no free quota, and returns whether it may pass all the same. */
  letsPass(kind: Kind, bytes: number, now: number): boolean {
    if (kind !== "firstRecord") return false;
    this.#since ??= now;
    const isOverdue = now - this.#since >= SHORTAGE.firstRecordWaitMs;
    this.#awaitedBytes = isOverdue ? bytes : Math.max(this.#awaitedBytes, bytes);
    return isOverdue;
  }

  /**
   * Free quota for a small record is no progress for a large one, so a stream of small ones must not restart its wait.
   */
  appended(kind: Kind, bytes: number): void {
    if (kind !== "firstRecord" || bytes < this.#awaitedBytes) return;
    this.#since = undefined;
    this.#awaitedBytes = 0;
  }
}
