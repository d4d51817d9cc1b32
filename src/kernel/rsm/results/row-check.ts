/**
 * Reports a replay that wrote something else than the last run (docs/internals/machines.md#edits-and-replays). It
 * records the digests of the tables, so that the report can name them.
 * @module
 */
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

  /** The next entry was executed. */
  executed(): void {
    const { state, results, output } = this.#node;
    if (this.#phase.kind === "replaying" && state.appliedSeqno === this.#phase.recorded.at.seqno) {
      const own = new Map(state.machine.tableDigests());
      const changed = this.#phase.recorded.digests.filter(([name, digest]) => digest !== (own.get(name) ?? 0));
      const tables = changed.map(([name]) => name);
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
    const digests = state.machine.tableDigests();
    if (digests.length === 0) return;
    const record = { at: applied, incarnation: config.self.incarnation, digests };
    output.push({ type: "recordRows", record, sync: action === "sync" });
    this.#writtenSeqno = applied.seqno;
    this.#timing.done(action, now);
  }
}
