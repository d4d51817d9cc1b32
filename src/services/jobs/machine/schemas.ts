/**
 * The schemas of the machine's inputs. The handlers check the sizes of data and results.
 *
 * A number in a name is the version that introduced the schema. A released schema never changes, because commands,
 * commits and `ctx.addJob` replay old logs with it. A new field needs a new schema beside it.
 * @module
 */

import * as v from "valibot";
import { withShortcut } from "../../../kernel/machine/checks/input.ts";
import { knownSynchronous } from "../../../kernel/machine/checks/valibot-inspection.ts";
import type { InputOf } from "../../../kernel/machine/definitions/definition.ts";
import { Reader } from "../../../kernel/protocol/codec/bytes.ts";
import { isBytes, readArrayHead } from "../../../kernel/protocol/codec/values.ts";
import { unlessThrown } from "../../../kernel/util/unless-thrown.ts";
import type { CallName, CallTypes } from "./call-table.ts";
import type { AddInput, AttemptOutcome, JobRef, JobState, QueueLimits, ScheduleInput, ScheduleRef } from "./calls.ts";
import type {
  AddManyInput,
  AttemptRef,
  BulkInput,
  ConfigureInput,
  GroupRef,
  MatchingInput,
  QueuePageInput,
} from "./control-calls.ts";
import { BULK_STATES } from "./controls.ts";
import type { CallStep, JournalInput, RecordInput } from "./journal/calls.ts";
import {
  JOB_STATES,
  MAX_ATTEMPTS,
  MAX_AWAITED_NAMES,
  MAX_BATCH,
  MAX_CLEANUP_CALLS,
  MAX_CONCURRENCY,
  MAX_DATE,
  MAX_DELAY_MS,
  MAX_DETAIL_LENGTH,
  MAX_ERROR_LENGTH,
  MAX_HOST_LENGTH,
  MAX_ID_LENGTH,
  MAX_NAME_LENGTH,
  MAX_NOTE_LENGTH,
  MAX_PRIORITY,
  MAX_RECORDS,
  MAX_REPLY_BYTES,
  MAX_STEP_ATTEMPTS,
  MAX_STEP_NAME_LENGTH,
  MAX_STEP_RESULT_BYTES,
  MAX_TAG_LENGTH,
  MAX_TAGS,
  MAX_TIME_LIMIT_MS,
  MAX_VALUE_BYTES,
  MIN_EVERY_MS,
  PART_BYTES,
  STREAM_BATCH_BYTES,
} from "./limits.ts";
import type { JobsVersion } from "./rules.ts";
import { isPlainAdd, isPlainAddMany, isPlainFollow, isPlainJournal, isPlainWork } from "./shortcuts.ts";
import { POSITION, type StreamInput } from "./stream-calls.ts";

const whole = (min: number, max: number): v.GenericSchema<number> =>
  v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max));
const text = (max: number): v.GenericSchema<string> => v.pipe(v.string(), v.minLength(1), v.maxLength(max));
const bytesUpTo = (max: number): v.GenericSchema<Uint8Array> =>
  v.custom((bytes) => isBytes(bytes as object) && (bytes as Uint8Array).length <= max);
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

const note = v.optional(text(MAX_NOTE_LENGTH));
const stepName = text(MAX_STEP_NAME_LENGTH);
const stepValue = { name: stepName, value: data, buffers: note };
const runOptions2 = {
  priority: v.optional(whole(-MAX_PRIORITY, MAX_PRIORITY)),
  group: v.optional(text(MAX_NAME_LENGTH)),
  timeLimitMs: v.optional(v.pipe(v.number(), v.minValue(1), v.maxValue(MAX_TIME_LIMIT_MS))),
  buffers: note,
};

const jobFields = { data, id: v.optional(id), delayMs: v.optional(delay), at: v.optional(date), ...runOptions };
const jobFields2 = {
  ...jobFields,
  ...runOptions2,
  debounce: v.optional(
    v.pipe(
      v.strictObject({ id, ms: delay, maxMs: v.optional(delay) }),
      v.check(({ ms, maxMs = ms }) => maxMs >= ms, "maxMs must not be less than ms"),
    ),
  ),
  trace: note,
};

