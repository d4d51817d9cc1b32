/**
 * Adding, reading and managing jobs over HTTP.
 * @module
 */

import { refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import type { Send } from "../jobs/client/bulk.ts";
import { runMethod, withDateInMs } from "../jobs/client/managing.ts";
import { type CallName, JOB_CALLS } from "../jobs/machine/call-table.ts";
import { lowestVersion } from "../jobs/machine/lowest-version.ts";
import { methodOf, post } from "./calls.ts";
import { forCaller } from "./credential.ts";
import type { Settings } from "./send.ts";
import { readStream } from "./streams.ts";
import type { EdgeApp } from "./types.ts";

/** The inputs of `addMany` and `schedule`. */
type Fields = { readonly jobs?: unknown; readonly name: string; readonly schedule?: unknown };

export function jobCalls(shared: Settings): EdgeApp["jobs"] {
  const senderOf =
    (settings: Settings, options: object): Send =>
    (name, given) => {
      const fields = given as Fields;
      // The node computes the first slot, so this bundle needs no parser of cron expressions.
      if (name === "schedule")
        return post(
          settings,
          name,
          `schedules/?name=${encodeURIComponent(fields.name)}`,
          "declaration",
          fields.schedule,
          options,
        );
      if (Array.isArray(fields?.jobs)) given = { ...fields, jobs: fields.jobs.map(withDateInMs) };
      const { version, input } = lowestVersion(name, given);
      const kind = JOB_CALLS[name as CallName].kind === "query" ? "read" : "command";
      return methodOf(settings, "viewstampJobs", name, kind, version)(input, options);
    };
  const jobs: Record<string, unknown> = { read: readStream.bind(undefined, shared) };
  for (const [name, { args, options = [] }] of Object.entries(JOB_CALLS))
    if (args !== undefined)
      jobs[name] = async (...given: unknown[]) => {
        const { [args.length]: own = {} } = given;
        refuseUnknown(own, [...options, "signal", "timeoutMs"], name);
        const reply: unknown = await runMethod(name as CallName, given, senderOf.bind(undefined, forCaller(shared)));
        return name === "stepResult" ? Object(reply).value : reply;
      };
  return jobs as never;
}
