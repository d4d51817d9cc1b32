/**
 * The routes under `/v1/kv`.
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";
import { checkInput } from "../../../kernel/machine/checks/input.ts";
import type { CallKind } from "../../../kernel/machine/definitions/access.ts";
import type { Call } from "../../../kernel/protocol/calls.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import type { KvCompared, KvDeleted } from "../../../services/kv/calls.ts";
import { sendNeverEarly } from "../../../services/kv/client/never-early.ts";
import { sentWrite } from "../../../services/kv/client/sent.ts";
import { deleteAll } from "../../../services/kv/client/whole.ts";
import { MAX_PAGE_ENTRIES } from "../../../services/kv/pages.ts";
import { KV_SIGNATURE, lowestVersion } from "../../../services/kv/signature.ts";
import {
  type KvValue,
  type KvVersioned,
  MAX_KEY_LENGTH,
  MAX_TTL_MS,
  MAX_VALUE_BYTES,
} from "../../../services/kv/values.ts";
import { HttpError, invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { checkLeaseId } from "./leases.ts";
import { listingReply } from "./listing.ts";
import { Preconditions } from "./preconditions.ts";
import { nameOf, type Parameters, parametersOf, textOf, wholeNumber } from "./request.ts";
import { TIMEOUT_MS } from "./upstream.ts";

const BYTES = "application/octet-stream";

export async function getKey(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const key = keyOf(rest, parametersOf(caller.request, ["key"]));
  const preconditions = new Preconditions(caller.request);
  const found = (await caller.ask(kvCall("get", key))) as KvVersioned | undefined;
  if (found === undefined) throw new HttpError("NotFound", `there is no key ${quoted(key)}`);
  const { value, version } = found;
  const failed = preconditions.failedAt(version);
  if (failed === "If-Match") throw preconditionFailed(key);
  if (failed === "If-None-Match") return { status: 304, headers: etag(version), body: null };
  const headers = { ...etag(version), "content-type": typeof value === "string" ? "text/plain; charset=utf-8" : BYTES };
  return { status: 200, headers, body: value };
}

export async function listKeys(caller: ApiCaller): Promise<HttpReply> {
  const { prefix, after, limit } = parametersOf(caller.request, ["prefix", "after", "limit"]);
  const input = { prefix, after, limit: wholeNumber("limit", limit, 1, MAX_PAGE_ENTRIES) };
  return await listingReply(caller, kvCall("list", input));
}

/** A call of the built-in `kv`, with the checks and the repetition that a client adds. */
export async function callKv(caller: ApiCaller, kind: CallKind, given: Call): Promise<unknown> {
  const { name } = given;
  if (kind === "query") return await caller.ask(given);
  // A call that is forbidden or too large says so first, as for any machine.
  caller.authorize(kind, given);
  checkInput(KV_SIGNATURE, kind, name, given.input);
  const call = { ...given, input: lowestVersion(name, given.input).input };
  if (name === "compareAndSet" || name === "transact")
    return await sendNeverEarly(call.input, (input) =>
      input === call.input ? caller.execute(call) : caller.executeWith(call, input),
    );
  if (name !== "deletePrefix" && name !== "forgetFences") return await caller.execute(call);
  return await deleteAll((step) => caller.execute(call, false, step) as Promise<KvDeleted>);
}

export async function putKey(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const parameters = parametersOf(caller.request, ["key", "ttlMs", "neverEarly", "keep", "fence", "lease"]);
  const key = keyOf(rest, parameters);
  const ttlMs = parameters["ttlMs"] === "null" ? null : wholeNumber("ttlMs", parameters["ttlMs"], 1, MAX_TTL_MS);
  const fence = fenceOf(parameters["fence"]);
  const { lease, keep, neverEarly } = parameters;
  if (lease !== undefined) checkLeaseId(lease);
  const preconditions = new Preconditions(caller.request);
  if (keep !== undefined && (keep !== "true" || ttlMs === null || preconditions.isEmpty))
    throw invalidInput("keep must be true, needs If-Match or If-None-Match, and excludes ttlMs=null");
  if (neverEarly !== undefined && (neverEarly !== "true" || typeof ttlMs !== "number"))
    throw invalidInput("neverEarly must be true, and needs a ttlMs");
  const value = await valueIn(caller);
  const fields = {
    ...(ttlMs !== undefined && { ttlMs }),
    ...(fence !== undefined && { fence }),
    ...(lease && { ephemeral: true }),
    ...(neverEarly && { neverEarly: true }),
    ...(keep && { keep: true }),
  };
  const isPlain = Object.keys(fields).length === 0;
  const write = sentWrite({ key, value, ...fields });
  const putIf = (version: number): Call =>
    isPlain
      ? kvCall("compareAndSet", { key, version, value })
      : kvCall("transact", { checks: [{ key, version }], writes: [write] }, 2);
  const { version } = preconditions.isEmpty
    ? await runner(caller, lease)(kvCall("put", write, isPlain ? 1 : 2))
    : await writeIf(caller, key, preconditions, putIf, lease);
  return jsonReply({ version }, etag(version));
}

