/**
 * Public types of the edge client.
 * @module
 */

import type { Caller } from "../../kernel/client/connect.ts";
import type { ClusterAddresses } from "../../kernel/client/connection/cluster-list.ts";
import type { CallOptions, CommandOptions, LiveOptions } from "../../kernel/client/contract.ts";
import type { ClientCredential } from "../../kernel/client/options.ts";
import type {
  AnyCommand,
  AnyMachine,
  AnyQuery,
  InputOf,
  OutputOf,
} from "../../kernel/machine/definitions/definition.ts";
import type { Commit, Committed } from "../jobs/client/commit-types.ts";
import type { AddOptions, PauseOptions, QueueName, ScheduleOptions, UntypedQueues } from "../jobs/client/types.ts";
import type {
  Added,
  FinishedState,
  JobCounts,
  JobFilter,
  JobInfo,
  JobPage,
  JobState,
  ListOptions,
  QueueInfo,
  QueueLimits,
  ScheduleInfo,
  StreamEvent,
  WorkerInfo,
} from "../jobs/machine/calls.ts";
import type { KvCommands, KvQueries } from "../kv/calls.ts";
import type { Lock, LockOptions } from "../locks/client/types.ts";

/** Options of `edgeClient`. */
export interface EdgeClientOptions {
  /**
   * The addresses of all nodes, or of a load balancer. `ws://` and `host:port` mean `http://`, and `wss://` means
   * `https://`.
   */
  readonly cluster: ClusterAddresses;
  /**
   * Identifies this client to a cluster that has a secret. A function is called before every HTTP request. Each call,
   * held lock and stream keeps the subject with which it began, and fails with `Unauthorized` instead of going on as
   * another.
   */
  readonly credential?: ClientCredential | undefined;
  /**
   * The time limit of calls and lock requests that have no `timeoutMs` of their own. Default 30 000, at most 1 800 000.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * The client also asks the next address when a node has not answered for this many milliseconds. Default 1000.
   *
   * Three things do not count as silence, because another attempt would only slow the call down: a response that is
   * still arriving, a wait while this client's earlier calls are being answered, and the upload of 16 kB or more. For
   * an upload, the client allows a second for each 100 kB that it has in flight, up to half of the call's remaining
   * time. Meanwhile it sends `HEAD /livez` to the silent address and to the next one. If only the next one answers, the
   * uploads leave after about twice `silenceMs`. A browser sends no such probe, so there fifty concurrent calls of 20 kB
   * leave a hung node after 11 seconds.
   *
   * At most 256 calls at a time ask a second node in this way. Lock requests and renewals are exempt from that limit.
   */
  readonly silenceMs?: number | undefined;
  /**
   * Sends the requests. For a service binding, pass `env.NODES.fetch.bind(env.NODES)`. Default: the global `fetch`.
   *
   * Your function might add the current user's identity to each request, so calls share a request only if you also pass
   * `credential`. On a cluster without a secret, pass `credential: ""`. Only `credential` keeps a retry from running
   * as a user who has signed in meanwhile.
   */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

/** Options of a lock request over HTTP. */
export interface EdgeLockOptions extends Pick<LockOptions, "mode" | "ifAvailable" | "steal" | "signal" | "owner"> {
  /**
   * Rejects with `Timeout` if the lock is not granted within this many milliseconds. Default: the client's `timeoutMs`.
   *
   * The maximum is 86,400,000. If no node is reachable, the request fails after `timeoutMs + silenceMs`. With `steal`,
   * a value below a second counts as a second, because the cluster waits that long for a client that has cached the
   * lock.
   *
   * The client withdraws a request that times out or is aborted, except a `steal`. If the withdrawal does not reach the
   * cluster, the cluster may still grant the lock, which then expires after `ttlMs`.
   */
  readonly timeoutMs?: number;
  /**
   * The cluster frees the lock this many milliseconds after the last renewal. Choose a time that outlasts a failover.
   * Default 10 000, from 500 to 600 000.
   *
   * The client renews the lease every quarter of this time. If renewals fail, it reports the lock as lost after about
   * 90 % of this time, before another client can get the lock.
   */
  readonly ttlMs?: number;
}

/** A lock that is held through a lease, which the client renews in the background. */
export interface EdgeLock extends Lock {
  /**
   * Renews the lease now, and resolves if the lock is still held. Use it after long synchronous work in a Cloudflare
   * Worker: clocks there advance only with I/O, so `signal` and `assertHeld` cannot see that time has passed.
   * @throws {ViewstampError} `LockLost`
   */
  renew(): Promise<void>;
}

/** The locks of a cluster. They are the same locks, with the same queues, that `connectLocks` uses. */
export interface EdgeLocks {
  /**
   * Waits for the lock, holds it while the callback runs, and releases it. Resolves to the callback's result.
   *
   * After a steal, the holder gets `LockLost` at its next renewal. The call can also reject with `LockLost` after the
   * callback has finished, if the lease had ended by then.
   *
   * A free lock costs two HTTP requests, and a long wait costs another every 8 seconds. The name travels in the URL,
   * which a node limits to 16 KiB and many proxies to 8 KiB.
   *
   * @throws {ViewstampError} `LockLost`, even if the callback is still running; `Timeout`; `InvalidOptions`
   */
  request<T>(name: string, callback: (lock: EdgeLock) => T): Promise<Awaited<T>>;
  /** The same, with options. */
  request<T>(
    name: string,
    options: EdgeLockOptions & { readonly ifAvailable?: false },
    callback: (lock: EdgeLock) => T,
  ): Promise<Awaited<T>>;
  /** With `ifAvailable`, the callback receives `null` if the lock is not free. */
  request<T>(name: string, options: EdgeLockOptions, callback: (lock: EdgeLock | null) => T): Promise<Awaited<T>>;
}

/** A method for each of these commands or queries. */
export type EdgeCallers<Calls extends Readonly<Record<string, AnyCommand | AnyQuery>>, Options = CallOptions> = {
  readonly [Name in keyof Calls]: Caller<InputOf<Calls[Name]>, Options, OutputOf<Calls[Name]>>;
};

/** The commands and queries of a machine, as the edge client calls them. */
export type EdgeCalls<Of extends AnyMachine> = EdgeCallers<
  Of["commands"],
  Omit<CommandOptions, "session" | "optimistic">
> &
  EdgeCallers<Of["queries"], Omit<CommandOptions, "session" | "optimistic">>;

/** The calls of the key-value store. */
export type EdgeKv = EdgeCallers<KvCommands> & EdgeCallers<KvQueries>;

/** The jobs of a cluster. `Queues` maps each queue's name to the type of its data. Workers need `connectJobs`. */
export interface EdgeJobs<Queues extends object = UntypedQueues> {
  /** Adds a job, as `add` of `connectJobs` does. */
  add<Queue extends QueueName<Queues>>(queue: Queue, data: Queues[Queue], options?: AddOptions): Promise<Added>;
  /** A job with its state and result, or `undefined` if it was never added or is no longer retained. */
  get<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options?: CallOptions,
  ): Promise<JobInfo<Queues[Queue]> | undefined>;
}

