/**
 * Settling a cached claim splits it into one uncached claim for each current use, and reports those to the cluster.
 * @module
 */
import type { Settlement } from "../../machine/messages.ts";
import { type Claim, endUses } from "../claim.ts";
import { isOver } from "../errors.ts";
import { type ClaimContext, grantIdOf } from "../releases.ts";

export class Settlements {
  readonly #context: ClaimContext;

  constructor(context: ClaimContext) {
    this.#context = context;
  }

  /** Gives each use its own claim, as if the lock had never been cached. */
  settle(claim: Claim): void {
    const { turns, table, commands } = this.#context;
    const uses = [...claim.uses];
    if (uses.length === 0) return;
    claim.settledAs = claim.becomeSettling(() => table.nextXid());
    for (const own of claim.settledAs) table.add(own);
    const reported = uses.map((use) => {
      const { xid, token, mode } = use.claim;
      return { xid, token, mode, ageMs: use.age };
    });
    const settlement: Settlement = { ...grantIdOf(claim), uses: reported };
    const settled = commands.post(claim.session, "settle", settlement).then(
      (done) => turns.run(() => this.#onSettled(claim, done === true)),
      (error: unknown) => {
        if (isOver(error)) throw error;
        return turns.run(() => this.#onSettled(claim, false));
      },
    );
    // The new claims learn of a lost session by themselves. Only a release that awaits the settlement needs this
    // rejection.
    settled.catch(() => {});
    for (const own of claim.settledAs) own.settled = settled;
  }

  /**
   * Ends the claims that `settle` created, because the lock was stolen. They are released too, since a repeated
   * settlement may have succeeded the first time. Each holder is told before its release is sent.
   */
  endSettled({ settledAs }: Claim): void {
    const { turns, table, releases } = this.#context;
    for (const own of settledAs) {
      turns.next(() => {
        if (!table.has(own)) return;
        endUses([own], "stolen");
        turns.next(() => void releases.release(own));
      });
    }
  }

  /** If the cluster no longer knew the grant, the lock had been stolen. */
  #onSettled(claim: Claim, isDone: boolean): boolean {
    const { table, releases } = this.#context;
    if (!table.has(claim)) return isDone;
    table.forget(claim);
    if (isDone) return true;
    releases.acknowledge(claim.session, claim);
    this.endSettled(claim);
    return false;
  }
}
