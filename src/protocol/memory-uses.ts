/**
 * Reports of what uses the quota. The name of a queue is its users' data, so it is shown only to callers that may read
 * it.
 * @module
 */
import { covers, type ReadScope } from "./access.ts";
import type { NodeStatus } from "./client-messages.ts";
import type { Gauge } from "./machine.ts";
import type { MemoryUse } from "./machine-memory.ts";
import { SYSTEM_MACHINE } from "./machine-versions.ts";

/** The gauges of the quota, in the order in which a filling state meets their limits. Ids share the first threshold. */
export const THRESHOLDS: readonly (readonly [gauge: string, label: string, atLimit: string])[] = [
  ["backlog_bytes", "Job backlog", "new jobs are refused"],
  ["job_id_bytes", "Ids of finished jobs", "new jobs with an id are refused"],
  ["state_bytes", "State", "writes are refused"],
  ["begun_bytes", "Steps of begun jobs", "a job that needs more fails"],
  ["lock_bytes", "Locks and leases", "new locks are refused"],
];

export const ID_ADVICE = "shorten the queue's retention with jobs.configure(queue, { retention })";

export function heldBackText(queue: string): string {
  return `queue ${JSON.stringify(queue)} starts no fresh jobs, because the steps of its begun and failed jobs, or the children that its jobs have added to any queue, take too much of the quota; let those finish or cancel some, retry or prune the failed ones, add urgent jobs to another queue, or give the nodes more memory`;
}

export function isReadable({ machine, queue }: MemoryUse, scope: ReadScope | undefined): boolean {
  if (queue === undefined || scope === undefined) return true;
  return scope(machine).some((granted) => covers(granted, { name: queue, isPrefix: false }));
}

export function readableStatus(status: NodeStatus, scope: ReadScope | undefined): NodeStatus {
  return status.memory ? { ...status, memory: status.memory.filter((use) => isReadable(use, scope)) } : status;
}

/** About what the fence of a deleted key takes, without the characters of its key. */
const FENCE_BYTES = 140;

/** Names the largest machine, and its largest queue or its many fences. `uses` has the largest first. */
export function largestUseText(uses: readonly MemoryUse[], gauges: readonly Gauge[] = []): string {
  const [largest] = uses;
  if (largest === undefined) return "";
  const part = uses.find(({ machine, queue }) => machine === largest.machine && queue !== undefined);
  const name =
    largest.machine === SYSTEM_MACHINE ? "the HTTP API (leases and stored answers)" : `machine ${largest.machine}`;
  const queue =
    part === undefined ? "" : `, of which queue ${JSON.stringify(part.queue)} takes ${sizeText(part.bytes)}`;
  const count = gauges.find((gauge) => gauge.name === "kv.deleted_fences")?.value ?? 0;
  const fences =
    largest.machine === "kv" && count * FENCE_BYTES > largest.bytes / 4
      ? `, much of it for the fences of ${count} deleted or expired keys (kv.forgetFences(prefix) removes them; call it once no former holder can still write)`
      : "";
  return `${name} takes ${sizeText(largest.bytes)}${queue}${fences}`;
}

/** Removes the queue from a refusal that quotes `largestUseText`. A refusal has no other field than its text. */
export function withoutQueue(text: string): string {
  return text.replace(/, of which queue ".*" takes [\d.]+ [KM]iB/s, "");
}

export function sizeText(bytes: number): string {
  return bytes < 2 ** 20 ? `${Math.round(bytes / 1024)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}

/** A refusal has only a code and a text, so workers recognize this one by its words. They must not change. */
export const STATE_IS_FULL = "the cluster's state has reached its";
/** The same for a large value that would not fit into an empty cluster, so that waiting is of no use. */
export const NEVER_FITS = "the value is too large for the cluster's whole";
/** The same for a large value that the steps of begun jobs keep out, so that some of those may have to give way. */
export const HELD_BY_BEGUN_JOBS = "let begun jobs end";
/** The same for a large value that waits for another job. The digits of `Turn.ahead` follow. */
export const WAITS_FOR_TURN = "it waits for the job in turn ";
