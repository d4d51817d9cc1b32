/**
 * What rows count towards the quota: upper estimates of their memory on a 64-bit V8, with their index entries. They
 * decide what `drop` does, so they depend on the rows alone, and a change needs a new machine version.
 * @module
 */

import { utf8Length } from "../../../../kernel/protocol/codec/bytes.ts";
import type { GroupRef } from "../control-calls.ts";
import { END_ERROR_BYTES, OUT_OF_QUOTA, SHORT_ERROR_LENGTH } from "../limits.ts";
import { cut, type Encoded, lengthOf } from "../state/encoded.ts";
import {
  type Extras,
  hasBegun,
  isChild,
  isRetained,
  type Job,
  type KeptKey,
  keepsPayload,
  keyOf,
  NO_EXTRAS,
  type Schedule,
  tagsSize,
  type Worker,
  withExtras,
} from "../state/rows.ts";
import { pack } from "../store/packing.ts";
import { recordMemory } from "../store/records.ts";
import { textLength } from "../store/sort-fields.ts";
import { ENTRY_MEMORY } from "../store/sorted-handles.ts";

export const QUEUE_MEMORY = 6000;
export const SETTINGS_MEMORY = 2500;
export const SESSION_MEMORY = 700;
export const CASCADE_MEMORY = 200;
export const KEPT_IDS_MEMORY = 1500;
/** About what a job with little data adds by being unpacked. */
export const RUNNING_MEMORY = 1200;
const JOB_MEMORY = 560;
const KEY_MEMORY = 100;
const HOLDER_MEMORY = 200;
const FOLLOWER_MEMORY = 100;
const EXTRAS_MEMORY = 200;
const GROUP_MEMORY = 400;
const GROUP_STATE_MEMORY = 450;
const START_MEMORY = 80;
const DEBOUNCE_MEMORY = 300;
const STEP_MEMORY = 100;
/** Reserved for the note that ends an undo, and again for the result of a call that has started. */
const UNDO_MEMORY = 400;
const WORKER_MEMORY = 700;
const SCHEDULE_MEMORY = 900;

/** Dropping less than this would free nothing, because the job must record it. */
const MIN_DROPPED_MEMORY = EXTRAS_MEMORY + 100;

/** A dropped job's record, without its texts. */
const ID_RECORD_BYTES = 72;
/** What `isKept` and `finishedSteps` add to that. */
const KEPT_RECORD_BYTES = 26;
/** What `sagaRuns` adds to a record besides its texts. */
const SAGA_RUNS_BYTES = 16;
/** What a group adds to that, without its text. */
const GROUP_FIELD_BYTES = 8;

/** The record of a job of `onEnd` with all that `prepaid` adds to it, but without its texts. */
const END_RECORD_BYTES = 150;
/** A character takes at most three bytes, and a record an eighth more than its length. */
export const CHARACTER_MEMORY = 3.5;

/** What a job counts, and the parts of that. */
export interface Charge {
  readonly bytes: number;
  readonly outside: number;
  readonly droppable: number;
  readonly begun: number;
  /** Set for a failed job that keeps all that its retry needs. */
  readonly isWhole?: boolean;
  /** Set if all that can be dropped is the text of an error. */
  readonly isLastResort?: boolean;
}

export interface CostModel {
  /** `packedLength` is `undefined` for a job that is held as an object. */
  readonly job: (job: Job, packedLength: number | undefined) => Charge;
  /** Charged once for all unfinished jobs of a group. */
  readonly group?: (ref: GroupRef) => number;
}

/** Versions 1 and 2 count every job as an object, and as the only one of its group. */
export const OBJECT_COSTS: CostModel = {
  job: (job) => ({ bytes: jobMemory(job), outside: 0, droppable: droppableMemory(job), begun: 0 }),
};

export const PACKED_COSTS: CostModel = { job: chargeOf, group: groupMemory };

/**
 * The costs of `keepsUntilExpiry`. The steps of a failed job count as begun. Otherwise a backlog could fill any memory
 * with them, one job at a time.
 */
