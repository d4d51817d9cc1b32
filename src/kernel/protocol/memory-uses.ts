/**
 * Formats and filters the reports on what fills the memory quota. A report may name job queues, and those names can be
 * private. So each caller sees only the names that it has the right to read.
 * @module
 */
import { covers, EVERY_NAME, type ReadScope } from "./access.ts";
import type { NodeStatus } from "./client-messages.ts";
import type { MemoryUse } from "./machine-memory.ts";

export function isReadable({ machine, queue }: MemoryUse, scope: ReadScope | undefined): boolean {
  if (queue === undefined || scope === undefined) return true;
  return scope(machine).some((granted) => covers(granted, { name: queue, isPrefix: false }));
}

export function readableStatus(status: NodeStatus, scope: ReadScope | undefined): NodeStatus {
  if (scope === undefined) return status;
  const { memory, costs } = status;
  // Call counts reveal what all users of a machine do, so they need the right to read the whole machine.
  const mayReadAll = (machine: string): boolean => scope(machine).some((granted) => covers(granted, EVERY_NAME));
  return {
    ...status,
    ...(memory && { memory: memory.filter((use) => isReadable(use, scope)) }),
    ...(costs && { costs: costs.filter(({ machine }) => mayReadAll(machine)) }),
  };
}

/** The argument must be sorted with the largest use first. */
export function largestMachineText([largest]: readonly MemoryUse[]): string {
  return largest === undefined ? "" : `machine ${largest.machine} takes ${sizeText(largest.bytes)}`;
}

export function sizeText(bytes: number): string {
  return bytes < 2 ** 20 ? `${Math.round(bytes / 1024)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}

/** Clients recognize the refusal for a full state by this text, so it must not change. */
export const STATE_IS_FULL = "the cluster's state has reached its";
