/**
 * What refusals and reports say about jobs and the quota. Nodes and clients share these texts.
 * @module
 */

export const ID_ADVICE = "shorten the queue's retention with jobs.configure(queue, { retention })";

export function heldBackText(queue: string): string {
  return `queue ${JSON.stringify(queue)} starts no fresh jobs, because the steps of its begun and failed jobs, or the children that its jobs have added to any queue, take too much of the quota; let those finish or cancel some, retry or prune the failed ones, add urgent jobs to another queue, or give the nodes more memory`;
}

/**
 * A refusal has only a code and a text, so workers recognize this one by its words, which must not change. The large
 * value would not fit into an empty cluster, so waiting is of no use.
 */
export const NEVER_FITS = "the value is too large for the cluster's whole";
/** The same for a large value that the steps of begun jobs keep out, so that some of those may have to give way. */
export const HELD_BY_BEGUN_JOBS = "let begun jobs end";
/** The same for a large value that waits for another job. The digits of `Turn.ahead` follow. */
export const WAITS_FOR_TURN = "it waits for the job in turn ";
