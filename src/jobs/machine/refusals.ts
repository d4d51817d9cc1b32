/**
 * The refusals of the jobs machine, and the errors that a client makes of them. A refusal is part of the replicated state, so
 * it holds only a code and data. The wording belongs to the client and may change.
 * @module
 */
import { encodedLength } from "../../machine/encoded-length.ts";
import { MachineError, ViewstampError } from "../../protocol/errors.ts";
import { MAX_DATA_BYTES, MAX_QUEUES, MAX_VALUE_DEPTH } from "./limits.ts";
import type { Tables } from "./tables.ts";

type Refusal =
  | { readonly code: "DataTooLarge"; readonly bytes: number; readonly max: number }
  | { readonly code: "DataTooDeep" | "TooManyQueues" | "TooManySchedules" | "TooManyWorkers"; readonly max: number }
  | { readonly code: "WorkerOfOtherQueue" | "ScheduleChanged" };

export function refusal({ code, ...data }: Refusal): MachineError {
  return new MachineError(code, data);
}

/** The encoded size of a value that came in a command, or `undefined` if it is nested too deeply. */
export function storedSize(value: unknown): number | undefined {
  try {
    return encodedLength(value, MAX_VALUE_DEPTH);
  } catch {
    return undefined;
  }
}

/** Returns the encoded size of a job's data. */
export function checkData(data: unknown): number {
  const bytes = storedSize(data);
  if (bytes === undefined) throw refusal({ code: "DataTooDeep", max: MAX_VALUE_DEPTH });
  if (bytes > MAX_DATA_BYTES) throw refusal({ code: "DataTooLarge", bytes, max: MAX_DATA_BYTES });
  return bytes;
}

export function checkRoomForQueue({ queues }: Tables, queue: string): void {
  if (queues.size >= MAX_QUEUES && !queues.has(queue)) throw refusal({ code: "TooManyQueues", max: MAX_QUEUES });
}

export function errorOf({ code, data }: MachineError): Error | undefined {
  const refused = { ...(data as object), code } as Refusal;
  const error = (code: "InvalidInput" | "QuotaExceeded", message: string): Error =>
    new ViewstampError(code, message, { data: { ...(data as object) } });
  switch (refused.code) {
    case "DataTooLarge":
      return error(
        "InvalidInput",
        `the data of a job has ${refused.bytes} bytes, and the limit is ${refused.max}; store it elsewhere and pass a reference`,
      );
    case "DataTooDeep":
      return error("InvalidInput", `the data of a job is nested more than ${refused.max} levels deep; flatten it`);
    case "TooManyQueues":
      return error(
        "QuotaExceeded",
        `the cluster has ${refused.max} queues, which is the limit; use fewer queues, and keys to order the jobs in them`,
      );
    case "TooManySchedules":
      return error("QuotaExceeded", `the cluster has ${refused.max} schedules, which is the limit; unschedule some`);
    case "TooManyWorkers":
      return error("QuotaExceeded", `this client has ${refused.max} workers, which is the limit; close some`);
    default:
      return undefined;
  }
}
