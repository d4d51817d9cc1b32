/**
 * Adding jobs, reading them and sending them messages over HTTP.
 * @module
 */
import type { AddOptions } from "../jobs/client/types.ts";
import type { JobsMachine } from "../jobs/machine/machine.ts";
import { JOB_OPTIONS } from "../jobs/machine/options.ts";
import { lowestVersion } from "../jobs/machine/versions.ts";
import { machineCalls } from "./calls.ts";
import { checkOptions } from "./checks.ts";
import type { Settings } from "./send.ts";
import type { EdgeApp, EdgeCalls } from "./types.ts";

const ADD_OPTIONS = [...JOB_OPTIONS, "signal", "timeoutMs"];

export function jobCalls(settings: Settings): EdgeApp["jobs"] {
  const machine = machineCalls(settings, "viewstampJobs", { queries: ["get"] }) as EdgeCalls<JobsMachine>;
  const version2 = machineCalls(settings, "viewstampJobs", { version: 2 }) as EdgeCalls<JobsMachine>;
  const add = async (queue: string, data: unknown, options: AddOptions = {}) => {
    checkOptions(options, ADD_OPTIONS, "add");
    const { signal, timeoutMs, at, ...job } = options;
    const input = { ...job, queue, data, at: at instanceof Date ? at.getTime() : at };
    const lowest = lowestVersion("add", input);
    return (lowest.version === 1 ? machine : version2).add(
      lowest.input as typeof input,
      { signal, timeoutMs } as AddOptions,
    );
  };
  return {
    add,
    get: (queue, id, options) => machine.get({ queue, id }, options),
    send: (queue, id, name, value, options) => version2.send({ queue, id, name, value }, options),
  };
}
