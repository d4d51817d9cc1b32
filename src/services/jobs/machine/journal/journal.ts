/**
 * A job's journal: how each step, wait and child ended, and in which order (docs/internals/jobs.md#the-journal).
 * @module
 */

import { decodeFirstItems, decodeValue, encodeShortLived } from "../../../../kernel/protocol/codec/values.ts";
import type { JobInfo, JobRef, TimelineEntry } from "../calls.ts";
import { MAX_DATE, MAX_JOB_BYTES, MAX_JOURNAL_BYTES, SHOWN_RESULT_BYTES } from "../limits.ts";
import type { Parts } from "../part-calls.ts";
import { partsMemory } from "../quota/lists.ts";
import { decode, encode, lengthOf } from "../state/encoded.ts";
import { defined, type Job, type Waits, withExtras } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import type { JournalPage, JournalRecord } from "../workers/reports.ts";
import { HAS_THROWN, isNote } from "./notes.ts";

/** A record is stored as `[kind, state, name, at, ms, rare fields, value]`, so it can be read without its value. */
const HEAD_ITEMS = 6;
const KINDS = ["step", "sleep", "wait", "child", "undo", "history"] as const;
const STATES = ["open", "done", "failed", "timedOut", "due", "started", "void", "forgotten"] as const;
/** What the names of the fields add to a record in a reply. */
const FIELD_NAME_BYTES = 80;
/** How each kind of call ends when its time has come. */
const EXPIRED = { step: "due", sleep: "done", wait: "timedOut", child: "timedOut" } as const;
const NO_WAITS: Waits = { open: 0, children: 0, endedChildren: 0, dueAt: MAX_DATE };

/** The date at which an open record ends, and its index. */
type Timer = readonly [until: number, index: number];

/** Reads and changes the journal of one job. After a change, the caller must write `row` within the same log entry. */
export class Journal {
  undos: Job["extras"]["undos"];
  readonly #store: Tables["journals"];
  readonly #cascades: Tables["cascades"];
  readonly #rules: Tables["rules"];
  readonly #largeValues: Tables["largeValues"];
  readonly #job: Pick<Job, "extras"> & Partial<Job>;
  #ref: Job["extras"]["journal"];
  #partBytes: number | undefined;
  /** What large values have added since the last `row`. They must not take what the job has paid for in advance. */
  #newPartMemory = 0;
  readonly #waits: { -readonly [Field in keyof Waits]: Waits[Field] };
  /** Decoded on first use, so that a step costs the same however many waits are open. */
  #timers: Timer[] | undefined;

  constructor({ journals, largeValues, cascades, rules }: Tables, job: Pick<Job, "extras">) {
    const { extras } = job;
    this.#job = job;
    this.#largeValues = largeValues;
    this.#partBytes = extras.journal?.partBytes;
    this.#cascades = cascades;
    this.#rules = rules;
    this.#store = journals;
    this.#ref = extras.journal;
    this.undos = extras.undos;
    this.#waits = { ...(extras.waits ?? NO_WAITS) };
  }

  get length(): number {
    return this.#ref?.length ?? 0;
  }

  get waits(): Waits {
    return this.#waits;
  }