function checkedJob<Job extends Omit<AddInput, "queue">>(fields: v.GenericSchema<Job>): v.GenericSchema<Job> {
  const checked = v.pipe(
    fields,
    v.check(({ delayMs, at }) => delayMs === undefined || at === undefined, "give either delayMs or at, not both"),
    v.check((job) => job.id?.[0] !== "@", "ids that begin with @ are reserved for the ids that the cluster makes"),
    v.check(
      (job) => job.debounce === undefined || (job.id ?? job.delayMs ?? job.at) === undefined,
      "debounce excludes id, delayMs and at",
    ),
  );
  return knownSynchronous(checked);
}

export const addSchema2: v.GenericSchema<AddInput> = withShortcut(
  checkedJob(v.strictObject({ queue, ...jobFields2 })),
  isPlainAdd,
);

const addManySchema2: v.GenericSchema<AddManyInput> = withShortcut(
  v.strictObject({ queue, jobs: batch(checkedJob(v.strictObject(jobFields2))) }),
  isPlainAddMany,
);

const fraction = v.pipe(v.number(), v.minValue(0), v.maxValue(1));
const runOptions6 = { maxBackoffMs: v.optional(delay), jitter: v.optional(fraction) };

function checkedBackoff<Options extends Pick<QueueLimits, "backoffMs" | "maxBackoffMs">>(
  fields: v.GenericSchema<Options>,
): v.GenericSchema<Options> {
  const isOrdered = ({ backoffMs, maxBackoffMs }: Options): boolean => (maxBackoffMs ?? Infinity) >= (backoffMs ?? 0);
  return knownSynchronous(v.pipe(fields, v.check(isOrdered, "maxBackoffMs must not be less than backoffMs")));
}

export const addSchema6: v.GenericSchema<AddInput> = withShortcut(
  checkedJob(checkedBackoff(v.strictObject({ queue, ...jobFields2, ...runOptions6 }))),
  isPlainAdd,
);

const addManySchema6: v.GenericSchema<AddManyInput> = withShortcut(
  v.strictObject({ queue, jobs: batch(checkedJob(checkedBackoff(v.strictObject({ ...jobFields2, ...runOptions6 })))) }),
  isPlainAddMany,
);

const tags = v.pipe(v.array(text(MAX_TAG_LENGTH)), v.maxLength(MAX_TAGS));
const runOptions7 = { tags: v.optional(tags) };
const valueBytes = whole(1, MAX_VALUE_BYTES);
const parts = v.optional(v.strictObject({ id: counter, bytes: valueBytes }));
const jobFields7 = { ...jobFields2, ...runOptions6, ...runOptions7, parts };

export const addSchema7: v.GenericSchema<AddInput> = withShortcut(
  checkedJob(checkedBackoff(v.strictObject({ queue, ...jobFields7 }))),
  isPlainAdd,
);

const addManySchema7: v.GenericSchema<AddManyInput> = withShortcut(
  v.strictObject({ queue, jobs: batch(checkedJob(checkedBackoff(v.strictObject(jobFields7)))) }),
  isPlainAddMany,
);

const limit = whole(1, Number.MAX_SAFE_INTEGER);
const retained = v.optional(v.strictObject({ count: v.optional(counter), ms: v.optional(whole(0, MAX_DELAY_MS)) }));

const rate = v.nullish(v.strictObject({ limit, perMs: whole(1, MAX_DELAY_MS) }));

const configureFields2 = {
  queue,
  concurrency: v.nullish(limit),
  rate,
  groupConcurrency: v.nullish(limit),
  maxWaiting: v.nullish(counter),
  retention: v.nullish(v.strictObject({ done: retained, failed: retained, cancelled: retained })),
};

const configureFields6 = {
  ...configureFields2,
  groupRate: rate,
  groupMaxWaiting: v.nullish(counter),
  attempts: v.nullish(whole(1, MAX_ATTEMPTS)),
  backoffMs: v.nullish(delay),
  maxBackoffMs: v.nullish(delay),
  jitter: v.nullish(fraction),
  failedHoldsKey: v.nullish(v.boolean()),
};

const configureSchema7: v.GenericSchema<ConfigureInput> = knownSynchronous(
  v.pipe(
    checkedBackoff(v.strictObject({ ...configureFields6, onEnd: v.nullish(queue) })),
    v.check((input) => input.onEnd !== input.queue, "onEnd must name another queue"),
  ),
);

const group = text(MAX_NAME_LENGTH);
const filterFields = { group: v.optional(group), key: v.optional(id) };

const groupRefSchema6: v.GenericSchema<GroupRef> = v.strictObject({ queue, group });

