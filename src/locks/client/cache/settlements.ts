/**
 * Settling a cached claim splits it into one uncached claim for each current use, and reports those to the cluster.
 * @module
 */
import type { Settlement } from "../../machine/messages.ts";
import { Claim, type Use } from "../claim.ts";
import type { ClaimTable } from "../claim-table.ts";
import type { CommandQueue } from "../command-queue.ts";
import { isOver } from "../errors.ts";
import { endUses, grantIdOf, type Releases } from "../releases.ts";

export class Settlements {
  readonly #table: ClaimTable;
  readonly #commands: CommandQueue;
  readonly #releases: Releases;

  constructor(table: ClaimTable, commands: CommandQueue, releases: Releases) {
    this.#table = table;
    this.#commands = commands;
    this.#releases = releases;
  }

  /** Gives each use its own claim, as if the lock had never been cached. */
  settle(claim: Claim): void {
    const { uses, session } = claim;
    if (uses.length === 0) return;
    claim.uses = [];
    claim.state = "releasing";
    claim.settledAs = uses.map((use) => this.#ownClaim(claim, use));
    const reported = uses.map((use) => {
      const { xid, token, mode } = use.claim;
      return { xid, token, mode, ageMs: use.age };
    });
    const settlement: Settlement = { ...grantIdOf(claim), uses: reported };
    const settled = this.#commands.post(session, "settle", settlement).then(
      (done) => this.#onSettled(claim, done === true),
      (error: unknown) => {
        if (isOver(error)) throw error;
        return this.#onSettled(claim, false);
      },
    );
    // The new claims learn of a lost session by themselves. Only a release that awaits the settlement needs this
    // rejection.
    settled.catch(() => {});
    for (const own of claim.settledAs) own.settled = settled;
  }

  /**
   * Ends the claims that `settle` created, because the lock was stolen. They are released too, since a repeated
   * settlement may have succeeded the first time.
   */
  endSettled({ settledAs }: Claim): void {
    for (const own of settledAs) {
      if (!this.#table.has(own)) continue;
      endUses([own], "stolen");
      void this.#releases.release(own);
    }
  }

  #ownClaim({ keeper, name, session }: Claim, use: Use): Claim {
    const own = new Claim(keeper, name, use.mode, session, this.#table.nextXid(), "locked");
    own.token = use.token;
    own.uses = [use];
    use.moveTo(own);
    this.#table.add(own);
    return own;
  }

  /** If the cluster no longer knew the grant, the lock had been stolen. */
  #onSettled(claim: Claim, isDone: boolean): boolean {
    if (!this.#table.has(claim)) return isDone;
    this.#table.forget(claim);
    if (isDone) return true;
    this.#releases.acknowledge(claim.session, claim);
    this.endSettled(claim);
    return false;
  }
}
