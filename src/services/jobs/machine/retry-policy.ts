/**
 * How often and when a job is retried: by its own options, then by its queue's present policy, then by the defaults.
 * @module
 */
import type { QueueLimits } from "./calls.ts";
import { backoffOf, DEFAULT_ATTEMPTS, DEFAULT_BACKOFF_MS } from "./limits.ts";
import { type Job, usedAttempts } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { HASH_END, hashId } from "./store/id-hash.ts";

/** The jitter needs no secret. It only has to differ between jobs, and agree between replicas. */
const JITTER_KEY = "0".repeat(16);

/** A running attempt keeps its limit, because its worker has been told whether it is the last. */
export function attemptsOf(tables: Tables, job: Job): number {
  return job.holder?.attempts ?? nextLimitOf(tables, job);
}

/** The limit on attempts for one that begins now. */
export function nextLimitOf(tables: Tables, job: Job): number {
  return job.attempts ?? policyOf(tables, job).attempts ?? DEFAULT_ATTEMPTS;
}

export function isLastAttempt(tables: Tables, job: Job): boolean {
  return usedAttempts(job) >= attemptsOf(tables, job);
}

/** The delay after the failure of an attempt, by default of the present one. */
export function retryDelayOf(tables: Tables, job: Job, attempt: number = usedAttempts(job)): number {
  const policy = policyOf(tables, job);
  const backoffMs = job.backoffMs ?? policy.backoffMs ?? DEFAULT_BACKOFF_MS;
  // The queue's cap must not cut a job's own first delay.
  const queueMax = policy.maxBackoffMs ?? undefined;
  const maxBackoffMs =
    job.extras.maxBackoffMs ?? (queueMax === undefined ? undefined : Math.max(queueMax, job.backoffMs ?? 0));
  const jitter = job.extras.jitter ?? policy.jitter ?? 0;
  const chance = jitter === 0 ? 0 : hashId(JITTER_KEY, `${job.order} ${job.attempt}`)[0] / HASH_END;
  return Math.ceil(backoffOf({ backoffMs, maxBackoffMs, jitter, attempt }, chance));
}

function policyOf(tables: Tables, job: Job): QueueLimits {
  return tables.queueOf(job).settings?.limits ?? {};
}