const queuePageSchema6: v.GenericSchema<QueuePageInput> = v.strictObject({ queue, after: v.optional(group) });

const cursor = v.optional(
  v.pipe(v.string(), v.regex(/^\d{1,16}:\d{1,16}:\d{1,16}$/, "after must be the next of a reply")),
);

const searchFields = {
  // A user without tags must not be shown every job.
  tags: v.optional(v.pipe(tags, v.minLength(1, "give at least one, or leave tags out to select the whole queue"))),
  awaits: v.optional(v.pipe(v.string(), v.maxLength(MAX_STEP_NAME_LENGTH))),
};

function matchingSchemas(states: readonly JobState[]): Record<6 | 7 | 8, v.GenericSchema<MatchingInput>> {
  const fields = { queue, state: v.picklist(states), ...filterFields, after: cursor };
  const fields7 = { ...fields, limit: v.optional(whole(1, MAX_BATCH)) };
  return { 6: v.strictObject(fields), 7: v.strictObject(fields7), 8: v.strictObject({ ...fields7, ...searchFields }) };
}

function bulkSchema(states: readonly JobState[]): v.GenericSchema<BulkInput> {
  return v.strictObject({ queue, state: v.picklist(states), limit: v.optional(whole(1, MAX_BATCH)) });
}

/** The attempt that a commit finishes, and its result. */
export type Completion = AttemptRef & Pick<AttemptOutcome, "result" | "parts" | "buffers">;

const completionFields = { queue, id, token: v.bigint(), result: data, buffers: note };

export const completionSchema2: v.GenericSchema<Completion> = v.strictObject(completionFields);
export const completionSchema7: v.GenericSchema<Completion> = v.strictObject({ ...completionFields, parts });

const jobRefSchema: v.GenericSchema<JobRef> = v.strictObject({ queue, id });

const stepRefSchema = v.strictObject({ queue, id, name: stepName });

const outcomeFields = {
  id,
  token: v.bigint(),
  ok: v.boolean(),
  result: data,
  error: v.optional(v.pipe(v.string(), v.maxLength(MAX_ERROR_LENGTH))),
};

const workFields = {
  queue,
  worker: counter,
  outcomes: batch(v.strictObject(outcomeFields)),
  take: whole(0, MAX_CONCURRENCY),
  maxBytes,
  running: v.optional(batch(v.bigint())),
  leave: v.optional(v.boolean()),
};

const nextRun2 = v.variant("type", [
  v.strictObject({ type: v.picklist(["fail", "handBack"]) }),
  v.strictObject({ type: v.literal("retry"), ms: delay }),
  v.strictObject({ type: v.literal("sleep"), name: stepName, ms: delay }),
  v.strictObject({ type: v.literal("wait"), name: stepName, ms: v.optional(delay) }),
]);

const detail = v.optional(v.pipe(v.string(), v.maxLength(MAX_DETAIL_LENGTH)));

const workSchema2 = v.strictObject({
  ...workFields,
  outcomes: batch(v.strictObject({ ...outcomeFields, detail, buffers: note, next: v.optional(nextRun2) })),
  host: v.optional(v.pipe(v.string(), v.maxLength(MAX_HOST_LENGTH))),
  progress: v.optional(batch(v.strictObject({ id, token: v.bigint(), value: data }))),
});

const recordIndex = whole(0, 2 * MAX_RECORDS);

const postponement3 = v.strictObject({ type: v.picklist(["crowded", "resume"]), ms: whole(0, MAX_TIME_LIMIT_MS) });
const suspension3 = v.strictObject({
  type: v.literal("suspend"),
  seen: recordIndex,
  awaits: v.optional(stepName),
  isUnsure: v.boolean(),
});
const nextRun3 = v.variant("type", [...nextRun2.options, postponement3, suspension3]);

const forgets = v.optional(v.pipe(v.array(recordIndex), v.maxLength(MAX_RECORDS)));

const workSchema3 = v.strictObject({
  ...workSchema2.entries,
  outcomes: batch(v.strictObject({ ...outcomeFields, detail, buffers: note, next: v.optional(nextRun3), forgets })),
  level: v.optional(v.literal(3)),
});

const suspension4 = v.strictObject({ ...suspension3.entries, lacksRoom: v.optional(v.literal(true)) });
const nextRun4 = v.variant("type", [...nextRun2.options, postponement3, suspension4]);

