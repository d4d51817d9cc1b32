/**
 * The requests that the scheduler holds back, in the order they were made.
 * @module
 */

import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { LockMode } from "../machine/messages.ts";
import { NameCounts } from "./name-counts.ts";
import { OrderedList } from "./ordered-list.ts";

/** What the scheduler needs from a request. `ScheduledRequest` implements and documents the members. */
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
  /** The queued requests whose outcome is unknown. A request's `isDecided` does not change while it is queued. */
  readonly #undecided: OrderedList<QueuedRequest> = new OrderedList();
  /** The number of undecided requests for each name, so that `isWanted` needs no scan. */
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

  /** Does nothing if the request is not queued. */
  remove(request: QueuedRequest): void {
    if (!this.#all.remove(request) || !this.#undecided.remove(request)) return;
    for (const name of request.names) this.#counts.remove(name);
  }

  /** Removes and returns the matching requests, in order. */
  take(isTaken: (request: QueuedRequest) => boolean): QueuedRequest[] {
    const taken = [...this.#all].filter(isTaken);
    for (const request of taken) this.remove(request);
    return taken;
  }

  /** Whether an undecided request asks for any of these names. */
  isWanted(names: readonly string[]): boolean {
    return names.some((name) => this.#counts.has(name));
  }
}
