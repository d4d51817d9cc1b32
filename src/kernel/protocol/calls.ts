/**
 * Encodes and decodes the bodies of commands, queries, replies and notices. Only clients and machines do so. The
 * replication layer treats these bodies as opaque bytes.
 * @module
 */
import { badMessage, Reader } from "./codec/bytes.ts";
import {
  decodeShared,
  decodeValue,
  encodeShortLived,
  encodeValue,
  encodeWithHoles,
  MAX_HOLES,
  readFirstItems,
} from "./codec/values.ts";
import { ViewstampError } from "./errors.ts";

/** A command or a query. */
export interface Call {
  readonly machine: string;
  readonly name: string;
  readonly input: unknown;
  /** The version of the machine that the caller knows. */
  readonly version: number;
}

/** Why a call failed, other than by the machine's own refusal. */
export type CallFailure =
  "MachineFailed" | "UnknownCommand" | "InvalidInput" | "WrongMachine" | "CalendarNotReady" | "NotAllowed";

/** What a machine answers. */
export type CallReply =
  | { readonly type: "ok"; readonly value: unknown }
  /** The machine threw `MachineError(code, data)`. */
  | { readonly type: "refused"; readonly code: string; readonly data: unknown }
  | { readonly type: "failed"; readonly code: CallFailure; readonly text: string };

/** A notice, and which machine it comes from. */
export interface MachineNotice {
  readonly machine: string;
  readonly value: unknown;
}

// First element of an encoded reply.
const OK = 0;
const REFUSED = 1;
const FAILED = 2;

const failures: readonly CallFailure[] = ["MachineFailed", "UnknownCommand", "InvalidInput", "WrongMachine"];

/** `CalendarNotReady` is encoded as `WrongMachine` with this prefix. Stored results contain it, so it cannot change. */
const CALENDAR_PREFIX = "CalendarNotReady: ";

/**
 * Marks a `NotAllowed` error, because older clients reject unknown codes. A machine's reply carries the prefixed text
 * as the data of a refusal, and a node sends it as the text of `FORBIDDEN`.
 */
export const NOT_ALLOWED_PREFIX = "NotAllowed: ";

/**
 * The version is left out where it is 1.
 * @throws {ViewstampError} `InvalidInput` if the codec cannot carry the input
 */
export function encodeCall(machine: string, name: string, input: unknown, version: number = 1): Uint8Array {
  try {
    return encodeShortLived(version === 1 ? [machine, name, input] : [machine, name, input, version]);
  } catch (error) {
    throw error instanceof ViewstampError ? inputRefused(`${machine}.${name}`, error) : error;
  }
}

/** The codec's path is relative to the whole body, so it is rewritten to be relative to the caller's input. */
function inputRefused(what: string, { code, message, data }: ViewstampError): ViewstampError {
  const own = (text: string): string => text.replace("value[2]", "value");
  return new ViewstampError(code, `input of ${what}: ${own(message)}`, { data: { path: own(`${data["path"]}`) } });
}

/**
 * The caller must not modify `bytes` afterwards, because a machine may keep a view of them.
 * @throws {ViewstampError} `BadMessage`
 */
export function decodeCall(bytes: Uint8Array): Call {
  const list = listOf(decodeShared(bytes), "call");
  const machine = list[0];
  const name = list[1];
  const version = list[3] === undefined ? 1 : list[3];
  if (list.length < 3 || list.length > 4 || typeof machine !== "string" || typeof name !== "string")
    throw badMessage("no call");
  if (typeof version !== "number" || !Number.isSafeInteger(version) || version < 1) throw badMessage("no call");
  return { machine, name, input: list[2], version };
}

/** Caches the last result of `calleeOf`. It is called several times per command, and commands often repeat. */
let lastCallee: Pick<Call, "machine" | "name"> | undefined;
const lastHead: Uint8Array = /* @__PURE__ */ new Uint8Array(64);
let lastHeadBytes = 0;

