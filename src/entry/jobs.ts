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

import { webSocketDialer } from "../../transports/websocket/dialer.ts";
import { processName } from "../hosting/setup/process-name.ts";
import { connectCore } from "../kernel/client/core.ts";
import { MAX_SLOTS, TUNING_NAMES } from "../kernel/client/options.ts";
import { refuseUnknown } from "../kernel/protocol/option-checks.ts";
import { systemEnvironment, warn } from "../kernel/time/environment.ts";
import { CLIENT_SERVICES } from "../services/app/services.ts";
import { commit } from "../services/commit/client.ts";
import { JobClient } from "../services/jobs/client/client.ts";
import type { UntypedQueues } from "../services/jobs/client/types.ts";
import { JOBS_SIGNATURE } from "../services/jobs/machine/signature.ts";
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

export type { CallOptions, LiveOptions, QueryOptions } from "../kernel/client/contract.ts";
export type { ClientCredential, ClientTuning, ClusterAddresses } from "../kernel/client/options.ts";
export { type ErrorCode, ViewstampError } from "../kernel/protocol/errors.ts";
export type { JobClient } from "../services/jobs/client/client.ts";
export { PermanentError, RetryAfter } from "../services/jobs/client/failures.ts";
export type * from "../services/jobs/client/types.ts";
export type * from "../services/jobs/client/work-types.ts";
export type { JobsCommands, JobsQueries } from "../services/jobs/machine/call-table.ts";
export type * from "../services/jobs/machine/calls.ts";
export { type JobsMachine, viewstampJobs } from "../services/jobs/machine/machine.ts";
export type { ClusterConnection } from "./client.ts";
