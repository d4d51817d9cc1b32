/**
 * The addresses a client knows, those it was given first, and how each answered last.
 * @module
 */
import type { News } from "../../protocol/client-messages.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/view.ts";
import { canonicalUrl, type GivenAddress, leavesTls } from "./cluster-list.ts";

interface Known {
  /** As it is dialed. */
  readonly url: string;
  /** Why the last attempt came to nothing; `undefined` after a welcome and before the first attempt. */
  failure: string | undefined;
  /** It failed because the node there refuses this client for good. */
  rejection: ViewstampError | undefined;
}

/** News that name more addresses than this are cut: a client's memory is not theirs to fill. */
const MAX_ADVERTISED = 128;

export class Addresses {
  /** By canonical url: the given ones, then those of the newest news. */
  readonly #known = new Map<string, Known>();
  readonly #given: ReadonlySet<string>;
  /** The address under which each id was met, or was given. It wins over what news say: a proxy may be in between. */
  readonly #byId = new Map<NodeId, string>();

  constructor(given: readonly GivenAddress[]) {
    for (const { url, id } of given) {
      const name = canonicalUrl(url) ?? url;
      this.#known.set(name, { url, failure: undefined, rejection: undefined });
      if (id !== undefined) this.#byId.set(id, name);
    }
    this.#given = new Set(this.#known.keys());
  }

  /** All addresses, the given ones first. */
  get known(): string[] {
    return [...this.#known.values()].map(({ url }) => url);
  }

  get given(): string[] {
    return this.known.slice(0, this.#given.size);
  }

  /** Whether every given address is on this machine. */
  get isLoopback(): boolean {
    return [...this.#given].every((url) => /^wss?:\/\/(localhost|127(\.\d+){3}|\[::1\])[:/]/.test(url));
  }

  /** The addresses at which the primary may be reachable: where it was given or met, and the one that it advertises. */
  routesTo(info: News): string[] {
    const names = new Set([this.#byId.get(info.primary), canonicalUrl(info.primaryUrl)]);
    return [...names].flatMap((name) => this.#known.get(name ?? "")?.url ?? []);
  }

  /** Every address in turn, with those that failed last at the end. It does not advance the turn. */
  byPreference(start: number): string[] {
    const all = [...this.#known.values()];
    const rotated = [...all.splice(start % all.length), ...all];
    return rotated
      .sort((a, b) => Number(a.failure !== undefined) - Number(b.failure !== undefined))
      .map(({ url }) => url);
  }

  /** Where the primary is to be found, as far as the news tell; `undefined` while nobody knows one. */
  ofPrimary(info: News): string | undefined {
    const seen = this.#known.get(this.#byId.get(info.primary) ?? "");
    const advertised = this.#known.get(canonicalUrl(info.primaryUrl) ?? "");
    // Behind a gateway what they tell is of no use; where a node has moved, what was met is.
    const isMoved = seen?.failure !== undefined && advertised !== undefined && advertised.failure === undefined;
    const best = isMoved ? advertised : (seen ?? advertised);
    return best?.rejection === undefined ? best?.url : undefined;
  }

  /** Takes the addresses of newer news, beside those given, in place of those of older news. */
  learn(info: News): void {
    const advertised = new Map<string, string>();
    for (const url of [info.primaryUrl, ...info.urls]) {
      const name = canonicalUrl(url);
      if (name !== undefined && advertised.size < MAX_ADVERTISED && !leavesTls([...this.#given], name))
        advertised.set(name, url);
    }
    for (const name of [...this.#known.keys()]) {
      if (!this.#given.has(name) && !advertised.has(name)) this.#known.delete(name);
    }
    for (const [name, url] of advertised) {
      if (!this.#known.has(name)) this.#known.set(name, { url, failure: undefined, rejection: undefined });
    }
  }

  welcomed(url: string, id: NodeId): void {
    const name = canonicalUrl(url) ?? url;
    const known = this.#known.get(name);
    if (known === undefined) return;
    known.failure = undefined;
    known.rejection = undefined;
    this.#byId.set(id, name);
  }

  /** The last attempt there came to nothing. `rejection`: because the node refuses this client. */
  failed(url: string, reason: string, rejection: ViewstampError | undefined): void {
    const known = this.#known.get(canonicalUrl(url) ?? url);
    if (known === undefined) return;
    known.failure = reason;
    known.rejection = rejection;
  }

  /** No answer yet: what it said before still holds. */
  delayed(url: string, reason: string): void {
    const known = this.#known.get(canonicalUrl(url) ?? url);
    if (known !== undefined) known.failure = reason;
  }

  /**
   * The last refusal, if every known address refuses this client. A refused credential also counts if the other addresses
   * do not answer, because all nodes share one secret.
   */
  rejection(): ViewstampError | undefined {
    const all = [...this.#known.values()];
    if (all.every(({ rejection }) => rejection !== undefined)) return all.at(-1)?.rejection;
    if (all.some(({ failure }) => failure === undefined)) return undefined;
    return all.find(({ rejection }) => rejection?.code === "Unauthorized")?.rejection;
  }

  /** Nodes may be restarted with what this client wants: each is asked anew before all are said to refuse. */
  forgetRejections(): void {
    for (const known of this.#known.values()) known.rejection = undefined;
  }

  /** The addresses whose last attempt came to nothing, and why. */
  missing(): { readonly url: string; readonly reason: string }[] {
    const missing: { url: string; reason: string }[] = [];
    for (const { url, failure } of this.#known.values()) {
      if (failure !== undefined) missing.push({ url, reason: failure });
    }
    return missing;
  }
}
