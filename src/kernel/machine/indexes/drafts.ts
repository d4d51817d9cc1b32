/**
 * Builds the indexes of a machine's next version in the background, so that the upgrade does not pause the cluster
 * (docs/internals/machines.md#indexes). These *drafts* only save time. They are not replicated, and may differ between
 * replicas.
 * @module
 */
import type { IndexCosts } from "../../protocol/costs.ts";
import type { Rows } from "../tables/rows.ts";
import { indexesOf } from "../tables/table.ts";
import { type DeclaredIndexes, type IndexSource, indexesIn, type TableState } from "../tables/table-state.ts";
import { IndexBuild } from "./build.ts";
import type { IndexDefinition } from "./table-index.ts";

interface Draft {
  /** The table's name in the next version. */
  readonly table: string;
  /** The running table that this draft tracks, if `migrate` leaves its rows unchanged; otherwise `undefined`. */
  readonly follows: string | undefined;
  readonly build: IndexBuild;
}

/** Runs one step of a build under the machine's rules, and returns its work. */
export type Stepper = (build: IndexBuild) => number;

export class IndexDrafts {
  /** Set if the last dry run exceeded the quota. It is retried once the state is smaller than this. */
  retryBelowBytes: number | undefined;
  #drafts: readonly Draft[] = [];
  #building: Draft | undefined;
  /** The version of the last successful dry run. `isCovered` is true if all its drafts track a running table. */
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

  /** True if calling `follow` is enough to prepare the upgrade to this version. */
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
   * Builds the missing indexes of `migrated`, the result of a trial migration of `running`. After each step of a new
   * index, `onGrowth` is called with the size that the state would have.
   * @throws if an index fails
   */
  *draft(
    declared: DeclaredIndexes,
    migrated: TableState,
    running: TableState | undefined,
    step: Stepper,
    onGrowth: (bytes: number) => void,
  ): Generator<number, void> {
    // Collect everything before the first `yield`, because commands change `running` between steps.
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

  /** Ends a dry run. Drops the drafts that track no table, because they would retain a second copy of the rows. */
  tried(version: number): void {
    const following = this.#drafts.filter(({ follows }) => follows !== undefined);
    this.#trial = { version, isCovered: following.length === this.#drafts.length };
    this.#drafts = following;
  }

  /** Updates each draft with the changes to its running table. @throws if an index function fails */
  *follow(running: TableState | undefined, step: Stepper): Generator<number, void> {
    for (const { table, follows, build } of this.#drafts) {
      const rows = rowsIn(running, follows);
      if (rows?.isCopyOf(build.basis) === false)
        yield* this.#run({ table, follows, build: new IndexBuild(build, rows, build) }, step);
    }
  }

  /** Runs a build, and adds it to the drafts once it is complete. */
  *#run(draft: Draft, step: Stepper): Generator<number, void> {
    const { table, build } = draft;
    const replaced = this.#find(table, build);
    // Count the memory of a first build only. An update shares most entries with the draft that it replaces.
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