export function wholeChargeOf(job: Job, packedLength: number | undefined): Charge {
  const charge = chargeOf(job, packedLength);
  const { group } = job.extras;
  if (!staysWhole(job)) {
    if (group === undefined || !isRetained(job) || isDisposable(job)) return charge;
    // The group outlasts a drop.
    const groupBytes = recordMemory(GROUP_FIELD_BYTES + textLength(group)) - recordMemory(0);
    return { ...charge, droppable: Math.max(0, charge.droppable - groupBytes) };
  }
  // Nothing has reserved quota for its errors, so those can still be dropped.
  const rest = withShortError(job);
  const restBytes = packedLength === undefined ? objectMemory(rest) : packedMemory(rest, pack(rest).length);
  return { ...charge, droppable: Math.max(0, charge.bytes - restBytes), begun: stepsMemory(job), isWhole: true };
}

/** A job that was failed in order to free its steps does not, so that the other begun jobs can end. */
export function staysWhole(job: Job): boolean {
  if (job.state !== "failed" || job.data === undefined) return false;
  return keepsPayload(job) || !(job.extras.mayGiveWay ?? job.error?.includes(OUT_OF_QUOTA));
}

/** A saga's error says what is left to undo, so it stays. */
export function withShortError(job: Job): Job {
  const { error, extras } = job;
  const isCut = extras.undos === undefined && lengthOf(error) > SHORT_ERROR_LENGTH;
  return { ...withoutDiagnostics(job), error: isCut ? cut(error!, SHORT_ERROR_LENGTH) : error };
}

export function stepsMemory({ extras: { journal, steps } }: Job): number {
  return (
    (journal?.memory ?? 0) + (steps?.reduce((sum, { name, value }) => sum + name.length + lengthOf(value), 0) ?? 0)
  );
}

function chargeOf(job: Job, packedLength: number | undefined): Charge {
  const journalBytes = job.extras.journal?.memory ?? 0;
  const isPacked = packedLength !== undefined;
  const bytes = isPacked ? packedMemory(job, packedLength) : objectMemory(job);
  const outside = isPacked
    ? bytes - followersMemory(job)
    : journalBytes + arrayBytes(job.data) + arrayBytes(job.result);
  if (isRetained(job)) return { bytes, outside, droppable: bytes - Math.min(bytes, idMemory(job)), begun: 0 };
  let droppable = droppableMemory(job);
  if (droppable > 0 && isPacked) {
    const remainder = withoutDiagnostics(job);
    droppable = Math.max(0, bytes - packedMemory(remainder, pack(remainder).length));
  }
  const reserved = undosMemory(job);
  const begun = isChild(job) ? bytes - droppable : stepsMemory(job);
  return { bytes: bytes + reserved, outside: outside + reserved, droppable, begun: begun + reserved };
}

export function undosMemory({ extras: { undos } }: Job): number {
  return undos === undefined ? 0 : UNDO_MEMORY * (2 * undos.started + undos.due);
}

/** Every job is in the indexes by id and by state, and in the timers or among the ready jobs. */
export function indexEntriesOf(job: Job): number {
  return 3 + Number(keyOf(job) !== undefined) + Number(job.extras.debounceUntil !== undefined) + Number(hasBegun(job));
}

/** No job counts more than in version 2, so whatever fitted into a quota there still fits. */
function packedMemory(job: Job, length: number): number {
  const { journal, failures, progress } = job.extras;
  const entries = indexEntriesOf(job) + Number(isRetained(job) || (job.error ?? failures ?? progress) !== undefined);
  // Nothing refuses the end of a job, so the record that will keep its id counts from the start.
  const own = Math.max(recordMemory(length) + entries * ENTRY_MEMORY, isRetained(job) ? 0 : idMemory(job));
  const bytes = own + followersMemory(job) + (journal?.memory ?? 0);
  return bytes <= JOB_MEMORY ? bytes : Math.min(bytes, objectMemory(job));
}

export function objectMemory(job: Job): number {
  return jobMemory(job) - ownGroupMemory(job);
}

/** About what `drop` leaves of a retained job. */
function idMemory(job: Job): number {
  const { queue, id, key = "", error = "", extras } = job;
  if (isRetained(job) && keepsPayload(job)) return Infinity;
  if (isDisposable(job)) return 0;
  if (extras.droppedAt !== undefined) return Infinity;
  const texts = textLength(queue) + textLength(id) + textLength(key) + textLength(error.slice(0, SHORT_ERROR_LENGTH));
  return recordMemory(ID_RECORD_BYTES + (extras.isKept ? KEPT_RECORD_BYTES : 0) + texts) + 4 * ENTRY_MEMORY;
}

