// One mutant for each rule of the journal, with the suite that must catch it.
const RUN = "src/jobs/client/journal-run.ts";
const REPLAY = "src/jobs/client/replay.ts";
const ATTEMPT = "src/jobs/client/attempt.ts";
const ERRORS = "src/jobs/client/stored-errors.ts";
const JOURNAL = "src/jobs/machine/journal/journal.ts";
const SUSPENSION = "src/jobs/machine/journal/suspension.ts";
const LIFECYCLE = "src/jobs/machine/lifecycle.ts";

/** `title` is a part of the title of the test that catches it. Without one, generated handlers do. */
function mutant(name: string, file: string, find: string, replace: string, title?: string, suite = "journal") {
  return { name, patches: [{ file, find, replace }], suite: title === undefined ? "law" : suite, title };
}

export const JOURNAL_MUTANTS = [
  mutant("a replay settles calls in the order in which they are made", REPLAY, "index < entry.index", "true"),
  mutant("a failure is not recorded", RUN, 'isNested && "error" in own', '"error" in own'),
  mutant("a replayed error has no cause", ERRORS, "depth < MAX_CAUSES", "false"),
  mutant("a run suspends while a step runs", RUN, "if (this.#commits > 0) return;", "this.#trying.clear();"),
  mutant("no sleep ends while a step runs", RUN, "this.link.startTimer();", ";"),
  mutant("a job wakes for its last timer", JOURNAL, "timers[0]?.[0]", "timers.at(-1)?.[0]"),
  mutant("a replay counts a step's tries from the start", REPLAY, "retries: retries +", "retries: 0 *"),
  mutant("a child's end does not reach its parent", LIFECYCLE, "reportToParent(execution, job);", ""),
  mutant("a run that was suspended too soon does not say so", RUN, "if (!isNested) this.#resume();", ""),
  mutant(
    "a failure that the handler got past is forgotten",
    RUN,
    "if (!isNested) this.replay.passFailures();",
    "",
    "got past is replayed",
  ),
  mutant("the failure that ends an attempt is kept", REPLAY, "...this.failuresIn(chain),", "", "attempt itself"),
  mutant("the cause that ends an attempt is kept", ERRORS, "[cause].concat(errors)", "[]", "as a cause"),
  mutant("a failure before RetryAfter is kept", REPLAY, "this.#unpassed.push(entry);", "", "only RetryAfter"),
  mutant("a short replay forgets a failure", REPLAY, "index > lastUnasked", "true", "fails early"),
  mutant(
    "a failure is reported while a step runs",
    RUN,
    "this.#trying.size === 0 ||",
    "true ||",
    "running steps first",
  ),
  mutant("a hung step is awaited without bound", RUN, "= 300_000", "= 1e12", "five minutes"),
  mutant("the time limit hides the handler's error", ATTEMPT, "journal?.stopWaiting()", "false", "its time limit"),
  mutant(
    "a wait that lost a race suspends the job",
    RUN,
    "WatchedPromise.hasLost(promise)",
    "false",
    "code after the race",
  ),
  mutant("a doubtful suspension is never checked", SUSPENSION, "date + RECHECK_MS", "Infinity", "never says so"),
  mutant("a wait inside a step is accepted", RUN, "throw insideStep(name);", ";", "inside a step"),
  mutant("a suspension keeps its lock", RUN, "scope.release?.();", ";", "frees the lock"),
  mutant("a lock around the worker counts", RUN, "scope.order > this.#attempt.order", "true", "around the worker"),
  mutant(
    "an unstorable result uses further attempts",
    ATTEMPT,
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
  mutant("a journal has no limit", JOURNAL, "> MAX_JOURNAL_BYTES", "> Infinity", "16 MiB"),
  mutant("a renamed step is not reported", ATTEMPT, "this.owner.unasked(this.job, names);", ";", "renamed"),
  mutant("a refused commit uses an attempt", ATTEMPT, "chain.has(refusal.error)", "false", "full queue"),
  mutant("children outlive a cancelled parent", LIFECYCLE, "cancel(execution, child);", ";", "descendants", "children"),
  mutant("each child wakes its parent", SUSPENSION, "waits.children < FAN_OUT", "true", "thousand", "children"),
];
