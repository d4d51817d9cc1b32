/**
 * Shares a node's time fairly between commands, reads and subscriptions, all of which run the machines' handlers
 * (docs/internals/resources.md#slow-handlers). Handlers have a time budget in each event-loop iteration. Once they
 * exceed it, the kinds of work take turns, because in a fixed order the first kind could starve the others.
 * @module
 */

/** The time spent in the machines' handlers in this event-loop iteration, as measured by the driver. */
export interface HandlerTime {
  readonly spentMs: number;
  /** Once this is spent, handlers wait for a `continue`, so that they do not delay the node's heartbeats. */
  readonly budgetMs: number;
}

export type WorkKind = "commands" | "reads" | "localReads" | "subscriptions";

/** A turn also ends after this many executions, because decoding and answering are not included in `spentMs`. */
const MAX_EXECUTIONS_PER_TURN = 1024;

export class HandlerTurns {
  readonly #time: HandlerTime;
  /** The kinds of work that are taking turns. Only the first may run. Empty while there is time for all. */
  #queue: { readonly kind: WorkKind; spentMs: number; executions: number; hasWorkLeft: boolean }[] = [];
  #spentBefore = 0;

  constructor(time: HandlerTime) {
    this.#time = time;
  }

  /** Call only when there is work to do. If it returns false, request a `continue` and ask again there. */
  mayRun(kind: WorkKind, isSliceFull: boolean): boolean {
    const { spentMs, budgetMs } = this.#time;
    this.#spentBefore = spentMs;
    const hasTurn = spentMs < budgetMs && (this.#queue[0]?.kind ?? kind) === kind;
    if (hasTurn && !isSliceFull) return true;
    const queued = this.#queue.find((turn) => turn.kind === kind);
    if (queued !== undefined) queued.hasWorkLeft = true;
    else if (!hasTurn) this.#queue.push({ kind, spentMs: 0, executions: 0, hasWorkLeft: true });
    return false;
  }

  /** Call after each execution that `mayRun` allowed. */
  ran(): void {
    const turn = this.#queue[0];
    if (turn === undefined) return;
    turn.spentMs += this.#time.spentMs - this.#spentBefore;
    if (turn.spentMs >= this.#time.budgetMs || ++turn.executions >= MAX_EXECUTIONS_PER_TURN) this.#queue.shift();
  }

  /** Drops the kinds that have not called `mayRun` since the last `continue`, so cancelled work blocks nothing. */
  continued(): void {
    if (this.#queue.length > 0) this.#queue = this.#queue.filter(({ hasWorkLeft }) => hasWorkLeft);
    for (const turn of this.#queue) turn.hasWorkLeft = false;
  }
}