/** The machine and name of a call, without decoding its input. `undefined` if the bytes do not begin like a call. */
export function calleeOf(bytes: Uint8Array): Pick<Call, "machine" | "name"> | undefined {
  let at = 0;
  while (at < lastHeadBytes && bytes[at] === lastHead[at]) at++;
  if (at === lastHeadBytes && lastCallee !== undefined) return lastCallee;
  try {
    const reader = new Reader(bytes);
    const [machine, name] = readFirstItems(reader, 2);
    if (typeof machine !== "string" || typeof name !== "string") return undefined;
    if (reader.offset > lastHead.length) return { machine, name };
    for (lastHeadBytes = 0; lastHeadBytes < reader.offset; lastHeadBytes++)
      lastHead[lastHeadBytes] = bytes[lastHeadBytes]!;
    return (lastCallee = { machine, name });
  } catch {
    return undefined;
  }
}

/** @throws {ViewstampError} `InvalidInput` if the codec cannot carry the value or data */
export function encodeReply(reply: CallReply, maxHoles: number = MAX_HOLES): Uint8Array {
  switch (reply.type) {
    case "ok":
      return encodeWithHoles([OK, reply.value], maxHoles, "long");
    case "refused":
      return encodeValue([REFUSED, reply.code, reply.data]);
    case "failed":
      if (reply.code === "CalendarNotReady")
        return encodeReply({ ...reply, code: "WrongMachine", text: CALENDAR_PREFIX + reply.text });
      if (reply.code === "NotAllowed") return encodeValue([REFUSED, reply.code, NOT_ALLOWED_PREFIX + reply.text]);
      return encodeValue([FAILED, failures.indexOf(reply.code), reply.text]);
  }
}

/**
 * `encodeReply` for the value of a query, which is sent and not retained.
 * @throws {ViewstampError} `InvalidInput` if the codec cannot carry the value
 */
export function encodeAnswer(value: unknown, maxHoles: number = MAX_HOLES): Uint8Array {
  return encodeWithHoles([OK, value], maxHoles, "short");
}

/** True if the encoded reply is `ok`. Byte 0 is the array's header, and byte 1 the kind of reply. */
export function isOkReply(bytes: Uint8Array): boolean {
  return bytes[1] === OK;
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeReply(bytes: Uint8Array): CallReply {
  const list = listOf(decodeValue(bytes), "reply");
  if (list[0] === OK && list.length === 2) return { type: "ok", value: list[1] };
  const [type, first, second] = list;
  if (type === REFUSED && list.length === 3 && typeof first === "string") {
    if (first === "NotAllowed" && typeof second === "string" && second.startsWith(NOT_ALLOWED_PREFIX))
      return { type: "failed", code: first, text: second.slice(NOT_ALLOWED_PREFIX.length) };
    return { type: "refused", code: first, data: second };
  }
  const isFailed = type === FAILED && list.length === 3 && typeof first === "number";
  const code = isFailed ? failures[first] : undefined;
  if (code === undefined || typeof second !== "string") throw badMessage("no reply of a machine");
  if (code === "WrongMachine" && second.startsWith(CALENDAR_PREFIX))
    return { type: "failed", code: "CalendarNotReady", text: second.slice(CALENDAR_PREFIX.length) };
  return { type: "failed", code, text: second };
}

/** @throws {ViewstampError} `InvalidInput` if the codec cannot carry the value */
export function encodeNotice(machine: string, value: unknown): Uint8Array {
  return encodeValue([machine, value]);
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeNotice(bytes: Uint8Array): MachineNotice {
  const list = listOf(decodeValue(bytes), "notice");
  const [machine, value] = list;
  if (list.length !== 2 || typeof machine !== "string") throw badMessage("no notice");
  return { machine, value };
}

function listOf(list: unknown, what: string): readonly unknown[] {
  if (!Array.isArray(list)) throw badMessage(`no ${what}`);
  return list;
}
