/**
 * A run's copy of the journal. It says which call settles next, and which failures the end of the attempt forgets.
 *
 * An attempt that ends with an error forgets each failure that is that error or one of its causes. It also forgets each
 * failure after which the handler made no further call, unless an earlier run got past that failure.
 *
 * If an earlier run caught a failure and went on to a call that this run has not made, the two runs have taken
 * different branches. The failure then stays recorded, because running the step again could add the effects of one
 * branch to those of the other.
 * @module
 */
import { callOf, type History, historyNameOf, isNote, undoNameOf } from "../../machine/journal/notes.ts";
import { MAX_CLEANUP_CALLS } from "../../machine/limits.ts";
import type { JournalRecord, StepValue } from "../../machine/workers/reports.ts";
import { rethrownEarly } from "./misuses.ts";

/** The date and the duration of a step are each rounded. */
const ROUNDING_MS = 2;

/** What the journal has under one name. */
export interface Entry {
  /** The last record, and its index. The steps of version 2 precede the journal, and have negative indexes. */
  readonly record: JournalRecord;
  readonly index: number;
  /** The index of the first record. */
  readonly firstIndex: number;
  /** How many backoffs a step has begun. */
  readonly retries: number;
}

/** A failure that the handler has received. */
export interface Failure extends Entry {
  /** How many calls the handler had made by then. */
  readonly calls: number;
  readonly promise: { readonly isUsed: boolean };
}

export class Replay {
  /** Whether the handler has made a call that no earlier run has recorded. */
  hasNewCalls = false;
  /** Whether the job has a call with an undo. */
  hasUndo = false;
  /** Whether a step of this run has renewed the job's attempts. */
  hasRenewed = false;
  /** Whether a step has succeeded in this run. */
  hasNewStep = false;
  /** The failures that the handler has received, by their errors. */
  readonly failures: Map<unknown, Failure> = new Map();
  /** Whether the handler has read `job.attempt` since it received a replayed failure. */
  #hasReadAttempt = false;
  /** How many records earlier runs have left. */
  readonly #inherited: number;
  /** The call that the last of them belongs to. */
  #lastInherited: string | undefined;
  #lastInheritedIndex = -1;
  /** The index of the last record that begins a sleep, a wait or a child. */
  #lastWaitIndex: number | undefined;
  /** The index of the last record whose end the handler could notice. */
  #lastNoticedIndex: number | undefined;
  /** The handler has seen a forgotten step end anew from this index, which explains why it leaves out older calls. */
  #rerunIndex = -1;
  /** The last note of each name. */
  readonly #notes: Map<string, JournalRecord> = new Map();
  readonly #entries: Map<string, Entry> = new Map();
  readonly #records: JournalRecord[] = [];
  readonly #asked: Set<string> = new Set();
  /** The entries that have ended and been asked for, but have not been delivered, by index. */
  readonly #ready: Entry[] = [];
  /** The handler has asked for every record before this index. */
  #frontier = 0;
  /** The `cleanup` of the steps that have since succeeded. */
  #obsolete: Set<string> | undefined;
  /** The failures since the handler's last call. */
  #unpassed: Entry[] = [];

