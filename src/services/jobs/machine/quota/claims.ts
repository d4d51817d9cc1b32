/**
 * Tells the primary what a call would store (`JobHints`).
 * @module
 */

import { withHints as withAnyHints } from "../../../../kernel/machine/contracts/hints.ts";
import type { Command } from "../../../../kernel/machine/definitions/definition.ts";
import type { Need } from "../../../../kernel/protocol/access.ts";
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { AddInput, JobRef, WorkInput } from "../calls.ts";
import type { ConfigureInput } from "../control-calls.ts";
import type { JournalInput } from "../journal/calls.ts";
import { MAX_VALUE_BYTES } from "../limits.ts";
import type { StageInput } from "../part-calls.ts";
import { hasBegun, workerKey } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { QUEUE_MEMORY, SETTINGS_MEMORY } from "./costs.ts";
import type { AddedJobs, Claim, JobHints, SetAside } from "./figures.ts";
import { partsMemory } from "./lists.ts";
import { SHORTAGE } from "./shares.ts";
import { turnOf } from "./turns.ts";

/** Typical sizes. They only divide a reserve, and the account has the real ones. */
const WORKER_BYTES = 1500;
const FOLLOW_BYTES = 400;

export function workerBytes({ queues, settings, workers, pausedGroupBytes }: Tables): number {
  return queues.size * QUEUE_MEMORY + settings.size * SETTINGS_MEMORY + workers.size * WORKER_BYTES + pausedGroupBytes;
}

export function followBytes({ follows }: Tables): number {
  return follows * FOLLOW_BYTES;
}

/** A queue always gets one worker, or it could never drain. The reports of a known worker are never refused. */
export function workClaim(tables: Tables, input: unknown, session: SessionId): Claim | undefined {
  const { queue, worker, leave } = input as WorkInput;
  if (leave === true || tables.workers.has(workerKey(session, worker))) return undefined;
  const workers = tables.queues.get(queue)?.workers;
  return workers && workers.idle.size + workers.woken.size + workers.busy.size === 0 ? undefined : "worker";
}

export function recordClaim(tables: Tables, input: unknown): Claim {
  const { queue, id } = input as JobRef;
  const job = tables.job(queue, id);
  return job === undefined || hasBegun(job) || job.extras.stream !== undefined ? "record" : "firstRecord";
}

/**
 * Children are new jobs. But a parent with no unfinished child may add one as a record, so parents cannot deadlock. So
 * may any parent while the child's queue is within its share of the reserve, because its other children may sleep.
 */
export function journalClaim(tables: Tables, input: unknown): Claim | undefined {
  const { queue, id, records } = input as JournalInput;
  const [target] = childJobs(input).addsTo ?? [];
  if (target === undefined) return recordClaim(tables, input);
  // The job of `onEnd` outlasts its child, so children could otherwise fill any memory, one at a time.
  if (tables.ledger.endBacklogOf(target) > (tables.shortage?.reserveBytes ?? Infinity)) return undefined;
  const isOnlyChild = (tables.job(queue, id)?.extras.waits?.children ?? 0) === 0;
  const isWithinShare =
    (tables.queues.get(target)?.begunBytes ?? 0) < (tables.shortage?.shareBytes ?? 0) * SHORTAGE.unhinderedShare;
  return records.length === 1 && (isOnlyChild || isWithinShare) ? recordClaim(tables, input) : undefined;
}

export function childJobs(input: unknown): AddedJobs {
  const { records, waitsForRoom } = input as JournalInput;
  const child = records[0]?.job;
  return {
    addsTo: waitsForRoom && child && [child.queue],
    keepsIds: records.some(({ job }) => job?.id !== undefined),
  };
}

/** For a command that adds jobs to the queues in its `names`. */
export function jobsForNames(_input: unknown, needs: readonly Need[]): AddedJobs {
  return { addsTo: needs.flatMap((need) => (need === "admin" ? [] : need.name)) };
}

/** For `add` and `addMany`. */
export function jobsWithIds(input: unknown, needs: readonly Need[]): AddedJobs {
  return { addsTo: jobsForNames(input, needs).addsTo, keepsIds: keepsIds(input) };
}

/** For `configure` and `pause`. */
export function queueClaim({ queues }: Tables, input: unknown): Claim | undefined {
  const { queue, onEnd }: ConfigureInput = typeof input === "string" ? { queue: input } : (input as ConfigureInput);
  return queues.has(queue) && queues.has(onEnd ?? queue) ? undefined : "worker";
}

export function keepsIds(input: unknown): boolean {
  const { jobs = [input as AddInput] } = input as { readonly jobs?: readonly AddInput[] };
  return jobs.some(({ id }) => id !== undefined);
}

export const withHints: <Input, Output, Parsed>(
  command: Command<Tables, Input, Output, Parsed>,
  hints: JobHints<Tables>,
) => Command<Tables, Input, Output, Parsed> = withAnyHints;

export const STAGE_HINTS: JobHints<Tables> = {
  setsAside(tables, input) {
    const room = roomForValue(input);
    const turn = room?.value === "work" ? turnOf(tables, input as StageInput) : undefined;
    return turn === undefined ? room : { ...room!, turn };
  },
  overhead: (_, input) => roomForValue(input)?.bytes ?? 0,
};

/** No schema has checked the input yet. */
function roomForValue(input: unknown): SetAside | undefined {
  const { queue, bytes, use } = Object(input) as StageInput;
  if (typeof queue !== "string" || !Number.isInteger(bytes) || bytes < 0 || bytes > MAX_VALUE_BYTES) return undefined;
  return { queue, bytes: partsMemory({ bytes }), value: use === "work" || use === "step" ? "work" : "data" };
}
