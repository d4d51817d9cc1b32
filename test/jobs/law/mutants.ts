// One mutant for each rule of the journal, with the suite that must catch it.
const RUN = "src/jobs/client/steps/journal-run.ts";
const TRIES = "src/jobs/client/steps/step-tries.ts";
const DELIVERY = "src/jobs/client/steps/delivery.ts";
const UNDO_RUN = "src/jobs/client/steps/undo-run.ts";
const CALLS = "src/jobs/client/steps/job-calls.ts";
const COMMAND = "src/jobs/machine/journal/command.ts";
const UNDOS = "src/jobs/machine/journal/undos.ts";
const UNDOING = "src/jobs/machine/undoing.ts";
const ATTEMPTS = "src/jobs/machine/workers/attempts.ts";
const ROWS = "src/jobs/machine/state/rows.ts";
const REPLAY = "src/jobs/client/steps/replay.ts";
const REHEARSAL = "src/jobs/client/steps/rehearsal.ts";
const ENDINGS = "src/jobs/client/steps/endings.ts";
const CHANGE_CHECK = "src/jobs/client/steps/changes/change-check.ts";
const ATTEMPT = "src/jobs/client/attempt.ts";
const ERRORS = "src/jobs/client/steps/stored-errors.ts";
const FAILURES = "src/jobs/client/failures.ts";
const THROWN = "src/jobs/client/steps/thrown.ts";
const JOURNAL = "src/jobs/machine/journal/journal.ts";
const SUSPENSION = "src/jobs/machine/journal/suspension.ts";
const LIFECYCLE = "src/jobs/machine/lifecycle.ts";

/** `title` is a part of the title of the test that catches it. Without one, generated handlers do. */
function mutant(name: string, file: string, find: string, replace: string, title?: string, suite = "journal") {
  return { name, patches: [{ file, find, replace }], suite: title === undefined ? "law" : suite, title };
}

export const JOURNAL_MUTANTS = [
  mutant("a replay settles calls in the order in which they are made", REPLAY, "index < entry.index", "true"),
  mutant("a failure is not recorded", TRIES, "isNested(call) && !willRetry", "!willRetry"),
  mutant("a replayed error has no cause", ERRORS, "depth < MAX_CAUSES", "false"),
  mutant(
    "a run suspends while a step runs",
    RUN,
    'if (this.#busy > 0) return { type: "goOn" };',
    "this.#tries.running.clear();",
  ),
  mutant("no sleep ends while a step runs", RUN, "this.link.startTimer();", ";"),
  mutant("a job wakes for its last timer", JOURNAL, "timers[0]?.[0]", "timers.at(-1)?.[0]"),
  mutant("a replay counts a step's tries from the start", REPLAY, "retries: retries +", "retries: 0 *"),
  mutant(
    "a child's end does not reach its parent",
    LIFECYCLE,
    "reportToParent(execution, job); markAncestors",
    "markAncestors",
  ),
  mutant("a run that was suspended too soon does not say so", RUN, "if (outer.length === 0) this.#resume();", ""),
  mutant(
    "a failure that the handler got past is forgotten",
    RUN,
    "if (outer.length === 0) this.replay.passFailures();",
    "",
    "got past is replayed",
  ),
  mutant("the failure that ends an attempt is kept", REPLAY, "= [...this.failuresIn(chain),", "= [", "attempt itself"),
  mutant("the cause that ends an attempt is kept", FAILURES, "chain.size < MAX_CHAIN", "false", "as a cause"),
  mutant("a failure before RetryAfter is kept", REPLAY, "this.#unpassed.push(entry);", "", "only RetryAfter"),
  mutant(
    "a short replay forgets a failure",
    REPLAY,
    "...unpassed].filter(mayRerun)",
    "...this.#unpassed]",
    "fails early",
  ),
  mutant(
    "a failure is reported while a step runs",
    RUN,
    "this.hasRunningSteps && idleMs",
    "false && idleMs",
    "hung step for five minutes",
  ),
  mutant(
    "a hung step is awaited without bound",
    "src/jobs/client/timeouts.ts",
    "stragglerMs: 300_000",
    "stragglerMs: 1e12",
    "five minutes",
  ),
  mutant("the time limit hides the handler's error", ATTEMPT, "this.#run.stopWaiting()", "false", "its time limit"),
  mutant(
    "a wait that lost a race suspends the job",
    DELIVERY,
    "WatchedPromise.hasLost(promise)",
    "false",
    "code after the race",
  ),
  mutant("a doubtful suspension is never checked", SUSPENSION, "date + RECHECK_MS", "Infinity", "never says so"),
  mutant("a wait inside a step is accepted", RUN, "throw incurable(insideStep(name));", ";", "inside a step"),
  mutant("a suspension keeps its lock", DELIVERY, "scope.release?.();", ";", "frees the lock"),
  mutant("a lock around the worker counts", DELIVERY, "scope.order > attempt.order", "true", "around the worker"),
  mutant(
    "an unstorable result uses further attempts",
    THROWN,
    ".some(isUnstorable)",
    ".some(() => false)",
    "only an operator",
  ),
  mutant(
    "an unstorable result is forgotten",
    SUSPENSION,
    "({ fault }) => fault === undefined",
    "() => true",
    "stays recorded",
  ),
  mutant("a journal has no limit", JOURNAL, "<= MAX_JOB_BYTES", "<= Infinity", "64 MiB"),
  mutant(
    "a renamed step is not reported",
    ATTEMPT,
    "this.owner.errors.reportOnce(error.message, error, this.job);",
    ";",
    "renamed",
  ),
  mutant("a refused commit uses an attempt", ATTEMPT, "chain.has(refusal.error)", "false", "full queue"),
  mutant(
    "children outlive a cancelled parent",
    LIFECYCLE,
    'beginCascade(execution, job, "cancel");',
    ";",
    "descendants",
    "children",
  ),
  mutant("each child wakes its parent", SUSPENSION, "waits.children < FAN_OUT", "true", "thousand", "children"),
];

