/**
 * A client's requests that stand here, in the order they were made.
 * @module
 */

import type { SessionId } from "../../protocol/session.ts";
import type { LockMode } from "../machine/messages.ts";
import { NameCounts } from "./name-counts.ts";
import { OrderedList } from "./ordered-list.ts";

/** What the client's queue needs from a request. `LineRequest` implements and documents the members. */
export interface QueuedRequest {
  position: number;
  isDeferred: boolean;
  isDeclined: boolean;
  isCounted: boolean;
  readonly names: readonly string[];
  readonly mode: LockMode;
  readonly isOver: boolean;
  readonly isDecided: boolean;
  readonly canWait: boolean;
  readonly isExcluded: boolean;
  readonly hasSignal: boolean;
  readonly findsInUse: boolean;
  isDecidedHere(): boolean;
  decideHere(): void;
  claim(session: SessionId): void;
  deliver(): void;
  failed(error: unknown): void;
}

export class RequestQueue {
  readonly #all: OrderedList<QueuedRequest> = new OrderedList();
  /** Of them, those of which it is not known what they come to. None changes that while it stands here. */
  readonly #undecided: OrderedList<QueuedRequest> = new OrderedList();
  /** How many of those ask for each name: nobody looks through all of them for what most do not ask for. */
  readonly #counts: NameCounts = new NameCounts();

  get first(): QueuedRequest | undefined {
    return this.#all.first;
  }

  get last(): QueuedRequest | undefined {
    return this.#all.last;
  }

  get undecided(): OrderedList<QueuedRequest> {
    return this.#undecided;
  }

  add(request: QueuedRequest): void {
    this.#all.add(request);
    if (request.isDecided) return;
    this.#undecided.add(request);
    for (const name of request.names) this.#counts.add(name);
  }

  /** Nothing, if it does not stand here. */
  remove(request: QueuedRequest): void {
    if (!this.#all.remove(request) || !this.#undecided.remove(request)) return;
    for (const name of request.names) this.#counts.remove(name);
  }

  /** Takes out those that `isTaken`, in their order. */
  take(isTaken: (request: QueuedRequest) => boolean): QueuedRequest[] {
    const taken = [...this.#all].filter(isTaken);
    for (const request of taken) this.remove(request);
    return taken;
  }

  /** Whether one that is not decided asks for any of these. */
  isWanted(names: readonly string[]): boolean {
    return names.some((name) => this.#counts.has(name));
  }
}