/** An upper bound on what `drop` leaves of a prepaid job that is done or cancelled, without its errors. */
export function idRecordMemory({ queue, id, key = "", extras }: Job): number {
  const { group = "", sagaRuns } = extras;
  const texts = utf8Length(queue) + textLength(id) + textLength(key) + utf8Length(group) + tagsSize(extras);
  const runs = sagaRuns === undefined ? 0 : SAGA_RUNS_BYTES + sagaRuns.join().length;
  return recordMemory(ID_RECORD_BYTES + texts + runs) + 4 * ENTRY_MEMORY;
}

/** With `endTextsMemory`, an upper bound on the charge of a job that `onEnd` adds to `target`. */
export function endJobMemory(queue: string, target: string): number {
  const names = Math.ceil(CHARACTER_MEMORY * (queue.length + target.length));
  return recordMemory(END_RECORD_BYTES + END_ERROR_BYTES) + 3 * ENTRY_MEMORY + names;
}

/** The part of that which depends on the job that ends. */
export function endTextsMemory({ id, extras: { group = "" } }: Job): number {
  return Math.ceil(CHARACTER_MEMORY * (id.length + group.length));
}

/** Texts take more on the heap. This must not change during an attempt, or a drop would have to wake workers. */
export function runningMemory({ queue, id, key = "", data, extras }: Job): number {
  const texts = 3 * (queue.length + id.length) + key.length + (typeof data === "string" ? data.length : 0);
  return RUNNING_MEMORY + texts + tagsMemory(extras);
}

export function followersMemory({ queue, id, followers }: Job): number {
  return followers.length * (FOLLOWER_MEMORY + memoryOf(queue) + memoryOf(id));
}

export function arrayBytes(value: Encoded | undefined): number {
  return typeof value === "object" ? value.length : 0;
}

function jobMemory(job: Job): number {
  const { queue, id, key, holder, extras } = job;
  const names = memoryOf(queue) + memoryOf(id);
  return (
    JOB_MEMORY +
    2 * names +
    (key === undefined ? 0 : KEY_MEMORY + memoryOf(key)) +
    (holder === undefined ? 0 : HOLDER_MEMORY) +
    followersMemory(job) +
    shortErrorMemory(job) +
    (extras === NO_EXTRAS
      ? 0
      : optionsMemory(extras) + tagsMemory(extras) + runStateMemory(extras) + ownGroupMemory(job)) +
    payloadMemory(job) +
    diagnosticsMemory(job)
  );
}

export function workerMemory({ queue, host }: Worker): number {
  return WORKER_MEMORY + memoryOf(queue) + memoryOf(host);
}

export function keptKeyMemory({ queue, key, jobId }: KeptKey): number {
  return WORKER_MEMORY + memoryOf(queue) + memoryOf(key) + memoryOf(jobId);
}

export function groupStateMemory({ queue, group }: GroupRef, starts: number): number {
  return GROUP_STATE_MEMORY + 2 * (memoryOf(queue) + memoryOf(group)) + START_MEMORY * starts;
}

export function scheduleMemory(row: Schedule): number {
  const { name, queue, data, cron, timeZone, key, group, buffers, lastJob } = row;
  const parts = [name, queue, data, cron, timeZone, key, group, buffers, lastJob];
  return parts.reduce<number>((sum, part) => sum + memoryOf(part), SCHEDULE_MEMORY + tagsMemory(row));
}

/** About what the jobs of an `addMany` or a commit add beyond their input, which no schema has checked yet. */
export function batchMemory(input: unknown): number {
  const { queue, jobs } = Object(input) as Readonly<Record<string, unknown>>;
  if (!Array.isArray(jobs) || jobs.length === 0) return 0;
  const furtherQueues = new Set(jobs.map((job) => Object(job).queue)).size - 1;
  return (
    jobs.length * (JOB_MEMORY + (typeof queue === "string" ? 2 * memoryOf(queue) : 0)) + furtherQueues * QUEUE_MEMORY
  );
}

