/**
 * The rows of the machine's tables. A row is replaced and never changed, because a snapshot may still be reading it.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { FinishedState, JobState, ScheduleInfo } from "./calls.ts";

/** In the order in which `list` shows them. */
export const JOB_STATES: readonly JobState[] = [
  "running",
  "waiting",
  "delayed",
  "blocked",
  "failed",
  "cancelled",
  "done",
];

/** The sort key of every index. */
export interface Position {
  /** A date. */
  readonly at: number;
  /** From `Tables.nextOrder`, so no two rows have the same. */
  readonly order: number;
}

/** `at` is as in `JobInfo`. `order` decides the order within a key. A finished job gets a new one when it frees its key. */
export interface Job extends Position {
  readonly queue: string;
  readonly id: string;
  readonly state: JobState;
  readonly data: unknown;
  readonly dataBytes: number;
  readonly key: string | undefined;
  readonly attempt: number;
  readonly attempts: number;
  readonly backoffMs: number;
  readonly addedAt: number;
  readonly slot: number | undefined;
  /**
   * The attempt whose handler may be running. A cancelled job keeps it until the worker reports that the handler has
   * ended. Until then the job blocks its key and cannot be retried or deleted, so no second handler starts beside the
   * first.
   */
  readonly holder: Holder | undefined;
  readonly result: unknown;
  readonly resultBytes: number;
  readonly error: string | undefined;
  /** The sessions that wait for the outcome. A finished job has none. */
  readonly followers: readonly SessionId[];
}

export interface Holder {
  /** The `workerKey`. */
  readonly worker: string;
  readonly token: bigint;
  /** When the job was due. After a lost attempt the job returns to that position in the queue. */
  readonly dueAt: number;
}

/**
 * An `idle` worker has room and must be woken for a job. A `woken` worker has been notified, and should call by `at`.
 * A `busy` worker calls by itself when it has room.
 */
export interface Worker extends Position {
  readonly session: SessionId;
  readonly number: number;
  readonly queue: string;
  readonly state: "idle" | "woken" | "busy";
}

export interface Schedule extends ScheduleInfo {
  readonly dataBytes: number;
  /** Serves as the `revision`, and as the `order` in indexes. */
  readonly order: number;
  /** Whether `nextAt` has come and the queue's workers have been woken. */
  readonly isDue: boolean;
}

export function jobKey(queue: string, id: string): string {
  return `${queue}\0${id}`;
}

export function workerKey(session: SessionId, number: number): string {
  return `${session}\0${number}`;
}

export function isFinished(state: JobState): state is FinishedState {
  return state === "done" || state === "failed" || state === "cancelled";
}

/** An upper bound on the encoded size of a job in a reply. */
export function sizeOf({ id, key = "", error = "", queue, dataBytes, resultBytes }: Job): number {
  return 160 + 3 * (queue.length + id.length + key.length + error.length) + dataBytes + resultBytes;
}
