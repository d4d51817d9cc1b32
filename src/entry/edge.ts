/**
 * A client for edge functions, serverless functions and browsers. It needs only `fetch`, and keeps nothing between
 * requests.
 *
 * @example
 * ```ts
 * import { edgeClient } from "viewstamp/edge";
 *
 * const client = edgeClient({ cluster: "https://a.example, https://b.example, https://c.example" });
 * await client.locks.request("report", (lock) => client.kv.put({ key: "report", value: "done", fence: lock.token }));
 * ```
 * @module
 */
import { addressesOf, normalizeAddress } from "../kernel/client/connection/cluster-list.ts";
import { MAX_BATCH_CALLS } from "../kernel/client/http/batches.ts";
import { checkOption } from "../kernel/protocol/option-checks.ts";
import { systemClock } from "../kernel/time/clock.ts";
import { PendingAcks } from "../services/edge/acks.ts";
import { kvCalls, machineCalls } from "../services/edge/calls.ts";
import { checkOptions } from "../services/edge/checks.ts";
import { ClusterChoice } from "../services/edge/cluster-choice.ts";
import { Cohorts } from "../services/edge/cohort.ts";
import { commit } from "../services/edge/commit.ts";
import { credentialsOf } from "../services/edge/credential.ts";
import { jobCalls } from "../services/edge/jobs.ts";
import { type LockCallback, requestLock } from "../services/edge/locks.ts";
import { Requests } from "../services/edge/requests.ts";
import type { Settings } from "../services/edge/send.ts";
import { Traffic } from "../services/edge/traffic.ts";
import type { EdgeApp, EdgeClientOptions, EdgeLockOptions } from "../services/edge/types.ts";
import type { UntypedQueues } from "../services/jobs/client/types.ts";

/**
 * Creates a client of a cluster's HTTP API. It does no I/O until it is called, so it can be a module-level constant.
 * Each call fails over between the addresses, and is retried under an idempotency key so that it takes effect once.
 * Calls that begin together share a request.
 * `Queues` maps the name of each job queue to the type of its data.
 *
 * A shared request has at most 128 calls. Calls of different incoming requests of a Worker never share one. If a proxy
 * refuses `/v1/batch`, every call is sent alone.
 *
 * The cluster remembers a write's answer for twice the call's `timeoutMs`, but at least 5 minutes and at most an hour.
 * A client's later writes let the cluster delete its earlier answers. If you create a new client for each write, the
 * answers can pile up until calls reject with `Overloaded`.
 *
 * @throws {ViewstampError} `InvalidOptions`
 */
export function edgeClient<Queues extends object = UntypedQueues>(options: EdgeClientOptions): EdgeApp<Queues> {
  checkOptions(options, ["cluster", "credential", "timeoutMs", "silenceMs", "fetch"], "edgeClient");
  const { credential = "", timeoutMs = 30_000, silenceMs = 1000, fetch = globalFetch } = options;
  checkOption(
    typeof credential === "string" || typeof credential === "function",
    "credential",
    "a string or a function",
    credential,
  );
  checkOption(typeof fetch === "function", "fetch", "a function", fetch);
  const urls = addressesOf(options.cluster).map(({ url }) => {
    const address = normalizeAddress(url);
    checkOption(/^wss?:[^?#]*$/.test(address), "cluster", "HTTP or WebSocket addresses without a query", url);
    return address.replace("ws", "http");
  });
  const traffic = new Traffic(systemClock.now, silenceMs);
  const settings: Settings = {
    urls,
    credentials: credentialsOf(credential),
    timeoutMs,
    silenceMs,
    fetch,
    environment: systemClock,
    acks: new PendingAcks(),
    cluster: new ClusterChoice(urls),
    cohorts: new Cohorts(),
    requests: new Requests({ fetch, environment: systemClock }, traffic),
    traffic,
    // Such a `fetch` may add each caller's identity itself, and would send a batch as its first caller.
    maxCalls: options.fetch && options.credential === undefined ? 1 : MAX_BATCH_CALLS,
  };
  const request = (name: string, second: EdgeLockOptions | LockCallback, third: LockCallback): Promise<unknown> =>
    typeof second === "function"
      ? requestLock(settings, name, {}, second)
      : requestLock(settings, name, second ?? {}, third);
  const machine = machineCalls.bind(undefined, settings);
  return {
    locks: { request },
    kv: kvCalls(settings),
    jobs: jobCalls(settings),
    commit: commit.bind(undefined, settings),
    machine,
  } as EdgeApp<Queues>;
}

/** Looks `fetch` up at each call, because frameworks and test tools replace it. */
function globalFetch(url: string, init: RequestInit): Promise<Response> {
  return fetch(url, init);
}

export type { Caller } from "../kernel/client/connect.ts";
export type { ClusterAddresses } from "../kernel/client/connection/cluster-list.ts";
export type { CallOptions } from "../kernel/client/contract.ts";
export type { ClientCredential } from "../kernel/client/options.ts";
export { type ErrorCode, type ErrorDetails, MachineError, ViewstampError } from "../kernel/protocol/errors.ts";
export type * from "../services/edge/types.ts";
export type { Commit, Committed } from "../services/jobs/client/commit-types.ts";
export type { AddOptions, PauseOptions, QueueName, UntypedQueues } from "../services/jobs/client/types.ts";
export type {
  Added,
  EndedJob,
  HeldBy,
  JobFilter,
  JobInfo,
  JobPage,
  JobState,
  ListOptions,
  QueueLimits,
  StreamEvent,
} from "../services/jobs/machine/calls.ts";
export type { Lock, LockMode, LockOptions } from "../services/locks/client/types.ts";