  row(job: Job): Job {
    if (this.#timers !== undefined) this.#waits.timers = encode(this.#timers);
    const waits = this.#waits.open === 0 ? undefined : { ...this.#waits };
    let extras = this.#ref === undefined ? job.extras : { ...job.extras, journal: this.#ref };
    if (this.#partBytes !== undefined) {
      const { journalCharge: paid } = extras;
      const journal = { ...this.#ref!, partBytes: this.#partBytes };
      extras = withExtras(extras, { journal, journalCharge: paid && paid + this.#newPartMemory });
      this.#newPartMemory = 0;
    }
    const hasOnlyGrown = waits === extras.waits && this.undos === extras.undos;
    return { ...job, extras: hasOnlyGrown ? extras : withExtras(extras, { waits, undos: this.undos }) };
  }

  /** A record without its value. */
  head(index: number): JournalRecord {
    return recordOf(decodeFirstItems(this.#read(index), HEAD_ITEMS));
  }

  value(index: number): unknown {
    return recordOf(decodeValue(this.#read(index))).value;
  }

  /** A record whose value, if that is too large to be shown, is replaced by its size. */
  preview(index: number): JournalRecord {
    const bytes = this.#read(index);
    if (this.#partBytes !== undefined) {
      const { parts, ...head } = this.head(index);
      if (parts !== undefined) return { ...head, valueBytes: parts.bytes };
    }
    if (bytes.length > SHOWN_RESULT_BYTES) {
      const head = this.head(index);
      const valueBytes = bytes.length - bytesOf(head).length + 1;
      if (valueBytes > SHOWN_RESULT_BYTES && head.kind !== "history") return { ...head, valueBytes };
    }
    return recordOf(decodeValue(bytes));
  }

  /** Of the last record of a name. */
  indexOf(name: string): number | undefined {
    return this.#store.find(this.#ref, name);
  }

  /** Whether the job stays within its limit on size. Its result is exempt, since that replaces its steps' results. */
  hasRoomFor(bytes: number): boolean {
    let total = bytes + (this.#ref?.bytes ?? 0);
    if (!this.#rules.holdsLargeValues) return total <= MAX_JOURNAL_BYTES;
    const { data, extras } = this.#job;
    total += (this.#partBytes ?? 0) + (extras.dataParts?.bytes ?? lengthOf(data));
    total += (extras.stream?.bytes ?? 0) + (extras.stream?.partBytes ?? 0);
    if (extras.messages !== undefined)
      for (const { parts, value } of extras.messages) total += parts?.bytes ?? lengthOf(value);
    return total <= MAX_JOB_BYTES;
  }

  /** The head of the last record of a name. */
  latest(name: string): JournalRecord | undefined {
    const index = this.indexOf(name);
    return index === undefined ? undefined : this.head(index);
  }

  /** Whether a call of this name may begin, or be tried again. */
  isFree(name: string): boolean {
    const last = this.latest(name);
    return last === undefined || last.state === "forgotten" || (last.state === "due" && !isNote(last));
  }

  *heads(from: number = 0): Generator<JournalRecord> {
    for (let index = from; index < this.length; index++) yield this.head(index);
  }

  openChildren(): JobRef[] {
    const open = new Map<string, JobRef>();
    for (const { name, state, child } of this.#waits.children > 0 ? this.heads() : []) {
      if (state === "open" && child !== undefined) open.set(name, child);
      else open.delete(name);
    }
    return [...open.values()];
  }

  /**
   * The records from `from` on, as far as they fit. The worker has the values of the steps from `ownFrom` on. If that
   * is given, the page has at least one record.
   */
  page(from: number, maxBytes: number, date: number, ownFrom: number = Infinity): [page: JournalPage, bytes: number] {
    const records: JournalRecord[] = [];
    let total = 0;
    for (let index = from; index < this.length; index++) {
      const bytes = this.#read(index);
      const size = bytes.length + FIELD_NAME_BYTES;
      if (total + size > maxBytes && (records.length > 0 || ownFrom === Infinity)) break;
      total += size;
      const head = index >= ownFrom ? this.head(index) : undefined;
      const isKnown = head?.kind === "step" && !(this.#rules.marksLostErrors && head.fault !== undefined);
      records.push(isKnown ? head : recordOf(decodeValue(bytes)));
    }
    const { dueAt } = this.#waits;
    return [{ records, length: this.length, ...(dueAt < MAX_DATE && { dueInMs: dueAt - date }) }, total];
  }

  /**
   * The name must have no open record. Returns false if the value does not fit. The record is then a failure, so that
   * its work is not repeated.
   */
  append(record: JournalRecord, isReserved: boolean = false): boolean {
    const { name, kind, state, at, until, value, parts, error } = record;
    let bytes = bytesOf(record);
    const isFull =
      (value ?? parts ?? error) !== undefined && !isReserved && !this.hasRoomFor(bytes.length + (parts?.bytes ?? 0));
    if (isFull) bytes = bytesOf(state === "open" ? { name, kind, state, at, until } : this.lost(record, "full"));
    if (state === "open") this.#count(kind, 1);
    if (until !== undefined) {
      const timers = this.#decodedTimers();
      timers.splice(timers.findLastIndex(([other]) => other <= until) + 1, 0, [until, this.length]);
      this.#setTimers(timers);
    }
    this.#ref = this.#store.append(this.#ref, bytes, name);
    if (parts !== undefined && !isFull) this.#keep(parts);
    return !isFull;
  }

  /** The failure that stands for a record whose value has found no room. */
  lost({ name, kind, at, error, fault: own }: JournalRecord, fault: "unstorable" | "full"): JournalRecord {
    const hasThrown = this.#rules.marksLostErrors && error !== undefined && own === undefined;
    return { name, kind, state: "failed", at, fault, ...(hasThrown && { value: HAS_THROWN }) };
  }

  /** Ends the open record of a message or a child. */
  end(open: JournalRecord, ending: Omit<JournalRecord, "name" | "kind">, isReserved: boolean = false): void {
    const { name, kind, until } = open;
    if (until !== undefined) {
      const ended = this.#store.find(this.#ref, name);
      this.#setTimers(this.#decodedTimers().filter(([, index]) => index !== ended));
    }
    if (kind === "child") this.#waits.endedChildren++;
    this.#count(kind, -1);
    this.append({ name, kind, ...ending }, isReserved);
  }

  /**
   * Ends the records whose time has come. It precedes every other change, so the order holds even if a tick is late.
   */
  expire(date: number): void {
    if (this.#waits.dueAt > date) return;
    const timers = this.#decodedTimers();
    for (const [at, index] of timers.filter(([until]) => until <= date)) {
      const { name, kind } = this.head(index);
      this.#count(kind, -1);
      this.append({ name, kind, state: EXPIRED[kind as keyof typeof EXPIRED], at });
    }
    this.#setTimers(timers.filter(([until]) => until > date));
  }

  /** When each open record ends, by its index. `moveTries` may have changed that since the record was written. */
  endDates(): Map<number, number> {
    return new Map(this.#decodedTimers().map(([until, index]) => [index, until]));
  }

  /** The open wait whose timer ends first. */
  get dueWait(): JobInfo["dueWait"] {
    const [first] = this.#decodedTimers();
    if (first === undefined) return undefined;
    const { kind, name } = this.head(first[1]);
    return { kind: kind as TimelineEntry["kind"], name };
  }

  get stepsInBackoff(): number {
    return this.#decodedTimers().filter(([, index]) => this.head(index).kind === "step").length;
  }

  /** Lets the backoff of every step end at this date. Returns false if no step is in one. */
  moveTries(at: number): boolean {
    const timers = this.#decodedTimers();
    const moved = timers.map((timer): Timer => (this.head(timer[1]).kind === "step" ? [at, timer[1]] : timer));
    if (moved.every((timer, place) => timer === timers[place])) return false;
    this.#setTimers(moved.sort((a, b) => a[0] - b[0] || a[1] - b[1]));
    return true;
  }

  beginFanOut(): void {
    this.#waits.endedChildren = 0;
  }

  /**
   * Removes the last records of these names that pass the test, down to the last start of an undo, and returns them.
   * Their calls must have ended. The later records get new indexes.
   */
  remove(names: ReadonlySet<string>, test: (record: JournalRecord) => boolean): JournalRecord[] {
    const { floor = -1 } = this.undos ?? {};
    const kept: [index: number, name: string, bytes: Uint8Array][] = [];
    const removed: JournalRecord[] = [];
    // The failure that ended an attempt is among the last records, so only those are touched.
    for (const name of names)
      for (let last = this.indexOf(name) ?? -1; last > floor && test(this.head(last)); last = this.indexOf(name) ?? -1)
        for (let index = this.length - 1; index >= last; index--) {
          const record = this.head(index);
          if (names.has(record.name) && test(record)) removed.push(record);
          else kept.push([index, record.name, this.#read(index)]);
          this.#ref = this.#store.truncate(this.#ref!, index);
        }
    removed.reverse();
    if (kept.length === 0) return removed;
    // A record that moves must not slip behind a cascade.
    const cascade = this.#cascades.rows.get(this.#ref!.id);
    if (cascade !== undefined)
      this.#cascades.set(this.#ref!.id, { ...cascade, next: Math.min(cascade.next, this.length) });
    const moved = new Map<number, number>();
    for (const [index, name, bytes] of kept.reverse()) {
      moved.set(index, this.length);
      this.#ref = this.#store.append(this.#ref, bytes, name);
    }
    this.#setTimers(this.#decodedTimers().map(([until, index]) => [until, moved.get(index) ?? index]));
    return removed;
  }

  /** A done job never runs again, so it waits for nothing. */
  close(): void {
    this.#waits.open = 0;
    this.undos = undefined;
  }

  /** Keeps only what the timeline shows, and returns how many records it copied. Writing the row frees the old ones. */
  dropLargeValues(): number {
    // Small records are not worth copying.
    if (this.#partBytes === undefined && (this.#ref?.bytes ?? 0) <= this.length * SHOWN_RESULT_BYTES) return 0;
    let ref: Job["extras"]["journal"];
    for (let index = 0; index < this.length; index++) ref = this.#store.append(ref, bytesOf(this.preview(index)));
    this.#ref = ref;
    this.#partBytes = undefined;
    return this.length;
  }

  #keep(parts: Parts): void {
    const ref = this.#ref!;
    this.#largeValues.addToJournal(parts, ref.id);
    this.#ref = { ...ref, memory: ref.memory + partsMemory(parts) };
    this.#partBytes = (this.#partBytes ?? 0) + parts.bytes;
    this.#newPartMemory += partsMemory(parts);
  }

  #read(index: number): Uint8Array {
    return this.#store.read(this.#ref!, index);
  }

  #count(kind: JournalRecord["kind"], change: 1 | -1): void {
    this.#waits.open += change;
    if (kind === "child") this.#waits.children += change;
  }

  #decodedTimers(): Timer[] {
    return this.#timers ?? (decode(this.#waits.timers) as Timer[] | undefined) ?? [];
  }

  #setTimers(timers: Timer[]): void {
    this.#timers = timers;
    this.#waits.dueAt = timers[0]?.[0] ?? MAX_DATE;
  }
}

function bytesOf(record: JournalRecord): Uint8Array {
  const { kind, state, name, at, ms, value, until, buffers, error, fault, child, isNested, valueBytes, plan } = record;
  const rare = [
    until,
    buffers,
    error,
    fault,
    child,
    isNested,
    valueBytes,
    plan,
    record.outer,
    record.streamed,
    record.parts,
  ];
  while (rare.length > 0 && rare.at(-1) === undefined) rare.pop();
  return encodeShortLived([KINDS.indexOf(kind), STATES.indexOf(state), name, at, ms, rare, value]);
}

function recordOf(items: unknown): JournalRecord {
  const [kind, state, name, at, ms, rare, value] = items as [0, 0, string, number, number, never[], unknown];
  const record = { kind: KINDS[kind], state: STATES[state], name, at, ms, value };
  if (rare.length === 0) return record;
  const [until, buffers, error, fault, child, isNested, valueBytes, plan, outer, streamed, parts] = rare;
  return Object.assign(
    record,
    defined({ until, buffers, error, fault, child, isNested, valueBytes, plan, outer, streamed, parts }),
  );
}
