/**
 * How claims go back to the cluster, and how a kept one becomes the claims of its uses.
 * @module
 */
import type { ClientCore } from "../../client/contract.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { GrantId, Request } from "../machine/messages.ts";
import type { Claim } from "./claim.ts";
import type { ClaimBook } from "./claim-table.ts";
import type { Outbox } from "./command-queue.ts";
import { isOver, type LossReason, lossOf } from "./errors.ts";
import { InOrder } from "./ordered-list.ts";

/** The parts that track a client's claims and send its commands. `Claims` and the cache share them. */
export interface ClaimContext {
  readonly core: ClientCore;
  readonly owner: string;
  readonly book: ClaimBook;
  readonly outbox: Outbox;
  readonly returns: Returns;
}

export class Returns {
  readonly #book: ClaimBook;
  readonly #outbox: Outbox;
  readonly #underWay: InOrder<Claim> = new InOrder();

  constructor(book: ClaimBook, outbox: Outbox) {
    this.#book = book;
    this.#outbox = outbox;
  }

  /** Gives a claim back, whatever it was. Resolves when others can have the lock. */
  give(claim: Claim): Promise<void> {
    const { session, name, xid, settled } = claim;
    const tenure = tenureOf(claim);
    const wasAcquiring = claim.state === "acquiring";
    this.#book.forget(claim);
    claim.state = "releasing";
    const post = (): Promise<unknown> =>
      wasAcquiring
        ? this.#outbox.post(session, "cancel", { name, xid })
        : this.#outbox.post(session, "release", tenure);
    const sent = settled === undefined ? post() : this.#afterSettling(settled, post);
    claim.returned = sent.then(
      (reply) => {
        claim.isRobbed = reply === "stolen";
        claim.state = "none";
      },
      (error: unknown) => {
        claim.state = "none";
        if (!isOver(error)) throw error;
      },
    );
    this.#underWay.add(claim);
    const ended = (): unknown => this.#underWay.remove(claim);
    // Whoever asks for the promise sees its rejection; nobody has to ask.
    claim.returned.then(ended, ended);
    return claim.returned;
  }

  /**
   * The release leaves at once, before whatever this client asks for next. Where its settlement had to be sent again behind it,
   * the cluster did not know of the claim yet; what it never came to know of was stolen before.
   */
  async #afterSettling(settled: Promise<boolean>, release: () => Promise<unknown>): Promise<unknown> {
    const [isDone, reply] = await Promise.all([settled, release()]);
    if (!isDone) return "stolen";
    return reply === "none" ? release() : reply;
  }

  /** Resolves when all claims to this lock that are on their way back now have arrived, or cannot any more. */
  async arrived(name: string): Promise<void> {
    await Promise.allSettled(
      [...this.#underWay].filter((claim) => claim.name === name).map(({ returned }) => returned),
    );
  }

  /** Tells the cluster that it need not say again what became of a request. */
  receipt(session: SessionId, { name, xid }: Request): void {
    this.#outbox.post(session, "cancel", { name, xid }).catch(() => {});
  }
}

export function tenureOf({ name, xid, token }: Claim): GrantId {
  return { name, xid, token };
}

/** All of them are over before anyone is told. */
export function endUses(claims: readonly Claim[], reason: LossReason): void {
  const uses = claims.flatMap((claim) => claim.uses.splice(0));
  for (const use of uses) use.end(lossOf(use.claim.name, use.token, reason));
  for (const use of uses) use.tellLoss();
}
