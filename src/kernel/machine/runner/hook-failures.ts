/**
 * Tracks which hooks of one machine, such as `tick`, are currently throwing. No client sees these errors, so `status`
 * reports them. The record is local to this node, and never affects how an entry is executed.
 * @module
 */
import { SEE_THE_LOG } from "../../protocol/advice.ts";
import { backoffMs } from "../../util/backoff.ts";
import { exceptionOf } from "./exception.ts";

/** The hooks that nodes call without a client's request, and the consequence when each throws. */
const CONSEQUENCES = {
  tick: "what is due does not happen",
  deadline: "tick is not called",
  calendarDeadline: "tick is not called",
  sessionEnded: "what ended sessions held may never be released",
  notices: "clients may miss notices after a reconnect",
} as const;

export type Hook = keyof typeof CONSEQUENCES;

const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 30_000;
const MAX_MESSAGE_LENGTH = 200;

/** How long to wait before a tick is tried again, after this many earlier retries. */
export function retryDelayMs(retries: number): number {
  return backoffMs(FIRST_RETRY_MS, retries, { maxMs: MAX_RETRY_MS });
}

interface Failure {
  /** The number of consecutive failures. */
  readonly count: number;
  readonly message: string;
}

export class HookFailures {
  readonly #failures: Map<Hook, Failure> = new Map();

  /** Returns true if this failure should be logged: the 1st, 2nd, 4th, 8th, …, as `deadline` may fail at every step. */
  failed(hook: Hook, error: unknown): boolean {
    const count = (this.#failures.get(hook)?.count ?? 0) + 1;
    this.#failures.set(hook, { count, message: exceptionOf(error).message.slice(0, MAX_MESSAGE_LENGTH) });
    return Number.isInteger(Math.log2(count));
  }

  succeeded(hook: Hook): void {
    if (this.#failures.size > 0) this.#failures.delete(hook);
  }

  clear(): void {
    this.#failures.clear();
  }

  /** How long to wait after the last tick before the next one; `undefined` unless `tick` is failing. */
  get tickDelayMs(): number | undefined {
    const failure = this.#failures.get("tick");
    return failure && retryDelayMs(failure.count - 1);
  }

  problem(machine: string, hidesErrors: boolean): string | undefined {
    for (const [hook, { message }] of this.#failures)
      return `${hook} of machine "${machine}" throws, so ${CONSEQUENCES[hook]}; fix it in a new version of the machine: ${hidesErrors ? SEE_THE_LOG : message}`;
    return undefined;
  }
}
