/**
 * Keeps what the page shows current, and says how old it is when that fails.
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import { type Call, type CallError, read } from "./api-client.ts";
import { duration } from "./format.ts";
import { elWith, notice, type View } from "./html.ts";

const INTERVAL_MS = 1000;
/** A listing rests so many times as long as the node has worked on it. */
const REST_FACTOR = 10;
/** A node cannot tell its work from a pause of its process, after which the listing must catch up. */
const MAX_REST_MS = 5000;
/** An older listing is not current. */
const MAX_AGE_MS = 3000;

export interface Polled<Data> {
  /** The last result. It stays while a call fails or a new question is being answered. */
  readonly data: Data | undefined;
  readonly error: CallError | undefined;
  /** Whether `data` answers an earlier question. */
  readonly isLoading: boolean;
}

interface State<Data> {
  readonly key?: string;
  /** `askedAt` is when its first call began. */
  readonly result?: { readonly data: Data; readonly askedAt: number } | undefined;
  readonly error?: CallError;
}

const shownListings = new Set<{ readonly askedAt: number }>();
let isFrozen = false;

export function setFrozen(frozen: boolean): void {
  isFrozen = frozen;
}

/**
 * Calls `load` whenever `question` changes, and then every second. `load` must use the `call` that it is given.
 *
 * - The `status` is loaded even while the page is frozen, because changes need the nodes' clocks from it.
 * - A `listing` is not loaded while the tab is hidden, and less often if it costs the node much time.
 * - A `constant` is loaded until that has succeeded.
 */
export function usePoll<Data>(
  kind: "status" | "listing" | "constant",
  question: unknown,
  load: (call: Call, isWanted: () => boolean) => Promise<Data>,
): Polled<Data> {
  const key = JSON.stringify(question);
  const [state, setState] = useState<State<Data>>({});
  useEffect(() => {
    let isWanted = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (isFirst: boolean): Promise<void> => {
      const askedAt = Date.now();
      const isShown = (): boolean => isWanted && (isFirst || !isFrozen || kind === "constant");
      let workMs = 0;
      const call: Call = async (name, input) => {
        const answer = await read(name, input);
        workMs += answer.workMs;
        return answer.body as never;
      };
      if (isFirst || kind !== "listing" || !(isFrozen || document.hidden)) {
        try {
          const data = await load(call, () => isWanted);
          if (isShown()) setState({ key, result: { data, askedAt } });
          if (kind === "constant") return;
        } catch (error) {
          const mayStay = (old: State<Data>): boolean =>
            old.key === key && (error as CallError).code !== "Unauthorized";
          if (isWanted)
            setState((old) => ({ key, result: mayStay(old) ? old.result : undefined, error: error as CallError }));
        }
      }
      const restMs = kind === "listing" ? Math.min(REST_FACTOR * workMs, MAX_REST_MS) : 0;
      if (isWanted) timer = setTimeout(poll, Math.max(restMs, INTERVAL_MS), false);
    };
    void poll(true);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  const { result } = state;
  useEffect(() => {
    if (kind !== "listing" || result === undefined) return;
    shownListings.add(result);
    return () => void shownListings.delete(result);
  }, [result]);
  const isLoading = state.key !== key;
  return { data: result?.data, error: isLoading ? undefined : state.error, isLoading };
}

/** The page as a whole reports that its address does not answer, so that is said here only if nothing else is shown. */
export function failureOf({ data, error }: Pick<Polled<unknown>, "data" | "error">): View {
  if (error?.code !== "Unreachable") return error && notice("bad", error.message);
  return data === undefined && notice("warn", `This is not loaded yet: ${error.message}. The page keeps trying.`);
}

/** The age of the oldest listing on the page, unless that is current. */
export function Age(): View {
  const [ageMs, setAgeMs] = useState(0);
  useEffect(() => {
    const measure = (): void => setAgeMs(Math.max(0, ...[...shownListings].map(({ askedAt }) => Date.now() - askedAt)));
    const timer = setInterval(measure, INTERVAL_MS / 2);
    return () => clearInterval(timer);
  }, []);
  return ageMs > MAX_AGE_MS && elWith("div.notice.warn", { role: "timer" }, `Last updated ${duration(ageMs)} ago.`);
}
