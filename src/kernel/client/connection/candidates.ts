/**
 * Tracks the extra connections that a client opens while it looks for the primary. Each *candidate* has a purpose, such
 * as asking a node which node is the primary, and any of them may become the connection that the client uses.
 * @module
 */
import type { ClusterInfo } from "../../protocol/client-messages.ts";
import type { Timer } from "../../protocol/environment.ts";
import type { ClientLink } from "./link.ts";

export type Candidate = { readonly link: ClientLink } & (
  | /** Asks a node for the primary. When the timer fires, the probe becomes `slow`. */
  { readonly purpose: "probe"; readonly timer: Timer | undefined }
  /** A probe that stays open while other addresses are dialed. The first answer is used. */
  | { readonly purpose: "slow"; readonly since: number }
  /** A probe that has answered with `info`, and waits while the other addresses are asked for their clusters. */
  | { readonly purpose: "answered"; info: ClusterInfo }
  /**
   * Listens at another node for a view that replaces the primary of `info`. If the link ends, the next of `urls` is
   * dialed.
   */
  | { readonly purpose: "failover"; readonly info: ClusterInfo; readonly urls: string[] }
  /** Dials the primary itself while the current connection is relayed. Becomes `ready` once the primary accepts. */
  | { readonly purpose: "direct" }
  | { readonly purpose: "ready" }
);

type Purpose = Candidate["purpose"];

/** Has at most one candidate of each purpose but `slow`. */
export class Candidates {
  readonly #byLink: Map<ClientLink, Candidate> = new Map();

  get(link: ClientLink): Candidate | undefined {
    return this.#byLink.get(link);
  }

  /** The candidates with one of these purposes, oldest first. */
  all<Wanted extends Purpose>(...purposes: Wanted[]): Extract<Candidate, { purpose: Wanted }>[] {
    const matching = [...this.#byLink.values()].filter(({ purpose }) => purposes.includes(purpose as Wanted));
    return matching as Extract<Candidate, { purpose: Wanted }>[];
  }

  /** Returns the link with this purpose. Called on every send, so the usual empty case allocates nothing. */
  find(purpose: Purpose): ClientLink | undefined {
    return this.#byLink.size === 0 ? undefined : this.all(purpose)[0]?.link;
  }

  /** Adds a candidate, or changes its purpose. */
  set(candidate: Candidate): void {
    this.remove(candidate.link);
    this.#byLink.set(candidate.link, candidate);
  }

  /** Removes the candidate without closing its link. Returns whether the link was a candidate. */
  remove(link: ClientLink): boolean {
    const candidate = this.#byLink.get(link);
    if (candidate?.purpose === "probe") candidate.timer?.cancel();
    return this.#byLink.delete(link);
  }

  /** Closes the candidates with this purpose. */
  drop(purpose: Purpose, reason = "not needed"): void {
    if (this.#byLink.size === 0) return;
    for (const { link } of this.all(purpose)) {
      this.remove(link);
      link.drop(reason, true);
    }
  }
}