export async function deleteKey(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const key = keyOf(rest, parametersOf(caller.request, ["key"]));
  const preconditions = new Preconditions(caller.request);
  if (preconditions.isEmpty) return jsonReply({ deleted: await caller.execute(kvCall("delete", key), true) });
  const deleteIf = (version: number): Call => kvCall("compareAndSet", { key, version });
  const { previous } = await writeIf(caller, key, preconditions, deleteIf);
  return jsonReply({ deleted: previous !== 0 });
}

/**
 * `kv` compares a key with one version. If the preconditions allow several, this reads the version and writes against
 * it, and starts again if another writer came between.
 */
async function writeIf(
  caller: ApiCaller,
  key: string,
  preconditions: Preconditions,
  callFor: (version: number) => Call,
  lease?: string,
): Promise<{ readonly previous: number; readonly version: number }> {
  const { environment } = caller.node;
  const { onlyVersion } = preconditions;
  const run = runner(caller, lease);
  // Deleting a key only if it is absent changes nothing and reports the version. Unlike a query's, this reply is stored
  // under the idempotency key, so a retry takes the same steps as the first attempt.
  const readVersion = kvCall("compareAndSet", { key, version: 0 });
  for (const deadline = environment.now() + TIMEOUT_MS; environment.now() < deadline;) {
    const previous = onlyVersion ?? (await run(readVersion)).version;
    if (preconditions.failedAt(previous) !== undefined) throw preconditionFailed(key);
    const { done, version } = await run(callFor(previous));
    if (done) return { previous, version };
    if (onlyVersion !== undefined) throw preconditionFailed(key, onlyVersion);
  }
  throw new ViewstampError("Timeout", `other writers kept changing the key ${quoted(key)}: try again`);
}

/** Runs the commands of one request, in the session of its lease if it has one. */
function runner(caller: ApiCaller, lease: string | undefined): (call: Call) => Promise<KvCompared> {
  let step = 0;
  return (call) =>
    (lease === undefined
      ? caller.execute(call, true, step++)
      : caller.executeUnder(lease, call, step++)) as Promise<KvCompared>;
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
  const bytes = await caller.storedBody();
  const isBytes = caller.request.headers.get("Content-Type")?.split(";")[0]?.trim().toLowerCase() === BYTES;
  const value = isBytes ? bytes : textOf(bytes, `send bytes with Content-Type: ${BYTES}`);
  const [max, unit] = isBytes ? [MAX_VALUE_BYTES, "bytes"] : [MAX_VALUE_BYTES / 2, "characters"];
  if (value.length <= max) return value;
  throw new HttpError("TooLarge", `the value has ${value.length} ${unit}, and the limit is ${max}`);
}

function fenceOf(text: string | undefined): bigint | undefined {
  if (text === undefined) return undefined;
  if (/^\d{1,19}$/.test(text)) return BigInt(text);
  throw invalidInput(`fence must be a fencing token in decimal digits, not ${quoted(text)}`);
}

function preconditionFailed(key: string, expected?: number): Error {
  const wanted = expected === undefined ? "satisfy If-Match or If-None-Match" : `have version ${expected}`;
  const text = expected === 0 ? "exists already" : `does not ${wanted}: read it again`;
  return new HttpError("PreconditionFailed", `the key ${quoted(key)} ${text}`);
}

function etag(version: number): Record<string, string> {
  return { etag: `"${version}"` };
}
