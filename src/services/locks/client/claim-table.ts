/**
 * The claims of one client, with indexes of those that the cluster has not decided yet.
 * @module
 */
import type { TokenBlock } from "../machine/messages.ts";
import { NameMap } from "../machine/name-map.ts";
import type { Claim } from "./claim.ts";
import { NameCounts } from "./name-counts.ts";
import { OrderedList } from "./ordered-list.ts";

export class ClaimTable {
  /** By xid. A claim is removed once its release or cancellation has been queued. */
  readonly #claims: Map<number, Claim> = new Map();
  /** The claims whose `acquire` command has no reply yet. */
  readonly #unreplied: OrderedList<Claim> = new OrderedList();
  /** The claims that are not yet known to be granted, declined, or queued behind a lock in use. */
  readonly #unanswered: OrderedList<Claim> = new OrderedList();
  /**
   * The unanswered claims that are queued behind a possibly idle cached lock, and for which no `inquire` was sent yet.
   */
  readonly #open: Set<Claim> = new Set();
  /** For each name, the number of claims in the state `acquiring`. */
  readonly #acquiring: NameCounts = new NameCounts();
  /** For each name, the `steal` claims in the state `acquiring`, oldest first, with the callbacks of `onStealEnd`. */
  readonly #steals: NameMap<Map<Claim, ((steal: Claim) => void)[]>> = new NameMap();
  #xids = 0;

  get size(): number {
    return this.#claims.size;
  }

  get hasUnanswered(): boolean {
    return this.#unanswered.first !== undefined;
  }

  /** Whether an earlier request has a claim that is still unanswered. */
  hasUnansweredBefore(position: number): boolean {
    return this.#unanswered.hasBefore(position);
  }

  /** Whether an earlier request has a claim without any reply. */
  hasUnrepliedBefore(position: number): boolean {
    return this.#unreplied.hasBefore(position);
  }

  nextXid(): number {
    return ++this.#xids;
  }

  add(claim: Claim): void {
    this.#claims.set(claim.xid, claim);
  }

  /** Adds a claim that waits for the cluster's answer. */
  ask(claim: Claim): void {
    this.add(claim);
    this.#unreplied.add(claim);
    this.#unanswered.add(claim);
    this.#acquiring.add(claim.name);
  }

  granted(claim: Claim, block: TokenBlock): void {
    claim.becomeHeld(block);
    this.#stopAcquiring(claim);
  }

  /** Records that a claim that was just asked for is a `steal`. */
  addSteal(claim: Claim): void {
    this.#steals.set(claim.name, (this.#steals.get(claim.name) ?? new Map()).set(claim, []));
  }

  /** Whether a `steal` of this client waits for this lock at the cluster. */
  isStealing(name: string): boolean {
    return this.#steals.has(name);
  }

  /**
   * Calls back once, when one of the steals that now wait for this lock is granted, or the last of them fails.
   * `isStealing` must have returned true in the same turn.
   */
  onStealEnd(name: string, callback: (steal: Claim) => void): void {
    const steals = this.#steals.get(name)!;
    let waiting = steals.size;
    const onEnd = (steal: Claim): void => {
      if (waiting === 0) return;
      waiting = steal.state === "acquiring" ? waiting - 1 : 0;
      if (waiting === 0) callback(steal);
    };
    for (const callbacks of steals.values()) callbacks.push(onEnd);
  }

  /** Whether this client is waiting for this lock at the cluster. */
  isAcquiring(name: string): boolean {
    return this.#acquiring.has(name);
  }

  /** The cluster has queued the claim, but the lock may be idle in another client's cache. */
  open(claim: Claim): void {
    this.#unreplied.remove(claim);
    this.#open.add(claim);
  }

  /** Removes and returns the claims of earlier requests that need an `inquire`. */
  takeOpenBefore(position: number): Claim[] {
    const open = [...this.#open].filter((claim) => claim.position < position);
    for (const claim of open) this.#open.delete(claim);
    return open;
  }

  /** Marks the claim as answered. Returns whether it was unanswered until now. */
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
    if (claim.state === "acquiring") this.#stopAcquiring(claim);
    claim.becomeEnded();
  }

  #stopAcquiring(claim: Claim): void {
    this.#acquiring.remove(claim.name);
    const steals = this.#steals.get(claim.name);
    if (steals === undefined) return;
    const callbacks = steals.get(claim) ?? [];
    steals.delete(claim);
    if (steals.size === 0) this.#steals.delete(claim.name);
    for (const callback of callbacks) callback(claim);
  }
}
