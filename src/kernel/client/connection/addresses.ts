/**
 * Tracks the addresses of the nodes that a client knows, from its options and from the cluster itself, and how the last
 * dial to each has ended.
 * @module
 */
import type { ClusterInfo } from "../../protocol/client-messages.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/view.ts";
import { canonicalUrl, type GivenAddress, leavesTls } from "./cluster-list.ts";
import type { LinkEnd } from "./link.ts";

interface Known {
  /** The address in the spelling that is dialed. */
  readonly url: string;
  /** Why the last dial failed. `undefined` before the first dial and after a successful handshake. */
  failure: string | undefined;
  /** Whether the last dial was rejected. A timeout or disconnect does not count: this process may have been busy. */
  isTurnedAway?: boolean;
  /** Set if the node at this address refuses this client permanently. */
  rejection: ViewstampError | undefined;
}

/** Further advertised addresses are ignored, so that a node cannot fill the client's memory. */
const MAX_ADVERTISED = 128;

export class Addresses {
  /** Keyed by canonical URL: first the given addresses, then those of the newest cluster info. */
  readonly #known = new Map<string, Known>();
  readonly #given: ReadonlySet<string>;
  /**
   * The address at which each node answered, or that the user gave for it. It takes precedence over the advertised
   * address, because a proxy may be in between.
   */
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

  /** The primary's possible addresses: the one in `#byId`, and the one that the primary advertises. */
  routesTo(info: ClusterInfo): string[] {
    const names = new Set([this.#byId.get(info.primary), canonicalUrl(info.primaryUrl)]);
    return [...names].flatMap((name) => this.#known.get(name ?? "")?.url ?? []);
  }

  /** All addresses in round-robin order from `start`, with those whose last dial failed at the end. */
  byPreference(start: number): string[] {
    const all = [...this.#known.values()];
    const rotated = [...all.splice(start % all.length), ...all];
    return rotated
      .sort((a, b) => Number(a.failure !== undefined) - Number(b.failure !== undefined))
      .map(({ url }) => url);
  }

  /** The best address of the primary that `info` names, or `undefined` if there is no usable one. */
  ofPrimary(info: ClusterInfo): string | undefined {
    const seen = this.#known.get(this.#byId.get(info.primary) ?? "");
    const advertised = this.#known.get(canonicalUrl(info.primaryUrl) ?? "");
    // Behind a proxy the advertised address is unreachable. So it is preferred only after the known address has failed,
    // as it does when a node moves.
    const isMoved = seen?.failure !== undefined && advertised !== undefined && advertised.failure === undefined;
    const best = isMoved ? advertised : (seen ?? advertised);
    return best?.rejection === undefined ? best?.url : undefined;
  }

  /** Replaces the advertised addresses with those of newer cluster info. The given addresses stay. */
  learn(info: ClusterInfo): void {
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
      this.#known.getOrInsert(name, { url, failure: undefined, rejection: undefined });
    }
  }

  welcomed(url: string, id: NodeId): void {
    const name = canonicalUrl(url) ?? url;
    const known = this.#known.get(name);
    if (known === undefined) return;
    known.failure = undefined;
    known.isTurnedAway = false;
    known.rejection = undefined;
    this.#byId.set(id, name);
  }

  /** Records a failed dial. `rejection` is set if the node refuses this client permanently. */
  failed(url: string, { kind, reason }: LinkEnd, rejection: ViewstampError | undefined): void {
    const known = this.#known.get(canonicalUrl(url) ?? url);
    if (known === undefined) return;
    known.failure = reason;
    known.isTurnedAway = kind !== "closed" && kind !== "silent";
    known.rejection = rejection;
  }

  /** Records a slow dial. An earlier rejection by that address still applies. */
  delayed(url: string, reason: string): void {
    const known = this.#known.get(canonicalUrl(url) ?? url);
    if (known !== undefined) known.failure = reason;
  }

  /**
   * The last refusal, if every known address refuses this client. A refused credential also counts if the other
   * addresses do not answer, because all nodes share one secret.
   */
  rejection(): ViewstampError | undefined {
    const all = [...this.#known.values()];
    if (all.every(({ rejection }) => rejection !== undefined)) return all.at(-1)?.rejection;
    if (all.some(({ failure }) => failure === undefined)) return undefined;
    return all.find(({ rejection }) => rejection?.code === "Unauthorized")?.rejection;
  }

  /** Returns the given addresses other than `own` if all of them lead to another cluster, and otherwise `[]`. */
  foreignBesides(own: string): string[] {
    const others = [...this.#known.values()].slice(0, this.#given.size).filter(({ url }) => url !== own);
    return others.every(({ rejection }) => rejection?.code === "WrongCluster") ? others.map(({ url }) => url) : [];
  }

  /** Nodes may restart with other settings, so the client next gives up only after each node has refused again. */
  forgetRejections(): void {
    for (const known of this.#known.values()) known.rejection = undefined;
  }

  /** Whether the last dial of every address was rejected. */
  get areAllMissing(): boolean {
    return [...this.#known.values()].every(({ isTurnedAway }) => isTurnedAway);
  }

  /** The addresses whose last dial failed, and why. */
  missing(): { readonly url: string; readonly reason: string }[] {
    const missing: { url: string; reason: string }[] = [];
    for (const { url, failure } of this.#known.values()) {
      if (failure !== undefined) missing.push({ url, reason: failure });
    }
    return missing;
  }
}
