/**
 * The routes under `/v1/locks` and `/v1/leases` (docs/internals/messages.md#the-http-gateway).
 * @module
 */

import * as v from "valibot";
import { quoted } from "../../../kernel/auth/rights.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import { MAX_TIMEOUT_MS } from "../../../kernel/protocol/option-checks.ts";
import { acquireCall, GATEWAY_CALL, type LeaseReply, type LeaseRequest } from "../../../services/gateway/calls.ts";
import { stealGrants } from "../../../services/locks/client/steal.ts";
import { MAX_NAME_LENGTH, MAX_OWNER_LENGTH } from "../../../services/locks/machine/messages.ts";
import { HttpError, invalidInput } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { inputOf, nameOf, parametersOf } from "./request.ts";

export const DEFAULT_TTL_MS = 10_000;
const MAX_WAIT_MS = 86_400_000;
/** A request that does not wait still waits this long for the answer of a client that has the lock cached. */
const CACHE_ANSWER_MS = 2000;
const RETRY_MS = 100;
const ACQUIRE = { machine: "locks", name: "acquire" };

const wholeMs = v.pipe(v.number("must be a number"), v.safeInteger("must be a whole number of milliseconds"));
const OWNER = `must be a string of at most ${MAX_OWNER_LENGTH} characters`;
const WAIT = `must be from 0 to ${MAX_WAIT_MS}`;
const optionsSchema = v.strictObject(
  {
    ttlMs: v.optional(wholeMs),
    waitMs: v.optional(v.pipe(wholeMs, v.minValue(0, WAIT), v.maxValue(MAX_WAIT_MS, WAIT)), 0),
    mode: v.optional(v.picklist(["exclusive", "shared"], 'must be "exclusive" or "shared"'), "exclusive"),
    owner: v.optional(v.pipe(v.string(OWNER), v.maxLength(MAX_OWNER_LENGTH, OWNER)), ""),
    steal: v.optional(v.boolean("must be true or false"), false),
  },
  "is not valid: the body is a JSON object with ttlMs, waitMs, mode, owner or steal",
);

/** For the OpenAPI document. */
export const LOCK_OPTIONS: v.GenericSchema = optionsSchema;

const leaseSchema = v.strictObject(
  { ttlMs: v.optional(wholeMs) },
  "is not valid: the body is a JSON object with ttlMs",
);

export async function createLease(caller: ApiCaller): Promise<HttpReply> {
  parametersOf(caller.request, []);
  // The number of leases is limited, and locks need them too. So a caller that could not use a lease must not be able
  // to create one.
  caller.authorizeSomeWrite("kv");
  const ttlMs = ttlOf(caller, parsed(leaseSchema, inputOf(await caller.body())).ttlMs);
  const origin = await caller.origin(["create", ttlMs]);
  const reply = await caller.send(
    { machine: "leases", name: "create" },
    { type: "create", ...origin, ttlMs, ...newLease(caller) },
  );
  return leaseResponse(caller, reply as { readonly lease: string });
}

export async function acquireLock(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const name = lockNameOf(rest, parametersOf(caller.request, ["name"]));
  const { waitMs, mode, owner, steal, ...options } = parsed(optionsSchema, inputOf(await caller.body()));
  const ttlMs = ttlOf(caller, options.ttlMs);
  if (steal && mode !== "exclusive") throw invalidInput("only an exclusive request can steal");
  const how = steal ? "steal" : waitMs === 0 ? "ifAvailable" : "wait";
  caller.authorize("command", acquireCall({ name, mode, how, owner }));
  const request: LeaseRequest = {
    type: "acquire",
    ...(await caller.origin(["acquire", name, ttlMs, mode, owner, steal])),
    ...{ name, mode, how, owner, ttlMs },
    ...newLease(caller),
    isLast: false,
  };
  const { reply, hasWaited } = await waitForLease(
    caller,
    request,
    how === "wait" ? waitMs : Math.max(waitMs, CACHE_ANSWER_MS),
  );
  if (reply === "unavailable")
    throw new HttpError("LockUnavailable", `the lock ${quoted(name)} is in use: try again, or wait longer with waitMs`);
  const response = leaseResponse(caller, { lease: reply.lease, token: `${reply.token}` });
  if (hasWaited) response.headers["viewstamp-waited"] = "true";
  return response;
}

export async function stealLock(caller: ApiCaller, rest: string): Promise<HttpReply> {
  const parameters = parametersOf(caller.request, ["name", "token"]);
  const name = lockNameOf(rest, parameters);
  const { token = "" } = parameters;
  if (!/^\d{1,19}$/.test(token))
    throw invalidInput("token must be the fencing token of the holder, as GET /v1/locks shows it");
  let step = 0;
  const send = (input: unknown): Promise<unknown> =>
    caller.execute({ machine: "locks", name: "endGrants", input, version: 2 }, true, step++);
  const ended = await stealGrants(name, [BigInt(token)], send, caller.node.environment);
  return jsonReply({ stolen: ended.length > 0 });
}

function lockNameOf(rest: string, parameters: { readonly name?: string }): string {
  const name = nameOf(rest, parameters, "name");
  if (name.startsWith("-")) throw invalidInput('lock names that begin with "-" are reserved: choose another name');
  if (name.length > MAX_NAME_LENGTH) throw invalidInput(`a lock name may have at most ${MAX_NAME_LENGTH} characters`);
  return name;
}

