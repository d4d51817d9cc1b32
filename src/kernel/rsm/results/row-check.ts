/**
 * Reports a replay that wrote something else than the last run (docs/internals/machines.md#edits-and-replays). It
 * records the digests of the tables, so that the report can name them.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import type { TableDigests } from "../../protocol/machine.ts";
import type { RecordedRows } from "../../protocol/rows.ts";
import type { Context } from "../context.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { ReplicatedState } from "../state/state.ts";
import { RecordTiming } from "./record-timing.ts";
import type { ResultCheck } from "./result-check.ts";

interface Dependencies extends Context {
  readonly log: ReplicatedLog;
  readonly state: ReplicatedState;
  readonly results: ResultCheck;
}

type Phase =
  | { readonly kind: "replaying"; readonly recorded: RecordedRows }
  /** Not reported yet. If the replies differ too, the node changes no data, and that report is the only one. */
  | { readonly kind: "diverged"; readonly tables: readonly string[] }
  | { readonly kind: "copying" | "recording" };

export class RowCheck {
  readonly #node: Dependencies;
  readonly #timing = new RecordTiming();
  #phase: Phase = { kind: "recording" };
  #writtenSeqno = 0;
  #hasReported = false;

  /** A record of other data, or one that the snapshot covers, is ignored. */
  constructor(node: Dependencies, recorded: RecordedRows | undefined) {
    const { log, state, config } = node;
    this.#node = node;
    if (recorded?.incarnation !== config.self.incarnation || config.view === undefined) return;
    if (recorded.at.seqno <= state.appliedSeqno || !log.contains(recorded.at)) return;
    log.commitThrough(recorded.at.seqno);
    this.#phase = { kind: "replaying", recorded };
  }

  /** Whether rows and results are both checked. An earlier snapshot would discard entries that a replay needs. */
  get maySave(): boolean {
    return this.#node.results.maySave && this.#phase.kind === "recording";
  }

  /** The next entry was executed. @throws {ViewstampError} `MachineFailed` if the replay shows an edited index */
  executed(): void {
    const { state, results, output } = this.#node;
    if (this.#phase.kind === "replaying" && state.appliedSeqno === this.#phase.recorded.at.seqno) {
      const digests = state.machine.tableDigests();
      const own = new Map(digests.map(([name, digest]) => [name, digest]));
      const changed = this.#phase.recorded.digests.filter(([name, digest]) => digest !== (own.get(name) ?? 0));
      const tables = changed.map(([name]) => name);
      refuseEditedIndex(digests, tables);
      this.#phase = tables.length === 0 ? { kind: "recording" } : { kind: "diverged", tables };
    }
    if (this.#phase.kind === "recording" && results.hasRewritten && !this.#hasReported)
      this.#phase = { kind: "diverged", tables: [] };
    if (this.#phase.kind !== "diverged" || !results.isTrusted) return;
    output.push({ type: "reportRows", tables: this.#phase.tables });
    this.#phase = { kind: "copying" };
  }

  /** The difference is reported, or a peer's snapshot has replaced the state. */
  settle(): void {
    this.#hasReported = true;
    this.#phase = { kind: "recording" };
  }

  tick(now: number, isStopping: boolean): void {
    const { state, options, config, output } = this.#node;
    if (options.guardsEdits !== true || !this.maySave) return;
    const { applied } = state;
    const action = this.#timing.due(this.#node, applied.seqno, applied.seqno > this.#writtenSeqno, now, isStopping);
    if (action === "wait") return;
    const digests = state.machine.tableDigests().map(([name, digest]) => [name, digest] as const);
    if (digests.length === 0) return;
    const record = { at: applied, incarnation: config.self.incarnation, digests };
    output.push({ type: "recordRows", record, sync: action === "sync" });
    this.#writtenSeqno = applied.seqno;
    this.#timing.done(action, now);
  }
}

/** Only another function gives other entries for the same rows. If the rows differ too, a handler may be the cause. */
function refuseEditedIndex(own: TableDigests, changed: readonly string[]): void {
  const edited = own.find(
    ([name, , table]) => table !== undefined && changed.includes(name) && !changed.includes(table),
  );
  if (edited === undefined) return;
  throw new ViewstampError(
    "MachineFailed",
    `the index "${edited[0]}" was stored by another function (the replay of the log gave other parts for the same rows). No data was changed. Give the machine its old function back. To change an index, raise the version: declare the new function only in the new version`,
  );
}
