/**
 * Writes two facts to disk for the node's next start (docs/internals/machines.md#edits-and-replays). One is the hash of
 * the results that clients were given, so that a replay with edited handlers is noticed. The other is the handler that
 * a replay is executing, so that the next start can name it if it hangs or kills the process.
 *
 * Invariant: no result of a user's machine leaves the primary before a record covers it.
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

/** The callback for the writes of a record. It warns of the first failure. */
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
   * The stored entries whose results this node has not recorded. If an entry crashed the last process, it is among
   * them.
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

  /** The next `flush` records this result. */
  answering(record: RecordedResult): void {
    this.#answered = record;
    this.#isBehind = true;
  }

  /** Must precede each batch of answers. */
  flush(): void {
    if (this.#isBehind) this.#write(undefined);
  }

  /** Whether the entry that is being executed may be one that no process has survived. */
  get isInDoubt(): boolean {
    const seqno = this.#core.state?.applied.seqno ?? 0;
    return seqno > this.#unanswered.after && seqno <= this.#unanswered.through;
  }

  /** Runs a handler of that entry. The record names it for exactly as long as it runs. */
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

/** The warning about a handler that the last process did not finish, if this one may have to execute it again. */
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
