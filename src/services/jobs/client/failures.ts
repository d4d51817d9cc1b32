/**
 * What handlers throw, and how it is described.
 * @module
 */

import { checkNumber } from "../../../kernel/protocol/option-checks.ts";
import { brand } from "../../../kernel/util/brand.ts";
import { printable } from "../../../kernel/util/printable.ts";
import { MAX_DELAY_MS, MAX_DETAIL_LENGTH, MAX_ERROR_LENGTH } from "../machine/limits.ts";

const MAX_FRAMES = 5;
const MAX_CAUSES = 4;
/** Bounds the search through errors that make up their causes when asked. */
const MAX_CHAIN = 30_000;
/** One long line must leave space for the others. */
const MAX_LINE_LENGTH = 200;

/**
 * Throw this from a handler to fail the job without further attempts.
 *
 * @example
 * ```ts
 * if (user === undefined) throw new PermanentError("no such user");
 * ```
 */
export class PermanentError extends Error {
  static {
    brand(PermanentError, "PermanentError");
  }

  /** `"PermanentError"`, also in minified code. */
  override readonly name: string = "PermanentError";
}

/**
 * Throw this from a handler to run the job again later, without using up an attempt.
 *
 * @example
 * ```ts
 * if (response.status === 429) throw new RetryAfter(30_000);
 * ```
 */
export class RetryAfter extends Error {
  static {
    brand(RetryAfter, "RetryAfter");
  }

  /** `"RetryAfter"`, also in minified code. */
  override readonly name: string = "RetryAfter";
  /** The delay in milliseconds. */
  readonly ms: number;

  /** A delay of 0 or less, as from a missing header, waits the first backoff of the job or step, and at least 1 s. */
  constructor(ms: number) {
    super(`the job is to run again after ${ms} ms`);
    this.ms = delayOf("ms", ms);
  }
}

const incurableErrors: WeakSet<object> = new WeakSet();

/**
 * Marks a misuse that every further try would repeat. Unlike a `PermanentError`, it does not say that a step had no
 * effect.
 */
export function incurable<Misuse extends Error>(error: Misuse): Misuse {
  incurableErrors.add(error);
  return error;
}

export function isPermanent(error: unknown): boolean {
  return error instanceof PermanentError || [...chainOf(error)].some((one) => incurableErrors.has(one as object));
}

type Substitute = (error: unknown) => unknown;

/** An error with its causes, and the parts of each `AggregateError` among them. */
export function chainOf(error: unknown, substitute: Substitute = (one) => one): Set<unknown> {
  const chain = new Set([substitute(error)]);
  try {
    for (const one of chain) {
      const { cause, errors } = Object(one);
      for (const next of [cause].concat(errors))
        if (next !== undefined && chain.size < MAX_CHAIN) chain.add(substitute(next));
    }
  } catch {
    // A getter has thrown, so the chain ends here.
  }
  return chain;
}

/** @throws {ViewstampError} `InvalidOptions` */
export function delayOf(name: string, ms: number): number {
  if (typeof ms === "number" && ms < 0) return 0;
  checkNumber(name, ms, 0, MAX_DELAY_MS);
  return Math.ceil(ms);
}

/** Never throws. */
export function textOf(error: unknown): string {
  try {
    const { message, toString: show = Object.prototype.toString } = Object(error);
    if (typeof message === "string" && !(error instanceof Error)) return message.slice(0, MAX_ERROR_LENGTH);
    const isData = typeof error === "object" && (Array.isArray(error) || show.call(error) === "[object Object]");
    return (isData ? jsonOf(error) : String(error)).slice(0, MAX_ERROR_LENGTH);
  } catch {
    return "the handler threw a value that has no text";
  }
}

/** The code, top stack frames and causes of an error. Other properties often hold requests with their credentials. */
export function detailOf(error: unknown, substitute: Substitute = (one) => one): string | undefined {
  const lines: string[] = [];
  const chain = new Set([error]);
  try {
    for (const one of chain) {
      const { code, stack, cause, errors } = Object(one);
      if (!Object.is(one, error)) lines.push(`caused by ${textOf(one)}`);
      if (typeof code === "string" || typeof code === "number") lines.push(`    code ${code}`);
      const frames = String(stack)
        .split("\n")
        .filter((line) => /^\s+at |^[^\s@]*@.*:\d+$/.test(line));
      lines.push(...frames.slice(0, one === error ? MAX_FRAMES : 1));
      for (const next of [cause].concat(errors))
        if (next !== undefined && chain.size <= MAX_CAUSES) chain.add(substitute(next));
    }
  } catch {
    // A getter has thrown, but the lines so far are still of use.
  }
  const text = lines.map((line) => line.slice(0, MAX_LINE_LENGTH)).join("\n");
  return text.slice(0, MAX_DETAIL_LENGTH) || undefined;
}

/** An error may quote a job's data, which must neither control the terminal nor pass for an entry of its own. */
export function logError(subject: string, error: unknown, detail?: string): void {
  const text = `viewstamp: ${subject}: ${textOf(error)}${detail === undefined ? "" : `\n${detail}`}`;
  console.error(printable(text, "\n").replaceAll("\n", "\n  "));
}

function jsonOf(value: unknown): string {
  const seen = new Set<unknown>();
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint" || part instanceof Error) return String(part);
    if (typeof part !== "object" || part === null) return part;
    if (seen.has(part) || seen.size > MAX_ERROR_LENGTH) return "…";
    seen.add(part);
    return part;
  });
}
