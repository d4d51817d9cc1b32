/**
 * A job as bytes: its sort fields, then the rest. Snapshots of version 3 hold these bytes and its account counts them,
 * so a change needs a new machine version.
 * @module
 */
import { Reader, Writer } from "../../../protocol/codec/bytes.ts";
import { readValue, writeValue } from "../../../protocol/codec/values.ts";
import { JOB_STATES } from "../limits.ts";
import { copyOf, type Encoded } from "../state/encoded.ts";
import { expiryOf, isRetained, type Job, keyOf, NO_EXTRAS, NO_FOLLOWERS, sizeOf } from "../state/rows.ts";
import { SortFields, writeNumber, writePosition, writeText } from "./sort-fields.ts";

/** The sort fields. `RANK` is the priority of a waiting job, or the order at which a finished one was dropped. */
export const ID = 0;
export const GROUP = 1;
export const RANK = 2;
export const KEY = 3;
export const DEBOUNCE = 4;

// The byte after the sort fields has these flags.
const HAS_KEY = 1;
/** The date in the head is the job's expiry. */
const HAS_OWN_DATE = 2;
const HAS_RARE_FIELDS = 4;
const LACKS_ATTEMPTS = 8;
const LACKS_BACKOFF = 16;

const MAX_PACKED_SIZE = 16 * 1024;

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
  const { slot, error, followers, extras, attempts, backoffMs } = job;
  const hasOwnDate = isRetained(job);
  const hasRareFields = slot !== undefined || error !== undefined || followers.length > 0 || extras !== NO_EXTRAS;
  writeHead(job);
  writer.u8(
    (job.key === undefined ? 0 : HAS_KEY) +
      (hasOwnDate ? HAS_OWN_DATE : 0) +
      (hasRareFields ? HAS_RARE_FIELDS : 0) +
      (attempts === undefined ? LACKS_ATTEMPTS : 0) +
      (backoffMs === undefined ? LACKS_BACKOFF : 0),
  );
  if (hasRareFields) writeValue(writer, [slot, error, followers, extras === NO_EXTRAS ? undefined : extras]);
  if (hasOwnDate) writeCount(job.at);
  writeValue(writer, job.queue);
  writeEncoded(job.data);
  writeCount(job.attempt);
  if (attempts !== undefined) writeCount(attempts);
  if (backoffMs !== undefined) writeCount(backoffMs);
  writeCount(job.addedAt);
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
  return {
    at: flags & HAS_OWN_DATE ? readCount(reader) : fields.date,
    order: fields.order,
    queue: readValue(reader) as string,
    id: fields.text(ID),
    state: JOB_STATES[bytes[bytes.length - 1]!]!,
    data: readEncoded(reader, hold),
    key: flags & HAS_KEY ? fields.text(KEY) : undefined,
    attempt: readCount(reader),
    attempts: flags & LACKS_ATTEMPTS ? undefined : readCount(reader),
    backoffMs: flags & LACKS_BACKOFF ? undefined : readCount(reader),
    addedAt: readCount(reader),
    slot: rare?.[0],
    holder: undefined,
    result: readEncoded(reader, hold),
    error: rare?.[1],
    followers: rare === undefined || rare[2].length === 0 ? NO_FOLLOWERS : rare[2],
    extras: rare?.[3] ?? NO_EXTRAS,
  };
}

type RareFields = readonly [Job["slot"], Job["error"], Job["followers"], Job["extras"] | undefined];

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

/** Any number fits, but a small natural one takes the least. */
function writeCount(value: number): void {
  const isNatural = Number.isSafeInteger(value) && value < 2 ** 52 && 1 / value > 0;
  writer.varuint(isNatural ? value + 1 : 0);
  if (!isNatural) writer.f64(value);
}

function readCount(reader: Reader): number {
  const value = reader.varuint();
  return value === 0 ? reader.f64() : value - 1;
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
