/**
 * The route `/v1/batch`: several calls in one request, each with its own rights, idempotency key and reply
 * (docs/reference/http-api.md#routes).
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";
import { type BatchedCall, MAX_BATCH_BYTES, MAX_BATCH_CALLS } from "../../../kernel/client/http/batches.ts";
import type { HttpReply, HttpRequest } from "../../../kernel/protocol/http.ts";
import { errorReply, invalidInput } from "../errors.ts";
import { BatchReply } from "./batch-reply.ts";
import type { ApiCaller } from "./caller.ts";
import { callMachine } from "./calls.ts";
import { commit } from "./commit.ts";
import { jsonMistake } from "./json-mistake.ts";
import { bytesOf, parametersOf, textOf } from "./request.ts";
import { BODY_COPIES, REQUEST_BYTES } from "./request-memory.ts";

const CALL_HEADERS = ["idempotency-key", "idempotency-ttl-ms", "idempotency-ack"];
/** Only routes that neither wait nor stream without end. */
const BATCHABLE = /^(?:commit|machines\/([^/?]+\/[^/?]+))(?:\?|$)/;
/** What a header can carry. A key with a line break could name a later step of another request. */
const HEADER_VALUE = /^[\t -~\x80-\xff]*$/;
/** The batch is held as bytes and as parsed calls. Each call counts its own body again. */
const BATCH_COPIES = 2;

const UTF_8 = new TextEncoder();

export async function runBatch(caller: ApiCaller): Promise<HttpReply> {
  parametersOf(caller.request, []);
  const bytes = await bytesOf(caller.request, MAX_BATCH_BYTES, (size) => caller.reserve(BATCH_COPIES * size));
  const calls = callsIn(textOf(bytes, "send JSON in UTF-8"));
  const reply = new BatchReply(caller, calls.length);
  const release = caller.hold();
  const running = calls.map(async (call, index) => {
    const body = UTF_8.encode(call.body);
    const own = caller.part(new CallRequest(call, body, caller.request), body);
    reply.add(index, await replyTo(own, call.path, body.length), own.hasSentCommand);
  });
  void Promise.all(running).then(release);
  return await reply.begin();
}

async function replyTo(caller: ApiCaller, path: string, bodyBytes: number): Promise<HttpReply> {
  const release = caller.hold();
  try {
    const [route, rest] = BATCHABLE.exec(path) ?? [];
    if (route === undefined)
      throw invalidInput(`a batch takes the paths machines/MACHINE/CALL and commit, not ${quoted(path)}`);
    // At once, because otherwise the calls of one batch could leave no memory for each other's bodies.
    caller.reserve(REQUEST_BYTES + BODY_COPIES * bodyBytes);
    const reply = await (rest === undefined ? commit(caller) : callMachine(caller, rest));
    if (caller.hasStoredAnswer) reply.headers["viewstamp-answer"] = "stored";
    return reply;
  } catch (error) {
    return errorReply(error);
  } finally {
    release();
  }
}

/** A batch of the wrong shape is refused whole, before any of its calls runs. */
function callsIn(text: string): BatchedCall[] {
  let body: unknown;
  try {
    body = JSON.parse(text.replace(/^\uFEFF/, ""));
  } catch {
    throw invalidInput(`the body is not JSON: ${jsonMistake(text)}`);
  }
  const calls = hasOnly(body, ["calls"]) ? body["calls"] : undefined;
  if (!Array.isArray(calls) || calls.length === 0 || calls.length > MAX_BATCH_CALLS)
    throw invalidInput(`the body must be a JSON object with calls, an array of 1 to ${MAX_BATCH_CALLS} items`);
  const wrong = calls.findIndex((call) => !isCall(call));
  if (wrong < 0) return calls;
  throw invalidInput(
    `calls.${wrong} must have a path, and may have a body and the headers ${CALL_HEADERS.join(", ")}, each as well-formed text`,
  );
}

function isCall(call: unknown): boolean {
  if (!hasOnly(call, ["path", "headers", "body"])) return false;
  const { path, headers = {}, body = "" } = call;
  if (typeof path !== "string" || typeof body !== "string" || !hasOnly(headers, CALL_HEADERS)) return false;
  // Half of a surrogate pair has no UTF-8.
  if (/\p{Cs}/u.test(body)) return false;
  return Object.values(headers).every((value) => typeof value === "string" && HEADER_VALUE.test(value));
}

function hasOnly(value: unknown, fields: readonly string[]): value is Record<string, unknown> {
  const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
  return isObject && Object.keys(value).every((field) => fields.includes(field));
}

/** One call of a batch, as the request that it would be alone. */
class CallRequest implements HttpRequest {
  readonly method: string = "POST";
  readonly url: string;
  readonly headers: HttpRequest["headers"];
  /** The batch has counted them. */
  readonly headerBytes: number = 0;
  readonly #batch: HttpRequest;
  #unread: Uint8Array<ArrayBuffer> | undefined;

  constructor({ path, headers = {} }: BatchedCall, body: Uint8Array<ArrayBuffer>, batch: HttpRequest) {
    const get = (name: string): string | null => headers[name.toLowerCase()] ?? null;
    this.url = `http://batch/v1/${path}`;
    this.headers = { get, has: (name) => get(name) !== null, keys: () => Object.keys(headers) };
    this.#batch = batch;
    this.#unread = body;
  }

  get isAborted(): boolean {
    return this.#batch.isAborted;
  }

  get signal(): AbortSignal {
    return this.#batch.signal;
  }

  async read(): Promise<Uint8Array | undefined> {
    const chunk = this.#unread;
    this.#unread = undefined;
    return chunk;
  }

  toWeb(): Request {
    return new Request(this.url, { method: this.method, body: this.#unread ?? null });
  }
}
