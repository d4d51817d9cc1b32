/**
 * Calls the address that served the page. A proxy there may give each call to another node.
 * @module
 */
import { BEHIND_HEADER, type Calls, NODE_HEADER, type Refusal, WORK_HEADER } from "../api.ts";
import { BASE, store, stored } from "./storage.ts";

const READ_TIMEOUT_MS = 6000;
/** An overview takes a second if a node does not answer. */
const PATIENCE_MS = 1200;
const MAX_TRIES = 5;

export type ChangeName = "act" | "write" | "steal";
type ReadName = Exclude<keyof Calls, ChangeName>;
export type Call = <Name extends ReadName>(name: Name, input: Calls[Name][0]) => Promise<Calls[Name][1]>;

export class CallError extends Error {
  /** The node's error code, `Unreachable`, or `RefusedByProxy` if the request has reached no node. */
  readonly code: string;
  readonly outcomeUnknown: boolean;
  readonly field: string | undefined;

  constructor({ code, message, outcomeUnknown = false, field }: Refusal) {
    super(message);
    this.code = code;
    this.outcomeUnknown = outcomeUnknown;
    this.field = field;
  }
}

let credential = stored("credential") ?? "";
let signIn = new AbortController();
let firstNode: string | undefined;
let hasSeenOthers = false;

/** Whether more than one node has answered at the page's address. */
export function isBehindProxy(): boolean {
  return hasSeenOthers;
}

export function hasCredential(): boolean {
  return credential !== "";
}

/** Aborts when the sign-in ends, so that what one user has begun does not go on as the next. */
export function currentSignIn(): AbortSignal {
  return signIn.signal;
}

/** The page keeps trying the credential, because only one node behind a proxy may have refused it. */
export function abortSignIn(): void {
  signIn.abort();
  signIn = new AbortController();
  store("credential", undefined);
}

/** The empty string means none. */
export function setCredential(text: string): void {
  credential = text;
}

export function storeCredential(): void {
  if (stored("credential") === undefined) store("credential", credential);
}

export const call: Call = async (name, input) => (await read(name, input)).body as never;

/**
 * If a node is silent, gone or cut off, the call is sent again, so that a proxy can choose another node.
 * @throws {CallError}
 */
export async function read(name: ReadName, input: object): Promise<Answer> {
  const ended = new AbortController();
  const signal = AbortSignal.any([ended.signal, currentSignIn(), AbortSignal.timeout(READ_TIMEOUT_MS)]);
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  let [tries, failures] = [0, 0];
  let behind: Answer | undefined;
  const ask = async (): Promise<void> => {
    if (tries === MAX_TRIES || signal.aborted) return;
    tries++;
    try {
      const answer = await post(name, JSON.stringify(input), signal);
      // If a second node is behind too, the cluster is probably not serving.
      if (!answer.isBehind || !hasSeenOthers || (behind ?? answer).node !== answer.node) return resolve(answer);
      behind = answer;
    } catch (error) {
      if (!["Unreachable", "RefusedByProxy", "Closed", "Busy"].includes((error as CallError).code))
        return reject(error);
      if (failures + 1 === tries && behind === undefined && (tries === MAX_TRIES || signal.aborted)) reject(error);
    }
    failures++;
    void ask();
    if (failures === tries && behind !== undefined) resolve(behind);
  };
  const timer = setInterval(ask, PATIENCE_MS);
  void ask();
  try {
    return await promise;
  } finally {
    clearInterval(timer);
    ended.abort();
  }
}

interface Answer {
  readonly body: unknown;
  readonly node: string;
  readonly isBehind: boolean;
  readonly workMs: number;
}

/** @throws {CallError} */
export async function post(name: keyof Calls, json: string, signal: AbortSignal): Promise<Answer> {
  const response = await fetch(`${location.origin}${BASE}/api/${name}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(hasCredential() && { Authorization: `Bearer ${credential}` }) },
    body: json,
    redirect: "manual",
    signal,
  }).catch(() => undefined);
  const body = await response?.json().catch(() => undefined);
  if (response?.ok && body !== undefined) {
    const node = response.headers.get(NODE_HEADER) ?? "";
    hasSeenOthers ||= node !== (firstNode ??= node);
    const workMs = Number(response.headers.get(WORK_HEADER));
    return { body, node, isBehind: response.headers.has(BEHIND_HEADER), workMs };
  }
  if (typeof body?.code === "string") throw new CallError({ ...body, message: String(body.message) });
  const refusal = response && proxyRefusalIn(response);
  if (refusal !== undefined) throw new CallError({ code: "RefusedByProxy", message: refusal });
  const message = response && !response.ok ? `the answer was HTTP ${response.status}` : "no answer came";
  throw new CallError({ code: "Unreachable", message });
}

/** For an answer that is not a node's. `undefined` if the proxy may have passed the request on. */
function proxyRefusalIn({ type, status }: Response): string | undefined {
  if (type === "opaqueredirect") return "a proxy has redirected the request, perhaps to its login: reload the page";
  if (status === 413) return "what you have entered is too large for the proxy in front of the cluster (HTTP 413)";
  // Some proxies answer 408 or 499 when they give up waiting for the node.
  const isRefusal = status >= 400 && status < 500 ? status !== 408 && status !== 499 : [501, 505, 511].includes(status);
  return isRefusal ? `a proxy has refused the request with HTTP ${status}` : undefined;
}
