/**
 * What a worker from level 4 on is told besides: more about each job that it takes, and the failures that no handler
 * has seen.
 *
 * A job's idempotency key must be fixed when the job is added, so that a cluster restored from a backup gives the same
 * key. It must also cost a waiting job no memory. So the key is computed from the job's date, its first position in the
 * order of jobs, and the cluster's salt, which keeps different clusters apart.
 *
 * Stored logs also hold workers of lower levels, which cannot run every job. A job with a journal needs level 3, one
 * with an undo level 4, one with a large value or a stream level 5, and one with a large value in its stream level 6.
 * @module
 */

import { encodeShortLived } from "../../../../kernel/protocol/codec/values.ts";
import type { UptimeReading } from "../../../../kernel/protocol/uptime.ts";
import { crc32 } from "../../../../kernel/util/crc32.ts";
import type { WorkInput, WorkReply } from "../calls.ts";
import type { Execution } from "../execution.ts";
import { Journal } from "../journal/journal.ts";
import { NOT_UNDONE } from "../journal/notes.ts";
import { nextUndo } from "../journal/undos.ts";
import { MAX_REPLY_BYTES } from "../limits.ts";
import { isLastAttempt } from "../retry-policy.ts";
import { decode } from "../state/encoded.ts";
import type { JobQueue } from "../state/queue.ts";
import { defined, isUndoing, type Job, sizeOf, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { wakeAll } from "./waking.ts";

/** An upper bound on what `detailsOf` adds to a job in a reply. */
export const DETAIL_BYTES = 96;

export const wantsDetails = ({ level }: WorkInput): boolean => (level ?? 0) >= 4;

export function detailsOf(tables: Tables, job: Job): Partial<WorkReply["jobs"][number]> {
  const idempotencyKey = idempotencyKeyOf(tables, job);
  if (!isUndoing(job))
    return isLastAttempt(tables, job)
      ? { idempotencyKey, isLast: true, ...defined({ wasCutOff: job.extras.wasCutOff }) }
      : { idempotencyKey };
  const { suspendedAt, isByStep } = job.extras.undoing!;
  const [, , attempt = job.attempt] = nextUndo(new Journal(tables, job), isByStep)?.plan ?? [];
  return { idempotencyKey, attempt, isUndoing: true, ...defined({ suspendedAt, isByStep }) };
}

/**
 * A reading precedes the first command, and no two clusters log the same: it names a host and a fraction of a
 * millisecond.
 */
export function saltFrom(tables: Tables, reading: UptimeReading | undefined): void {
  if (reading === undefined) return;
  const { clockId, uptimeMs, wallMs } = reading;
  const digits = (ms: number): string =>
    crc32(encodeShortLived([clockId, ms]))
      .toString(16)
      .padStart(8, "0");
  tables.salt ??= { text: digits(uptimeMs) + digits(wallMs), afterOrder: tables.lastOrder };
}

/** Follows from what the state had when the job was added, so a backup from before its first attempt gives the same. */
function idempotencyKeyOf(
  { salt }: Tables,
  { queue, id, data, addedAt, order, extras: { keyOrder = order } }: Job,
): string {
  const isSalted = salt !== undefined && keyOrder > salt.afterOrder;
  const origin = isSalted ? salt.text : crc32(encodeShortLived([queue, id, decode(data)])).toString(36);
  return `${origin}-${addedAt.toString(36)}-${keyOrder.toString(36)}`;
}

export function takeUnreported(execution: Execution, queue: JobQueue, input: WorkInput): WorkReply["failed"] {
  const { maxBytes = MAX_REPLY_BYTES, level = 0 } = input;
  if (queue.unreported.size === 0) return undefined;
  const failed: NonNullable<WorkReply["failed"]>[number][] = [];
  let bytes = 0;
  for (let job = queue.unreported.firstJob(); job !== undefined; job = queue.unreported.firstJob()) {
    const { id, data, key, attempt, slot, extras } = job;
    const { group, buffers, dataParts: parts } = extras;
    const error = extras.unreported!;
    bytes += sizeOf(job) + 3 * error.length;
    if (bytes > maxBytes && failed.length > 0) break;
    const isUndoing = error.startsWith(NOT_UNDONE);
    failed.push({
      id,
      data: decode(data),
      key,
      attempt,
      token: 0n,
      slot,
      group,
      buffers,
      error,
      isUndoing,
      isDropped: data === undefined || (parts !== undefined && level < 5),
      ...(parts && level >= 5 && { parts }),
    });
    execution.tables.writeJob({ ...job, extras: withExtras(extras, { unreported: undefined }) });
  }
  if (queue.unreported.size > 0) wakeAll(execution, queue);
  return failed;
}
