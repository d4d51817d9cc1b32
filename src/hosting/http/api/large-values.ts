/**
 * Large values of jobs in requests and replies. A caller sends and gets them whole, and this node sends and fetches
 * their parts.
 * @module
 */

import type { CommandOptions } from "../../../kernel/client/contract.ts";
import { toJson } from "../../../kernel/client/http/json.ts";
import { type Call, encodeCall } from "../../../kernel/protocol/calls.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { measureEncoded } from "../../../kernel/protocol/machine-memory.ts";
import { withoutQueue } from "../../../services/assembly/use-texts.ts";
import type { GatewayCommand, Origin } from "../../../services/gateway/calls.ts";
import type { Send } from "../../../services/jobs/client/bulk.ts";
import { wholeBytesOf } from "../../../services/jobs/client/connection.ts";
import { askWhole, fetchLarge, Upload, uploading } from "../../../services/jobs/client/parts.ts";
import { captureAny, isLarge } from "../../../services/jobs/client/values.ts";
import type { JobRef } from "../../../services/jobs/machine/calls.ts";
import { MAX_JSON_BYTES } from "../../../services/jobs/machine/limits.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import type { Parts } from "../../../services/jobs/machine/part-calls.ts";
import { HttpError, invalidInput } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { countedStream } from "./counted-stream.ts";
import { bytesOf, inputOf } from "./request.ts";
import { BODY_COPIES } from "./request-memory.ts";

/** A large value is on the heap as text and as parsed. Its other copies lie outside. */
const HEAP_COPIES = 2;
const OBJECT_BYTES = 56;
const SLOT_BYTES = 16;
/** No value's encoding is longer than this many times its JSON. */
const MAX_EXPANSION = 3;
export const PIECE_BYTES: number = 256 * 1024;
/** No schema accepts this. */
const NO_PARTS = { id: -1, bytes: 0 };

/** A field of a command's input that may have a large value. */
export interface Slot {
  readonly queue: string;
  readonly owner: Record<string, unknown>;
  readonly field: "data" | "value";
}

/** The input of a request that may add jobs or send a message, and whether it is long enough for a large value. */
export async function jobsInputOf(caller: ApiCaller): Promise<[input: unknown, mayBeLarge: boolean]> {
  const { maxBodyBytes } = caller.node.options;
  const usualBytes = 2 * maxBodyBytes;
  let size = 0;
  const reserve = (bytes: number): void =>
    (size += bytes) <= usualBytes ? caller.reserve(BODY_COPIES * bytes) : reserveLarge(caller, HEAP_COPIES * bytes);
  const mayWrite = caller.mayWriteSome(viewstampJobs.name);
  const body = await caller.storedBody(mayWrite ? () => bytesOf(caller.request, MAX_JSON_BYTES, reserve) : undefined);
  if (body.length > usualBytes) reserveLarge(caller, HEAP_COPIES * structureBytesOf(body));
  return [inputOf(body), MAX_EXPANSION * body.length > wholeBytesOf({ batchBytes: maxBodyBytes >> 1 })];
}

/** `Overloaded` would invite retries of a request that can never fit. */
export function reserveLarge(caller: ApiCaller, bytes: number): void {
  if (bytes <= caller.reservableBytes) return caller.reserve(bytes);
  const text = "the value needs more than an eighth of this node's heap: raise its heap limit, or use connectJobs";
  throw new HttpError("TooLarge", text);
}

/** What the objects and slots of this JSON take once it is parsed. That can be twenty times its length. */
export function structureBytesOf(json: Uint8Array): number {
  const [quote, backslash, comma, colon, brace, bracket] = new TextEncoder().encode('"\\,:{[');
  let bytes = 0;
  for (let at = 0, isInString = false; at < json.length; at++) {
    const byte = json[at];
    if (byte === quote) isInString = !isInString;
    else if (isInString) at += Number(byte === backslash);
    else if (byte === comma || byte === colon) bytes += SLOT_BYTES;
    else if (byte === brace || byte === bracket) bytes += OBJECT_BYTES;
  }
  return bytes;
}

/** Of `add`, `addMany`, `send` or a commit. No schema has checked the input yet. */
export function slotsOf({ name, input }: Pick<Call, "name" | "input">): Slot[] {
  const { queue, jobs } = Object(input);
  const owners: Slot["owner"][] = (Array.isArray(jobs) ? jobs : [input]).map(Object);
  return owners.map((owner) => ({ queue: queue ?? owner["queue"], owner, field: name === "send" ? "value" : "data" }));
}

