/**
 * How jobs run while free quota is short (docs/internals/resources.md). These functions read the shortage that the primary
 * has logged, and never this replica's memory.
 * @module
 */

import { RESERVED_RESULT_BYTES } from "../limits.ts";
import type { JobQueue } from "../state/queue.ts";
import type { Job } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { RUNNING_MEMORY } from "./costs.ts";
import { wholeBacklogOf } from "./figures.ts";
import { RUNNING, SHORTAGE } from "./shares.ts";

/** Beyond this many in a full state, each queue runs only one job. */
const MAX_RUNNING_WHEN_FULL = 4096;
/** So few running jobs are never too many, however small the quota is. */
const MIN_RUNNING = 8;

/**
 * A queue stops while its begun jobs could still double in size. Jobs without steps store nothing, and never stop it.
 */
export function holdsBackFreshJobs(tables: Tables, queue: JobQueue, running: number = queue.ready.held): boolean {
  const { shortage, rules, ledger } = tables;
  if (shortage === undefined) return false;
  // Running jobs must leave free quota for their handlers' writes.
  const maxRunning = Math.max(shortage.freeBytes / 2, shortage.reserveBytes) / RUNNING_MEMORY;
  if (rules.prepaysJobs && running >= Math.max(MIN_RUNNING, maxRunning)) return true;
  const { name, backlogBytes, begunBytes, jobs } = queue;
  // Each fresh parent may add a child from the reserve, so its queue answers for its children.
  const childBytes = rules.admitsChildren ? (ledger.childBytes.get(name) ?? 0) : 0;
  if (begunBytes + childBytes <= Math.max(shortage.freeBytes, shortage.shareBytes * SHORTAGE.unhinderedShare))
    return false;
  if (running > 0) return true;
  // The begun jobs may sleep for weeks, while the fresh ones would end at once and so end the shortage.
  const failedBytes = rules.keepsUntilExpiry ? queue.failedBytes : 0;
  if (backlogBytes + failedBytes + childBytes < SHORTAGE.backlogPerFreeRunningSingly * shortage.freeBytes) return false;
  // A begun job may be blocked by the key of a fresh one, so those go on one at a time while writes still fit.
  return jobs.blocked.size === 0 || shortage.freeBytes <= shortage.reserveBytes;
}

/** Whether only fresh jobs wait, and would not start even if the running ones ended. */
export function isHeldBack(tables: Tables, queue: JobQueue): boolean {
  return tables.rules.admitsChildren && holdsBackFreshJobs(tables, queue, 0) && queue.ready.hasOnlyFreshJobs;
}

/** A job is unpacked onto the heap when it starts, so a full state runs only a fixed number. */
export function runsMostWhenFull({ shortage, counts }: Tables): boolean {
  if (shortage === undefined || shortage.freeBytes > shortage.reserveBytes * SHORTAGE.slack) return false;
  return counts.running >= MAX_RUNNING_WHEN_FULL;
}

export function holdsBackAllJobs(tables: Tables, { ready }: JobQueue): boolean {
  return runsMostWhenFull(tables) && ready.held > 0;
}

export function isAtRunningLimit({ ledger, maxRunningBytes = Infinity }: Tables): boolean {
  return ledger.runningBytes >= maxRunningBytes;
}

/**
 * Other queues must not stop a queue, so each has a share above the limit. Begun jobs have another, because the running
 * fresh ones may be waiting for the quota that those would free.
 */
export function runsTooMany(tables: Tables, { name }: JobQueue, kind: "begun" | "fresh"): boolean {
  if (!isAtRunningLimit(tables)) return false;
  const { runningBytes, begunRunningBytes } = tables.ledger.of(name);
  const share = (tables.maxRunningBytes! * RUNNING.sharedAbove) / tables.queues.size;
  return (kind === "begun" ? begunRunningBytes : runningBytes) > share;
}

/** Jobs have paid only for one date in their group's row. A queue far beyond its share counts its starts under that. */
export function mayRatesGrow({ shortage, rules, ledger }: Tables, queue: string): boolean {
  if (shortage === undefined || !rules.prepaysJobs) return true;
  const maxBytes = Math.max(SHORTAGE.backlogPerFreeRunningSingly * shortage.freeBytes, shortage.reserveBytes);
  return wholeBacklogOf(ledger.of(queue)) < maxBytes;
}

/** A queue within its share of the reserve goes on, because failing its jobs would not free what other queues hold. */
export function isOutOfQuota({ shortage, begunBytes, queues }: Tables, queue: string, newBytes = 0): boolean {
  if (shortage === undefined || newBytes + begunBytes < shortage.maxBegunBytes) return false;
  return newBytes + (queues.get(queue)?.begunBytes ?? 0) > shortage.shareBytes;
}

/** An undo needs the result of its call, so that may use a second reserve. */
export function hasQuotaForUndoable(tables: Tables, queue: string, resultBytes: number): boolean {
  const { shortage, begunBytes } = tables;
  if (resultBytes <= RESERVED_RESULT_BYTES || !isOutOfQuota(tables, queue)) return true;
  return begunBytes < shortage!.maxBegunBytes + shortage!.reserveBytes;
}

/** A result that no undo needs must leave the second reserve to those that one does. */
export function hasQuotaForOther(tables: Tables, queue: string, resultBytes: number): boolean {
  return resultBytes <= RESERVED_RESULT_BYTES || !isOutOfQuota(tables, queue, resultBytes);
}

/**
 * The position of a job that wakes. If begun jobs took turns, all would grow before any ends, so the oldest goes first.
 */
export function resumeAt({ shortage }: Tables, { addedAt }: Job, at: number): number {
  return shortage === undefined ? at : Math.min(at, addedAt);
}

/** A machine's ticks wait where `add` would be refused. */
export function maxBacklogOfTicks({ shortage }: Tables): number {
  return shortage === undefined
    ? Infinity
    : Math.max(SHORTAGE.backlogPerFree * shortage.freeBytes, shortage.reserveBytes);
}

/** What counts against a machine that adds jobs unchecked. It could otherwise fill any memory with jobs that fail. */
export function backlogOfMachines({ shortage, rules, ledger }: Tables, queue: string): number {
  if (shortage !== undefined && rules.prepaysJobs) return ledger.wholeBacklogOf(queue);
  return ledger.of(queue).backlogBytes;
}
