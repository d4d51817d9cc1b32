/**
 * Durable jobs and schedules, for every runtime.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp";
 *
 * const { jobs } = await open<{ mail: { to: string } }>({ data: "./data" });
 * jobs.work("mail", ({ data }) => console.log("sending to", data.to), { concurrency: 8 });
 * await jobs.add("mail", { to: "ada@example.com" });
 * const data = { to: "all@example.com" };
 * await jobs.schedule("digest", { queue: "mail", data, cron: "0 9 * * *", timeZone: "UTC" });
 * ```
 * @module
 */

import { webSocketDialer } from "../../transports/websocket-dialer.ts";
import { CLIENT_SERVICES } from "../app/services.ts";
import { connectCore } from "../client/core.ts";
import { MAX_SLOTS, TUNING_NAMES } from "../client/options.ts";
import { commit } from "../commit/client.ts";
import { JobClient } from "../jobs/client/client.ts";
import type { UntypedQueues } from "../jobs/client/types.ts";
import { JOBS_SIGNATURE } from "../jobs/machine/signature.ts";
import { refuseUnknown } from "../protocol/option-checks.ts";
import { processName } from "../setup/process-name.ts";
import { systemEnvironment, warn } from "../time/environment.ts";
import type { ClusterConnection } from "./client.ts";

/** Options of `connectJobs`. `sessionTtlMs` is how long the jobs of a dead worker wait for their next attempt. */
export type ConnectJobsOptions = ClusterConnection;

/**
 * Connects to a cluster that runs `viewstampJobs`, as `viewstamp serve` does. The client keeps the process alive until
 * it is closed. `Queues` maps each queue's name to the type of its data, and `Returns` to what its handlers return.
 *
 * @example
 * ```ts
 * const jobs = await connectJobs<{ resize: { url: string } }, { resize: number }>({ cluster, lazy: true });
 * ```
 *
 * @throws {ViewstampError} what `connect` throws
 */
export async function connectJobs<Queues extends object = UntypedQueues, Returns extends object = Record<never, never>>(
  options: ConnectJobsOptions,
): Promise<JobClient<Queues, Returns>> {
  refuseUnknown(options, ["cluster", "transport", ...TUNING_NAMES], "connectJobs");
  const core = await connectCore({
    ...options,
    transport: options.transport ?? webSocketDialer(),
    environment: systemEnvironment,
    machines: [JOBS_SIGNATURE],
    services: CLIENT_SERVICES,
    reservedSlots: () => MAX_SLOTS,
    warn,
  });
  return new JobClient(core, commit, { ...options, host: processName() });
}

export type { CallOptions, LiveOptions, QueryOptions } from "../client/contract.ts";
export type { ClientCredential, ClientTuning, ClusterAddresses } from "../client/options.ts";
export type { JobClient } from "../jobs/client/client.ts";
export { PermanentError, RetryAfter } from "../jobs/client/failures.ts";
export type * from "../jobs/client/types.ts";
export type * from "../jobs/client/work-types.ts";
export type { JobsCommands, JobsQueries } from "../jobs/machine/call-table.ts";
export type * from "../jobs/machine/calls.ts";
export { type JobsMachine, viewstampJobs } from "../jobs/machine/machine.ts";
export { type ErrorCode, ViewstampError } from "../protocol/errors.ts";
export type { ClusterConnection } from "./client.ts";