const outcome4 = v.strictObject({ ...outcomeFields, detail, buffers: note, next: v.optional(nextRun4), forgets });

const workSchema4 = v.strictObject({
  ...workSchema3.entries,
  outcomes: batch(outcome4),
  level: v.optional(v.picklist([3, 4])),
  salt: v.optional(v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/))),
});

const cleanup = v.optional(v.pipe(v.array(recordIndex), v.maxLength(MAX_CLEANUP_CALLS)));

const workSchema5 = v.strictObject({
  ...workSchema4.entries,
  outcomes: batch(v.strictObject({ ...outcome4.entries, cleanup })),
});

const alsoAwaits = v.optional(v.union([v.pipe(v.array(stepName), v.maxLength(MAX_AWAITED_NAMES)), v.literal("all")]));
const nextRun7 = v.variant("type", [
  ...nextRun2.options,
  postponement3,
  v.strictObject({ ...suspension4.entries, alsoAwaits }),
]);

const workSchema7 = v.strictObject({
  ...workSchema5.entries,
  outcomes: batch(v.strictObject({ ...outcome4.entries, cleanup, next: v.optional(nextRun7), parts })),
  level: v.optional(v.picklist([3, 4, 5])),
  keeps: v.optional(batch(v.bigint())),
});

const workSchema8 = v.strictObject({ ...workSchema7.entries, level: v.optional(v.picklist([3, 4, 5, 6])) });

const record3 = v.variant("kind", [
  v.strictObject({
    kind: v.literal("step"),
    ...stepValue,
    ms: v.optional(counter),
    error: outcomeFields.error,
    fault: v.optional(v.literal("unstorable")),
    waitMs: v.optional(delay),
    isNested: v.optional(v.boolean()),
  }),
  v.strictObject({ kind: v.literal("sleep"), name: stepName, waitMs: delay }),
  v.strictObject({ kind: v.literal("wait"), name: stepName, waitMs: v.optional(delay) }),
  v.strictObject({ kind: v.literal("child"), name: stepName, job: addSchema2 }),
]);

const undo4 = v.strictObject({ attempts: whole(1, MAX_STEP_ATTEMPTS), backoffMs: whole(0, MAX_DELAY_MS) });

export const callStepSchema: v.GenericSchema<CallStep> = v.strictObject({
  queue,
  id,
  token: v.bigint(),
  from: counter,
  maxBytes: counter,
  name: stepName,
  isNested: v.optional(v.literal(true)),
  outer: v.optional(stepName),
  undo: v.optional(undo4),
});

const [step3, sleep3, wait3, child3] = record3.options;

const record4 = v.variant("kind", [
  step3,
  sleep3,
  wait3,
  v.strictObject({ ...child3.entries, undo: v.optional(undo4) }),
  v.strictObject({
    kind: v.literal("undo"),
    state: v.picklist(["started", "void", "due", "done"]),
    ...stepValue,
    ms: v.optional(counter),
    undo: v.optional(undo4),
  }),
]);

const [, ...others4] = record4.options;
const record5 = v.variant("kind", [v.strictObject({ ...step3.entries, outer: v.optional(stepName) }), ...others4]);

const [step5, , , child4, undoRecord4] = record5.options;
const record6 = v.variant("kind", [
  step5,
  sleep3,
  wait3,
  v.strictObject({ ...child4.entries, job: addSchema6 }),
  undoRecord4,
]);

const record7 = v.variant("kind", [
  v.strictObject({ ...step5.entries, parts, streamed: v.optional(whole(1, Number.MAX_SAFE_INTEGER)) }),
  sleep3,
  wait3,
  v.strictObject({ ...child4.entries, job: addSchema7 }),
  v.strictObject({ ...undoRecord4.entries, parts }),
]);

/** The array around the values has a head of a few bytes. */
const ARRAY_HEAD_BYTES = 8;

const streamFields7 = {
  queue,
  id,
  token: v.bigint(),
  step: stepName,
  sent: counter,
  size: whole(0, STREAM_BATCH_BYTES),
  values: v.optional(bytesUpTo(STREAM_BATCH_BYTES + ARRAY_HEAD_BYTES)),
  buffers: note,
};
const streamFields8 = {
  ...streamFields7,
  values: v.optional(bytesUpTo(MAX_STEP_RESULT_BYTES + ARRAY_HEAD_BYTES)),
  parts,
};

