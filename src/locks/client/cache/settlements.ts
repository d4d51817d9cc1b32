/**
 * Settling a cached claim splits it into one uncached claim for each current use, and reports those to the cluster.
 * @module
 */
import type { Settlement } from "../../machine/messages.ts";
import { Claim, type Use } from "../claim.ts";
import type { ClaimBook } from "../claim-table.ts";
import type { Outbox } from "../command-queue.ts";
import { isOver } from "../errors.ts";
import { endUses, type Returns, tenureOf } from "../releases.ts";

export class Settlements {
  readonly #book: ClaimBook;
  readonly #outbox: Outbox;
  readonly #returns: Returns;

  constructor(book: ClaimBook, outbox: Outbox, returns: Returns) {
    this.#book = book;
    this.#outbox = outbox;
    this.#returns = returns;
  }

  /** Makes each use a claim of its own, as it would be if nothing were kept, and says so. */
  settle(claim: Claim): void {
    const { uses, session } = claim;
    if (uses.length === 0) return;
    claim.uses = [];
    claim.state = "releasing";
    claim.settledAs = uses.map((use) => this.#ownClaim(claim, use));
    const said = uses.map((use) => {
      const { xid, token, mode } = use.claim;
      return { xid, token, mode, ageMs: use.age };
    });
    const settlement: Settlement = { ...tenureOf(claim), uses: said };
    const settled = this.#outbox.post(session, "settle", settlement).then(
      (done) => this.#onSettled(claim, done === true),
      (error: unknown) => {
        if (isOver(error)) throw error;
        return this.#onSettled(claim, false);
      },
    );
    // Its claims hear of the session's end by themselves, but for those that wait for this to be released.
    settled.catch(() => {});
    for (const own of claim.settledAs) own.settled = settled;
  }

  /** The cluster never came to know of the claims that this one was settled as; or of one less, if it was asked twice. */
  endSettled({ settledAs }: Claim): void {
    for (const own of settledAs) {
      if (!this.#book.has(own)) continue;
      endUses([own], "stolen");
      void this.#returns.give(own);
    }
  }

  #ownClaim({ keeper, name, session }: Claim, use: Use): Claim {
    const own = new Claim(keeper, name, use.mode, session, this.#book.nextXid(), "locked");
    own.token = use.token;
    own.uses = [use];
    use.moveTo(own);
    this.#book.add(own);
    return own;
  }

  /** If the cluster knew nothing of the tenure any more, it was stolen before. */
  #onSettled(claim: Claim, isDone: boolean): boolean {
    if (!this.#book.has(claim)) return isDone;
    this.#book.forget(claim);
    if (isDone) return true;
    this.#returns.receipt(claim.session, claim);
    this.endSettled(claim);
    return false;
  }
}