/** What `drop` can free of a job. */
function droppableMemory(job: Job): number {
  if (!isRetained(job)) {
    // Failures leave nothing behind, or a full backlog that fails would use its handlers' quota.
    const losesExtras =
      (job.extras.failures ?? job.extras.progress) !== undefined && extrasWithoutDiagnostics(job.extras) === NO_EXTRAS;
    return diagnosticsMemory(job) + shortErrorMemory(job) + (losesExtras ? EXTRAS_MEMORY : 0);
  }
  if (isDisposable(job)) return jobMemory(job);
  return hasPayloadToDrop(job) ? payloadMemory(job) + diagnosticsMemory(job) - EXTRAS_MEMORY : 0;
}

export function hasPayloadToDrop(job: Job): boolean {
  return payloadMemory(job) + diagnosticsMemory(job) >= MIN_DROPPED_MEMORY;
}

/** Whether `drop` may delete the row of this retained job. */
export function isDisposable(job: Job): boolean {
  return hasGeneratedId(job) && job.extras.isKept === undefined;
}

/** No caller relies on such an id to prevent a second run. A schedule remembers its last slot itself. */
export function hasGeneratedId({ id, slot }: Job): boolean {
  return id[0] === "@" || slot !== undefined;
}

export function groupMemory({ queue, group }: GroupRef): number {
  return GROUP_MEMORY + memoryOf(queue) + 2 * memoryOf(group);
}

function ownGroupMemory({ queue, extras: { group } }: Job): number {
  return group === undefined ? 0 : groupMemory({ queue, group });
}

function runStateMemory({ waits, suspension, forgets, parent, undos, undoing, unreported }: Extras): number {
  return (
    (undos === undefined ? 0 : STEP_MEMORY) +
    (undoing === undefined ? 0 : STEP_MEMORY + memoryOf(undoing.error) + memoryOf(undoing.tries?.error)) +
    memoryOf(unreported) +
    (waits === undefined ? 0 : STEP_MEMORY + memoryOf(waits.timers)) +
    (suspension === undefined
      ? 0
      : STEP_MEMORY + memoryOf(suspension.awaits) + 12 * (suspension.alsoAwaits?.length ?? 0)) +
    (forgets === undefined ? 0 : STEP_MEMORY + 12 * forgets.length) +
    (parent === undefined ? 0 : STEP_MEMORY + memoryOf(parent.queue) + memoryOf(parent.id) + memoryOf(parent.name))
  );
}

function optionsMemory({ debounceId, awaits }: Extras): number {
  return EXTRAS_MEMORY + (debounceId === undefined ? 0 : DEBOUNCE_MEMORY + 2 * memoryOf(debounceId)) + memoryOf(awaits);
}

function tagsMemory({ tags }: Pick<Extras, "tags">): number {
  return tags === undefined ? 0 : tags.reduce((sum, tag) => sum + 8 + memoryOf(tag), STEP_MEMORY);
}

function payloadMemory({ data, result, extras }: Job): number {
  let bytes = memoryOf(data) + memoryOf(result);
  if (extras === NO_EXTRAS) return bytes;
  bytes += extras.journal?.memory ?? 0;
  bytes += recordsMemory(extras.steps) + recordsMemory(extras.messages);
  return bytes + memoryOf(extras.buffers) + memoryOf(extras.resultBuffers) + memoryOf(extras.trace);
}

export function recordsMemory(records: Extras["steps"]): number {
  if (records === undefined) return 0;
  return records.reduce(
    (sum, one) => sum + STEP_MEMORY + memoryOf(one.name) + memoryOf(one.value) + memoryOf(one.buffers),
    0,
  );
}

export function withoutDiagnostics(job: Job): Job {
  return { ...job, error: undefined, extras: extrasWithoutDiagnostics(job.extras) };
}

function extrasWithoutDiagnostics(extras: Extras): Extras {
  return withExtras(extras, { failures: undefined, progress: undefined });
}

function shortErrorMemory({ error }: Job): number {
  return 2 * Math.min(lengthOf(error), SHORT_ERROR_LENGTH);
}

function diagnosticsMemory({ error, extras: { failures, progress } }: Job): number {
  const bytes = 2 * Math.max(0, lengthOf(error) - SHORT_ERROR_LENGTH) + memoryOf(progress);
  return failures?.reduce<number>((sum, failure) => sum + 64 + memoryOf(failure), bytes) ?? bytes;
}

export function memoryOf(value: Encoded | undefined): number {
  if (value === undefined) return 0;
  return typeof value === "string" ? 16 + 2 * value.length : 216 + value.length;
}
