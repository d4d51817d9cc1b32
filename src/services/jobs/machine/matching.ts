/**
 * Finds, retries, cancels and deletes the jobs of a state, or those that match some filters. Each call looks at a bounded
 * number of jobs, and says where the next one goes on.
 * @module
 */
import type { JobFilter, JobState, ListOptions } from "./calls.ts";
import type { MatchingInput, MatchingReply, PruneBatchInput } from "./control-calls.ts";
import type { Execution } from "./execution.ts";
import { lineageOf } from "./journal/descendants.ts";
import { awaitsMessage } from "./journal/suspension.ts";
import { freeKeptIds } from "./kept-ids.ts";
import { bulkRetryTest, cancel, deleteFinished, retry } from "./lifecycle.ts";
import { MAX_BATCH, MAX_MATCHED_JOBS, MAX_SEARCHED_JOBS } from "./limits.ts";
import { positionOf } from "./state/queue.ts";
import { isDropped, isFinished, isRetained, isUndoing, type Job, type Position } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import type { JobStore } from "./store/job-store.ts";
import { GROUP, KEY } from "./store/packing.ts";
import type { Handle } from "./store/records.ts";

/** A finished job's group is not among its sort fields, and decoding the job costs this many comparisons. */
const DECODING_COST = 8;
/** A cancel counts as open for this long after each of its batches, since its caller may never come back. */
const OPEN_CANCEL_MS = 600_000;

/** What one job counts towards `MAX_SEARCHED_JOBS`. */
export function searchCostOf(state: JobState, { group, tags, awaits }: ListOptions): number {
  return (tags ?? awaits) !== undefined || (group !== undefined && isFinished(state)) ? DECODING_COST : 1;
}

/** Applies the filters that need the decoded job, and returns what that costs beyond `searchCostOf`. */
export function inspect(tables: Tables, job: Job, { tags, awaits }: ListOptions): [isMatch: boolean, cost: number] {
  if (tags?.some((tag) => !job.extras.tags?.includes(tag))) return [false, 0];
  if (awaits === undefined) return [true, 0];
  if (!mayAwait(job.state)) return [false, 0];
  const { suspension: { alsoAwaits = [] } = {}, journal } = job.extras;
  return [awaitsMessage(tables, job, awaits), (alsoAwaits === "all" ? journal : alsoAwaits)?.length ?? 0];
}

export function mayAwait(state: JobState): boolean {
  return state === "delayed" || state === "waiting";
}

export function matches(store: JobStore, handle: Handle, state: JobState, { group, key }: JobFilter): boolean {
  // The sort field may also stand for a debounce.
  if (key !== undefined && (store.fieldsOf(handle).compare(key, KEY) !== 0 || store.read(handle).key !== key))
    return false;
  if (group === undefined) return true;
  return isFinished(state)
    ? store.read(handle).extras.group === group
    : store.fieldsOf(handle).compare(group, GROUP) === 0;
}

export function retryMatching(execution: Execution, input: MatchingInput): MatchingReply {
  const isRetried = bulkRetryTest(execution);
  return changeMatching(execution, input, (job) => !isDropped(job) && isRetried(job) && retry(execution, job));
}

/** A job keeps its order between unfinished states, so the queue notes such changes while a cancel is open. */
export function cancelMatching(execution: Execution, input: MatchingInput): MatchingReply {
  const { tables, date, rules } = execution;
  const wasOpen = tables.openCancels.has(input.queue);
  if (rules.notesEntries && tables.queues.has(input.queue)) tables.openCancels.set(input.queue, date + OPEN_CANCEL_MS);
  const change = (job: Job): boolean => !isUndoing(job) && cancel(execution, job);
  const reply = changeMatching(execution, input, change, rules.notesEntries ? "parentsFirst" : "asFound");
  if (!wasOpen && reply.next === undefined) tables.openCancels.delete(input.queue);
  return reply;
}