  constructor(checkpoints: readonly StepValue[] = [], inherited: number = 0) {
    this.#inherited = inherited;
    this.#lastInherited = checkpoints.at(-1)?.name;
    for (const [position, step] of checkpoints.entries()) {
      const record: JournalRecord = { ...step, kind: "step", state: "done", at: 0 };
      const index = position - checkpoints.length;
      this.#entries.set(step.name, { record, index, firstIndex: index, retries: 0 });
    }
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  /** Whether the handler has yet to ask for a record before the next ready one or, if none is ready, for any record. */
  get hasGap(): boolean {
    return this.#firstUnasked() < (this.#ready[0]?.index ?? this.#records.length);
  }

  /**
   * For a gap: whether the ready calls were all under way when the missing one ended, and so may have lost a race to
   * it. A handler that has made a later call has passed over the missing one.
   */
  get isGapInRace(): boolean {
    const missing = this.#entries.get(this.#records[this.#firstUnasked()]!.name)!;
    const wasUnderWay = ({ firstIndex, record: { at, ms = 0 } }: Entry): boolean =>
      firstIndex < missing.index || (at > 0 && at - ms + ROUNDING_MS < missing.record.at);
    return this.hasReady && missing.record.state !== "open" && this.#ready.every(wasUnderWay);
  }

  /** The last call of the earlier runs, until the handler asks for it. */
  get lastCallAhead(): string | undefined {
    const name = this.#lastInherited;
    return name === undefined || this.#asked.has(name) || this.#obsolete?.has(name) ? undefined : name;
  }

  /** Whether an earlier run got further than the handler is now. */
  get #isBehind(): boolean {
    if (this.lastCallAhead !== undefined) return true;
    const end = Math.min(this.#inherited, this.#records.length);
    for (let index = this.#firstUnasked(); index < end; index++)
      if (this.#isAhead(this.#records[index]!, index)) return true;
    return false;
  }

  /** The calls of earlier runs that the handler has not made so far, each with the index of a record. */
  get callsLeftOut(): { readonly name: string; readonly index: number }[] {
    const end = Math.min(this.#inherited, this.#records.length);
    const calls = [];
    for (let index = this.#firstUnasked(); index < end; index++)
      if (!this.#isAsked(this.#records[index]!, index)) calls.push({ name: this.#records[index]!.name, index });
    const name = this.#lastInherited;
    if (name !== undefined && !this.#asked.has(name)) calls.push({ name, index: this.#lastInheritedIndex });
    return calls;
  }

  /** The calls that the handler has made, and that have run again after a failure. */
  get reruns(): Entry[] {
    return this.rerunsAmong(this.#asked);
  }

  rerunsAmong(calls: ReadonlySet<string>): Entry[] {
    return [...calls].flatMap((name) => (this.#notes.has(historyNameOf(name)) && this.entry(name)) || []);
  }

  get records(): readonly JournalRecord[] {
    return this.#records;
  }

  get length(): number {
    return this.#records.length;
  }

  /** Whether the handler is repeating what an earlier run has done. */
  get isReplaying(): boolean {
    return (this.#ready[0]?.index ?? Infinity) < this.#inherited || (this.#isBehind && !this.hasNewCalls);
  }

  get hasNoticedSinceLastWait(): boolean {
    if (this.#lastNoticedIndex === undefined) return false;
    return this.#lastWaitIndex === undefined || this.#lastWaitIndex <= this.#lastNoticedIndex;
  }

  /** The handler has seen a call settle. One without a record counts as following all records so far. */
  noticed(entry?: Entry): void {
    this.#lastNoticedIndex = entry?.index ?? this.#records.length - 1;
    if (entry !== undefined && this.#notes.size > 0 && this.#notes.has(historyNameOf(entry.record.name)))
      this.#rerunIndex = Math.max(this.#rerunIndex, entry.firstIndex);
  }

  /** Whether the journal says that this call with an undo may have had its effect. */
  hasStarted(name: string): boolean {
    return (this.#notes.get(undoNameOf(name))?.state ?? "void") !== "void";
  }

  /** If this run has done nothing new: the failed steps that the next would only replay again. */
  stuckSteps(forgotten: readonly number[]): string[] {
    if (this.hasNewCalls || forgotten.length > 0 || this.#records.length > this.#inherited) return [];
    return [...this.failures.values()].flatMap(({ record }) => (record.fault === undefined ? record.name : []));
  }

  get unaskedNames(): string[] {
    if (this.#inherited === 0 && this.#lastInherited === undefined) return [];
    return [...this.#entries.values()]
      .filter(({ record, index }) => this.#isAhead(record, index))
      .map(({ record }) => record.name);
  }

  hasAsked(name: string): boolean {
    return this.#asked.has(name);
  }

  /** Whether the handler has asked for the call, and has had all that the journal says of it. */
  hasTaken(name: string): boolean {
    return this.#asked.has(name) && !this.#ready.some(({ record }) => record.name === name);
  }

  /** Whether the next ready record is the success of a step that this run has tried. */
  get isNewStepNext(): boolean {
    const { record, index = -1 } = this.#ready[0] ?? {};
    return index >= this.#inherited && record!.kind === "step" && record!.state === "done" && !record!.isNested;
  }

  entry(name: string): Entry | undefined {
    return this.#entries.get(name);
  }

  historyOf(step: string): Partial<History> {
    return this.#notes.get(historyNameOf(step))?.value ?? {};
  }

  add(record: JournalRecord): void {
    const { name, kind, state } = record;
    // The machine ends a backoff without this mark, and a replay would wait for the handler to ask for that record.
    if (state === "due" && this.#entries.get(name)?.record.isNested) record = { ...record, isNested: true };
    const index = this.#records.push(record) - 1;
    const isCall = kind === "history" ? !this.#entries.has(callOf(record)) : isNote(record) || !record.isNested;
    if (index < this.#inherited && isCall) [this.#lastInherited, this.#lastInheritedIndex] = [callOf(record), index];
    this.hasUndo ||= kind === "undo";
    if (isNote(record)) return void this.#notes.set(name, record);
    if (state === "forgotten") return void this.#entries.delete(name);
    this.hasNewStep ||= kind === "step" && state === "done" && index >= this.#inherited;
    if (state === "done" && this.#notes.size > 0) {
      const { renews, cleanup = [] } = this.historyOf(name);
      this.hasRenewed ||= renews === true && index >= this.#inherited;
      for (const call of cleanup) (this.#obsolete ??= new Set()).add(call);
    }
    const { retries = 0, firstIndex = index } = this.#entries.get(name) ?? {};
    const entry = { record, index, firstIndex, retries: retries + Number(kind === "step" && state === "open") };
    this.#entries.set(name, entry);
    if (state === "open" && kind !== "step") this.#lastWaitIndex = index;
    if (state !== "open" && this.#asked.has(name)) this.#ready.push(entry);
  }

  ask(name: string): void {
    this.#asked.add(name);
    const entry = this.#entries.get(name);
    this.hasNewCalls ||= entry === undefined;
    if (entry === undefined || entry.record.state === "open") return;
    this.#ready.splice(this.#ready.findLastIndex(({ index }) => index < entry.index) + 1, 0, entry);
  }

  takeNext(): Entry | undefined {
    return this.#ready.shift();
  }

  failed(entry: Entry, error: unknown, promise: Failure["promise"]): void {
    this.failures.set(error, { ...entry, calls: this.#asked.size, promise });
    this.#unpassed.push(entry);
  }

  /** A `catch` may choose its steps by the attempt, which explains why it leaves out those of an earlier one. */
  watchAttempt(job: object, attempt: number): void {
    const get = (): number => {
      this.#hasReadAttempt = true;
      return attempt;
    };
    Reflect.defineProperty(job, "attempt", { get });
  }

  /** The handler has gone on to another step, a wait or a commit. */
  passFailures(): void {
    this.#unpassed = [];
  }

  failuresIn(chain: ReadonlySet<unknown>): Failure[] {
    return [...chain].flatMap((error) => this.failures.get(error) ?? []);
  }

  /** For a handler that throws `chain`: the misuse, if an earlier run caught a failure in it and went on. */
  divergenceIn(chain: ReadonlySet<unknown>): Error | undefined {
    const next = this.#callsAhead(chain);
    for (const failure of this.failuresIn(chain)) {
      const call = next.find((one) => follows(one, failure));
      if (call !== undefined) return rethrownEarly(failure.record.name, callOf(call.record));
    }
    return undefined;
  }

  /** See `History.cleanup`. A handler that collects its errors has gone on with its ordinary calls, so it has none. */
  cleanupBefore(chain: ReadonlySet<unknown>, forgotten: readonly number[]): number[] {
    const [failure, ...others] = this.failuresIn(chain);
    if (failure === undefined || others.length > 0 || failure.index !== forgotten[0]) return [];
    if (!this.failures.has([...chain].find((error) => this.failures.has(error) || "errors" in Object(error))))
      return [];
    const indexes = [...this.#asked].slice(failure.calls).map((name) => this.entry(name)?.index ?? -1);
    return indexes.length > MAX_CLEANUP_CALLS ? [] : indexes.filter((index) => index >= 0);
  }

  /** The indexes of the failures that are forgotten if the attempt ends with the errors of `chain`. */
  forgottenBy(chain: ReadonlySet<unknown>): number[] {
    // If a later record was not asked for, an earlier run got further than this one.
    const lastUnasked = this.#records.findLastIndex((record, index) => !this.#isAsked(record, index));
    const undelivered = this.#ready.filter(({ record }) => record.state === "failed");
    const unpassed = [...this.#unpassed, ...undelivered].filter(({ index }) => index > lastUnasked);
    const next = this.#callsAhead(chain);
    const mayRerun = (one: Entry): boolean => !next.some((call) => follows(call, one));
    const failures = [...this.failuresIn(chain), ...unpassed].filter(mayRerun);
    return [...new Set(failures.map(({ index }) => index))];
  }

  /** The first record or note of each call that only an earlier run has made. */
  #callsAhead(chain: ReadonlySet<unknown>): Pick<Entry, "record" | "index">[] {
    const seen = new Set(this.#asked);
    // A branch that cleans up before it rethrows may have overtaken another, whose forgotten step is running again.
    const isRerun = (record: JournalRecord): boolean => record.kind === "history" && seen.has(callOf(record));
    const hasGoneOn = this.failuresIn(chain).some(({ calls }) => calls < seen.size);
    const from = Math.max(this.#rerunIndex, hasGoneOn ? this.#records.findLastIndex(isRerun) : -1);
    const calls = this.#records.slice(0, this.#inherited).flatMap((record, index) => {
      if (seen.has(callOf(record))) return [];
      seen.add(callOf(record));
      return index < from || (record.isNested && !isNote(record)) ? [] : { record, index };
    });
    // The attempt may only have been logged, so a branch with a wait, a child or an undo still binds the job.
    const arePlainSteps = calls.every(({ record: { kind } }) => kind === "step" || kind === "history");
    return this.#hasReadAttempt && arePlainSteps ? [] : calls;
  }

  #isAhead(record: JournalRecord, index: number): boolean {
    return !this.#isAsked(record, index) && this.#obsolete?.has(record.name) !== true;
  }

  #firstUnasked(): number {
    while (this.#frontier < this.#records.length && this.#isAsked(this.#records[this.#frontier]!, this.#frontier))
      this.#frontier++;
    return this.#frontier;
  }

  /** Notes and forgotten records belong to no entry, and no handler asks for them. */
  #isAsked({ name, isNested }: JournalRecord, index: number): boolean {
    return isNested === true || this.#asked.has(name) || index < (this.#entries.get(name)?.firstIndex ?? Infinity);
  }
}

/** Whether a call began after a step had thrown. One that was under way belongs to another branch. */
function follows({ index, record: { at, ms = 0 } }: Pick<Entry, "record" | "index">, failure: Entry): boolean {
  return failure.record.fault === undefined && index > failure.index && at - ms + ROUNDING_MS >= failure.record.at;
}
