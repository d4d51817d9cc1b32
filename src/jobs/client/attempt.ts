/**
 * One attempt in a worker: its signal, and the outcome that its handler leads to.
 * @module
 */
import { type CheckedController, checkedController } from "../../client/checked-signal.ts";
import { encodedLength } from "../../machine/encoded-length.ts";
import type { AttemptOutcome, TakenJob } from "../machine/calls.ts";
import { MAX_ERROR_LENGTH, MAX_RESULT_BYTES, MAX_VALUE_DEPTH } from "../machine/limits.ts";
import type { Job } from "./types.ts";

/** An outcome that waits to be sent, with an upper bound on its encoded size. */
export interface Report {
  readonly outcome: AttemptOutcome;
  readonly bytes: number;
}

export class Attempt {
  readonly job: Job;
  readonly #id: string;
  readonly #token: bigint;
  readonly #checkSession: () => void;
  /** Made on first use, because a signal costs more than the rest of a short job. */
  #controller: CheckedController | undefined;
  #abortReason: Error | undefined;

  /** `checkSession` aborts this attempt if its session has run out. */
  constructor({ id, data, key, attempt, token, slot }: TakenJob, checkSession: () => void) {
    this.#id = id;
    this.#token = token;
    this.#checkSession = checkSession;
    const signal = (): AbortSignal => this.#signal();
    this.job = {
      id,
      data,
      key,
      attempt,
      token,
      slot,
      get signal(): AbortSignal {
        return signal();
      },
    };
  }

  get isAborted(): boolean {
    return this.#abortReason !== undefined;
  }

  abort(reason: Error): void {
    this.#abortReason ??= reason;
    this.#controller?.abort(this.#abortReason);
  }

  /** A result that cannot be stored does not fail the attempt, because that would repeat work that has succeeded. */
  returned(result: unknown, maxBytes: number): Report {
    try {
      const bytes = encodedLength(result, MAX_VALUE_DEPTH);
      const limit = Math.min(maxBytes, MAX_RESULT_BYTES);
      if (bytes <= limit) return this.#report(true, result, bytes, undefined);
      return this.#report(true, undefined, 0, `the result has ${bytes} bytes, and the limit is ${limit}`);
    } catch (error) {
      return this.#report(true, undefined, 0, textOf(error));
    }
  }

  threw(error: unknown): Report {
    return this.#report(false, undefined, 0, textOf(error));
  }

  #report(ok: boolean, result: unknown, resultBytes: number, error: string | undefined): Report {
    const bytes = 64 + 3 * (this.#id.length + (error?.length ?? 0)) + resultBytes;
    return { outcome: { id: this.#id, token: this.#token, ok, result, error }, bytes };
  }

  #signal(): AbortSignal {
    this.#controller ??= checkedController(this.#checkSession);
    this.#checkSession();
    if (this.#abortReason !== undefined) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }
}

export function textOf(error: unknown): string {
  try {
    const { message } = Object(error) as { readonly message?: unknown };
    const isPlainObject = typeof message === "string" && !(error instanceof Error);
    return (isPlainObject ? message : String(error)).slice(0, MAX_ERROR_LENGTH);
  } catch {
    return "the handler threw a value that has no text";
  }
}
