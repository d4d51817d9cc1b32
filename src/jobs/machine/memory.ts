/**
 * What rows count towards the quota: upper estimates of their memory on a 64-bit V8, with their index entries. They
 * decide what `drop` does, so they depend on the rows alone, and a change needs a new machine version.
 * @module
 */
import { type Encoded, lengthOf } from "./encoded.ts";
import { SHORT_ERROR_LENGTH } from "./limits.ts";
import { type Extras, isFinished, type Job, NO_EXTRAS, type Schedule, type Worker, withExtras } from "./rows.ts";

export const QUEUE_MEMORY = 6000;
export const SETTINGS_MEMORY = 2500;
export const SESSION_MEMORY = 700;
const JOB_MEMORY = 560;
const KEY_MEMORY = 100;
const HOLDER_MEMORY = 200;
const FOLLOWER_MEMORY = 100;
const EXTRAS_MEMORY = 200;
/** Any job may be the only one of its group. */
const GROUP_MEMORY = 400;
const DEBOUNCE_MEMORY = 300;
const STEP_MEMORY = 100;
const WORKER_MEMORY = 700;
const SCHEDULE_MEMORY = 900;

/** Dropping less than this would free nothing, because the job must record it. */
const MIN_DROPPED_MEMORY = EXTRAS_MEMORY + 100;

export function jobMemory(job: Job): number {
  const { queue, id, key, holder, followers, extras } = job;
  const names = memoryOf(queue) + memoryOf(id);
  return (
    JOB_MEMORY +
    2 * names +
    (key === undefined ? 0 : KEY_MEMORY + memoryOf(key)) +
    (holder === undefined ? 0 : HOLDER_MEMORY) +
    followers.length * (FOLLOWER_MEMORY + names) +
    shortErrorMemory(job) +
    (extras === NO_EXTRAS ? 0 : optionsMemory(queue, extras)) +
    payloadMemory(job) +
    diagnosticsMemory(job)
  );
}

export function workerMemory({ queue, host }: Worker): number {
  return WORKER_MEMORY + memoryOf(queue) + memoryOf(host);
}

export function scheduleMemory({ name, queue, data, cron, timeZone, key, group, buffers, lastJob }: Schedule): number {
  const parts = [name, queue, data, cron, timeZone, key, group, buffers, lastJob];
  return parts.reduce<number>((sum, part) => sum + memoryOf(part), SCHEDULE_MEMORY);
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
export function droppableMemory(job: Job): number {
  if (!isRetained(job)) {
    // Failures leave nothing behind, or a full backlog that fails would take its handlers' room.
    const losesExtras = job.extras !== NO_EXTRAS && withoutDiagnostics(job.extras) === NO_EXTRAS;
    return diagnosticsMemory(job) + shortErrorMemory(job) + (losesExtras ? EXTRAS_MEMORY : 0);
  }
  if (hasGeneratedId(job)) return jobMemory(job);
  return hasPayloadToDrop(job) ? payloadMemory(job) + diagnosticsMemory(job) - EXTRAS_MEMORY : 0;
}

export function hasPayloadToDrop(job: Job): boolean {
  return payloadMemory(job) + diagnosticsMemory(job) >= MIN_DROPPED_MEMORY;
}

/** Whether the job is kept only for its record. */
export function isRetained({ state, holder }: Job): boolean {
  return isFinished(state) && holder === undefined;
}

/** No caller relies on such an id to prevent a second run. A schedule remembers its last slot itself. */
function hasGeneratedId({ id, slot }: Job): boolean {
  return id[0] === "@" || slot !== undefined;
}

function optionsMemory(queue: string, { group, debounceId, awaits }: Extras): number {
  return (
    EXTRAS_MEMORY +
    (group === undefined ? 0 : GROUP_MEMORY + memoryOf(queue) + 2 * memoryOf(group)) +
    (debounceId === undefined ? 0 : DEBOUNCE_MEMORY + 2 * memoryOf(debounceId)) +
    memoryOf(awaits)
  );
}

function payloadMemory({ data, result, extras }: Job): number {
  let bytes = memoryOf(data) + memoryOf(result);
  if (extras === NO_EXTRAS) return bytes;
  for (const records of [extras.steps, extras.messages])
    for (const { name, value, buffers } of records ?? [])
      bytes += STEP_MEMORY + memoryOf(name) + memoryOf(value) + memoryOf(buffers);
  return bytes + memoryOf(extras.buffers) + memoryOf(extras.resultBuffers) + memoryOf(extras.trace);
}

export function withoutDiagnostics(extras: Extras): Extras {
  return withExtras(extras, { failures: undefined, progress: undefined });
}

function shortErrorMemory({ error }: Job): number {
  return 2 * Math.min(lengthOf(error), SHORT_ERROR_LENGTH);
}

function diagnosticsMemory({ error, extras: { failures, progress } }: Job): number {
  const bytes = 2 * Math.max(0, lengthOf(error) - SHORT_ERROR_LENGTH) + memoryOf(progress);
  return failures?.reduce<number>((sum, failure) => sum + 64 + memoryOf(failure), bytes) ?? bytes;
}

function memoryOf(value: Encoded | undefined): number {
  if (value === undefined) return 0;
  return typeof value === "string" ? 16 + 2 * value.length : 216 + value.length;
}
