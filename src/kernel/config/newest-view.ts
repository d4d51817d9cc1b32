/**
 * Stores the newest decided view that this node knows, together with the node's Paxos acceptor for the view after it.
 * They share a class because adopting a newer view must also reset the acceptor.
 * @module
 */
import { Acceptor } from "../paxos/acceptor.ts";
import { assert } from "../protocol/errors.ts";
import type { DurableState } from "../protocol/storage.ts";
import { type Identity, includesIdentity, type Member, primaryOf, sameIdentity, type View } from "../protocol/view.ts";

export class NewestView {
  readonly self: Member;
  #view: View | undefined;
  #write = 0;
  #isFromDisk: boolean;
  #acceptor: Acceptor;

  constructor(self: Member, durable: DurableState) {
    this.self = self;
    this.#view = durable.view;
    this.#isFromDisk = durable.view !== undefined;
    this.#acceptor = new Acceptor((durable.view?.vid ?? 0) + 1, durable.promised, durable.accepted);
  }

  get view(): View | undefined {
    return this.#view;
  }

  get vid(): number {
    return this.#view?.vid ?? 0;
  }

  /** The write that stores the view. No message may mention the view before this write is durable. */
  get write(): number {
    return this.#write;
  }

  /**
   * Whether the view was read from disk at start. A node never leads such a view, because it may have appended entries
   * in that view before the restart.
   */
  get isFromDisk(): boolean {
    return this.#isFromDisk;
  }

  /** The acceptor of instance `vid + 1`. Its promise and accepted value are dropped when a newer view is adopted. */
  get acceptor(): Acceptor {
    return this.#acceptor;
  }

  adopt(view: View, write: number): void {
    assert(view.vid > this.vid, "views only go forward");
    this.#view = view;
    this.#write = write;
    this.#isFromDisk = false;
    this.#acceptor = new Acceptor(view.vid + 1);
  }

  isMember(node: Identity = this.self): boolean {
    return this.#view !== undefined && includesIdentity(this.#view.members, node);
  }

  isAcceptor(node: Identity = this.self): boolean {
    return this.#view !== undefined && includesIdentity(this.#view.acceptors, node);
  }

  isPrimary(node: Identity = this.self): boolean {
    return this.#view !== undefined && sameIdentity(primaryOf(this.#view), node);
  }

  /** Whether this node is the primary and may append in the view. */
  get leads(): boolean {
    return this.isPrimary() && !this.#isFromDisk;
  }
}
