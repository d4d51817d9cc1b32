/**
 * Writes two facts to disk for the node's next start (docs/internals/machines.md#edits-and-replays). The first is the
 * hash of the results that clients were given, so that a replay with edited handlers is noticed. The second is the
 * handler that a replay is executing, so that the next start can name a handler that hangs or kills the process.
 *
 * The hash is written before the answers that it covers are sent. If the write fails, the node warns and still answers.
 * @module
 */
import type { Executing, NodeStorage, StoredData } from "../protocol/node-storage.ts";
import type { RecordedResult } from "../protocol/results.ts";
import type { Done } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";

interface Replaying {
  readonly servedThrough?: number | undefined;
  readonly state?: { readonly applied: Viewstamp };
}

/** Returns a write callback that warns of the first failure, and ignores later failures. */
export function warnsOnce(warn: (text: string) => void): Done {
  let hasWarned = false;
  return (error) => {
    if (error === undefined || hasWarned) return;
    hasWarned = true;
    warn(`cannot record the running hash, so a changed handler may go unnoticed after a restart: ${error.message}`);
  };
}

export class ProgressRecord {
  readonly #storage: NodeStorage;
  readonly #core: Replaying;
  readonly #incarnation: string;
  readonly #written: Done;
  /**
   * The range of stored entries for which no result is recorded. If an entry crashed the previous process, it is in
   * this range.
   */
  readonly #unanswered: { readonly after: number; readonly through: number };
  #answered: RecordedResult | undefined;
  #isBehind = false;

  constructor(storage: NodeStorage, stored: StoredData, core: Replaying, warn: (text: string) => void) {
    this.#storage = storage;
    this.#core = core;
    this.#incarnation = stored.identity?.incarnation ?? "";
    this.#written = warnsOnce(warn);
    this.#unanswered = { after: core.servedThrough ?? 0, through: stored.entries.at(-1)?.seqno ?? 0 };
    this.#answered = stored.progress?.answered;
  }

  /** Sets the result hash that the next `flush` writes. */
  answering(record: RecordedResult): void {
    this.#answered = record;
    this.#isBehind = true;
  }

  /** Must be called before each batch of answers is sent. */
  flush(): void {
    if (this.#isBehind) this.#write(undefined);
  }

  /** True if the entry being executed may have crashed the previous process. */
  get isInDoubt(): boolean {
    const seqno = this.#core.state?.applied.seqno ?? 0;
    return seqno > this.#unanswered.after && seqno <= this.#unanswered.through;
  }

  /** Runs a handler, and keeps its name in the record while it runs. */
  naming<Result>(handler: string, run: () => Result): Result {
    this.#write({ at: this.#core.state!.applied, incarnation: this.#incarnation, handler });
    try {
      return run();
    } finally {
      this.#write(undefined);
    }
  }

  #write(executing: Executing | undefined): void {
    this.#isBehind = false;
    const answered = this.#answered;
    this.#storage.recordProgress?.(executing === undefined ? { answered } : { answered, executing }, this.#written);
  }
}

/** Returns a warning if the previous process died in a handler that this process may have to run again. */
export function unfinishedText({ progress, identity, snapshot, entries }: StoredData): string | undefined {
  if (progress?.executing === undefined || progress.executing.incarnation !== identity?.incarnation) return undefined;
  const { at, handler } = progress.executing;
  const isInLog = entries[at.seqno - (entries[0]?.seqno ?? 0)]?.vid === at.vid;
  if (!isInLog || at.seqno <= (snapshot?.at.seqno ?? 0)) return undefined;
  return (
    `the last start of this node ended while it executed the ${handler}, at log index ${at.seqno}. Every start executes that ` +
    "entry again, so if it hangs or exhausts the heap, edit the handler to refuse it, without a new version " +
    "(docs/operations/recovery.md#a-command-stops-every-node)"
  );
}