function checkedBatch(fields: v.GenericSchema<StreamInput>): v.GenericSchema<StreamInput> {
  const sizeOf = ({ values, parts }: StreamInput): number | undefined =>
    values === undefined ? Number(parts !== undefined) : unlessThrown(() => readArrayHead(new Reader(values)));
  return v.pipe(
    fields,
    v.check((batch) => batch.size === sizeOf(batch), "values must be an encoded array of that size"),
  );
}

const recordsOf = (record: v.GenericSchema<RecordInput>): v.GenericSchema<readonly RecordInput[]> =>
  v.pipe(
    batch(record),
    v.check(
      (records) => records.every(({ job }) => job?.queue === records[0]?.job?.queue && job?.debounce === undefined),
      "children need a call of their own for each queue, and cannot be debounced",
    ),
  );

const journalFields3 = { queue, id, token: v.bigint(), from: recordIndex, records: recordsOf(record3), maxBytes };
const journalFields4 = {
  ...journalFields3,
  from: counter,
  records: recordsOf(record4),
  waitsForRoom: v.optional(v.literal(true)),
};

const journalSchema = (fields: v.GenericSchema<JournalInput>): v.GenericSchema<JournalInput> =>
  withShortcut(knownSynchronous(fields), isPlainJournal);

const scheduleFields = {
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
};

function checkedSchedule(fields: v.GenericSchema<ScheduleInput>): v.GenericSchema<ScheduleInput> {
  return v.pipe(
    fields,
    v.check(({ cron, everyMs }) => (cron === undefined) !== (everyMs === undefined), "give either cron or everyMs"),
    v.check(({ cron, timeZone }) => cron !== undefined || timeZone === undefined, "timeZone applies only to cron"),
    v.check(({ cron, nextAt }) => (cron === undefined) === (nextAt === undefined), "cron and nextAt need each other"),
  );
}

const scheduleRefSchema: v.GenericSchema<ScheduleRef> = v.strictObject({ name: nameSchema, queue });

const listFields = {
  queue,
  state: v.optional(v.picklist(JOB_STATES)),
  after: v.optional(v.pipe(v.string(), v.regex(/^[0-6]:\d{1,16}:\d{1,16}$/, "after must be the next of a page"))),
  limit: v.optional(whole(1, MAX_BATCH)),
};

const listFields2 = {
  ...listFields,
  newestFirst: v.optional(v.boolean()),
  search: v.optional(v.pipe(v.string(), v.maxLength(MAX_ID_LENGTH))),
};

const scheduleFields2 = { ...scheduleFields, ...runOptions2, overlap: v.optional(v.picklist(["allow", "skip"])) };
const scheduleFields6 = {
  ...scheduleFields2,
  ...runOptions6,
  madeBy: v.optional(v.picklist(["setSchedules", "schedule"])),
};

const part = bytesUpTo(PART_BYTES);

const namePageSchema = v.optional(v.strictObject({ after: v.optional(nameSchema) }));

export type SchemaOf<Name extends CallName> = v.GenericSchema<InputOf<CallTypes[Name]>>;

