/**
 * Mutants of the jobs machine and its client.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const LIFECYCLE = "src/jobs/machine/lifecycle.ts";
const SESSIONS = "src/jobs/machine/workers/sessions.ts";
const SCHEDULES = "src/jobs/machine/schedules.ts";
const MACHINE = "src/jobs/machine/machine.ts";
const QUEUE = "src/jobs/machine/state/queue.ts";
const ADDING = "src/jobs/machine/adding.ts";
const ATTEMPTS = "src/jobs/machine/workers/attempts.ts";
const STARTING = "src/jobs/machine/workers/starting.ts";
const READY = "src/jobs/machine/state/ready.ts";
const RATE = "src/jobs/machine/workers/rate.ts";
const WAITS = "src/jobs/machine/waits.ts";
const JOURNAL_COMMAND = "src/jobs/machine/journal/command.ts";
const ROWS = "src/jobs/machine/state/rows.ts";
const ATTEMPT = "src/jobs/client/attempt.ts";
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
    "else loseAttempt(execution, job, { ...loss, host });",
    "",
  ),
  mutant(
    "a job that has lost its last attempt vanishes",
    [27],
    ATTEMPTS,
    "const lost =",
    "if (isLastAttempt(execution.tables, job)) return execution.tables.deleteJob(job); const lost =",
  ),
  mutant(
    "a stale outcome is accepted",
    [27],
    SESSIONS,
    "job?.holder?.token === token && job.holder.worker === key",
    "job?.holder !== undefined",
  ),
  mutant(
    "a cancelled job gets its handler's outcome too",
    [27],
    ATTEMPTS,
    'if (job.state === "cancelled") return releaseCancelled(execution, job); if (isUndoing',
    "if (isUndoing",
  ),
  mutant("a finished job can be cancelled", [27], LIFECYCLE, "isFinished(job.state) || (undo", "(undo"),
  mutant(
    "a cancelled job is retried while its handler runs",
    [28],
    LIFECYCLE,
    'job?.state !== "cancelled") || job.holder !== undefined',
    'job?.state !== "cancelled")',
  ),
  {
    name: "jobs: a handler is not told that its session is lost",
    rules: [28],
    // The worker tells it, and so does a read of its signal.
    patches: [
      { file: WORKER, find: "for (const attempt of attempts) attempt.revoke(reason);", replace: "" },
      { file: ATTEMPT, find: '=== this.session || this.#state !== "live") return;', replace: '!== "") return;' },
    ],
    overrides: { work: "jobs" },
    why: "Only some runs of the default mix have jobs.",
  },
  mutant(
    "a new job ignores the earlier jobs of its key",
    [28],
    ADDING,
    'isKeyTaken(tables, queue, keyOf({ key, extras })) ? "blocked" : stateAt(at, date)',
    "stateAt(at, date)",
  ),
  mutant(
    "a job frees its key during its backoff",
    [28],
    QUEUE,
    "return !isFinished(job.state)",
    'return !isFinished(job.state) && !(job.state === "delayed" && job.attempt > 0)',
  ),
  mutant(
    "a cancelled job frees its key while its handler runs",
    [28],
    QUEUE,
    "!isFinished(job.state) || job.holder !== undefined",
    "!isFinished(job.state)",
  ),
  mutant(
    "declaring a schedule again passes over a due slot",
    [29],
    SCHEDULES,
    "const nextAt = keepsSlot || carriesSlot ? old.nextAt : firstSlot;",
    "const nextAt = firstSlot;",
  ),
  mutant(
    "every second slot is missed",
    [29],
    SCHEDULES,
    "one > date) : multipleUpTo(date, everyMs) + everyMs;",
    "one > date) : multipleUpTo(date, everyMs) + 2 * everyMs;",
  ),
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
    "a notice that a failover has lost is not made up for",
    [15],
    MACHINE,
    'tables.sessions.has(session) ? [{ type: "resync" }] : []',
    "void [tables, session] ?? []",
  ),
  mutant(
    "a job that is handed back loses an attempt",
    [27],
    ATTEMPTS,
    "...requeued(job), attempt: job.attempt - 1",
    "...requeued(job)",
  ),
  mutant("a paused queue starts jobs", [35], STARTING, "if (settings.isPaused) return 0;", ""),
  mutant("the concurrency limits only one call", [35], STARTING, " - ready.held", ""),
  mutant(
    "a group runs one job too many",
    [35],
    READY,
    "group.held >= this.#groupLimit",
    "group.held > this.#groupLimit",
  ),
  mutant(
    "the rate forgets the earlier starts of its window",
    [35],
    RATE,
    "[...starts, [date, count]]",
    "[[date, count]]",
  ),
  mutant("priority counts only within a group", [36], READY, "priority: job.number(RANK) ?? 0", "priority: 0"),
  mutant("an old worker gets a job with a time limit", [37], ROWS, "extras.timeLimitMs ?? ", ""),
  mutant("a worker ignores the time limit", [37], ATTEMPT, "if (this.timeLimitMs !== Infinity)", "if (false)"),
  mutant(
    "a time limit frees the job without aborting its handler",
    [28],
    ATTEMPT,
    "this.abort(error); this.#report(",
    "this.#report(",
  ),
  mutant(
    "a step is recorded twice",
    [38],
    JOURNAL_COMMAND,
    "if (!journal.isFree(name) || names?.has(name))",
    "if (false)",
  ),
  mutant(
    "an attempt that has ended records a step",
    [38],
    JOURNAL_COMMAND,
    "runningJob(tables, session, input)",
    "execution.tables.job(input.queue, input.id)",
  ),
  mutant(
    "a failed attempt loses the job's steps",
    [38],
    ATTEMPTS,
    "{ failures, hasFailed }",
    "{ failures, journal: undefined, waits: undefined }",
  ),
  mutant("an old worker gets a job with a journal", [38], ROWS, "if (extras.journal !== undefined) return 3;", ""),
  mutant(
    "a message that is sent before the wait is lost",
    [38],
    WAITS,
    "withExtras(job.extras, { messages })",
    "job.extras",
  ),
  mutant("a message does not end the wait for it", [38], WAITS, "if (open !== undefined) {", "if (false) {"),
];
