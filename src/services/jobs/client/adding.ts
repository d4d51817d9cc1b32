/**
 * Turns the arguments of `add` into the machine's input.
 * @module
 */

import { refuseUnknown } from "../../../kernel/protocol/option-checks.ts";
import { tracing } from "../../common/tracing.ts";
import type { AddInput } from "../machine/calls.ts";
import { MAX_DATA_BYTES } from "../machine/limits.ts";
import { JOB_OPTIONS } from "../machine/options.ts";
import type { AddOptions } from "./types.ts";
import { capture, captureAny } from "./values.ts";

const NESTED_OPTIONS = ["debounce", "tags"] as const;

/** A job to add, with an upper bound on its encoded size. */
export interface Addition {
  readonly job: Omit<AddInput, "queue">;
  readonly bytes: number;
}

/** @throws {ViewstampError} `InvalidOptions`, `InvalidInput` */
export function addInputOf(queue: string, data: unknown, options: AddOptions): AddInput {
  refuseUnknown(options, JOB_OPTIONS, "a job");
  return { queue, ...additionOf(data, options).job };
}

/**
 * Reads only `JOB_OPTIONS`, and leaves it to the machine's schema to check them.
 * @throws {ViewstampError} `InvalidInput` for the data
 */
export function additionOf(data: unknown, options: AddOptions, wholeBytes: number = MAX_DATA_BYTES): Addition {
  const captured = captureAny(data, "the data of a job", wholeBytes);
  const job: Record<string, unknown> = { data: captured.value };
  let bytes = captured.bytes + 8;
  const set = (name: string, value: unknown): void => {
    if (value === undefined) return;
    job[name] = value;
    bytes += 24 + (typeof value === "string" ? 3 * value.length : 0);
  };
  for (const name of Object.keys(options)) if (JOB_OPTIONS.includes(name)) set(name, options[name as keyof AddOptions]);
  set("buffers", captured.buffers);
  set("trace", tracing.tracer?.current());
  const { at } = options;
  if (at instanceof Date) job["at"] = at.getTime();
  for (const name of NESTED_OPTIONS) {
    if (options[name] === undefined) continue;
    const copy = capture(options[name], name, MAX_DATA_BYTES);
    job[name] = copy.value;
    bytes += copy.bytes;
  }
  return { job, bytes };
}
