/**
 * The large values of all jobs, each a list of parts outside the heap (docs/internals/jobs.md#large-values). A value is
 * first staged, and belongs to its sender's session. From its first use on it lives for as long as it has one.
 * @module
 */
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import { VersionedMap } from "../../../../kernel/util/versioned-map.ts";
import type { Parts, StageInput } from "../part-calls.ts";
import type { Journals } from "../store/journals.ts";
import type { Job, JournalRef } from "./rows.ts";

export interface LargeValue extends Parts {
  /** Whose readers may read it: its own queue and, for a child's result, that of the parent. */
  readonly queues: readonly string[];
  /** The parts that have come. */
  readonly list: JournalRef | undefined;
  /** The ids of the journals that use it. The uses of jobs and of recent outcomes follow from their rows. */
  readonly journals: readonly number[];
  readonly staged: Staged | undefined;
}

interface Staged extends Pick<StageInput, "number" | "use"> {
  readonly session: SessionId;
  /** Only for a `step`: that of its attempt. */
  readonly token?: bigint;
}

export class LargeValues {
  /** By id. */
  readonly rows: VersionedMap<number, LargeValue> = new VersionedMap((a, b) => a - b);
  readonly #lists: Journals;
  readonly #countStaged: (row: LargeValue, change: 1 | -1) => void;
  /** The ids of each session's staged values, by their numbers. */
  readonly #bySession: Map<SessionId, Map<number, number>> = new Map();
  readonly #byJournal: Map<number, Set<number>> = new Map();
  /** How many jobs and recent outcomes use each value. */
  readonly #uses: Map<number, number> = new Map();
  /** The values that have lost a use in this entry. */
  readonly #released: Set<number> = new Set();

  constructor(lists: Journals, countStaged: (row: LargeValue, change: 1 | -1) => void) {
    this.#lists = lists;
    this.#countStaged = countStaged;
  }

  insert(row: LargeValue): void {
    this.rows.set(row.id, row);
    for (const journal of row.journals) this.#index(journal, row.id);
    if (row.staged === undefined) return;
    const { session, number } = row.staged;
    this.#bySession.getOrInsertComputed(session, () => new Map()).set(number, row.id);
    this.#countStaged(row, 1);
  }

  staged(session: SessionId, number: number): LargeValue | undefined {
    const id = this.#bySession.get(session)?.get(number);
    return id === undefined ? undefined : this.rows.get(id);
  }

  /** Oldest first. */
  stagedBy(session: SessionId): LargeValue[] {
    return Array.from(this.#bySession.get(session)?.values() ?? [], (id) => this.rows.get(id)!);
  }

  append(row: LargeValue, part: Uint8Array): void {
    this.rows.set(row.id, { ...row, list: this.#lists.append(row.list, part) });
  }

  /** Takes the value from its sender. It is freed at the end of the entry, unless it has a use by then. */
  unstage(id: number): void {
    const row = this.rows.get(id)!;
    if (row.staged === undefined) return;
    const { session, number } = row.staged;
    const own = this.#bySession.get(session)!;
    if (own.delete(number) && own.size === 0) this.#bySession.delete(session);
    this.#countStaged(row, -1);
    this.rows.set(id, { ...row, staged: undefined });
    this.#released.add(id);
  }

  count(parts: Parts | undefined, change: 1 | -1): void {
    if (parts === undefined) return;
    const { id } = parts;
    const uses = (this.#uses.get(id) ?? 0) + change;
    if (uses > 0) this.#uses.set(id, uses);
    else this.#uses.delete(id);
    if (change === 1) this.unstage(id);
    else this.#released.add(id);
  }

  countJob({ extras }: Job, change: 1 | -1): void {
    if (this.rows.size === 0) return;
    this.count(extras.dataParts, change);
    this.count(extras.resultParts, change);
    for (const { parts } of extras.messages ?? []) this.count(parts, change);
  }

  /** For a record of a journal, or a batch of a stream. The use lasts until `releaseJournal`. */
  addToJournal({ id }: Parts, journal: number): void {
    this.unstage(id);
    const row = this.rows.get(id)!;
    this.rows.set(id, { ...row, journals: [...row.journals, journal] });
    this.#index(journal, id);
  }

  /** Ends the uses of a journal or a stream, or only those of the values with these ids. */
  releaseJournal(journal: number, only?: ReadonlySet<number>): void {
    const ids = this.#byJournal.get(journal);
    for (const id of only ?? ids ?? []) {
      const row = this.rows.get(id)!;
      this.rows.set(id, { ...row, journals: row.journals.filter((other) => other !== journal) });
      this.#released.add(id);
      ids!.delete(id);
    }
    if (ids?.size === 0) this.#byJournal.delete(journal);
  }

  shareWith({ id }: Parts, queue: string): void {
    const row = this.rows.get(id)!;
    if (!row.queues.includes(queue)) this.rows.set(id, { ...row, queues: [...row.queues, queue] });
  }

  /** Call at the end of an entry. Until then a value may be between two uses. */
  freeUnused(): void {
    if (this.#released.size === 0) return;
    for (const id of this.#released) {
      const { list, journals } = this.rows.get(id)!;
      if (this.#uses.has(id) || journals.length > 0) continue;
      if (list !== undefined) this.#lists.delete(list);
      this.rows.delete(id);
    }
    this.#released.clear();
  }

  #index(journal: number, id: number): void {
    this.#byJournal.getOrInsertComputed(journal, () => new Set()).add(id);
  }
}