/** Manages queues and their jobs. Each call does what that of `connectJobs` does. */
export interface EdgeJobControl<Queues extends object = UntypedQueues> {
  /** A page of a queue's jobs. */
  list<Queue extends QueueName<Queues>>(
    queue: Queue,
    options?: ListOptions & CallOptions,
  ): Promise<JobPage<Queues[Queue]>>;
  /** The whole result of a step, or `undefined` until it has ended well. */
  stepResult<Value = unknown>(
    queue: QueueName<Queues>,
    id: string,
    name: string,
    options?: CallOptions,
  ): Promise<Value | undefined>;
  /** Changes a queue's limits and retry policy, and returns them all. */
  configure(queue: QueueName<Queues>, limits: QueueLimits, options?: CallOptions): Promise<QueueLimits>;
  /** Starts no further attempts in a queue, or in one `group` of it. */
  pause(queue: QueueName<Queues>, options?: PauseOptions): Promise<boolean>;
  /** Undoes `pause`. */
  resume(queue: QueueName<Queues>, options?: PauseOptions): Promise<boolean>;
  /** Gives a failed or cancelled job a new set of attempts. */
  retry(
    queue: QueueName<Queues>,
    id: string,
    options?: CallOptions & { readonly failedSteps?: boolean | undefined },
  ): Promise<boolean>;
  /** Cancels an unfinished job. With `undo: false`, its steps are not undone. */
  cancel(
    queue: QueueName<Queues>,
    id: string,
    options?: CallOptions & { readonly undo?: boolean | undefined },
  ): Promise<boolean>;
  /** Deletes a finished job. */
  remove(queue: QueueName<Queues>, id: string, options?: CallOptions): Promise<boolean>;
  /** Retries the jobs of one state, and returns how many. */
  retryAll(queue: QueueName<Queues>, state: "failed" | "cancelled", options?: JobFilter & CallOptions): Promise<number>;
  /** Cancels the jobs of one state, and returns how many. */
  cancelAll(
    queue: QueueName<Queues>,
    state: Exclude<JobState, FinishedState>,
    options?: JobFilter & CallOptions,
  ): Promise<number>;
  /** Moves the next run of a job, or the next try of its steps. */
  reschedule(
    queue: QueueName<Queues>,
    id: string,
    options: Pick<AddOptions, "at" | "delayMs" | keyof CallOptions>,
  ): Promise<boolean>;
}

