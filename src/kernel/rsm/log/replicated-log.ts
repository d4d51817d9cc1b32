/**
 * Adds the commit index and persistence to the in-memory log: every change to the entries also becomes a record for the
 * storage.
 *
 * Invariant: `base.seqno <= commit <= end`, and `commit` never decreases.
 * @module
 */
import { REPLACE_THE_DATA } from "../../protocol/advice.ts";
import type { Entry } from "../../protocol/entry.ts";
import { assert, ViewstampError } from "../../protocol/errors.ts";
import type { DurableState } from "../../protocol/storage.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { Output } from "../output.ts";
import { LogDurability } from "./durability.ts";
import { Log } from "./log.ts";
import { UpgradeEntries } from "./upgrade-entries.ts";

const AFTER_DIVERGENCE =
  "It is also possible that this node and the primary run different builds, or that only one could migrate; if so, deploy the same build everywhere. This " +
  `replica's data cannot be repaired: ${REPLACE_THE_DATA}, and it will catch up from the others`;

export class ReplicatedLog extends Log {
  readonly durability: LogDurability;
  readonly upgrades: UpgradeEntries;
  readonly #output: Output;
  #commit = 0;
  /** The storage has been given the entries through this seqno. They may not be durable yet. */
  #writtenThrough: number;

  constructor({ base, entries }: DurableState, upgrades: readonly Entry[], output: Output) {
    super(base, entries);
    this.durability = new LogDurability(this.end);
    this.upgrades = new UpgradeEntries(upgrades);
    this.#output = output;
    this.#writtenThrough = this.end;
  }

  /** The entries through this seqno are known to be committed. They may not be executed yet. */
  get commit(): number {
    return this.#commit;
  }

  commitThrough(seqno: number): void {
    assert(seqno <= this.end, "only entries in the log are committed");
    this.#commit = Math.max(this.#commit, seqno);
  }

  /** Appends in memory only. The next `write` gives all new entries to the storage as one batch. */
  override append(entries: readonly Entry[]): void {
    super.append(entries);
    this.upgrades.append(entries);
  }

  get hasUnwritten(): boolean {
    return this.end > this.#writtenThrough;
  }

  write(): void {
    if (!this.hasUnwritten) return;
    const entries = this.slice(this.#writtenThrough + 1, Number.POSITIVE_INFINITY);
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
    this.#writtenThrough = this.end;
    this.durability.appended(this.#output.persist({ kind: "append", entries }), this.end, bytes);
  }

  /** @throws {ViewstampError} `Diverged` if a committed entry would be dropped */
  override truncate(seqno: number): void {
    if (seqno < this.#commit) {
      const text = `entries through ${this.#commit} are committed here, but the primary's log differs after ${seqno}`;
      throw new ViewstampError("Diverged", `${text}. ${AFTER_DIVERGENCE}`);
    }
    super.truncate(seqno);
    this.upgrades.truncate(seqno);
    this.#writtenThrough = Math.min(this.#writtenThrough, seqno);
    this.durability.truncated(this.#output.persist({ kind: "truncate", seqno }), seqno);
  }

  /** Drops the entries through `at`, which one of this node's durable snapshots covers. */
  compact(at: Viewstamp): void {
    if (at.seqno <= this.base.seqno) return;
    assert(at.seqno <= this.#commit, "only committed entries are compacted");
    this.#rebase(at);
    this.#output.path("logCompacted");
  }

  /** Continues after a durable snapshot from a peer. Later entries stay only if the log contains `at`. */
  restartAfter(at: Viewstamp): void {
    this.durability.restarted(at.seqno, this.contains(at));
    this.#rebase(at);
    this.upgrades.truncate(this.end);
    this.#commit = Math.max(this.#commit, at.seqno);
    this.#writtenThrough = this.end;
  }

  #rebase(at: Viewstamp): void {
    this.startAfter(at);
    this.upgrades.startAfter(at.seqno);
    this.#output.persist({ kind: "base", at });
  }
}
