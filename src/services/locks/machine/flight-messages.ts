/**
 * The messages and limits of `singleFlight`, which version 2 of the lock machine adds.
 * @module
 */
import type { Request } from "./messages.ts";

/** The input of `joinFlight`. `name` is the key. */
export interface FlightJoin extends Request {
  /** Whether this caller keeps waiting after a failed run, and lets others keep waiting if its own run fails. */
  readonly retry: boolean;
}

/** The input of `finishFlight`. */
export interface FlightFinish extends Request {
  /** The encoded result. */
  readonly value: Uint8Array;
  /** How long later callers get the result, in milliseconds of replicated time. */
  readonly ttlMs: number;
}

/** The input of `leaveFlight`. */
export interface FlightLeave extends Request {
  /** Why the caller's function failed. Absent if the function succeeded or never started. */
  readonly failure?: string | undefined;
}

/** The input of `flightResult`. */
export interface FlightLookup {
  /** The key. */
  readonly name: string;
  /** Reads the result of this flight even if it has expired. Default: the key's unexpired result. */
  readonly flight?: number | undefined;
}

/**
 * The state of one caller of `singleFlight`. It moves only from `waiting` to another state, or from `running` to
 * `done`.
 */
export type FlightStatus =
  /** Another caller runs the function. */
  | { readonly status: "waiting" }
  /** This caller holds the key's lock and must run the function. */
  | { readonly status: "running"; readonly token: bigint }
  /** The result of `flight` can be read until the caller leaves. */
  | { readonly status: "done"; readonly flight: number }
  /** The run failed and is not retried for this caller. Without `failure`, the runner's session ended. */
  | { readonly status: "failed"; readonly failure?: string | undefined };

/** Notifies a caller that it no longer waits. It is repeated until the caller leaves. */
export type FlightNotice = { readonly type: "flight" } & Request & FlightStatus;

/** The largest encoded result. With the longest key it fits the default `maxBodyBytes`. */
export const MAX_RESULT_BYTES = 131_072;

/** The longest `failure`, in UTF-16 code units. */
export const MAX_FAILURE_LENGTH = 200;
