/**
 * Builds the indexes of a machine's next version in the background, so that the upgrade to that version does not pause
 * the cluster (docs/internals/machines.md#indexes). These *drafts* only save time and are not replicated, so replicas
 * may differ in them.
 * @module
 */
import type { IndexCosts } from "../../protocol/costs.ts";
import type { Rows } from "../tables/rows.ts";
import { indexesOf } from "../tables/table.ts";
import { type DeclaredIndexes, type IndexSource, indexesIn, type TableState } from "../tables/table-state.ts";
import { IndexBuild } from "./build.ts";
import type { IndexDefinition } from "./table-index.ts";

interface Draft {
  /** The table's field in the coming version. */
  readonly table: string;
  /** The running version's table that `migrate` passes on unchanged; `undefined` if `migrate` writes the rows. */
  readonly follows: string | undefined;
  readonly build: IndexBuild;
}

/** Runs one step of a build under the machine's rules, and returns its work. */
export type Stepper = (build: IndexBuild) => number;

export class IndexDrafts {
  /** Set if the quota has refused the last dry run. That is tried again once the state takes less than this. */
  retryBelowBytes: number | undefined;
  #drafts: readonly Draft[] = [];
  #building: Draft | undefined;
  /** The version that has been tried, and whether all its indexes have drafts that follow the running tables. */
  #trial: { readonly version: number; readonly isCovered: boolean } | undefined;

  get bytes(): number {
    return this.#drafts.reduce((sum, { build }) => sum + build.entries.bytes, this.#building?.build.bytes ?? 0);
  }

  get costs(): IndexCosts[] {
    return this.#drafts.concat(this.#building ?? []).map(({ table, build: { name, size, bytes, progress } }) => ({
      table,
      name,
      entries: size,
      bytes,
      built: progress,
    }));
  }

  readonly source: IndexSource = (table, index) => this.#find(table, index)?.build;

  hasTried(version: number): boolean {
    return this.#trial?.version === version;
  }

  /** Whether `follow` is all that the switch to this version needs. */
  covers(version: number): boolean {
    return this.hasTried(version) && this.#trial!.isCovered;
  }

  isBehind(running: TableState | undefined): boolean {
    return this.#drafts.some(({ follows, build }) => rowsIn(running, follows)?.isCopyOf(build.basis) === false);
  }

  clear(): void {
    this.#drafts = [];
    this.#trial = undefined;
  }

  /**
   * Builds the indexes that `migrated` lacks, which a trial has just made from `running`. `onGrowth` gets the size that
   * the state would have, after each step of an index that is new.
   * @throws if an index fails
   */
  *draft(
    declared: DeclaredIndexes,
    migrated: TableState,
    running: TableState | undefined,
    step: Stepper,
    onGrowth: (bytes: number) => void,
  ): Generator<number, void> {
    // `running` changes between the steps.
    const wanted = migrated.tables.flatMap(({ name, table, rows }) => {
      const follows = running?.tables.find((one) => one.rows.isCopyOf(rows))?.name;
      const kept = indexesOf(table)?.built();
      return indexesIn(declared, name).map((index) => ({ name, rows, follows, index, old: kept?.get(index.partsOf) }));
    });
    let bytes = wanted.reduce((sum, { old }) => sum + (old?.entries.bytes ?? 0), migrated.bytes);
    for (const { name, rows, follows, index, old } of wanted) {
      if (old?.basis.isCopyOf(rows) || (follows === undefined && rows.size === 0)) continue;
      const build = new IndexBuild(index, rows, this.source(name, index) ?? old);
      for (const work of this.#run({ table: name, follows, build }, step)) {
        if (old === undefined) onGrowth(bytes + build.bytes);
        yield work;
      }
      if (old === undefined) bytes += build.entries.bytes;
    }
  }

  /** Ends a trial. A draft that follows no table is dropped, because it would retain a second copy of the rows. */
  tried(version: number): void {
    const following = this.#drafts.filter(({ follows }) => follows !== undefined);
    this.#trial = { version, isCovered: following.length === this.#drafts.length };
    this.#drafts = following;
  }

  /** Brings the drafts up to the rows that the running tables have at the start of each. @throws if an index fails */
  *follow(running: TableState | undefined, step: Stepper): Generator<number, void> {
    for (const { table, follows, build } of this.#drafts) {
      const rows = rowsIn(running, follows);
      if (rows?.isCopyOf(build.basis) === false)
        yield* this.#run({ table, follows, build: new IndexBuild(build, rows, build) }, step);
    }
  }

  /** Only a complete build becomes a draft. */
  *#run(draft: Draft, step: Stepper): Generator<number, void> {
    const { table, build } = draft;
    const replaced = this.#find(table, build);
    // A build shares most entries with the draft that it continues.
    if (replaced === undefined) this.#building = draft;
    try {
      while (!build.isComplete) yield step(build);
    } finally {
      this.#building = undefined;
    }
    this.#drafts = [...this.#drafts.filter((one) => one !== replaced), draft];
  }

  #find(table: string, { partsOf }: IndexDefinition): Draft | undefined {
    return this.#drafts.find((one) => one.table === table && one.build.partsOf === partsOf);
  }
}

function rowsIn(state: TableState | undefined, table: string | undefined): Rows | undefined {
  return state?.tables.find(({ name }) => name === table)?.rows;
}
