/**
 * Releases and cancels claims at the cluster.
 * @module
 */
import type { ClientCore } from "../../../kernel/client/contract.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { GrantId, Request } from "../machine/messages.ts";
import { afterSteal } from "./callback.ts";
import type { Claim } from "./claim.ts";
import type { ClaimTable } from "./claim-table.ts";
import type { CommandQueue } from "./command-queue.ts";
import { isOver } from "./errors.ts";
import { OrderedList } from "./ordered-list.ts";
import type { Turns } from "./turns.ts";

/** The parts that track a client's claims and send its commands. `Claims` and the cache share them. */
export interface ClaimContext {
  readonly core: ClientCore;
  readonly turns: Turns;
  readonly owner: string;
  readonly table: ClaimTable;
  readonly commands: CommandQueue;
  readonly releases: Releases;
}

export class Releases {
  readonly #turns: Turns;
  readonly #table: ClaimTable;
  readonly #commands: CommandQueue;
  readonly #inFlight: OrderedList<Claim> = new OrderedList();

  constructor(turns: Turns, table: ClaimTable, commands: CommandQueue) {
    this.#turns = turns;
    this.#table = table;
    this.#commands = commands;
  }

  /** Releases a granted claim, or cancels a waiting one. Resolves when other clients can have the lock. */
  release(claim: Claim): Promise<void> {
    const { session, name, xid, settled } = claim;
    const wasAcquiring = claim.state === "acquiring";
    this.#table.forget(claim);
    const post = (): Promise<unknown> =>
      wasAcquiring ? this.#commands.post(session, "cancel", { name, xid }) : this.#postRelease(claim);
    const sent = settled === undefined ? post() : this.#afterSettling(settled, post);
    claim.returned = sent.then(
      (reply) => {
        claim.wasStolen = reply === "stolen";
      },
      (error: unknown) => {
        if (!isOver(error)) throw error;
      },
    );
    this.#inFlight.add(claim);
    const ended = (): unknown => this.#inFlight.remove(claim);
    // This handler also lets the caller ignore the promise without causing an unhandled rejection.
    claim.returned.then(ended, ended);
    return claim.returned;
  }

  /**
   * A `steal` may wait at the cluster for a cached lock, and this client's later release must not pass it there: the
   * holder would escape being preempted. A cached grant goes back at once, because the steal may be waiting for that.
   */
  #postRelease(claim: Claim): Promise<unknown> {
    const post = (): Promise<unknown> => this.#commands.postRelease(claim.session, grantIdOf(claim), claim.firstWrite);
    if (claim.isKept || !this.#table.isStealing(claim.name)) return post();
    return new Promise((resolve, reject) =>
      this.#table.onStealEnd(claim.name, (steal) => {
        post().then(resolve, reject);
        // The reply is known, and waiting for it would let the steal's request settle before the preempted one.
        if (steal.token > claim.token) afterSteal(this.#turns, () => resolve("stolen"));
      }),
    );
  }

  /**
   * Releases a claim that a settlement created. The release does not wait for the settlement's reply, and so stays
   * ahead of later requests. If the settlement was retried behind it, the cluster did not know the claim yet, so the
   * release is repeated. A refused settlement means that the lock was stolen.
   */
  async #afterSettling(settled: Promise<boolean>, release: () => Promise<unknown>): Promise<unknown> {
    const [isDone, reply] = await Promise.all([settled, release()]);
    if (!isDone) return "stolen";
    return reply === "none" ? this.#turns.run(release) : reply;
  }

  /** Resolves when the releases now in flight, of this lock or of all, are confirmed or their session has ended. */
  async arrived(name?: string): Promise<void> {
    const claims = [...this.#inFlight].filter((claim) => name === undefined || claim.name === name);
    await Promise.allSettled(claims.map(({ returned }) => returned));
  }

  /** Lets the cluster stop repeating its notification about a request. */
  acknowledge(session: SessionId, { name, xid }: Request): void {
    this.#commands.post(session, "cancel", { name, xid }).catch(() => {});
  }
}

export function grantIdOf({ name, xid, token }: Claim): GrantId {
  return { name, xid, token };
}
