/**
 * Mutants of the jobs machine and its client.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const LIFECYCLE = "src/jobs/machine/lifecycle.ts";
const SESSIONS = "src/jobs/machine/sessions.ts";
const SCHEDULES = "src/jobs/machine/schedules.ts";
const MACHINE = "src/jobs/machine/machine.ts";
const TABLES = "src/jobs/machine/tables.ts";
const WORKER = "src/jobs/client/worker.ts";

function mutant(name: string, rules: number[], file: string, find: string, replace: string): Mutant {
  const why = "Only some runs of the default mix have jobs.";
  return { name: `jobs: ${name}`, rules, patches: [{ file, find, replace }], overrides: { work: "jobs" }, why };
}

export const JOB_MUTANTS: readonly Mutant[] = [
  mutant(
    "the jobs of a dead worker are lost in the running state",
    [27],
    SESSIONS,
    "loseAttempts(step, workerKey(worker.session, worker.number), reason);",
    "void reason;",
  ),
  mutant(
    "a job that has lost its last attempt vanishes",
    [27],
    LIFECYCLE,
    "else failAttempt(step, job, reason,",
    "else if (job.attempt >= job.attempts) step.tables.writeJob(job, undefined); else failAttempt(step, job, reason,",
  ),
  mutant(
    "a stale outcome is accepted",
    [27],
    SESSIONS,
    "job?.holder?.token === outcome.token && job.holder.worker === key",
    "job?.holder !== undefined",
  ),
  mutant(
    "a cancelled job gets its handler's outcome too",
    [27],
    LIFECYCLE,
    'if (job.state === "cancelled") return releaseCancelled(step, job);',
    "",
  ),
  mutant(
    "a finished job can be cancelled",
    [27],
    LIFECYCLE,
    "if (job === undefined || isFinished(job.state)) return false;",
    "if (job === undefined) return false;",
  ),
  mutant(
    "a cancelled job is retried while its handler runs",
    [28],
    LIFECYCLE,
    'job?.state !== "cancelled") || job.holder !== undefined',
    'job?.state !== "cancelled")',
  ),
  mutant(
    "a handler is not told that its session is lost",
    [28],
    WORKER,
    "for (const attempt of attempts) attempt.revoke(reason);",
    "void [attempts, reason];",
  ),
  mutant(
    "a new job ignores the earlier jobs of its key",
    [28],
    LIFECYCLE,
    'isKeyTaken(tables, queue, key) ? "blocked" : stateAt(at, date)',
    "stateAt(at, date)",
  ),
  mutant(
    "a job frees its key during its backoff",
    [28],
    TABLES,
    "return job.key !== undefined &&",
    'return job.key !== undefined && !(job.state === "delayed" && job.attempt > 0) &&',
  ),
  mutant(
    "a cancelled job frees its key while its handler runs",
    [28],
    TABLES,
    "(!isFinished(job.state) || job.holder !== undefined)",
    "!isFinished(job.state)",
  ),
  mutant(
    "declaring a schedule again passes over a due slot",
    [29],
    SCHEDULES,
    "const nextAt = keepsSlot ? old.nextAt : firstSlot;",
    "const nextAt = firstSlot;",
  ),
  mutant("every second slot is missed", [29], SCHEDULES, ": slot + everyMs;", ": slot + 2 * everyMs;"),
  mutant(
    "each worker that is woken fires a slot",
    [29],
    SCHEDULES,
    "row?.queue !== queue || row.order !== revision || !row.isDue",
    "row?.queue !== queue || revision < 0",
  ),
  mutant(
    "missed slots are skipped although one job is wanted",
    [29],
    SCHEDULES,
    '!(isAfterGap && row.missed === "skip")',
    "!isAfterGap",
  ),
  mutant(
    "a notice that a fail-over has lost is not made up for",
    [15],
    MACHINE,
    'tables.sessions.has(session) ? [{ type: "resync" }] : []',
    "void [tables, session] ?? []",
  ),
];
