/**
 * What a worker holds within one session, and has yet to tell the cluster. A new session starts with nothing.
 * @module
 */

import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { AttemptOutcome } from "../machine/calls.ts";
import type { ProgressReport } from "../machine/control-calls.ts";
import { MAX_BATCH } from "../machine/limits.ts";
import type { Attempt, Report } from "./attempt.ts";
import type { Captured } from "./values.ts";
import type { Job } from "./work-types.ts";

export class Registration {
  readonly session: SessionId;
  /** The attempts that have not ended, by token. */
  readonly attempts: Map<bigint, Attempt> = new Map();
  /** The outcomes that the cluster has not confirmed. */
  readonly reports: Report[] = [];
  /** The latest unsent progress of each attempt. */
  readonly progress: Map<Job, Captured> = new Map();
  /** Whether the machine will send a notice for the next job. */
  isIdle = false;
  /** A call has failed, so the machine may have begun attempts that the worker has not received. */
  mayHaveMissedJobs = false;
  hasSentSalt = false;

  constructor(session: SessionId) {
    this.session = session;
  }

  /** The tokens of the attempts that the machine should still have. */
  get tokens(): bigint[] {
    return [...this.attempts.keys(), ...this.reports.map(({ outcome }) => outcome.token)];
  }

  /** A wake must follow the report that suspends its job. */
  firstOutcomes(maxBytes: number, wakes: readonly AttemptOutcome[]): AttemptOutcome[] {
    const outcomes: AttemptOutcome[] = [];
    let bytes = 0;
    const later = wakes.slice(0, MAX_BATCH).map((outcome) => ({ outcome, bytes: 96 + 3 * outcome.id.length }));
    for (const report of [...this.reports, ...later]) {
      bytes += report.bytes;
      if (outcomes.length === MAX_BATCH || (bytes > maxBytes && outcomes.length > 0)) break;
      outcomes.push(report.outcome);
    }
    return outcomes;
  }

  takeProgress(maxBytes: number): ProgressReport[] {
    const taken: ProgressReport[] = [];
    let total = 0;
    for (const [job, { value, bytes }] of this.progress) {
      total += 32 + 3 * job.id.length + bytes;
      if (taken.length === MAX_BATCH || (total > maxBytes && taken.length > 0)) break;
      taken.push({ id: job.id, token: job.token, value });
      this.progress.delete(job);
    }
    return taken;
  }
}
