/**
 * Calls the address that served the page, and polls it. A proxy there may give each call to another node.
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import { BEHIND_HEADER, type Calls, NODE_HEADER, type Refusal } from "../api.ts";
import { BASE, store, stored } from "./storage.ts";

const INTERVAL_MS = 1000;
const READ_TIMEOUT_MS = 6000;
/** The node connects to the cluster and makes several calls, each with its own time limit. */
const CHANGE_TIMEOUT_MS = 20_000;
/** An overview takes a second if a node does not answer. */
const PATIENCE_MS = 1200;
const MAX_TRIES = 5;

type ChangeName = "act" | "write" | "steal";

export class CallError extends Error {
  /** The node's error code, or `Unreachable`. */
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
let isPaused = false;
let firstNode: string | undefined;
let hasSeenOthers = false;

/** Whether more than one node has answered at the page's address. */
export function isBehindProxy(): boolean {
  return hasSeenOthers;
}

export function hasCredential(): boolean {
  return credential !== "";
}

/** The empty string signs out. */
export function setCredential(text: string): void {
  credential = text;
  store("credential", text || undefined);
}

export function setPaused(paused: boolean): void {
  isPaused = paused;
}

/**
 * Sends a change once.
 * @throws {CallError}
 */
export async function send<Name extends ChangeName>(name: Name, input: Calls[Name][0]): Promise<Calls[Name][1]> {
  return (await post(name, input, AbortSignal.timeout(CHANGE_TIMEOUT_MS))).body as Calls[Name][1];
}

/**
 * Reads. If a node is silent, gone or cut off, the call is sent again, so that a proxy can choose another node.
 * @throws {CallError}
 */
export async function call<Name extends Exclude<keyof Calls, ChangeName>>(
  name: Name,
  input: Calls[Name][0],
): Promise<Calls[Name][1]> {
  const ended = new AbortController();
  const signal = AbortSignal.any([ended.signal, AbortSignal.timeout(READ_TIMEOUT_MS)]);
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  let [tries, failures] = [0, 0];
  let behind: Answer | undefined;
  const ask = async (): Promise<void> => {
    if (tries === MAX_TRIES || signal.aborted) return;
    tries++;
    try {
      const answer = await post(name, input, signal);
      // If a second node is behind too, the cluster is probably not serving.
      if (!answer.isBehind || !hasSeenOthers || (behind ?? answer).node !== answer.node) return resolve(answer);
      behind = answer;
    } catch (error) {
      if (!["Unreachable", "Closed", "Busy"].includes((error as CallError).code)) return reject(error);
      if (failures + 1 === tries && behind === undefined && (tries === MAX_TRIES || signal.aborted)) reject(error);
    }
    failures++;
    void ask();
    if (failures === tries && behind !== undefined) resolve(behind);
  };
  const timer = setInterval(ask, PATIENCE_MS);
  void ask();
  try {
    return (await promise).body as Calls[Name][1];
  } finally {
    clearInterval(timer);
    ended.abort();
  }
}

interface Answer {
  readonly body: unknown;
  readonly node: string;
  readonly isBehind: boolean;
}

async function post(name: keyof Calls, input: unknown, signal: AbortSignal): Promise<Answer> {
  const response = await fetch(`${location.origin}${BASE}/api/${name}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(hasCredential() && { Authorization: `Bearer ${credential}` }) },
    body: JSON.stringify(input),
    signal,
  }).catch(() => undefined);
  const body = await response?.json().catch(() => undefined);
  if (response?.ok && body !== undefined) {
    const node = response.headers.get(NODE_HEADER) ?? "";
    hasSeenOthers ||= node !== (firstNode ??= node);
    return { body, node, isBehind: response.headers.has(BEHIND_HEADER) };
  }
  if (typeof body?.code === "string") throw new CallError({ ...body, message: String(body.message) });
  const message = response && !response.ok ? `the answer was HTTP ${response.status}` : "no answer came";
  throw new CallError({ code: "Unreachable", message, outcomeUnknown: true });
}

export interface Polled<Data> {
  /** The last result. It stays while a call fails or a new question is being answered. */
  readonly data: Data | undefined;
  readonly error: CallError | undefined;
  /** Whether `data` answers an earlier question. */
  readonly isLoading: boolean;
}

/**
 * Calls `load` whenever `question` changes, and then every second. After a listing, the pause is ten times as long as
 * the listing took, so that a search through many locks takes a small share of the node's time. Listings are not polled
 * while the tab is hidden.
 */
export function usePoll<Data>(
  kind: "status" | "listing",
  question: unknown,
  load: (isWanted: () => boolean) => Promise<Data>,
): Polled<Data> {
  const key = JSON.stringify(question);
  const [state, setState] = useState<{ key?: string; data?: Data | undefined; error?: CallError }>({});
  useEffect(() => {
    let isWanted = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (isFirst: boolean): Promise<void> => {
      const start = performance.now();
      let restMs = INTERVAL_MS;
      if (isFirst || !(isPaused || (kind === "listing" && document.hidden))) {
        try {
          const data = await load(() => isWanted);
          if (isWanted && (isFirst || !isPaused)) setState({ key, data });
          if (kind === "listing") restMs = Math.max(restMs, 10 * (performance.now() - start));
        } catch (error) {
          if (isWanted)
            setState((old) => ({ key, data: old.key === key ? old.data : undefined, error: error as CallError }));
        }
      }
      if (isWanted) timer = setTimeout(poll, restMs, false);
    };
    void poll(true);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  const isLoading = state.key !== key;
  return { data: state.data, error: isLoading ? undefined : state.error, isLoading };
}
