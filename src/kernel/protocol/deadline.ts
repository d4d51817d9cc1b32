/**
 * A moment after which no primary appends a client's commands. It is given on each node's own clocks, so no two clocks
 * need to agree (docs/internals/messages.md#deadlines).
 * @module
 */
import type { NodeStatus } from "./client-messages.ts";

export type ClockReading = NonNullable<NodeStatus["clock"]>;

/** One reading for each node that may append the commands. */
export type Deadline = readonly ClockReading[];

export const PAST_DEADLINE = "the command has reached the primary after its deadline";

/** The monotonic clock may stop while a host is suspended, and the wall clock may be set back, so both must agree. */
export function isBefore({ run, monotonicMs, wallMs }: ClockReading, deadline: Deadline): boolean {
  return deadline.some((end) => end.run === run && monotonicMs < end.monotonicMs && wallMs < end.wallMs);
}