export async function renewLease(caller: ApiCaller, lease: string): Promise<HttpReply> {
  await checkLease(caller, lease);
  const reply = await caller.send(
    { machine: "leases", name: "renew" },
    { type: "renew", subject: caller.subject, lease },
  );
  const { token, ttlMs } = reply as { token: bigint | undefined; ttlMs: number };
  return leaseResponse(caller, { token: token?.toString(), ttlMs });
}

export async function releaseLease(caller: ApiCaller, lease: string): Promise<HttpReply> {
  await checkLease(caller, lease);
  const origin = await caller.origin(["release", lease]);
  await caller.send({ machine: "leases", name: "release" }, { type: "release", ...origin, lease });
  return jsonReply({ released: true });
}

async function checkLease(caller: ApiCaller, lease: string): Promise<void> {
  parametersOf(caller.request, []);
  // If a longer `ttlMs` were ignored, its sender would trust the lease after it has expired.
  if (Object.keys(inputOf(await caller.body()) ?? {}).length > 0)
    throw invalidInput("this route takes no body: a lease keeps the ttlMs with which it began");
  checkLeaseId(lease);
}

export function checkLeaseId(lease: string): void {
  if (!/^[\da-f]{32}$/.test(lease))
    throw new ViewstampError("LockLost", "there is no such lease: a lease id has 32 hexadecimal digits");
}

function newLease({ node: { environment, options } }: ApiCaller): Pick<LeaseRequest, "ticket" | "maxLeases"> {
  return { ticket: environment.randomId() + environment.randomId(), maxLeases: options.maxSessions };
}

export function parsed<Schema extends v.GenericSchema>(schema: Schema, body: unknown = {}): v.InferOutput<Schema> {
  const result = v.safeParse(schema, Array.isArray(body) ? null : body);
  if (result.success) return result.output;
  const [issue] = result.issues;
  throw invalidInput(`${quoted(v.getDotPath(issue) ?? "body")} ${issue.message}`);
}

function ttlOf(caller: ApiCaller, given: number | undefined): number {
  const { minSessionTtlMs: min, maxSessionTtlMs: max } = caller.node.options;
  const ttlMs = given ?? Math.min(Math.max(DEFAULT_TTL_MS, min), max);
  if (ttlMs < min || ttlMs > max) throw invalidInput(`ttlMs must be from ${min} to ${max}, not ${ttlMs}`);
  return ttlMs;
}

/** Sends the request, and sends it again after each notification and when the time is up. */
async function waitForLease(
  caller: ApiCaller,
  request: LeaseRequest,
  waitMs: number,
): Promise<{ readonly reply: Exclude<LeaseReply, "waiting">; readonly hasWaited: boolean }> {
  const { environment } = caller.node;
  const { signal } = caller.request;
  let wake = (): void => {};
  let isLast = false;
  let failure: Error | undefined;
  const fail = (error: Error): void => {
    failure = error;
    wake();
  };
  const gone = (): void => fail(cancelledError());
  const timers = [
    caller.onExpiry(fail),
    environment.setTimer(waitMs, () => {
      isLast = true;
      wake();
    }),
  ];
  const stopListening = caller.upstream.onNotification(request.ticket, () => wake());
  signal.addEventListener("abort", gone);
  if (signal.aborted) gone();
  /** Whether the cluster may have a waiter or a grant for this request. */
  let isQueued = false;
  try {
    while (failure === undefined) {
      // Created before the command is sent, so that no notification is missed.
      const notified = new Promise<void>((resolve) => {
        wake = resolve;
      });
      const wasLast = isLast;
      try {
        const reply = (await caller.send(ACQUIRE, { ...request, isLast })) as LeaseReply;
        if (reply !== "waiting" && failure === undefined) return { reply, hasWaited: isQueued };
        isQueued = true;
        if (failure === undefined) await notified;
      } catch (error) {
        if (!(error instanceof ViewstampError)) throw error;
        // A waiter retries through an outage, and through the overload of many waiters that are woken together.
        const isPassing = ["Timeout", "SessionExpired", "Overloaded"].includes(error.code);
        const goesOn = isPassing && isQueued && !wasLast;
        isQueued ||= error.outcomeUnknown;
        if (!goesOn) throw error;
        await new Promise<void>((resolve) => environment.setTimer(RETRY_MS, resolve));
      }
    }
    throw failure;
  } catch (error) {
    if (isQueued) void leave(caller, request);
    throw error;
  } finally {
    for (const timer of timers) timer.cancel();
    stopListening();
    signal.removeEventListener("abort", gone);
  }
}

/**
 * Removes a waiter. It retries for as long as the node's session lasts, because nothing else would remove the waiter.
 */
async function leave(caller: ApiCaller, { subject, key, ticket }: LeaseRequest): Promise<void> {
  for (;;) {
    try {
      const command = { type: "leave", subject, key, ticket };
      await caller.core.execute(SYSTEM_MACHINE, GATEWAY_CALL, command, { timeoutMs: MAX_TIMEOUT_MS });
      return;
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "Overloaded") return;
      await new Promise<void>((resolve) => caller.node.environment.setTimer(RETRY_MS, resolve));
    }
  }
}

function leaseResponse({ node }: ApiCaller, body: object): HttpReply {
  return jsonReply(body, { "viewstamp-drift-percent": `${node.options.driftPercent}` });
}