/** By the suite that catches them. In `sagas`, generated handlers do. */
const UNDO_RULES: Record<string, [name: string, file: string, find: string, replace: string, title?: string][]> = {
  sagas: [
    ["undos run oldest first", UNDO_RUN, "notes.reverse()", "notes"],
    ["a cancel undoes nothing", LIFECYCLE, "else if (undo)", "else if (false)"],
    ["a failure undoes nothing", LIFECYCLE, "job.extras.undos === undefined) return finish", "true) return finish"],
    [
      "a step that returns after a cancel is lost",
      ATTEMPT,
      "this.#run.replay?.hasUndo !== true) return this.abort",
      "true) return this.abort",
    ],
    [
      "a step that returns after the job's limit is lost",
      ATTEMPT,
      "this.#run.replay?.hasUndo !== true) return report",
      "true) return report",
    ],
    ["a step that returns after its own limit is lost", TRIES, "fields.fault === undefined", "false"],
    ["a lost reply is not named", TRIES, "originalOf(result.error) instanceof PermanentError", "true"],
    ["retryAll repeats a step in doubt", UNDOING, "undos!.started > undos!.stuck", "false"],
    ["a step that was declined is named", TRIES, "ownsStart &&", "false &&"],
    ["a later try's failure hides one that was cut short", TRIES, "this.#start(one, false)", "this.#start(one, true)"],
    ["an undo has one try", UNDOING, "count + 1 < attempts", "false"],
    ["a failed undo is not reported", UNDOING, "{ unreported }", "{}"],
    ["a parent does not wait for its children", UNDOS, "undos.children += change", "undefined"],
    [
      "a done child is not undone",
      UNDOS,
      'journal.latest(name)?.state === "done"',
      '!note.child && journal.latest(name)?.state === "done"',
    ],
    ["the last attempt is not marked", ATTEMPT, "isLast === true", "false"],
  ],
  undo: [
    ["a failure that led to a step is deleted", UNDOS, "undos.floor = journal.length", "undefined", "led to"],
    ["a replay for an undo forgets that failure", UNDO_RUN, "records.slice(0, end)", "records", "led to"],
    ["dying is no try of an undo", ATTEMPTS, "lost, failure", "lost, undefined", "throwing or dying"],
    ["a failure cancels no child", LIFECYCLE, 'beginCascade(execution, job, "undo");', ";", "however many"],
    ["a commit beats an earlier cancel", ATTEMPTS, "if (isUndoing(job)) throw", "if (false) throw", "after the cancel"],
    [
      "a commit settles in the replay",
      UNDO_RUN,
      "return never();",
      "return { done: true } as never;",
      "after the cancel",
    ],
    ["an added step blocks the undos", UNDO_RUN, "this.#addedStep(target);", "undefined;", "added above"],
    ["an added step gives undefined", UNDO_RUN, "missingResult(step.name)", "undefined", "reads the result"],
    ["a replay runs past the job's end", UNDO_RUN, "=== target", "=== 0", "last call"],
    ["a call inside an undo is retried", UNDO_RUN, "incurable(insideUndo(name))", "insideUndo(name)", "at once"],
    ["a nested undo is accepted", RUN, "throw incurable(nestedUndo(name));", ";", "misuse"],
    ["a second cancel is accepted", LIFECYCLE, "undo && isUndoing(job)", "false", "is unfinished"],
    ["a retry keeps the key of an undone job", UNDOING, "keyOrder: tables.nextOrder()", "", "afresh"],
    ["a retry passes over a failed undo", LIFECYCLE, "hasUndosLeft(job)", "false", "about a day"],
    [
      "an unstorable result is not named",
      UNDOING,
      "if (total === 0)",
      "if (total === job.extras.undos.started)",
      "hung step",
    ],
  ],
  leftovers: [
    ["a step without an undo is not named", UNDOING, "+ left.length;", ";", "without an undo"],
    ["a failed child's steps are repeated", UNDOING, 'mark(tables, ended, "hasStepsBelow");', ";", "failed child"],
    ["a placeholder leaves no doubt", COMMAND, "value === IN_DOUBT", "false", "added step"],
    ["a step that was cut short counts as added", UNDO_RUN, "!wasAdded &&", "false &&", "cut short"],
    ["an early rethrow is forgotten", REPLAY, "follows(call, one)", "false", "only a replay rethrows"],
    ["collected errors have a cleanup", REPLAY, '"errors" in Object(error)', "false", "collected"],
    ["an old branch counts as cleanup", REHEARSAL, "!hasMetVersion &&", "", "rethrew bare"],
    ["a rerun explains no other path", REPLAY, "index < from", "false", "one in each attempt"],
    ["a cleanup counts as an old branch", RUN, "this.replay.reruns.length === 0", "true", "already at work"],
    ["a replay stops at a failed commit", UNDO_RUN, "hasChecks && wentOn", "false", "commits"],
  ],
  endings: [
    ["a step without await fails in silence", ENDINGS, "failure === undefined", "true", "fails the attempt"],
    ["a hung step holds its job", ENDINGS, "return call.promise.isUsed &&", "return false &&", "five minutes, and"],
  ],
  changes: [
    [
      "a step's change is not noted",
      TRIES,
      "if (mayBeFinal) owner.changes.notes.finished(name);",
      ";",
      "lacks a step's",
    ],
    ["a stale field can be read", CHANGE_CHECK, 'missing.use = "refused";', ";", "reads it"],
    ["a stale field is returned", RUN, "check?.hasRefusedFields", "false", "returns it"],
    [
      "a step that runs again is held to its change",
      CHANGE_CHECK,
      "if (this.#mayStillCome(missing)) continue;",
      "",
      "its argument",
    ],
    [
      "a reaction to a forgotten error is expected",
      CHANGE_CHECK,
      "isForgotten(note.after)",
      "false",
      "may note an error",
    ],
    ["a rehearsal gets the changed data", REHEARSAL, "copyOf(data)", "attempt.job.data", "rehearsal"],
  ],
  stragglers: [["a straggler frees its key", ATTEMPT, "this.taken.key !== undefined ||", "", "of a key"]],
  "step-errors": [
    ["a first run gets the original", DELIVERY, "standingFor(call.own?.thrown,", "call.own?.thrown ?? (", "one form"],
    ["onError gets the copy", ERRORS, "originals.get(error as object) ??", "", "what the step threw"],
    ["a lost error counts as a result", JOURNAL, "hasThrown && {", "false && {", "not named as finished"],
  ],
  "machine-undo": [
    ["a small result fails a job at the quota", COMMAND, "&& isSmallResult(record)", "&& false"],
    ["an earlier worker gets a saga", ROWS, "return 4;", "return 3;"],
    ["a failed undo loses its payloads", ROWS, "extras.undos?.failed", "undefined"],
    ["a start reserves no quota", COMMAND, "date), isReserved", "date), false"],
    ["clusters share their keys", "src/jobs/machine/workers/hand-over.ts", "salt.text", '""'],
    ["lack of free quota loses a step's result", COMMAND, "if (journal.undos === undefined) {", "if (true) {"],
  ],
  "long-lived": [
    [
      "a suspended handler's end is ignored",
      RUN,
      "this.#stopTimer(); this.#resume();",
      "this.#stopTimer();",
      "outlast the idle timeout",
    ],
    ["a reaction to the signal wakes a job for ever", RUN, "phase.hadMinIdle &&", "false &&", "only reacts"],
    [
      "a close wakes no job",
      "src/jobs/client/worker.ts",
      "suspended.close(true)",
      "suspended.close(false)",
      "a close wakes",
    ],
    ["every close wakes a job", SUSPENSION, "isClose && suspension.wasClosed", "false", "a close wakes"],
    ["a lost job fails in silence", ATTEMPTS, "execution.rules.reportsLostAttempts", "false", "last worker"],
    [
      "a step's errors are lost",
      "src/jobs/machine/journal/forgetting.ts",
      "withError(history, error))",
      "history)",
      "last errors",
    ],
    ["a replay repeats its progress", CALLS, "!this.#run.isReplaying", "true", "progress"],
    ["attempts never renew", COMMAND, "job.attempt === 1", "true", "renew when"],
    ["any step renews attempts", COMMAND, "historyOf(journal, step).renews", "true", "renews none"],
    ["a replayed error has no status", ERRORS, "isOutermost && plainFieldsOf", "false && plainFieldsOf", "top-level"],
    ["a stuck attempt says nothing", THROWN, "stuck.length > 0", "false", "only replays"],
    ["failedSteps does nothing", SUSPENSION, "failedSteps ? failedStepsOf", "false ? failedStepsOf", "only replays"],
    ["a sleeping job gets the new version", CALLS, "this.#run.hasPassed(name)", "false", "a version"],
    ["reschedule moves a sleep", LIFECYCLE, "suspension?.token ?? awaits", "awaits", "reschedule"],
  ],
};

export const UNDO_MUTANTS = Object.entries(UNDO_RULES).flatMap(([suite, rules]) =>
  rules.map(([name, file, find, replace, title = ""]) => mutant(name, file, find, replace, title, suite)),
);
