/**
 * The schemas of the machine's inputs. The handlers check the sizes of data and results.
 * @module
 */
import * as v from "valibot";
import type {
  AddInput,
  FireInput,
  FollowInput,
  JobRef,
  ListInput,
  NamePageInput,
  PruneInput,
  ScheduleInput,
  ScheduleRef,
  WorkInput,
} from "./calls.ts";
import {
  MAX_ATTEMPTS,
  MAX_BATCH,
  MAX_CONCURRENCY,
  MAX_DATE,
  MAX_DELAY_MS,
  MAX_ERROR_LENGTH,
  MAX_ID_LENGTH,
  MAX_NAME_LENGTH,
  MAX_REPLY_BYTES,
  MIN_EVERY_MS,
} from "./limits.ts";
import { JOB_STATES } from "./rows.ts";

const whole = (min: number, max: number): v.GenericSchema<number> =>
  v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max));
const text = (max: number): v.GenericSchema<string> => v.pipe(v.string(), v.minLength(1), v.maxLength(max));
const batch = <Item>(item: v.GenericSchema<Item>): v.GenericSchema<readonly Item[]> =>
  v.pipe(v.array(item), v.maxLength(MAX_BATCH));

/** The name of a queue or a schedule. The tables join names with NUL. */
export const nameSchema: v.GenericSchema<string> = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(MAX_NAME_LENGTH),
  v.excludes("\0", "a name must not contain NUL"),
);

const queue = nameSchema;
const id = text(MAX_ID_LENGTH);
const data = v.optional(v.unknown());
const date = v.pipe(v.number(), v.minValue(0), v.maxValue(MAX_DATE));
const delay = v.pipe(v.number(), v.minValue(0), v.maxValue(MAX_DELAY_MS));
const counter = whole(0, Number.MAX_SAFE_INTEGER);
const maxBytes = v.optional(whole(1, MAX_REPLY_BYTES));
const runOptions = {
  key: v.optional(id),
  attempts: v.optional(whole(1, MAX_ATTEMPTS)),
  backoffMs: v.optional(delay),
};

export const addSchema: v.GenericSchema<AddInput> = v.pipe(
  v.strictObject({ queue, data, id: v.optional(id), delayMs: v.optional(delay), at: v.optional(date), ...runOptions }),
  v.check(({ delayMs, at }) => delayMs === undefined || at === undefined, "give either delayMs or at, not both"),
  v.check((job) => job.id?.[0] !== "@", "ids that begin with @ are reserved for the ids that the cluster makes"),
);

export const jobRefSchema: v.GenericSchema<JobRef> = v.strictObject({ queue, id });

export const pruneSchema: v.GenericSchema<PruneInput> = v.strictObject({
  queue,
  state: v.picklist(["done", "failed", "cancelled"]),
});

export const workSchema: v.GenericSchema<WorkInput> = v.strictObject({
  queue,
  worker: counter,
  outcomes: batch(
    v.strictObject({
      id,
      token: v.bigint(),
      ok: v.boolean(),
      result: data,
      error: v.optional(v.pipe(v.string(), v.maxLength(MAX_ERROR_LENGTH))),
    }),
  ),
  take: whole(0, MAX_CONCURRENCY),
  maxBytes,
  running: v.optional(batch(v.bigint())),
  leave: v.optional(v.boolean()),
});

export const followSchema: v.GenericSchema<FollowInput> = v.strictObject({ queue, ids: batch(id), maxBytes });

export const scheduleSchema: v.GenericSchema<ScheduleInput> = v.pipe(
  v.strictObject({
    name: nameSchema,
    queue,
    data,
    cron: v.optional(text(MAX_NAME_LENGTH)),
    timeZone: v.optional(text(64)),
    everyMs: v.optional(whole(MIN_EVERY_MS, MAX_DELAY_MS)),
    missed: v.optional(v.picklist(["once", "skip"])),
    ...runOptions,
    nextAt: v.optional(date),
    replaces: v.optional(queue),
    fits: v.optional(v.boolean()),
  }),
  v.check(({ cron, everyMs }) => (cron === undefined) !== (everyMs === undefined), "give either cron or everyMs"),
  v.check(({ cron, timeZone }) => cron !== undefined || timeZone === undefined, "timeZone applies only to cron"),
  v.check(({ cron, nextAt }) => (cron === undefined) === (nextAt === undefined), "cron and nextAt need each other"),
);

export const scheduleRefSchema: v.GenericSchema<ScheduleRef> = v.strictObject({ name: nameSchema, queue });

export const fireSchema: v.GenericSchema<FireInput> = v.strictObject({
  name: nameSchema,
  queue,
  revision: counter,
  slots: batch(date),
});

export const listSchema: v.GenericSchema<ListInput> = v.strictObject({
  queue,
  state: v.optional(v.picklist(JOB_STATES)),
  after: v.optional(v.pipe(v.string(), v.regex(/^[0-6]:\d{1,16}:\d{1,16}$/, "after must be the next of a page"))),
  limit: v.optional(whole(1, MAX_BATCH)),
});

export const namePageSchema: v.GenericSchema<NamePageInput | undefined> = v.optional(
  v.strictObject({ after: v.optional(nameSchema) }),
);
