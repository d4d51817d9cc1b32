/**
 * The routes under `/v1/kv`.
 * @module
 */
import { quoted } from "../../auth/rights.ts";
import { toJson } from "../../client/http/json.ts";
import type { KvCompared } from "../../kv/calls.ts";
import { MAX_PAGE_ENTRIES } from "../../kv/pages.ts";
import { type KvValue, type KvVersioned, MAX_KEY_LENGTH, MAX_TTL_MS, MAX_VALUE_BYTES } from "../../kv/values.ts";
import type { Call } from "../../protocol/calls.ts";
import { HttpError, invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { nameOf, type Parameters, parametersOf, textOf, wholeNumber } from "./request.ts";

const BYTES = "application/octet-stream";

export async function getKey(caller: ApiCaller, rest: string): Promise<Response> {
  const key = keyOf(rest, parametersOf(caller.request, ["key"]));
  const found = (await caller.ask(kvCall("get", key))) as KvVersioned | undefined;
  if (found === undefined) throw new HttpError("NotFound", `there is no key ${quoted(key)}`);
  const { value, version } = found;
  const headers = { ...etag(version), "Content-Type": typeof value === "string" ? "text/plain; charset=utf-8" : BYTES };
  return new Response(value as string | Uint8Array<ArrayBuffer>, { headers });
}

export async function listKeys(caller: ApiCaller): Promise<Response> {
  const { prefix, after, limit } = parametersOf(caller.request, ["prefix", "after", "limit"]);
  const input = { prefix, after, limit: wholeNumber("limit", limit, 1, MAX_PAGE_ENTRIES) };
  return Response.json(toJson(await caller.ask(kvCall("list", input))));
}

export async function putKey(caller: ApiCaller, rest: string): Promise<Response> {
  const parameters = parametersOf(caller.request, ["key", "ttlMs", "fence"]);
  const key = keyOf(rest, parameters);
  const ttlMs = wholeNumber("ttlMs", parameters["ttlMs"], 1, MAX_TTL_MS);
  const fence = fenceOf(parameters["fence"]);
  const version = expectedVersion(caller.request);
  const value = await valueIn(caller);
  let call: Call;
  if (ttlMs === undefined && fence === undefined)
    call = version === undefined ? kvCall("put", { key, value }) : kvCall("compareAndSet", { key, version, value });
  else if (version === undefined) call = kvCall("put", { key, value, ttlMs, fence }, 2);
  else call = kvCall("transact", { checks: [{ key, version }], writes: [{ key, value, ttlMs, fence }] }, 2);
  const result = (await caller.execute(call, true)) as KvCompared;
  if (version !== undefined && !result.done) throw otherVersion(key, version);
  return Response.json({ version: result.version }, { headers: etag(result.version) });
}

export async function deleteKey(caller: ApiCaller, rest: string): Promise<Response> {
  const key = keyOf(rest, parametersOf(caller.request, ["key"]));
  const version = expectedVersion(caller.request);
  if (version === undefined) return Response.json({ deleted: await caller.execute(kvCall("delete", key), true) });
  const { done } = (await caller.execute(kvCall("compareAndSet", { key, version }), true)) as KvCompared;
  if (!done) throw otherVersion(key, version);
  return Response.json({ deleted: version !== 0 });
}

export function kvCall(name: string, input: unknown, version: number = 1): Call {
  return { machine: "kv", name, input, version };
}

export function checkKeyLength(what: string, key: string): string {
  if (key.length <= MAX_KEY_LENGTH) return key;
  throw invalidInput(`the ${what} has ${key.length} characters, and the limit is ${MAX_KEY_LENGTH}`);
}

function keyOf(rest: string, parameters: Parameters): string {
  return checkKeyLength("key", nameOf(rest, parameters, "key"));
}

async function valueIn(caller: ApiCaller): Promise<KvValue> {
  const bytes = await caller.body();
  const isBytes = caller.request.headers.get("Content-Type")?.split(";")[0]?.trim().toLowerCase() === BYTES;
  const value = isBytes ? bytes : textOf(bytes, `send bytes with Content-Type: ${BYTES}`);
  const [most, unit] = isBytes ? [MAX_VALUE_BYTES, "bytes"] : [MAX_VALUE_BYTES / 2, "characters"];
  if (value.length <= most) return value;
  throw new HttpError("TooLarge", `the value has ${value.length} ${unit}, and the limit is ${most}`);
}

function fenceOf(text: string | undefined): bigint | undefined {
  if (text === undefined) return undefined;
  if (/^\d{1,19}$/.test(text)) return BigInt(text);
  throw invalidInput(`fence must be a fencing token in decimal digits, not ${quoted(text)}`);
}

/** A condition that is not understood is refused, because ignoring it would turn the write into an unconditional one. */
function expectedVersion({ headers }: Request): number | undefined {
  const match = headers.get("If-Match");
  const noneMatch = headers.get("If-None-Match");
  if (noneMatch !== null) {
    if (noneMatch === "*" && match === null) return 0;
    throw invalidInput("If-None-Match must be *, and cannot be combined with If-Match");
  }
  // A proxy that compresses a response marks its ETag as weak.
  const version = match?.replace(/^(?:W\/)?"(.*)"$/, "$1");
  return wholeNumber("the version in If-Match", version, 0, Number.MAX_SAFE_INTEGER);
}

function otherVersion(key: string, version: number): Error {
  const text = version === 0 ? "exists already" : `does not have version ${version}: read it again`;
  return new HttpError("PreconditionFailed", `the key ${quoted(key)} ${text}`);
}

function etag(version: number): Record<string, string> {
  return { ETag: `"${version}"` };
}
