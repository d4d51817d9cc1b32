/**
 * Turns the end of one try of a step into its record.
 * @module
 */

import { ViewstampError } from "../../../../kernel/protocol/errors.ts";
import type { AsyncContext } from "../../../common/scopes.ts";
import type { RecordInput } from "../../machine/journal/calls.ts";
import {
  type Backoff,
  backoffOf,
  MAX_ERROR_LENGTH,
  MAX_STEP_RESULT_BYTES,
  postponementOf,
} from "../../machine/limits.ts";
import type { AttemptControl, WorkerControl } from "../attempt-control.ts";
import { isPermanent, RetryAfter, textOf } from "../failures.ts";
import { capture, captureAny, isLarge } from "../values.ts";
import { revivedError, standingFor, storedError } from "./stored-errors.ts";

/** Space in a command for a step's name and the other fields. */
const ENVELOPE_BYTES = 512;

export interface Step extends Backoff {
  readonly run: (context?: TryContext) => unknown;
  readonly attempts: number;
  readonly timeLimitMs?: number | undefined;
  readonly undo?: Undo | undefined;
  /** Whether a later version of the handler may leave the step out. */
  readonly isOptional?: true;
  /** For `job.call`. `run` only returns an `EncodedCommand`, and the cluster records the result. */
  readonly isCommand?: true;
  /** Its `run` returns an `Ending`. */
  readonly isStream?: true;
}

export interface Undo {
  readonly run: (result: unknown, context?: TryContext) => unknown;
  readonly timeLimitMs: number | undefined;
  readonly retries: NonNullable<RecordInput["undo"]>;
  /** That of the call that has declared it. */
  readonly context?: AsyncContext | undefined;
}

type TryContext = { readonly signal: AbortSignal };

export interface Ending {
  readonly fields: Omit<RecordInput, "name" | "kind">;
  /** The size of the value in its command. */
  readonly bytes: number;
  /** The result of a stream step, whose record only counts them. */
  readonly values?: unknown[];
}

/**
 * Never throws. A result that cannot be stored is a failure of its own kind, since another try would only repeat the
 * work.
 */
export function succeededTry(result: unknown, { owner, taken }: AttemptControl): Ending {
  const { batchBytes } = owner.connection;
  const maxBytes = Math.max(batchBytes, 2 * batchBytes - ENVELOPE_BYTES - 3 * (owner.queue.length + taken.id.length));
  try {
    const { value, buffers, bytes } = captureAny(result, "it", Math.min(MAX_STEP_RESULT_BYTES, maxBytes));
    return { fields: buffers === undefined ? { value } : { value, buffers }, bytes: isLarge(value) ? 0 : bytes };
  } catch (thrown) {
    return unstorableTry(thrown, result, owner);
  }
}

export function unstorableTry(thrown: unknown, result: unknown, { connection }: WorkerControl): Ending {
  const isRefusal = thrown instanceof ViewstampError && thrown.code === "InvalidInput";
  const error = textOf(isRefusal ? thrown.message + classNoteOf(result) : thrown).slice(0, connection.batchBytes / 4);
  return {
    fields: { fault: "unstorable", error, value: isRefusal ? thrown.data : undefined },
    bytes: MAX_ERROR_LENGTH,
  };
}

/** With a small `maxBodyBytes` an error and its causes must still fit into a command. */
const maxErrorLength = ({ connection }: WorkerControl): number =>
  Math.min(MAX_ERROR_LENGTH, connection.batchBytes >> 4);

export function isRetried(thrown: unknown, step: Step, retries: number): boolean {
  return retries + 1 < step.attempts && !isPermanent(thrown);
}

export function failedTry(thrown: unknown, step: Step, retries: number, { owner }: AttemptControl): Ending {
  const maxLength = maxErrorLength(owner);
  const error = textOf(thrown).slice(0, maxLength);
  const attempt = retries + 1;
  if (isRetried(thrown, step, retries)) {
    const chance = step.jitter ? owner.connection.timers.random() : 0;
    const waitMs =
      thrown instanceof RetryAfter
        ? postponementOf(thrown.ms, backoffOf({ ...step, attempt: 1 }, chance))
        : backoffOf({ ...step, attempt }, chance);
    return { fields: { error, waitMs }, bytes: 0 };
  }
  const { value, bytes } = capture(storedError(thrown, maxLength, owner.errorClasses), "the error", Infinity);
  return { fields: { error, value }, bytes };
}

/** For a failure that gets no record, such as that of a step inside a step. It has the same form as any other. */
export function unrecordedError(thrown: unknown, { owner }: AttemptControl): unknown {
  const stored = storedError(thrown, maxErrorLength(owner), owner.errorClasses);
  return standingFor(thrown, revivedError(stored, owner.errorClasses));
}

/**
 * The codec names only built-in classes, because its messages can be replicated. This follows its order through the
 * value.
 */
function classNoteOf(value: unknown, seen: Set<unknown> = new Set()): string {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value) || seen.has(value)) return "";
  seen.add(value);
  try {
    const name = Object.getPrototypeOf(value)?.constructor?.name ?? "Object";
    if (!["Object", "Array", "Map", "Set", "Date"].includes(name)) return ` (found an instance of ${name})`;
    for (const part of Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value)) {
      const note = classNoteOf(part, seen);
      if (note !== "") return note;
    }
  } catch {
    // A getter has thrown, or the value is too deep. The path alone will do.
  }
  return "";
}