/** Takes the large values out of their slots. Returns what stages them, and puts their `parts` there. */
export function takeLargeValues(slots: readonly Slot[], maxBodyBytes: number): TakenValues | undefined {
  const wholeBytes = wholeBytesOf({ batchBytes: maxBodyBytes >> 1 });
  const taken = slots.flatMap((slot) => {
    const what = slot.field === "data" ? "the data of a job" : "the message";
    const { value } = captureAny(slot.owner[slot.field], what, wholeBytes);
    return isLarge(value) ? { ...slot, value } : [];
  });
  if (taken.length === 0) return undefined;
  for (const { owner, field } of taken) owner[field] = undefined;
  return {
    encodings: taken.map(({ value }) => value.encoded),
    owners: taken.map(({ owner }) => owner),
    async stage(upload) {
      for (const { queue, owner, value } of taken)
        owner["parts"] = (await upload.stage<{ value: unknown; parts?: Parts }>(queue, { value }, "value")).parts;
    },
  };
}

interface TakenValues {
  readonly encodings: readonly Uint8Array[];
  readonly owners: readonly Slot["owner"][];
  stage(upload: Upload): Promise<void>;
}

/**
 * Runs a command with the large values of its input, or gives `undefined` if it has none. `meaning` is what identifies
 * the request besides the command.
 */
export function sendLarge(
  caller: ApiCaller,
  call: Call,
  commandOf: (origin: Origin, body: Uint8Array) => GatewayCommand = (origin, body) => ({
    type: "call",
    ...origin,
    body,
  }),
  meaning: unknown = undefined,
): Promise<unknown> | undefined {
  let values: TakenValues | undefined;
  try {
    values = takeLargeValues(slotsOf(call), caller.node.options.maxBodyBytes);
  } catch (error) {
    throw error instanceof ViewstampError && "bytes" in error.data ? new HttpError("TooLarge", error.message) : error;
  }
  return values && stageAndSend(caller, call, values, commandOf, meaning);
}

async function stageAndSend(
  caller: ApiCaller,
  call: Call,
  values: TakenValues,
  commandOf: (origin: Origin, body: Uint8Array) => GatewayCommand,
  meaning: unknown,
): Promise<unknown> {
  const body = caller.authorize("command", call);
  // The node stages with its own rights, so the queues must be those that the check above has seen.
  const { invalid, needs } = caller.node.access("command", body);
  if (invalid !== undefined || needs.length === 0)
    throw invalidInput(invalid?.text ?? "the commit is not valid: check its jobs, checks and writes");
  // A retry stages the values again, so their ids cannot identify the request.
  const origin = await caller.origin([meaning, body, values.encodings.map(caller.upstream.sha256)]);
  const send = (options?: CommandOptions): Promise<unknown> => {
    if (caller.request.isAborted) throw cancelledError();
    return caller.send(call, commandOf(origin, caller.authorize("command", call)), options);
  };
  return uploading(new Upload(caller.core, call.name === "send" ? "work" : "data", {}), async (upload) => {
    try {
      await values.stage(upload);
    } catch (error) {
      if (!hasCode(error, "QuotaExceeded")) throw error;
      // The node calls as an administrator, so the primary may have named a queue that this caller may not read.
      const refusal = new ViewstampError("QuotaExceeded", withoutQueue((error as Error).message));
      if (origin.key === undefined) throw refusal;
      // The first try may have taken the quota. An invalid command gets its stored answer, and stores none itself.
      for (const owner of values.owners) owner["parts"] = NO_PARTS;
      return caller
        .send(call, commandOf(origin, encodeCall(call.machine, call.name, call.input, call.version)))
        .catch((other) => Promise.reject(hasCode(other, "InvalidInput", "QuotaExceeded") ? refusal : other));
    }
    return send(upload.options);
  });
}

/** Fetches a large value, and counts it with its JSON as the request's memory. */
export async function fetchCounted(caller: ApiCaller, send: Send, queue: string, parts: Parts): Promise<unknown> {
  if (caller.request.isAborted) throw cancelledError();
  reserveLarge(caller, parts.bytes);
  const value = await fetchLarge(send, queue, parts);
  reserveLarge(caller, HEAP_COPIES * measureEncoded(value.encoded) - parts.bytes);
  return value.decode();
}

/** Asks again, and answers with the whole values. The reply stays counted until the caller has read it. */
export async function largeReply(caller: ApiCaller, call: Call): Promise<HttpReply> {
  // A batch defers a read without a body, which then comes again alone.
  if (caller.isInBatch) return { status: 200, headers: {}, body: null };
  const ref = call.input as JobRef;
  const send: Send = (name, input) => caller.ask({ ...call, name, input });
  const whole = await askWhole(send, call.name, ref, (parts) => fetchCounted(caller, send, ref.queue, parts));
  if (whole === undefined) return jsonReply(null, { "viewstamp-result": "undefined" });
  let rest = new TextEncoder().encode(JSON.stringify(toJson(whole)));
  const headers = { "content-type": "application/json", "content-length": `${rest.length}` };
  const next = (): Uint8Array => {
    const piece = rest.subarray(0, PIECE_BYTES);
    rest = rest.subarray(PIECE_BYTES);
    return piece;
  };
  const drop = (): void => void (rest = new Uint8Array());
  return { status: 200, headers, body: countedStream(caller, { next, isOver: () => rest.length === 0, drop }) };
}
