/**
 * Gets one answer from a cluster over HTTP, from whichever node gives it first.
 *
 * A node that hangs looks the same as one that is slow or is waiting for a lock. So silence starts a further attempt at the
 * next address, and the earlier attempts go on. All attempts carry the same idempotency key, so they take effect once.
 * @module
 */

import { fromJson } from "../client/http/json.ts";
import { STATUSES } from "../client/http/statuses.ts";
import type { ClientCredential } from "../client/options.ts";
import { withJson } from "../locks/client/inspect.ts";
import { isCertificateError } from "../protocol/certificate-errors.ts";
import type { Environment, Timer } from "../protocol/environment.ts";
import { type ErrorCode, MachineError, ViewstampError } from "../protocol/errors.ts";
import { backoffMs } from "../util/backoff.ts";
import { ackHeader, type PendingAcks } from "./acks.ts";
import { MAX_CALL_MS } from "./checks.ts";
import { authorizationOf } from "./credential.ts";
import { type Stopwatch, startStopwatch } from "./stopwatch.ts";

/**
 * The settings of an edge client. They include no I/O object, so the requests of a Cloudflare Worker can share them.
 */
export interface Settings {
  readonly urls: readonly string[];
  readonly credential: ClientCredential | undefined;
  readonly acks: PendingAcks;
  readonly timeoutMs: number;
  readonly silenceMs: number;
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly environment: Omit<Environment, "afterIteration">;
}

export interface Call {
  /** Names the call in errors. */
  readonly what: string;
  readonly method: "POST" | "PUT" | "DELETE";
  /** The part after `/v1/`. */
  readonly path: string;
  /** Called for each attempt. */
  readonly body?: () => string;
  /** The idempotency key. */
  readonly key?: string;
  /** Whether a failure can leave the outcome unknown. */
  readonly isCommand?: boolean;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** The index of the address to try first. Default: a random one. */
  readonly node?: number;
}

export interface Answer {
  readonly value: unknown;
  /** The two refusals that the lock client expects. Every other one is thrown. */
  readonly refusal: "LockUnavailable" | "LockLost" | undefined;
  readonly headers: Headers;
  /** The index of the address that answered. */
  readonly node: number;
  /** A stopwatch that was started just before the answered attempt was sent. */
  readonly sinceSent: Stopwatch;
  readonly wasRetried: boolean;
}

interface ErrorBody {
  readonly code?: unknown;
  readonly message?: string;
  readonly data?: Record<string, unknown>;
  readonly refused?: boolean;
  readonly outcomeUnknown?: boolean;
}

/** Maps the codes that only the HTTP API has to those with which the other clients report the same faults. */
const CODES: Readonly<Record<string, ErrorCode>> = {
  TooLarge: "InvalidInput",
  TooManyKeys: "Overloaded",
  NotFound: "InvalidOptions",
};
const TRUST_ADVICE = "check its expiry and host name, or name its root in NODE_EXTRA_CA_CERTS or DENO_CERT";
const MAX_REASON_LENGTH = 300;
const MIN_KEY_TTL_MS = 300_000;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 2000;
const MAX_SILENCE_DOUBLINGS = 3;

export function newKey({ environment }: Settings): string {
  return environment.randomId() + environment.randomId();
}

