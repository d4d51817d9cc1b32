/**
 * Shares a node's time fairly between commands, reads and subscriptions, all of which run the machines' handlers
 * (docs/internals/resources.md#slow-handlers). Handlers have a time budget in each event-loop iteration. Once they
 * exceed it, the kinds of work take turns, because in a fixed order the first kind could starve the others.
 * @module
 */

/** What the machines' code has taken of this event-loop iteration, as the driver has measured it. */
export interface HandlerTime {
  readonly spentMs: number;
  /** Beyond this, handlers wait for a `continue`, or together they would keep the node from its heartbeats. */
  readonly budgetMs: number;
}

export type WorkKind = "commands" | "reads" | "localReads" | "subscriptions";

/** Decoding and answering are not timed, so a turn of trivial handlers must end by their number. */
const MAX_EXECUTIONS_PER_TURN = 1024;

export class HandlerTurns {
  readonly #time: HandlerTime;
  /** The kinds of work that are taking turns. Only the first may run. Empty while there is time for all. */
  #queue: { readonly kind: WorkKind; spentMs: number; executions: number; hasWorkLeft: boolean }[] = [];
  #spentBefore = 0;

  constructor(time: HandlerTime) {
    this.#time = time;
  }

  /** Call only with work to do. If the answer is no, request a `continue` and ask again in it. */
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

  /** The work that `mayRun` allowed is done. */
  ran(): void {
    const turn = this.#queue[0];
    if (turn === undefined) return;
    turn.spentMs += this.#time.spentMs - this.#spentBefore;
    if (turn.spentMs >= this.#time.budgetMs || ++turn.executions >= MAX_EXECUTIONS_PER_TURN) this.#queue.shift();
  }

  /** A kind keeps its place only by asking, so work that has ended with its client or its view blocks no other. */
  continued(): void {
    if (this.#queue.length > 0) this.#queue = this.#queue.filter(({ hasWorkLeft }) => hasWorkLeft);
    for (const turn of this.#queue) turn.hasWorkLeft = false;
  }
}
