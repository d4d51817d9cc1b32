/**
 * What the parts of the jobs client share.
 * @module
 */

import { sleep } from "../../../kernel/client/aborts.ts";
import type { MachineClient } from "../../../kernel/client/connect.ts";
import type { CallOptions, ClientCore } from "../../../kernel/client/contract.ts";
import { isTransient, retryDelayMs } from "../../../kernel/client/retry.ts";
import type { QueuedCall } from "../../../kernel/client/write-queue.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { MAX_DATA_BYTES, MIN_PART_BYTES } from "../machine/limits.ts";
import type { JobsMachine } from "../machine/machine.ts";
import type { Parts } from "../machine/part-calls.ts";
import type { Completion } from "../machine/schemas.ts";
import type { Commit, Committed } from "./commit-types.ts";
import type { HandlerScheduler } from "./handler-scheduler.ts";
import type { LargeValue } from "./values.ts";

/** The attempt that a commit finishes. */
export interface Finishing {
  readonly session: SessionId;
  readonly outcome: Completion;
}

/** What a commit needs of `CallQueue`. */
export interface OrderedCalls {
  flush(): void;
  reserving(queues: readonly string[], call: Omit<QueuedCall<unknown>, "isWrite">): Promise<unknown>;
}

/** Commits build on jobs, so the client is given this function and does not import it. */
export type CommitFunction = (
  core: ClientCore,
  request: Commit,
  options?: CallOptions,
  attempt?: Finishing,
  calls?: OrderedCalls,
) => Promise<Committed>;

/** Gives `undefined` once the value is no longer wanted. @throws {ViewstampError} `JobDataDropped`, `Closed` */
export type Download = (queue: string, parts: Parts, isWanted: () => boolean) => Promise<LargeValue | undefined>;

export interface JobsConnection {
  readonly core: ClientCore;
  readonly client: MachineClient<JobsMachine>;
  /**
   * For inputs that this client has built from checked values. They skip its schemas, but not those of the replicas.
   */
  readonly unchecked: Pick<
    MachineClient<JobsMachine>,
    "add" | "addMany" | "work" | "journal" | "stream" | "follow" | "fire"
  >;
  readonly timers: Environment;
  readonly scheduler: HandlerScheduler;
  readonly commit: (request: Commit, options?: CallOptions, attempt?: Finishing) => Promise<Committed>;
  readonly download: Download;
  /** Names this process in the records of failed attempts. */
  readonly host: string;
  /** Of idempotency keys. Only `openTest` has one, because its clusters can be alike to the millisecond. */
  readonly keyPrefix: string;
  /** The option `replay` of `openTest`. */
  readonly replaysSteps: boolean;
  /** The default time limit of a call. */
  readonly timeoutMs: number;
  /** How long a worker whose grace has ended waits for the cluster to confirm that it has left. */
  readonly closeMs: number;
  /** Aborts when the client is closed. */
  readonly closed: AbortSignal;
  /** Sends the adds that are being gathered, so that a command which follows does not overtake them. */
  readonly flushAdds: () => void;
  /** The size at which a batch stops growing, in either direction. It is half of the cluster's `maxBodyBytes`. */
  batchBytes: number;
}

/** The size above which a job's data or a message travels in parts. A command also needs space for other fields. */
export function wholeBytesOf({ batchBytes }: Pick<JobsConnection, "batchBytes">): number {
  return Math.min(MAX_DATA_BYTES, Math.max(batchBytes, 2 * batchBytes - MIN_PART_BYTES));
}

/** Waits until the work that is ready has run, so that it goes into one command. */
export function afterIteration({ timers }: JobsConnection): Promise<void> {
  return new Promise((resolve) => timers.afterIteration(resolve));
}

/** The end of a session is transient here, because every background loop continues in the next one. */
export function isWorthRetry(error: unknown): boolean {
  return isTransient(error, { SessionExpired: true });
}

export function backOff({ timers }: JobsConnection, retries: number, signal: AbortSignal): Promise<void> {
  return sleep(timers, retryDelayMs(timers, retries), signal);
}

/** Waits for a promise that never rejects, but no longer than `ms`. */
export function waitAtMost({ timers }: JobsConnection, ms: number, promise: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = ms === Infinity ? undefined : timers.setTimer(ms, resolve);
    void promise.then(() => {
      timer?.cancel();
      resolve();
    });
  });
}
