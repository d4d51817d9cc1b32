/**
 * Names what the services keep in the quota, for refusals, `viewstamp status` and the dashboard.
 * @module
 */

import type { Gauge } from "../../kernel/protocol/machine.ts";
import type { MemoryUse } from "../../kernel/protocol/machine-memory.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { largestMachineText, sizeText } from "../../kernel/protocol/memory-uses.ts";
import { fencesAdvice } from "../kv/quota-advice.ts";

/** The gauges of the quota, in the order in which a filling state meets their limits. Ids share the first threshold. */
export const THRESHOLDS: readonly (readonly [gauge: string, label: string, atLimit: string])[] = [
  ["backlog_bytes", "Job backlog", "new jobs are refused"],
  ["job_id_bytes", "Ids of finished jobs", "new jobs with an id are refused"],
  ["state_bytes", "State", "writes are refused"],
  ["begun_bytes", "Steps of begun jobs", "a job that needs more fails"],
  ["lock_bytes", "Locks and leases", "new locks are refused"],
];

/** Names the largest machine, and its largest queue or its many fences. `uses` has the largest first. */
export function largestUseText(uses: readonly MemoryUse[], gauges: readonly Gauge[] = []): string {
  const [largest] = uses;
  if (largest === undefined) return "";
  if (largest.machine === SYSTEM_MACHINE)
    return `the HTTP API (leases and stored answers) takes ${sizeText(largest.bytes)}`;
  const part = uses.find(({ machine, queue }) => machine === largest.machine && queue !== undefined);
  const queue =
    part === undefined ? "" : `, of which queue ${JSON.stringify(part.queue)} takes ${sizeText(part.bytes)}`;
  return largestMachineText(uses) + queue + (largest.machine === "kv" ? fencesAdvice(largest.bytes, gauges) : "");
}

/** Removes the queue from a refusal that quotes `largestUseText`. A refusal has no other field than its text. */
export function withoutQueue(text: string): string {
  return text.replace(/, of which queue ".*" takes [\d.]+ [KM]iB/s, "");
}