/** The other calls of jobs that need no session. Each does what that of `connectJobs` does. */
export interface EdgeJobCalls<Queues extends object = UntypedQueues> {
  /** Adds up to 1024 jobs in one command, all or none. Together they must fit the cluster's `maxBodyBytes`. */
  addMany<Queue extends QueueName<Queues>>(
    queue: Queue,
    jobs: readonly ({ readonly data: Queues[Queue] } & Omit<AddOptions, keyof CallOptions>)[],
    options?: CallOptions,
  ): Promise<Added[]>;
  /** Sends a message to a job's `waitFor`. */
  send(queue: QueueName<Queues>, id: string, name: string, value?: unknown, options?: CallOptions): Promise<boolean>;
  /** Deletes the finished jobs of one state, and returns how many. */
  prune(queue: QueueName<Queues>, state: FinishedState, options?: CallOptions): Promise<number>;
  /** The number of a queue's jobs in each state. */
  counts(queue: QueueName<Queues>, options?: CallOptions): Promise<JobCounts>;
  /** The queues that the caller may read. */
  queues(options?: CallOptions): Promise<QueueInfo[]>;
  /** The workers of a queue. */
  workers(queue: QueueName<Queues>, options?: CallOptions): Promise<WorkerInfo[]>;
  /** The names of a queue's paused groups. */
  pausedGroups(queue: QueueName<Queues>, options?: CallOptions): Promise<string[]>;
  /** Declares a schedule, or changes the one of this name. */
  schedule(
    name: string,
    schedule: ScheduleOptions<Queues>,
    options?: CallOptions,
  ): Promise<{ readonly nextAt: number }>;
  /** Adds a job of a schedule now. Returns `undefined` if there is no such schedule. */
  runSchedule(name: string, options?: CallOptions): Promise<Added | undefined>;
  /** Deletes a schedule, and returns whether there was one. */
  unschedule(name: string, options?: CallOptions): Promise<boolean>;
  /** The schedules of the queues that the caller may read. */
  schedules(options?: CallOptions): Promise<ScheduleInfo[]>;
}

/** Reads what jobs stream. */
export interface EdgeJobStreams<Queues extends object = UntypedQueues> {
  /**
   * Yields the events of a job's stream until the job ends, and resumes by itself at another node. `timeoutMs` limits
   * each search for one, and `signal` ends the iteration without an error.
   */
  read<Value = unknown>(
    queue: QueueName<Queues>,
    id: string,
    options?: Pick<LiveOptions, "signal" | "timeoutMs"> & { readonly after?: string | undefined },
  ): AsyncGenerator<StreamEvent<Value>, void, undefined>;
}

/** What the client cannot know about a machine of which it has only the type. */
export interface EdgeMachineOptions<Of extends AnyMachine> {
  /** Calls reject with `WrongMachine` while the cluster runs an older version. Default: any version will do. */
  readonly version?: number | undefined;
  /** The names of the queries. Any other call counts as a command, so its `Timeout` may have `outcomeUnknown`. */
  readonly queries?: readonly (keyof Of["queries"])[] | undefined;
}

/** A client that has no connection and no state. It needs no closing, and can be a module-level constant. */
export interface EdgeClient<Queues extends object = UntypedQueues> {
  /** Cluster-wide locks. */
  readonly locks: EdgeLocks;
  /** The key-value store. */
  readonly kv: EdgeKv;
  /** The job queues. */
  readonly jobs: EdgeJobs<Queues>;
  /**
   * The calls of a machine. Import only the machine's type, so that its code stays out of the bundle.
   *
   * @example
   * ```ts
   * await client.machine<typeof stock>("stock").add({ sku: "bolt", by: 3 });
   * ```
   */
  machine<Of extends AnyMachine>(name: Of["name"], options?: EdgeMachineOptions<Of>): EdgeCalls<Of>;
}

/** What `edgeClient` returns. Programs implement {@link EdgeClient} in their fakes, so that type gains no calls. */
export interface EdgeApp<Queues extends object = UntypedQueues> extends EdgeClient<Queues> {
  /** The job queues. */
  readonly jobs: EdgeJobs<Queues> & EdgeJobControl<Queues> & EdgeJobCalls<Queues> & EdgeJobStreams<Queues>;
  /**
   * Writes keys, adds jobs and releases locks, all or nothing.
   * @throws {ViewstampError} `Fenced` if a lock in `holding` is no longer held
   */
  commit(commit: Commit<Queues>, options?: CallOptions): Promise<Committed>;
}
