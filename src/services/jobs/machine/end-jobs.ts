/**
 * The job that `onEnd` adds when another one ends.
 *
 * The entry that ends a job also adds this one, and nothing can refuse that. So the quota is held beforehand: the
 * ledger charges each unfinished job of such a queue for the largest job that its end can add. The id of the added job
 * begins with `@end.`, which no caller can choose. That is how its own end is known to add no further job.
 * @module
 */
import { utf8Length } from "../../../kernel/protocol/codec/bytes.ts";
import { insert } from "./adding.ts";
import type { EndedJob, FinishedState } from "./calls.ts";
import type { Execution } from "./execution.ts";
import { END_ERROR_BYTES } from "./limits.ts";
import { encode } from "./state/encoded.ts";
import { defined, END_JOB_PREFIX, isEndJob, type Job } from "./state/rows.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** Cannot fail: the ledger has held the room, and the settings keep the other queue in existence. */
export function addEndJob(execution: Execution, job: Job): void {
  const { tables, date } = execution;
  const target = tables.ledger.endQueueOf(job.queue);
  if (target === undefined || isEndJob(job)) return;
  const { queue, id, state, error, extras } = job;
  const details = defined({ error: error && startOf(error), group: extras.group });
  const ended: EndedJob = { queue, id, state: state as FinishedState, ...details };
  const own = { id: END_JOB_PREFIX + (tables.lastOrder + 1), data: encode(ended), at: date, slot: undefined };
  insert(execution, { queue: target }, own);
  wakeForJobs(execution, target);
}

/** A lone surrogate would make the codec store two bytes for every character. */
function startOf(error: string): string {
  let [start, bytes] = ["", 0];
  for (const character of error.replace(/\p{Cs}/gu, "\ufffd")) {
    bytes += utf8Length(character);
    if (bytes > END_ERROR_BYTES) break;
    start += character;
  }
  return start;
}
