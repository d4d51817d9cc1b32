/**
 * Adding, reading and managing jobs over HTTP.
 * @module
 */
import type { CallOptions } from "../client/contract.ts";
import {
  changeAll,
  checkFilter,
  FILTER_FIELDS,
  LIST_FIELDS,
  listJobs,
  type Send,
  setPaused,
} from "../jobs/client/managing.ts";
import type { JobFilter, JobState } from "../jobs/machine/calls.ts";
import { beforeVersion6, NEEDS_6 } from "../jobs/machine/control-versions.ts";
import { JOB_OPTIONS } from "../jobs/machine/options.ts";
import { methodOf } from "./calls.ts";
import { checkOptions } from "./checks.ts";
import type { Settings } from "./send.ts";
import type { EdgeApp } from "./types.ts";

const QUERIES = ["get", "list", "counts"];

export function jobCalls(settings: Settings): EdgeApp["jobs"] {
  /** Separates the fields of a call's input from the options with which it is sent. */
  const split = <Given extends CallOptions>(what: string, fields: readonly string[], given: Given = {} as Given) => {
    checkOptions(given, [...fields, "signal", "timeoutMs"], what);
    const { signal, timeoutMs, ...input } = given;
    const send: Send = (name, any) => {
      const earlier = beforeVersion6(name, any);
      const [input, version] = earlier === NEEDS_6 ? [any, 6] : [earlier];
      const kind = QUERIES.includes(name) ? "read" : "command";
      return methodOf(settings, "viewstampJobs", name, kind, version)(input, { signal, timeoutMs } as CallOptions);
    };
    return [send, input] as const;
  };
  const call = async (name: string, input: object, options?: CallOptions, fields: readonly string[] = []) => {
    const [send, more] = split(name, fields, options);
    const { at } = Object(more);
    return send(name, { ...more, ...input, ...(at instanceof Date && { at: at.getTime() }) }) as Promise<never>;
  };
  const pausing = (name: "pause" | "resume") => async (queue: string, options?: JobFilter & CallOptions) => {
    const [send, filter] = split(name, ["group"], options);
    checkFilter(filter);
    return setPaused(send, name, queue, filter.group);
  };
  const changing =
    (name: "retryAll" | "cancelAll") => async (queue: string, state: JobState, options?: JobFilter & CallOptions) => {
      const [send, filter] = split(name, FILTER_FIELDS, options);
      checkFilter(filter);
      return changeAll(send, name, { ...filter, queue, state });
    };
  return {
    add: (queue, data, options) => call("add", { queue, data }, options, JOB_OPTIONS),
    get: (queue, id, options) => call("get", { queue, id }, options),
    send: (queue, id, name, value, options) => call("send", { queue, id, name, value }, options),
    async list(queue, options) {
      const [send, input] = split("list", LIST_FIELDS, options);
      return listJobs(send, { ...input, queue }) as never;
    },
    configure: (queue, limits, options) => call("configure", { ...limits, queue }, options),
    pause: pausing("pause"),
    resume: pausing("resume"),
    retry: (queue, id, options) => call("retry", { queue, id }, options, ["failedSteps"]),
    cancel: (queue, id, options) => call("cancel", { queue, id }, options, ["undo"]),
    remove: (queue, id, options) => call("remove", { queue, id }, options),
    retryAll: changing("retryAll"),
    cancelAll: changing("cancelAll"),
    reschedule: (queue, id, options) => call("reschedule", { queue, id }, options, ["at", "delayMs"]),
  };
}