export function pruneBatch(execution: Execution, input: PruneBatchInput): MatchingReply {
  if (input.after === undefined) freeKeptIds(execution.tables, input.queue, input.state);
  const jobs: Job[] = [];
  const reply = changeMatching(
    execution,
    { ...input, limit: MAX_BATCH },
    (job) => isRetained(job) && jobs.push(job) > 0,
  );
  deleteFinished(execution, input.queue, jobs);
  return reply;
}

/**
 * A cursor is `AT:ORDER:NEWEST`: the position of the next job, and the last order at the first call. Jobs that have
 * entered the state since are left alone, so the calls end even if jobs enter it as fast as they leave it.
 */
function changeMatching(
  execution: Execution,
  input: MatchingInput,
  change: (job: Job) => boolean,
  sequence: "asFound" | "parentsFirst" = "asFound",
): MatchingReply {
  const { tables } = execution;
  const [from, newest] = startOf(tables, input);
  const [jobs, rest] = findMatching(tables, input, from, newest);
  const cursorOf = (next: Position | undefined): string | undefined => next && `${next.at}:${next.order}:${newest}`;
  let [changed, skipped] = [0, 0];
  for (const found of jobs) {
    if (execution.budget <= 0 && changed + skipped > 0) return { changed, skipped, next: cursorOf(positionOf(found)) };
    // The change of an earlier job may have reached this one.
    const job = tables.job(found.queue, found.id);
    if (job?.state !== input.state) continue;
    if (sequence === "parentsFirst")
      changed += matchingAncestors(execution, job, input, newest).filter((ancestor) => change(ancestor)).length;
    if (change(job)) changed++;
    else skipped++;
  }
  return { changed, skipped, next: cursorOf(rest) };
}

function startOf({ lastOrder }: Tables, { after }: MatchingInput): [from: Position, newest: number] {
  const [at = 0, order = 0, newest = lastOrder] = after?.split(":").map(Number) ?? [];
  return [{ at, order }, newest];
}

/** The jobs that a call with this input would look at. */
export function nextMatching(tables: Tables, input: MatchingInput): Job[] {
  return findMatching(tables, input, ...startOf(tables, input))[0];
}

/** The outermost first. A child's cancel wakes its parent, which would leave the state and so escape the call. */
function matchingAncestors(execution: Execution, job: Job, input: MatchingInput, newest: number): Job[] {
  const { queue, state, group, key } = input;
  const isMatch = (other: Job): boolean =>
    other.queue === queue &&
    other.state === state &&
    (group === undefined || other.extras.group === group) &&
    (key === undefined || other.key === key) &&
    Math.max(other.order, other.extras.enteredAt ?? 0) <= newest &&
    inspect(execution.tables, other, input)[0];
  const ancestors = lineageOf(execution.tables, job).slice(1);
  execution.budget -= ancestors.length;
  return ancestors.filter(isMatch).reverse();
}

function findMatching(
  tables: Tables,
  input: MatchingInput,
  from: Position,
  newest: number,
): [jobs: Job[], rest: Position | undefined] {
  const { queues, store } = tables;
  const { queue, state, limit = MAX_MATCHED_JOBS } = input;
  const jobs: Job[] = [];
  let searched = 0;
  for (const handle of queues.get(queue)?.jobs[state].ascending(from) ?? []) {
    if (searched >= MAX_SEARCHED_JOBS || jobs.length === limit) return [jobs, positionOf(store.read(handle))];
    searched += searchCostOf(state, input);
    if (store.fieldsOf(handle).order > newest || !matches(store, handle, state, input)) continue;
    const job = store.read(handle);
    const [isMatch, cost] = inspect(tables, job, input);
    searched += cost;
    if ((job.extras.enteredAt ?? 0) > newest) searched += DECODING_COST;
    else if (isMatch) jobs.push(job);
  }
  return [jobs, undefined];
}
