/**
 * Defines a *deadline*, after which no primary appends a client's commands. The dashboard uses it, so that no change is
 * made after the page has given up on it. A change may be delayed in a proxy, a node or the primary's socket, so only
 * the primary can enforce the deadline.
 *
 * The deadline is given on each node's own clocks, so no two clocks need to agree:
 *
 * - Each node's status has a reading of its clocks, and the page notes on its own monotonic clock when that arrived.
 * - For a change, the page adds to each reading the time since its arrival, plus the change's time limit. The reading
 *   was taken before it arrived, so the node's clock reaches this sum no later than the limit ends.
 * - The node that gets the change puts these sums into the hello of its client.
 * - The primary refuses a command of that connection with `BUSY` if either of its clocks has reached its sum, or if the
 *   deadline has no sum for its process.
 * @module
 */
import type { NodeStatus } from "./client-messages.ts";

export type ClockReading = NonNullable<NodeStatus["clock"]>;

/** One reading for each node that may append the commands. */
export type Deadline = readonly ClockReading[];

export const PAST_DEADLINE = "the command has reached the primary after its deadline";

/** The monotonic clock may stop while a host is suspended, and the wall clock may be set back, so both are checked. */
export function isBefore({ run, monotonicMs, wallMs }: ClockReading, deadline: Deadline): boolean {
  return deadline.some((end) => end.run === run && monotonicMs < end.monotonicMs && wallMs < end.wallMs);
}