/** @throws {MachineError | ViewstampError} or the reason of the signal */
export function send(settings: Settings, call: Call): Promise<Answer> {
  const { urls, credential, environment, fetch } = settings;
  const { what, key, isCommand = false, signal, timeoutMs } = call;
  const elapsed = startStopwatch(environment);
  const first = call.node ?? Math.floor(environment.random() * urls.length);
  // Enough attempts that one still holds the position in a lock's queue while a second is being replaced and a third is
  // at a hung node.
  const maxOpen = urls.length > 1 ? 3 : 2;
  const open = new Set<AbortController>();
  /** Why each address that was tried has not answered. */
  const reasons = new Map<string, string>();
  const untrusted = new Set<string>();
  // The key must outlast every attempt, including one that a paused node reads late.
  const keyTtlMs = Math.ceil(Math.max(MIN_KEY_TTL_MS, 2 * Math.min(timeoutMs, MAX_CALL_MS)));
  const acks = key === undefined ? [] : settings.acks.take();
  const keyHeaders =
    key === undefined ? {} : { "idempotency-key": key, "idempotency-ttl-ms": String(keyTtlMs), ...ackHeader(acks) };
  let attempts = 0;
  let failures = 0;
  let silences = 0;
  /** The attempts that were sent and may have taken effect. */
  let undecided = 0;
  let wasUnauthorized = false;
  let next: Timer | undefined;

  const errorOf = (code: ErrorCode, text: string, cause?: unknown): ViewstampError =>
    new ViewstampError(code, `${what}: ${text}`, { cause, outcomeUnknown: isCommand && undecided > 0 });

  return new Promise((resolve, reject) => {
    const end = (): void => {
      limit.cancel();
      next?.cancel();
      signal?.removeEventListener("abort", abort);
      for (const attempt of open) attempt.abort();
    };
    const fail = (error: unknown): void => {
      end();
      settings.acks.add(acks);
      reject(error);
    };
    const abort = (): void => fail(signal?.reason);
    const timeOut = (): void => {
      const text = Array.from(reasons, ([url, reason]) => `${url}: ${reason}`).join("; ");
      const cause = new ViewstampError("NoQuorum", text, { data: { missing: [...reasons.keys()] } });
      fail(errorOf("Timeout", `no node served it within ${Math.round(timeoutMs)} ms (${text})`, cause));
    };
    const startAfter = (ms: number): void => {
      next?.cancel();
      next = environment.setTimer(ms, start);
    };

    /** Resolves to the answer, or to the reason why another attempt is needed. */
    const ask = async (node: number, url: string, aborted: AbortSignal): Promise<Answer | string> => {
      const authorization = await authorizationOf(credential).catch((error: ViewstampError) => {
        throw errorOf(error.code, error.message, error.cause);
      });
      // Timers fire late after the function was frozen, and by then the cluster may have forgotten the idempotency key.
      if (elapsed() >= timeoutMs) timeOut();
      if (aborted.aborted) return "";
      const sinceSent = startStopwatch(environment);
      const init: RequestInit = {
        method: call.method,
        headers: { ...authorization, ...keyHeaders, "content-type": "application/json" },
        body: call.body?.() ?? null,
        redirect: "manual",
        signal: aborted,
      };
      const target = `${url}/v1/${call.path}`;
      let response: Response;
      let text: string;
      undecided++;
      try {
        response = await fetch(target, init);
        text = await response.text();
      } catch (error) {
        // Node gives the code in the cause, Bun in the error, and Deno in the text. Browsers give none.
        const { cause = error } = Object(error);
        const reason = shortened(String(cause?.code ?? cause).replaceAll(target, url));
        const isUntrusted = isCertificateError(reason);
        if (isUntrusted || /ECONNREFUSED|Connection ?refused/i.test(reason)) undecided--;
        if (isUntrusted) untrusted.add(url);
        if (urls.every((one) => untrusted.has(one)))
          throw errorOf(
            "InvalidOptions",
            `the TLS certificate of ${url} is not trusted (${reason}); ${TRUST_ADVICE}`,
            error,
          );
        return reason;
      }
      const { status, headers } = response;
      const answer = { refusal: undefined, headers, node, sinceSent, wasRetried: attempts > 1 };
      let body: ErrorBody = {};
      try {
        const value = fromJson(JSON.parse(text));
        if (status === 200) return { ...answer, value: headers.has("viewstamp-result") ? undefined : value };
        body = Object(value);
      } catch {
        // The answer does not come from a node. A proxy may have sent it, for example.
      }
      const { code, message = `HTTP status ${status}`, data } = body;
      if (status === 409 && body.refused === true && typeof code === "string") throw new MachineError(code, data);
      if (typeof code !== "string" || STATUSES[code as ErrorCode] !== status) {
        // A proxy may have failed after it forwarded the request, so only a refusal for size is final.
        if (![413, 414, 431].includes(status)) return shortened(message);
        undecided--;
        throw errorOf("InvalidInput", `the request is too large (HTTP status ${status})`);
      }
      if (code === "LockUnavailable" || code === "LockLost") return { ...answer, value: undefined, refusal: code };
      // This refusal is stored under the key, so it also settles the earlier attempts.
      if (code === "Fenced") throw new ViewstampError(code, message, { data: withTokens(data) });
      if (body.outcomeUnknown !== true && code !== "Internal") undecided--;
      if (status === 503 || status === 408) return message;
      // A credential can expire on the way or during a wait, and a function then gives a fresh one.
      if (
        status === 401 &&
        typeof credential === "function" &&
        (!wasUnauthorized || sinceSent() > settings.silenceMs)
      ) {
        wasUnauthorized = true;
        return message;
      }
      throw errorOf(CODES[code] ?? (code as ErrorCode), message);
    };

    const start = (): void => {
      const [oldest] = open;
      if (oldest !== undefined && open.size >= maxOpen) {
        open.delete(oldest);
        oldest.abort();
      }
      const node = (first + attempts++) % urls.length;
      const url = urls[node] as string;
      const attempt = new AbortController();
      silences = open.size === 0 ? 0 : silences + 1;
      open.add(attempt);
      if (!reasons.has(url)) reasons.set(url, "no answer");
      startAfter(backoffMs(settings.silenceMs, silences, { maxDoublings: MAX_SILENCE_DOUBLINGS }));
      ask(node, url, attempt.signal).then(
        (result) => {
          if (attempt.signal.aborted) return;
          open.delete(attempt);
          if (typeof result !== "string") {
            end();
            // Queries and older nodes store no answer and ignore acknowledgements.
            const isStored = key !== undefined && result.headers.has("viewstamp-answer");
            settings.acks.add(isStored ? [{ key, isOnlyAttempt: !result.wasRetried }] : acks);
            return resolve(result);
          }
          reasons.set(url, result);
          // A failure is not silence, so it does not lengthen the wait for the next node.
          silences = Math.max(silences - 1, 0);
          const rounds = Math.floor(failures++ / urls.length);
          startAfter(backoffMs(FIRST_RETRY_MS, rounds, { maxMs: MAX_RETRY_MS, jitter: environment.random() }));
        },
        (error) => attempt.signal.aborted || fail(error),
      );
    };

    const limit = environment.setTimer(timeoutMs, timeOut);
    signal?.addEventListener("abort", abort);
    if (signal?.aborted) abort();
    else start();
  });
}

/** Keeps the end, where runtimes put the cause. */
function shortened(reason: unknown): string {
  return String(reason).slice(-MAX_REASON_LENGTH);
}

/** The tokens in the data of `Fenced` arrive as decimal strings. */
function withTokens(data: Record<string, unknown> = {}): Record<string, unknown> {
  const typed = Object.entries(data).map(([name, value]) => [
    name,
    name === "token" || name === "greatest" ? BigInt(value as string) : value,
  ]);
  return withJson(Object.fromEntries(typed));
}
