/**
 * Reads what the running machines count of their jobs, and what a command would store among them.
 * @module
 */
import type { QuotaSource } from "../../../kernel/machine/contracts/services.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { Claim, JobsAccount, SetAside } from "../machine/quota/figures.ts";

/** The largest command that may use the reserve for an undo. */
const MAX_UNDO_WRITE_BYTES = 1024;

type Counting = { readonly account: Partial<JobsAccount<object>> | undefined; readonly state: object };

export class JobMemory {
  readonly #source: QuotaSource;

  constructor(source: QuotaSource) {
    this.#source = source;
  }

  /** The queue's part of `wholeBacklogOf`. */
  backlogOf(queue: string): number {
    return this.#machines.reduce((sum, { account, state }) => sum + (account?.backlogOf?.(state, queue) ?? 0), 0);
  }

  /** The queue's part of `idBytes`, without `failedBytes`. */
  idBytesOf(queue: string): number {
    return this.#machines.reduce((sum, { account, state }) => sum + (account?.idBytesOf?.(state, queue) ?? 0), 0);
  }

  claimOf(command: Uint8Array, session: SessionId): Claim | undefined {
    const body = this.#source.unwrapped(command);
    const claim = this.#source.hint(body, "claim", session) as Claim | undefined;
    if (claim !== undefined || body.length > MAX_UNDO_WRITE_BYTES) return claim;
    return this.#machines.some(({ account, state }) => account?.runsUndo?.(state, session)) ? "undo" : undefined;
  }

  setAsideBy(command: Uint8Array): SetAside | undefined {
    return this.#source.hint(this.#source.unwrapped(command), "setsAside", "") as SetAside | undefined;
  }

  get #machines(): readonly Counting[] {
    return this.#source.running as readonly Counting[];
  }
}
