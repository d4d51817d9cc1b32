/**
 * The claims of one client, by number, and those of them that the cluster has not answered.
 * @module
 */
import type { Claim } from "./claim.ts";
import { NameCounts } from "./name-counts.ts";
import { OrderedList } from "./ordered-list.ts";

export class ClaimTable {
  /** All but those that are back, or on their way and of no interest. By xid. */
  readonly #claims: Map<number, Claim> = new Map();
  /** Those of which the cluster has said nothing yet. */
  readonly #unreplied: OrderedList<Claim> = new OrderedList();
  /** Those of which it has not said yet whether they have to wait. */
  readonly #unanswered: OrderedList<Claim> = new OrderedList();
  /** Those of them that the cluster can tell more about if it inquires, and has not been asked to. */
  readonly #open: Set<Claim> = new Set();
  /** By name, how many are asked for and neither granted nor given up. */
  readonly #acquiring: NameCounts = new NameCounts();
  #xids = 0;

  /** How many there are. */
  get size(): number {
    return this.#claims.size;
  }

  get hasUnanswered(): boolean {
    return this.#unanswered.first !== undefined;
  }

  /** Whether a claim of somebody who asked before this place is not answered yet. */
  hasUnansweredBefore(position: number): boolean {
    return this.#unanswered.hasBefore(position);
  }

  /** Whether the cluster has not said anything yet to somebody who asked before this place. */
  hasUnrepliedBefore(position: number): boolean {
    return this.#unreplied.hasBefore(position);
  }

  nextXid(): number {
    return ++this.#xids;
  }

  add(claim: Claim): void {
    this.#claims.set(claim.xid, claim);
  }

  /** Adds one that waits for the cluster's answer. */
  ask(claim: Claim): void {
    this.add(claim);
    this.#unreplied.add(claim);
    this.#unanswered.add(claim);
    this.#acquiring.add(claim.name);
  }

  /** It is asked for no more. */
  acquired({ name, state }: Claim): void {
    if (state === "acquiring") this.#acquiring.remove(name);
  }

  /** Whether a claim to this lock is asked for. */
  isAcquiring(name: string): boolean {
    return this.#acquiring.has(name);
  }

  /** It is in line, and perhaps nobody uses the lock. */
  open(claim: Claim): void {
    this.#unreplied.remove(claim);
    this.#open.add(claim);
  }

  /** Those that are so, of whoever asked before this place; each is given once. */
  takeOpenBefore(position: number): Claim[] {
    const open = [...this.#open].filter((claim) => claim.position < position);
    for (const claim of open) this.#open.delete(claim);
    return open;
  }

  /** Says whether it was waited for. */
  answered(claim: Claim): boolean {
    claim.inquiryTimer?.cancel();
    this.#open.delete(claim);
    this.#unreplied.remove(claim);
    return this.#unanswered.remove(claim);
  }

  get(xid: number): Claim | undefined {
    return this.#claims.get(xid);
  }

  has(claim: Claim): boolean {
    return this.#claims.get(claim.xid) === claim;
  }

  all(): Claim[] {
    return [...this.#claims.values()];
  }

  forget(claim: Claim): void {
    this.#claims.delete(claim.xid);
    this.acquired(claim);
    claim.state = "none";
    claim.waiter = undefined;
  }
}
