/**
 * The schemas of the commands and snapshot slices of `singleFlight`.
 * @module
 */
import * as v from "valibot";
import {
  type FlightFinish,
  type FlightJoin,
  type FlightLeave,
  type FlightLookup,
  MAX_FAILURE_LENGTH,
  MAX_RESULT_BYTES,
} from "./flight-messages.ts";
import type { Flight, FlightCaller } from "./flights.ts";
import { MAX_ONCE_TTL_MS, nameSchema as name } from "./messages.ts";

const positive = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
const request = { name, xid: positive };
const value = v.pipe(v.instance(Uint8Array), v.maxLength(MAX_RESULT_BYTES));
const failure = v.optional(v.pipe(v.string(), v.maxLength(MAX_FAILURE_LENGTH)));

export const joinSchema: v.GenericSchema<FlightJoin> = v.strictObject({ ...request, retry: v.boolean() });
export const leaveSchema: v.GenericSchema<FlightLeave> = v.strictObject({ ...request, failure });
export const lookupSchema: v.GenericSchema<FlightLookup> = v.strictObject({ name, flight: v.optional(positive) });
export const finishSchema: v.GenericSchema<FlightFinish> = v.strictObject({
  ...request,
  value,
  ttlMs: v.pipe(v.number(), v.minValue(0), v.maxValue(MAX_ONCE_TTL_MS)),
});

export const flightSliceSchema: v.GenericSchema<{ readonly flights: Flight[] } | { readonly callers: FlightCaller[] }> =
  v.union([
    v.strictObject({
      flights: v.array(
        v.strictObject({ name, id: positive, result: v.optional(v.strictObject({ value, until: v.number() })) }),
      ),
    }),
    v.strictObject({
      callers: v.array(
        v.strictObject({
          ...request,
          retry: v.boolean(),
          session: v.string(),
          flight: positive,
          place: positive,
          isNotified: v.boolean(),
          state: v.variant("status", [
            v.strictObject({ status: v.literal("waiting") }),
            v.strictObject({ status: v.literal("running"), token: v.bigint() }),
            v.strictObject({ status: v.literal("done"), flight: positive }),
            v.strictObject({ status: v.literal("failed"), failure }),
          ]),
        }),
      ),
    }),
  ]);
