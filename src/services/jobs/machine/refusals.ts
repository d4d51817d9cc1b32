/**
 * The refusals of the jobs machine, and the errors that a client makes of them. A refusal is part of the replicated
 * state, so it holds only a code and data. The wording belongs to the client and may change.
 * @module
 */

import { type ErrorCode, MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { JobRef } from "./calls.ts";
import { MAX_DATA_BYTES, MAX_QUEUES, MAX_RESULT_BYTES, MAX_VALUE_DEPTH, SHOWN_RESULT_BYTES } from "./limits.ts";
import { type Encoded, tryEncode } from "./state/encoded.ts";
import type { Tables } from "./state/tables.ts";

type Refusal =
  | { readonly code: "DataTooLarge"; readonly bytes: number; readonly max: number }
  | {
      readonly code: "DataTooDeep" | "TooManyQueues" | "TooManySchedules" | "TooManyWorkers" | "TooManyRecords";
      readonly max: number;
    }
  | { readonly code: "WorkerOfOtherQueue" | "ScheduleChanged" | "NoTags" | "BadParts" }
  | { readonly code: "JobTooLarge"; readonly bytes: number; readonly max: number }
  | { readonly code: "QueueFull"; readonly queue: string; readonly group?: string; readonly max: number }
  | { readonly code: "TooManySteps" | "TooManyMessages"; readonly max: number; readonly maxBytes?: number }
  | { readonly code: "NoRoomForChild"; readonly queue: string }
  | { readonly code: "DateInSeconds"; readonly at: number }
  | { readonly code: "StepRecorded" | "StreamGap"; readonly name: string }
  | { readonly code: "StreamFull"; readonly isQuota: boolean }
  | ({ readonly code: "StreamDropped" } & JobRef)
  | ({ readonly code: "StepDropped"; readonly name: string } & JobRef)
  | ({ readonly code: "Fenced" | "JobNotFound" | "DataDropped" | "JobOutOfRoom" } & JobRef);

export const CONTINUE_ADVICE = "continue in another job (docs/guides/workflows.md#continue-in-a-new-job)";

export function refusal({ code, ...data }: Refusal): MachineError {
  return new MachineError(code, data);
}

export function checkData(data: unknown, max: number = MAX_DATA_BYTES): Encoded {
  const encoded = tryEncode(data);
  if (encoded === undefined) throw refusal({ code: "DataTooDeep", max: MAX_VALUE_DEPTH });
  if (encoded.length > max) throw refusal({ code: "DataTooLarge", bytes: encoded.length, max });
  return encoded;
}

export function checkResult(result: unknown): void {
  checkData(result, MAX_RESULT_BYTES);
}

/**
 * Read as seconds, these numbers are the years 2001 to 2286; read as milliseconds, they are in 1970. Only a test's
 * clock can be so early that they mean what they say.
 */
export function checkDate({ rules }: Tables, at: number | undefined, date: number = Infinity): void {
  if (rules.refusesSeconds && at !== undefined && at >= 1e9 && at < 1e10 && date >= 1e11)
    throw refusal({ code: "DateInSeconds", at });
}

/** `planned` is the number of other queues that the entry will create. */
export function checkQueueLimit({ queues }: Tables, queue: string, planned: number = 0): void {
  if (queues.size + planned >= MAX_QUEUES && !queues.has(queue))
    throw refusal({ code: "TooManyQueues", max: MAX_QUEUES });
}

export function errorOf({ code, data }: MachineError): Error | undefined {
  const refused = { ...(data as object), code } as Refusal;
  const error = (code: ErrorCode, message: string): Error =>
    new ViewstampError(code, message, { data: { ...(data as object) } });
  switch (refused.code) {
    case "DataTooLarge":
      return error(
        "InvalidInput",
        `the data of a job has ${refused.bytes} bytes, and the limit is ${refused.max}; store it elsewhere and pass a reference`,
      );
    case "JobTooLarge":
      return error(
        "InvalidInput",
        `a message of ${refused.bytes} bytes would take the job past its limit of ${refused.max}; store it elsewhere and pass a reference`,
      );
    case "BadParts":
      return error(
        "InvalidInput",
        "the parts of a large value are missing or out of order; send the whole value again",
      );
    case "DataTooDeep":
      return error("InvalidInput", `the data of a job is nested more than ${refused.max} levels deep; flatten it`);
    case "DateInSeconds":
      return error(
        "InvalidInput",
        `at counts milliseconds, so ${refused.at} is a date in 1970; multiply seconds by 1000, or pass a Date`,
      );
    case "TooManyQueues":
      return error(
        "QuotaExceeded",
        `the cluster has ${refused.max} queues, which is the limit; use fewer queues, and keys to order the jobs in them. To free a queue, close its workers, unschedule its schedules, resume it and its groups, set its limits to null with configure, and cancel and prune its jobs`,
      );
    case "TooManySchedules":
      return error("QuotaExceeded", `the cluster has ${refused.max} schedules, which is the limit; unschedule some`);
    case "TooManyWorkers":
      return error("QuotaExceeded", `this client has ${refused.max} workers, which is the limit; close some`);
    case "QueueFull":
      return error(
        "QuotaExceeded",
        refused.group === undefined
          ? `queue ${JSON.stringify(refused.queue)} would exceed its maxWaiting of ${refused.max} jobs; add later`
          : `group ${JSON.stringify(refused.group)} of queue ${JSON.stringify(refused.queue)} would exceed its groupMaxWaiting of ${refused.max} jobs; add later`,
      );
    case "NoRoomForChild":
      return error(
        "QuotaExceeded",
        `the children in queue ${JSON.stringify(refused.queue)} have used up the quota and its reserve`,
      );
    case "TooManySteps":
      return error(
        "InvalidInput",
        `a job may have ${refused.max} steps of ${refused.maxBytes} bytes in all; store large results elsewhere`,
      );
    case "TooManyRecords":
      return error(
        "InvalidInput",
        `the job's steps and their retries have reached ${refused.max} records; ${CONTINUE_ADVICE}`,
      );
    case "TooManyMessages":
      return error(
        "InvalidInput",
        `a job may have ${refused.max} unread messages${refused.maxBytes ? ` of ${refused.maxBytes} bytes in all` : ""}`,
      );
    case "StepRecorded":
      return error("InvalidInput", `the job already has a step named ${JSON.stringify(refused.name)}`);
    case "StepDropped":
      return error(
        "JobDataDropped",
        `the result of step ${JSON.stringify(refused.name)} of ${jobName(refused)} was dropped; a done job may drop results of more than ${SHOWN_RESULT_BYTES} bytes, so return what you need later`,
      );
    case "NoTags":
      return error("WrongMachine", "tags need version 7 of viewstampJobs; finish the upgrade of the cluster");
    case "StreamGap":
      return error("InvalidInput", `the stream lacks values that step ${JSON.stringify(refused.name)} has sent`);
    case "StreamFull":
      return error(
        "InvalidInput",
        refused.isQuota
          ? "begun jobs have used up the quota and its reserve; stream less, or give the nodes more memory"
          : `the job and its stream have reached their limit; ${CONTINUE_ADVICE}`,
      );
    case "StreamDropped":
      return error("JobDataDropped", `${jobName(refused)} has finished, and its stream is no longer retained`);
    case "Fenced":
      return error("Fenced", `this attempt of ${jobName(refused)} has ended, or the job was cancelled`);
    case "JobNotFound":
      return error("JobNotFound", `${jobName(refused)} was never added, or is no longer retained`);
    case "JobOutOfRoom":
      return error(
        "JobOutOfRoom",
        `${jobName(refused)} has failed, because begun jobs have used up the quota and its reserve; store less in steps, or give the nodes more memory`,
      );
    case "DataDropped":
      return error(
        "JobDataDropped",
        `the data or steps of ${jobName(refused)} were dropped to make room; to repeat all its work, remove it and add it again`,
      );
    default:
      return undefined;
  }
}

export function jobName({ queue, id }: JobRef): string {
  return `job ${JSON.stringify(id)} of queue ${JSON.stringify(queue)}`;
}
