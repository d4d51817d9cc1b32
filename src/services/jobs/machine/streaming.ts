/**
 * How a worker writes a job's stream, and how it is read (docs/internals/jobs.md#streams).
 * @module
 */
import type { QueryContext } from "../../../kernel/machine/definitions/definition.ts";
import { decodeValue } from "../../../kernel/protocol/codec/values.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { JobRef } from "./calls.ts";
import type { ReadStepInput, StepValues } from "./control-calls.ts";
import { type Execution, wholeDateOf } from "./execution.ts";
import { Journal } from "./journal/journal.ts";
import { MAX_BATCH, MAX_REPLY_BYTES, MAX_UNSETTLED_BATCHES, RESERVED_RESULT_BYTES } from "./limits.ts";
import { failIfOutOfQuota } from "./quota/shortage.ts";
import { hasQuotaForOther, hasQuotaForUndoable } from "./quota/thresholds.ts";
import { refusal } from "./refusals.ts";
import { outcomeOfDeleted } from "./retention.ts";
import { checkParts } from "./staging.ts";
import { isDropped, isFinished, isStopping, isUndoing, type Job, withExtras } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { type Batch, type Mark, Stream } from "./store/streams.ts";
import { marksOf, type ReadInput, type StreamInput, type StreamPage } from "./stream-calls.ts";
import { runningJob } from "./workers/attempts.ts";

/** Upper bounds on what a page takes besides its batches, and a batch besides its values and texts. */
const PAGE_BYTES = 256;
const BATCH_BYTES = 96;

/** The name under which a stream's readers are told of its values, which watches of the job need not see. */
export function streamNameOf({ queue, id }: JobRef): JobRef {
  return { queue, id: `${id}\0stream` };
}

/** Returns how many of the stream's batches are unsettled. */
export function writeStream(execution: Execution, input: StreamInput, session: SessionId): number {
  const { tables, seqno, date } = execution;
  const job = runningJob(tables, session, input);
  const stream = new Stream(tables, job.extras.stream);
  if (input.size > 0) admit(execution, job, stream, input);
  if (input.sent === 0) stream.takeBack(input.step);
  if (input.size > 0) stream.append(input, [seqno, date]);
  tables.growJob({ ...job, extras: withExtras(job.extras, { stream: stream.ref }) }, streamNameOf(job));
  return stream.unsettledBatches;
}

function admit(execution: Execution, job: Job, stream: Stream, batch: StreamInput): void {
  const { tables } = execution;
  const { queue, id, extras } = job;
  if (isUndoing(job) && !isStopping(job)) throw refusal({ code: "Fenced", queue, id });
  if (batch.parts !== undefined) checkParts(tables, queue, batch.parts, batch.values);
  const journal = new Journal(tables, job);
  if (!journal.isFree(batch.step)) throw refusal({ code: "StepRecorded", name: batch.step });
  if (batch.sent > 0 && batch.sent !== stream.openCountOf(batch.step))
    throw refusal({ code: "StreamGap", name: batch.step });
  if (stream.unsettledBatches >= MAX_UNSETTLED_BATCHES || !journal.hasRoomFor(bytesOf(batch)))
    throw refusal({ code: "StreamFull", isQuota: false });
  if (extras.undos === undefined) {
    if (failIfOutOfQuota(execution, job)) throw refusal({ code: "JobOutOfRoom", queue, id });
    return;
  }
  // A step has one small result, but any number of small batches. The quota has admitted a large value already.
  const bytes = RESERVED_RESULT_BYTES + bytesOf(batch) - (batch.parts?.bytes ?? 0);
  if (!(extras.undos.started > 0 ? hasQuotaForUndoable : hasQuotaForOther)(tables, queue, bytes))
    throw refusal({ code: "StreamFull", isQuota: true });
}

/** Gives `undefined` if the reader has everything, and more may come. */
export function readStream(tables: Tables, input: ReadInput, ctx: QueryContext): StreamPage | undefined {
  const { queue, id, after } = input;
  const job = tables.job(queue, id);
  if (job === undefined && outcomeOfDeleted({ tables, date: wholeDateOf(ctx) }, input) === undefined)
    throw refusal({ code: "JobNotFound", queue, id });
  if (job === undefined || isDropped(job)) throw refusal({ code: "StreamDropped", queue, id });
  const stream = new Stream(tables, job.extras.stream);
  const [own, fallback] = after === undefined ? [0] : marksOf(after).map((mark) => stream.indexAfter(mark));
  const start = own ?? fallback ?? 0;
  const batches: (Batch & Mark)[] = [];
  let free = pageBytesIn(ctx);
  let index = start;
  for (; index < stream.length; index++) {
    const batch = stream.batch(index);
    if (batch.size === 0) continue;
    free -= bytesOf(batch);
    if ((free < 0 && batches.length > 0) || batches.length === MAX_BATCH) break;
    batches.push(batch);
  }
  const hasMore = index < stream.length;
  const end = !hasMore && isFinished(job.state) ? job.state : undefined;
  if (own !== undefined && batches.length === 0 && end === undefined) return undefined;
  return { from: stream.markBefore(start), batches, settled: stream.settled, hasMore, end };
}

/** A page of a recorded step's values. They are decoded, because the edge client could not do that. */
export function streamedValuesOf(tables: Tables, job: Job, step: ReadStepInput, ctx: QueryContext): StepValues[] {
  const page: StepValues[] = [];
  let free = pageBytesIn(ctx);
  for (const batch of new Stream(tables, job.extras.stream).batchesOf(step.name, step.from ?? 0)) {
    const { parts, buffers } = batch;
    if (parts !== undefined) return page.length > 0 ? page : [{ parts, buffers }];
    free -= bytesOf(batch);
    if (free < 0 && page.length > 0) break;
    page.push({ values: decodeValue(batch.values!) as unknown[], buffers });
  }
  return page;
}

function pageBytesIn({ maxReplyBytes = Infinity }: QueryContext): number {
  return Math.min(MAX_REPLY_BYTES, maxReplyBytes) - PAGE_BYTES;
}

/** A large value counts too, which bounds what a reader fetches for one page. */
function bytesOf({ step, values, parts, buffers = "" }: Batch): number {
  return BATCH_BYTES + 3 * step.length + buffers.length + (values?.length ?? parts?.bytes ?? 0);
}
