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

/** Follows an index's name in the record, for the digest of its function's text. */
const TEXT = "()";

export class RowCheck {
  readonly #node: Dependencies;
  readonly #timing = new RecordTiming();
  #phase: Phase = { kind: "recording" };
  #writtenSeqno = 0;
  #written: TableDigests = [];
  #examinedSeqno = 0;
  /** An index whose function has another text than in the last run. That alone means nothing, as a bundler does it. */
  #reworded: string | undefined;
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
    if (this.#phase.kind === "replaying" && state.appliedSeqno === this.#phase.recorded.at.seqno)
      this.#phase = this.#compare(this.#phase.recorded);
    if (this.#phase.kind === "recording" && results.hasRewritten && !this.#hasReported)
      this.#phase = { kind: "diverged", tables: [] };
    if (this.#phase.kind !== "diverged" || !results.isTrusted) return;
    if (this.#reworded !== undefined)
      throw editedIndex(this.#reworded, "its text has changed, and the replay of the log wrote other data");
    output.push({ type: "reportRows", tables: this.#phase.tables });
    this.#phase = { kind: "copying" };
  }

  /** The difference is reported, or a peer's snapshot has replaced the state. */
  settle(): void {
    this.#hasReported = true;
    this.#phase = { kind: "recording" };
  }

  /**
   * Records changed tables before any client learns of the change, if one of them has an index. A killed node could
   * otherwise replay answered commands with an edited function, and have nothing to compare.
   */
  afterExecution(now: number): void {
    const { state, options, output } = this.#node;
    if (state.appliedSeqno === this.#examinedSeqno || state.machine.indexedVersions.length === 0) return;
    if (options.guardsEdits !== true || !this.maySave || !this.#timing.mayRecord(this.#node, state.appliedSeqno))
      return;
    this.#examinedSeqno = state.appliedSeqno;
    const digests = state.machine.tableDigests(true);
    const written = this.#written;
    const isSame = digests.length === written.length && digests.every(([, digest], at) => digest === written[at]![1]);
    if (isSame || digests.every(([, , table]) => table === undefined)) return;
    output.pushFirst({ type: "recordRows", record: this.#record(digests), sync: false, holdsAnswers: true });
    this.#timing.done("write", now);
  }

  tick(now: number, isStopping: boolean): void {
    const { state, options, output } = this.#node;
    if (options.guardsEdits !== true || !this.maySave) return;
    const { seqno } = state.applied;
    const action = this.#timing.due(this.#node, seqno, seqno > this.#writtenSeqno, now, isStopping);
    if (action === "wait") return;
    const digests = state.machine.tableDigests(true);
    if (digests.length === 0) return;
    output.push({ type: "recordRows", record: this.#record(digests), sync: action === "sync" });
    this.#timing.done(action, now);
  }

  #record(own: TableDigests): RecordedRows {
    const { state, config } = this.#node;
    this.#writtenSeqno = state.appliedSeqno;
    this.#written = own;
    const digests: [string, number][] = [];
    for (const [name, digest, , text] of own) {
      digests.push([name, digest]);
      if (text !== undefined) digests.push([name + TEXT, text]);
    }
    return { at: state.applied, incarnation: config.self.incarnation, digests };
  }

  /** @throws {ViewstampError} `MachineFailed` if an index differs although its table does not */
  #compare({ digests }: RecordedRows): Phase {
    const own = this.#node.state.machine.tableDigests(true);
    const recorded = new Map(digests.map(([name, digest]) => [name, digest]));
    const replayed = new Map(own.map(([name, digest]) => [name, digest]));
    const tables = [...recorded.keys()].filter(
      (name) => !name.endsWith(TEXT) && recorded.get(name) !== (replayed.get(name) ?? 0),
    );
    // Only another function gives other entries for the same rows. If the rows differ too, a handler may be the cause.
    const edited = own.find(
      ([name, , table]) => table !== undefined && tables.includes(name) && !tables.includes(table),
    );
    if (edited !== undefined) throw editedIndex(edited[0], "the replay of the log gave other parts for the same rows");
    this.#reworded = own.find(([name, , , text]) => (recorded.get(name + TEXT) ?? text) !== text)?.[0];
    return tables.length === 0 ? { kind: "recording" } : { kind: "diverged", tables };
  }
}

function editedIndex(name: string, evidence: string): ViewstampError {
  return new ViewstampError(
    "MachineFailed",
    `the index "${name}" was stored by another function (${evidence}). No data was changed. Give the machine its old function back. To change an index, raise the version: declare the new function only in the new version`,
  );
}
