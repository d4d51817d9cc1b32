/**
 * Declares a schedule: reads the date and the existing schedule, computes the first slot, and writes.
 * @module
 */
import type { CallOptions } from "../../client/contract.ts";
import { encodedLength } from "../../machine/encoded-length.ts";
import { hasCode, MachineError, ViewstampError } from "../../protocol/errors.ts";
import type { ScheduleSpec } from "../machine/calls.ts";
import { MAX_DATA_BYTES } from "../machine/limits.ts";
import type { CallQueue } from "./call-queue.ts";
import { backOff, isWorthRetry, type JobsConnection } from "./connection.ts";
import { firstSlot, warnOfTiming } from "./slots.ts";
import { capture } from "./values.ts";

/** How often it starts over because another client changed the schedule between the read and the write. */
const MAX_CONFLICTS = 5;

/** Returns the next slot. */
export async function declareSchedule(
  connection: JobsConnection,
  calls: CallQueue,
  name: string,
  given: ScheduleSpec,
  options: CallOptions,
): Promise<number> {
  const { client, closed } = connection;
  const { value: data, buffers, bytes } = capture(given.data, "the data of a job", MAX_DATA_BYTES);
  const spec = { ...given, name, data, buffers };
  const limited = { ...options, timeoutMs: options.timeoutMs ?? Infinity };
  for (let conflicts = 0, retries = 0; conflicts < MAX_CONFLICTS; ) {
    try {
      const { date, schedule: old } = await calls.call(limited, (left) => client.getSchedule(name, left));
      const nextAt = spec.cron === undefined ? undefined : firstSlot(spec, date);
      if (nextAt !== undefined) warnOfTiming(spec, nextAt);
      const fits = old !== undefined && bytes <= encodedLength(old.data);
      const input = { ...spec, nextAt, replaces: old?.queue, fits };
      return await calls.call(limited, (left) => client.schedule(input, left), bytes);
    } catch (error) {
      if (error instanceof MachineError && error.code === "ScheduleChanged") conflicts++;
      else if (spec.buffers !== undefined && hasCode(error, "WrongMachine")) spec.buffers = undefined;
      else if (options.timeoutMs !== undefined || !isWorthRetry(error) || options.signal?.aborted) throw error;
      else await backOff(connection, retries++, closed);
    }
  }
  const message = `schedule ${JSON.stringify(name)} belongs to a queue that this credential may not read; choose another name`;
  throw new ViewstampError("Forbidden", message, { data: { name } });
}
