/**
 * Defines a *deadline*, after which no primary appends a client's commands. The dashboard sets one, so that a change
 * cannot happen after the page has given up on it. Only the primary can enforce this, because a change may be delayed
 * anywhere on its way.
 *
 * The deadline has a *cutoff* for each node, on that node's own clocks. So no two clocks need to agree.
 *
 * - Each node's status has a reading of its clocks. The page notes on a monotonic clock when the reading arrives.
 * - The page computes each cutoff: the reading, plus the time since its arrival, plus the change's time limit. The
 *   reading is older than its arrival, so a cutoff may be early but never late.
 * - A node receives the change, and forwards it through a client. That client's hello carries the cutoffs.
 * - The primary refuses that client's commands with `BUSY` once either of its clocks reaches its cutoff. It also
 *   refuses them if its process has no cutoff.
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
