/**
 * Tells the primary how much room for the jobs of `onEnd` a command would set aside (`Hints.setsAside`). The ledger
 * holds that room for each unfinished job, so `configure` and a retry add to it although they store nothing.
 * @module
 */

import type { JobRef } from "../calls.ts";
import type { BulkInput, ConfigureInput, MatchingInput } from "../control-calls.ts";
import { Journal } from "../journal/journal.ts";
import { childOf } from "../journal/suspension.ts";
import { END_RETRIES_PER_ENTRY, ENTRY_BUDGET, MAX_BATCH } from "../limits.ts";
import { nextMatching } from "../matching.ts";
import { isEndJob, type Job } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { endJobMemory, endTextsMemory } from "./costs.ts";
import type { SetAside } from "./figures.ts";
import { wholeBacklogOf } from "./figures.ts";

/** A program sets the same at every start, which must also work at the quota. */
export function roomForConfigure({ ledger }: Tables, { queue, onEnd }: ConfigureInput): SetAside | undefined {
  if (!onEnd || onEnd === ledger.endQueueOf(queue)) return undefined;
  const bytes = ledger.endRoomOf(queue, onEnd) - ledger.endRoomOf(queue);
  return bytes > 0 ? { queue, bytes } : undefined;
}

export function roomForRetry(tables: Tables, { queue, id }: JobRef): SetAside | undefined {
  return roomForRetries(tables, queue, () => [tables.job(queue, id) ?? []].flat());
}

export function roomForRetryAll(tables: Tables, input: BulkInput | MatchingInput): SetAside | undefined {
  const { queue, limit = MAX_BATCH } = input;
  const most = tables.ledger.endQueueOf(queue) === undefined ? limit : Math.min(limit, END_RETRIES_PER_ENTRY);
  return roomForRetries(tables, queue, () => nextMatching(tables, { ...input, limit: most }));
}

function roomForRetries(tables: Tables, queue: string, find: () => Job[]): SetAside | undefined {
  const { ledger } = tables;
  if (!ledger.hasEndQueues) return undefined;
  const jobs = find();
  const involved = new Set<string>();
  let [bytes, records] = [0, 0];
  for (const job of jobs) {
    if (job.state !== "failed" && job.state !== "cancelled") continue;
    const target = ledger.endQueueOf(job.queue);
    if (target !== undefined && !isEndJob(job)) {
      bytes += endJobMemory(job.queue, target) + endTextsMemory(job);
      involved.add(job.queue);
    }
    if (records < ENTRY_BUDGET) records += addChildren(tables, job, jobs);
  }
  let underWayBytes = 0;
  for (const name of involved)
    underWayBytes += ledger.of(name).backlogBytes + wholeBacklogOf(ledger.of(ledger.endQueueOf(name)!));
  return bytes === 0 ? undefined : { queue, bytes, underWayBytes };
}

/** Adds the children that a retry of the job may reach, and returns how many records it has read. */
function addChildren(tables: Tables, job: Job, jobs: Job[]): number {
  const journal = new Journal(tables, job);
  const { waits, undos, forgets = [], unseenFrom = journal.length } = job.extras;
  const from = waits?.children || undos?.stuck ? 0 : forgets.reduce((a, b) => Math.min(a, b), unseenFrom);
  for (let index = from; index < journal.length; index++) {
    const record = journal.head(index);
    const isLastOfChild = record.kind === "child" && journal.indexOf(record.name) === index;
    const child = isLastOfChild ? childOf(tables, job, record) : undefined;
    if (child !== undefined) jobs.push(child);
  }
  return journal.length - from;
}
