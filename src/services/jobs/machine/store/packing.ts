/**
 * A job as bytes: its sort fields, then the rest. Snapshots hold these bytes and the account counts them, so a change
 * needs a new machine version. A prepaid job has a shorter form of its rare fields.
 * @module
 */
import { Reader, Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import { readValue, writeValue } from "../../../../kernel/protocol/codec/values.ts";
import type { JobState } from "../calls.ts";
import { JOB_STATES, RETAINED_MS } from "../limits.ts";
import { copyOf, type Encoded } from "../state/encoded.ts";
import { expiryOf, isFinished, isRetained, type Job, keyOf, NO_EXTRAS, NO_FOLLOWERS, sizeOf } from "../state/rows.ts";
import { COUNT, ERROR, EXTRAS } from "./extras.ts";
import { SortFields, writeNumber, writePosition, writeText } from "./sort-fields.ts";

/** The sort fields. `RANK` is the priority of a waiting job, or the order at which a finished one was dropped. */
export const ID = 0;
export const GROUP = 1;
export const RANK = 2;
export const KEY = 3;
export const DEBOUNCE = 4;

// The byte after the sort fields has these flags.
const HAS_KEY = 1;
/** The date in the head is the job's expiry, and its own does not follow from that. */
const HAS_OWN_DATE = 2;
const HAS_RARE_FIELDS = 4;
const LACKS_ATTEMPTS = 8;
const LACKS_BACKOFF = 16;
const IS_PREPAID = 32;
/** Only a prepaid job has these two. Its rare fields are only its slot and followers. */
const HAS_ERROR = 64;
const HAS_EXTRAS = 128;

export const MAX_PACKED_SIZE: number = 16 * 1024;

const writer: Writer = /* @__PURE__ */ new Writer();
const fields: SortFields = /* @__PURE__ */ new SortFields();

/** A held job changes often, and a large one is dear to copy and gains little. They stay objects. */
export function isPackable(job: Job): boolean {
  return job.holder === undefined && sizeOf(job) <= MAX_PACKED_SIZE;
}

/** The result is valid until the next job is packed. */
export function packHead(job: Job): Uint8Array {
  writeHead(job);
  return writer.peek();
}

/** The result is valid until the next job is packed. */
export function pack(job: Job): Uint8Array {
  const { state, attempts, backoffMs, extras, prepaid } = job;
  const hasOwnDate = isRetained(job) && (prepaid === undefined || dateOf(expiryOf(job), state, extras) !== job.at);
  writeHead(job);
  writer.u8(
    (job.key === undefined ? 0 : HAS_KEY) +
      (hasOwnDate ? HAS_OWN_DATE : 0) +
      rareFlagsOf(job) +
      (attempts === undefined ? LACKS_ATTEMPTS : 0) +
      (backoffMs === undefined ? LACKS_BACKOFF : 0),
  );
  writeRareFields(job);
  if (hasOwnDate) COUNT.write(writer, job.at);
  writeValue(writer, job.queue);
  writeEncoded(job.data);
  COUNT.write(writer, job.attempt);
  if (attempts !== undefined) COUNT.write(writer, attempts);
  if (backoffMs !== undefined) COUNT.write(writer, backoffMs);
  COUNT.write(writer, job.addedAt);
  writeEncoded(job.result);
  // The last byte can change in place, so a backlog that comes due during a snapshot is not held twice.
  writer.u8(JOB_STATES.indexOf(job.state));
  return writer.peek();
}

/**
 * `hold` turns a view of the data or result into what the job keeps. The literal is in the order of that in `insert`,
 * so that all rows have the same shape in the engine.
 */
export function unpack(bytes: Uint8Array, hold: (view: Uint8Array) => Encoded = copyOf): Job {
  const reader = new Reader(bytes, fields.at(bytes, 0).endOf(DEBOUNCE));
  const flags = reader.u8();
  const rare = flags & HAS_RARE_FIELDS ? (readValue(reader) as RareFields) : undefined;
  const prepaid = flags & IS_PREPAID ? COUNT.read(reader) : undefined;
  const error = flags & HAS_ERROR ? ERROR.read(reader) : rare?.[1];
  const extras = flags & HAS_EXTRAS ? EXTRAS.read(reader) : (rare?.[3] ?? NO_EXTRAS);
  const state = JOB_STATES[bytes[bytes.length - 1]!]!;
  return {
    at: flags & HAS_OWN_DATE ? COUNT.read(reader) : dateOf(fields.date, state, extras),
    order: fields.order,
    queue: readValue(reader) as string,
    id: fields.text(ID),
    state,
    data: readEncoded(reader, hold),
    key: flags & HAS_KEY ? fields.text(KEY) : undefined,
    attempt: COUNT.read(reader),
    attempts: flags & LACKS_ATTEMPTS ? undefined : COUNT.read(reader),
    backoffMs: flags & LACKS_BACKOFF ? undefined : COUNT.read(reader),
    addedAt: COUNT.read(reader),
    slot: rare?.[0],
    holder: undefined,
    result: readEncoded(reader, hold),
    error,
    followers: rare === undefined || rare[2].length === 0 ? NO_FOLLOWERS : rare[2],
    extras,
    prepaid,
  };
}

type RareFields = readonly [Job["slot"], Job["error"], Job["followers"], Job["extras"] | undefined];

function rareFlagsOf({ slot, error, followers, extras, prepaid }: Job): number {
  const flags = (error === undefined ? 0 : HAS_ERROR) + (extras === NO_EXTRAS ? 0 : HAS_EXTRAS);
  const isRare = slot !== undefined || followers.length > 0 || (prepaid === undefined && flags > 0);
  return (isRare ? HAS_RARE_FIELDS : 0) + (prepaid === undefined ? 0 : IS_PREPAID + flags);
}

function writeRareFields(job: Job): void {
  const { slot, error, followers, extras, prepaid } = job;
  const flags = rareFlagsOf(job);
  if (prepaid === undefined) {
    if (flags !== 0) writeValue(writer, [slot, error, followers, extras === NO_EXTRAS ? undefined : extras]);
    return;
  }
  if (flags & HAS_RARE_FIELDS) writeValue(writer, [slot, undefined, followers]);
  COUNT.write(writer, prepaid);
  if (error !== undefined) ERROR.write(writer, error);
  if (extras !== NO_EXTRAS) EXTRAS.write(writer, extras);
}

/** A packed job's `at`, from the date in its head. */
function dateOf(date: number, state: JobState, { retainedMs }: Job["extras"]): number {
  return isFinished(state) ? date - (retainedMs ?? RETAINED_MS[state]) : date;
}

function writeHead(job: Job): void {
  const { group = "", priority, droppedAt, debounceId = "" } = job.extras;
  const isKept = isRetained(job);
  writer.reset();
  writePosition(writer, isKept ? expiryOf(job) : job.at, job.order);
  writeText(writer, job.id);
  writeText(writer, isKept ? "" : group);
  writeNumber(writer, isKept ? droppedAt : priority);
  writeText(writer, keyOf(job) ?? "");
  writeText(writer, debounceId);
}

/** No value has an empty encoding, so the length 0 stands for `undefined`. */
function writeEncoded(value: Encoded = ""): void {
  if (typeof value !== "string") return writer.block(value);
  writer.varuint(value.length);
  writer.latin1(value);
}

function readEncoded(reader: Reader, hold: (view: Uint8Array) => Encoded): Encoded | undefined {
  const view = reader.block();
  return view.length === 0 ? undefined : hold(view);
}
