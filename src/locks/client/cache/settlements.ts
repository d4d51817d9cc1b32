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

  /** Makes each use a claim of its own, as it would be if nothing were kept, and says so. */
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
    // Its claims hear of the session's end by themselves, but for those that wait for this to be released.
    settled.catch(() => {});
    for (const own of claim.settledAs) own.settled = settled;
  }

  /** The cluster never came to know of the claims that this one was settled as; or of one less, if it was asked twice. */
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

  /** If the cluster knew nothing of the tenure any more, it was stolen before. */
  #onSettled(claim: Claim, isDone: boolean): boolean {
    if (!this.#table.has(claim)) return isDone;
    this.#table.forget(claim);
    if (isDone) return true;
    this.#releases.acknowledge(claim.session, claim);
    this.endSettled(claim);
    return false;
  }
}
