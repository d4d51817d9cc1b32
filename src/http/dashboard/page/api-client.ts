/**
 * Calls the node that served the page, and polls it.
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import type { Calls, Refusal } from "../api.ts";
import { BASE, store, stored } from "./storage.ts";

const INTERVAL_MS = 1000;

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

/** @throws {CallError} */
export async function call<Name extends keyof Calls>(
  name: Name,
  input: Calls[Name][0],
  timeoutMs = 5000,
): Promise<Calls[Name][1]> {
  const response = await fetch(`${location.origin}${BASE}/api/${name}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(hasCredential() && { Authorization: `Bearer ${credential}` }) },
    body: JSON.stringify(input),
    signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => undefined);
  const body = await response?.json().catch(() => undefined);
  if (response?.ok && body !== undefined) return body;
  if (typeof body?.code === "string") throw new CallError({ ...body, message: String(body.message) });
  const message = response ? `the answer was HTTP ${response.status}` : "the node does not answer";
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
