/**
 * Recognises the usual inputs of a busy queue, as the client writes them, so that they can skip their schemas. Each
 * function must accept only what its schema accepts.
 * @module
 */
import {
  MAX_BATCH,
  MAX_CONCURRENCY,
  MAX_DELAY_MS,
  MAX_HOST_LENGTH,
  MAX_ID_LENGTH,
  MAX_NAME_LENGTH,
  MAX_RECORDS,
  MAX_REPLY_BYTES,
  MAX_STEP_NAME_LENGTH,
} from "./limits.ts";

const ADD = ["queue", "data"] as const;
const ADD_MANY = ["queue", "jobs"] as const;
const JOB = ["data"] as const;
const FOLLOW = ["queue", "ids", "maxBytes"] as const;
const WORK = ["queue", "worker", "outcomes", "take", "maxBytes", "host", "level"] as const;
const OUTCOME = ["id", "token", "ok", "result"] as const;
const JOURNAL = ["queue", "id", "token", "from", "records", "maxBytes"] as const;
const STEP = ["name", "kind", "ms", "value"] as const;

export function isPlainAdd(input: unknown): boolean {
  return hasOnly(input, ADD) && isQueue(input.queue);
}

export function isPlainAddMany(input: unknown): boolean {
  return hasOnly(input, ADD_MANY) && isQueue(input.queue) && isBatch(input.jobs, (job) => hasOnly(job, JOB));
}

export function isPlainFollow(input: unknown): boolean {
  return hasOnly(input, FOLLOW) && isQueue(input.queue) && isBatch(input.ids, isId) && isReplyLimit(input.maxBytes);
}

/** From version 4. */
export function isPlainWork(input: unknown, newestLevel: number = 4): boolean {
  return (
    hasOnly(input, WORK) &&
    isQueue(input.queue) &&
    isWhole(input.worker, 0, Number.MAX_SAFE_INTEGER) &&
    isBatch(input.outcomes, isSuccess) &&
    isWhole(input.take, 0, MAX_CONCURRENCY) &&
    isReplyLimit(input.maxBytes) &&
    isText(input.host, MAX_HOST_LENGTH) &&
    (input.level === 4 || input.level === newestLevel || (input.level === 5 && newestLevel > 5))
  );
}

export function isPlainJournal(input: unknown): boolean {
  return (
    hasOnly(input, JOURNAL) &&
    isQueue(input.queue) &&
    isId(input.id) &&
    typeof input.token === "bigint" &&
    isWhole(input.from, 0, MAX_RECORDS) &&
    isBatch(input.records, isStep) &&
    isReplyLimit(input.maxBytes)
  );
}

function isSuccess(outcome: unknown): boolean {
  return hasOnly(outcome, OUTCOME) && isId(outcome.id) && typeof outcome.token === "bigint" && outcome.ok === true;
}

function isStep(record: unknown): boolean {
  return (
    hasOnly(record, STEP) &&
    record.kind === "step" &&
    isText(record.name, MAX_STEP_NAME_LENGTH) &&
    isWhole(record.ms, 0, MAX_DELAY_MS)
  );
}

/** Whether the value has these fields in this order, and no others. The last ones may be missing, but not all. */
function hasOnly<Name extends string>(value: unknown, names: readonly Name[]): value is Record<Name, unknown> {
  if (typeof value !== "object") return false;
  let count = 0;
  for (const name in value) if (name !== names[count++]) return false;
  return count > 0;
}

function isBatch(items: unknown, isValid: (item: unknown) => boolean): boolean {
  if (!Array.isArray(items) || items.length > MAX_BATCH) return false;
  for (const item of items) if (!isValid(item)) return false;
  return true;
}

const isText = (value: unknown, max: number): value is string =>
  typeof value === "string" && value !== "" && value.length <= max;
const isWhole = (value: unknown, min: number, max: number): boolean =>
  Number.isInteger(value) && (value as number) >= min && (value as number) <= max;
const isId = (value: unknown): boolean => isText(value, MAX_ID_LENGTH);
const isQueue = (value: unknown): boolean => isText(value, MAX_NAME_LENGTH) && !value.includes("\0");
const isReplyLimit = (value: unknown): boolean => isWhole(value, 1, MAX_REPLY_BYTES);