/** The schema of each call, under each version that has changed it. */
const SCHEMAS: { readonly [Name in CallName]: Readonly<Partial<Record<JobsVersion, SchemaOf<Name>>>> } = {
  add: { 1: checkedJob(v.strictObject({ queue, ...jobFields })), 2: addSchema2, 6: addSchema6, 7: addSchema7 },
  addMany: { 2: addManySchema2, 6: addManySchema6, 7: addManySchema7 },
  send: { 2: v.strictObject({ queue, id, ...stepValue }), 7: v.strictObject({ queue, id, ...stepValue, parts }) },
  retry: { 1: jobRefSchema, 4: v.strictObject({ queue, id, failedSteps: v.optional(v.boolean()) }) },
  cancel: { 1: jobRefSchema, 4: v.strictObject({ queue, id, undo: v.optional(v.boolean()) }) },
  remove: { 1: jobRefSchema },
  reschedule: {
    4: v.pipe(
      v.strictObject({ queue, id, at: v.optional(date), delayMs: v.optional(delay) }),
      v.check(({ at, delayMs }) => (at === undefined) !== (delayMs === undefined), "give either at or delayMs"),
    ),
  },

  retryAll: { 2: bulkSchema(BULK_STATES.retryAll) },
  cancelAll: { 2: bulkSchema(BULK_STATES.cancelAll) },
  prune: { 1: v.strictObject({ queue, state: v.picklist(BULK_STATES.prune) }) },
  retryMatching: matchingSchemas(BULK_STATES.retryAll),
  cancelMatching: matchingSchemas(BULK_STATES.cancelAll),
  pruneBatch: { 7: v.strictObject({ queue, state: v.picklist(BULK_STATES.prune), after: cursor }) },

  configure: {
    2: v.strictObject(configureFields2),
    6: checkedBackoff(v.strictObject(configureFields6)),
    7: configureSchema7,
  },
  pause: { 2: nameSchema },
  resume: { 2: nameSchema },
  pauseGroup: { 6: groupRefSchema6 },
  resumeGroup: { 6: groupRefSchema6 },

  schedule: {
    1: checkedSchedule(v.strictObject(scheduleFields)),
    2: checkedSchedule(v.strictObject(scheduleFields2)),
    6: checkedSchedule(checkedBackoff(v.strictObject(scheduleFields6))),
    7: checkedSchedule(
      checkedBackoff(v.strictObject({ ...scheduleFields6, ...runOptions7, ifFingerprint: v.optional(text(64)) })),
    ),
  },
  runSchedule: { 2: scheduleRefSchema },
  unschedule: { 1: scheduleRefSchema },

  work: {
    1: v.strictObject(workFields),
    2: workSchema2,
    3: workSchema3,
    4: withShortcut(workSchema4, isPlainWork),
    5: withShortcut(workSchema5, isPlainWork),
    7: withShortcut(workSchema7, (input) => isPlainWork(input, 5)),
    8: withShortcut(workSchema8, (input) => isPlainWork(input, 6)),
  },
  journal: {
    3: journalSchema(v.strictObject(journalFields3)),
    4: journalSchema(v.strictObject(journalFields4)),
    5: journalSchema(v.strictObject({ ...journalFields4, records: recordsOf(record5) })),
    6: journalSchema(v.strictObject({ ...journalFields4, records: recordsOf(record6) })),
    7: journalSchema(v.strictObject({ ...journalFields4, records: recordsOf(record7) })),
  },
  stream: { 7: checkedBatch(v.strictObject(streamFields7)), 8: checkedBatch(v.strictObject(streamFields8)) },
  step: { 2: v.strictObject({ queue, id, token: v.bigint(), ...stepValue }) },
  fire: { 1: v.strictObject({ name: nameSchema, queue, revision: counter, slots: batch(date) }) },
  follow: { 1: withShortcut(v.strictObject({ queue, ids: batch(id), maxBytes }), isPlainFollow) },

  stage: {
    7: v.strictObject({
      queue,
      number: counter,
      bytes: valueBytes,
      use: v.picklist(["data", "step", "work"]),
      attempt: v.optional(v.strictObject({ id, token: v.bigint(), wasFresh: v.boolean() })),
    }),
  },
  stagePart: { 7: v.strictObject({ queue, number: counter, index: counter, part }) },
  unstage: { 7: v.strictObject({ queue, number: counter }) },
  releaseResult: { 7: v.strictObject({ queue, id }) },
  part: { 7: v.strictObject({ queue, id: counter, index: counter }) },

  get: { 1: jobRefSchema },
  list: {
    1: v.strictObject(listFields),
    2: v.strictObject(listFields2),
    6: v.strictObject({ ...listFields2, ...filterFields }),
    7: v.strictObject({
      ...listFields2,
      ...filterFields,
      ...searchFields,
    }),
  },
  counts: { 1: nameSchema },
  queue: { 2: nameSchema },
  queues: { 1: namePageSchema },
  workers: { 6: queuePageSchema6 },
  pausedGroups: { 6: queuePageSchema6 },
  schedules: { 1: namePageSchema },
  getSchedule: { 1: nameSchema },
  stepResult: { 4: stepRefSchema },
  readStep: { 7: v.strictObject({ queue, id, name: stepName, from: v.optional(counter) }) },
  watch: { 6: jobRefSchema },
  read: {
    7: v.strictObject({
      queue,
      id,
      after: v.optional(v.pipe(v.string(), v.regex(POSITION, "after must be the position of an event"))),
    }),
  },
};

/** The version must have the call. */
export function schemaOf<Name extends CallName>(name: Name, version: JobsVersion): SchemaOf<Name> {
  return Object.entries(SCHEMAS[name]).findLast(([since]) => Number(since) <= version)![1] as SchemaOf<Name>;
}
