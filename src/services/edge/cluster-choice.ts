/**
 * Keeps an edge client in one cluster: the one that its addresses name. Each request says which cluster it is meant
 * for, and a node of another one refuses it.
 * @module
 */
import {
  isDecided,
  isForming,
  namedCluster,
  type Sighting,
  type Sightings,
  severalClusters,
} from "../../kernel/client/connection/named-cluster.ts";
import { acceptCluster, acceptNodes } from "../../kernel/client/http/wanted-cluster.ts";
import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { Environment } from "../../kernel/protocol/environment.ts";
import type { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { ReplyHeaders } from "./responses.ts";

/** The settings that a survey needs. */
export interface Network {
  readonly silenceMs: number;
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly environment: Omit<Environment, "afterIteration">;
}

/** How many times `silenceMs` a survey waits for silent addresses that could outnumber those that have answered. */
const MAJORITY_SILENCES = 4;

/**
 * The result of the last survey. A Worker may create a client for each request, and behind proxies each would need a
 * survey of its own.
 */
let lastSurvey: { readonly list: string; readonly clusterId: string } | undefined;

export class ClusterChoice {
  /** The index of the address that last answered as the primary. Any other node would forward a call to that one. */
  primary: number | undefined;
  readonly #urls: readonly string[];
  #id: string | undefined;
  #acceptList: string | undefined;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
  }

  get isChosen(): boolean {
    return this.#id !== undefined;
  }

  /** The `Accept` header of the next request. */
  get accept(): string {
    const urls = this.#urls;
    const id = this.#id ?? (lastSurvey?.list === urls.join() ? lastSurvey.clusterId : undefined);
    if (id !== undefined) return acceptCluster(id);
    this.#acceptList ??= urls.length === 1 ? "application/json" : acceptNodes(urls);
    return this.#acceptList;
  }

  /** A node has accepted a request. */
  served(node: number, headers: ReplyHeaders): void {
    this.#id ??= headers.get("viewstamp-cluster") ?? undefined;
    if (headers.get("viewstamp-primary")) this.primary = node;
    else this.avoid(node);
  }

  /** The node has failed, is silent, or is no longer the primary. Later calls must not all wait for it. */
  avoid(node: number): void {
    if (this.primary === node) this.primary = undefined;
  }

  /**
   * Asks the addresses for their clusters, after the one at `url` has named its own. Resolves to an error if they lead
   * to several, and name none of them.
   */
  async survey(url: string, itsId: string, network: Network, init: RequestInit): Promise<ViewstampError | undefined> {
    const known = new Map(this.#urls.map((one) => [one, one === url ? { clusterId: itsId, urls: [] } : undefined]));
    const sightings = await completed(known, network, init);
    if (init.signal?.aborted) return undefined;
    const clusterId = namedCluster(sightings);
    if (clusterId) {
      this.#id ??= clusterId;
      lastSurvey = { list: this.#urls.join(), clusterId };
    }
    return clusterId || isForming(sightings) ? undefined : severalClusters(sightings);
  }
}

function completed(
  known: Sightings,
  { fetch, environment, silenceMs }: Network,
  init: RequestInit,
): Promise<Sightings> {
  const sightings = new Map<string, Sighting | undefined>(known);
  const urls = [...known.keys()];
  const ask = async (url: string): Promise<void> => {
    const response = await fetch(`${url}/status`, init);
    try {
      const { clusterId, acceptors } = (await response.json()) as NodeStatus;
      sightings.set(url, { clusterId, urls: acceptors.map((node) => node.url.replace("ws", "http")) });
    } catch {
      // A proxy may pass on only `/v1`. A node refuses a request for no cluster, and names its own.
      const headers = { ...init.headers, accept: acceptCluster("") };
      const clusterId = (await fetch(`${url}/v1/locks`, { ...init, headers })).headers.get("viewstamp-cluster");
      if (clusterId) sightings.set(url, { clusterId, urls: [] });
    }
  };
  return new Promise((resolve) => {
    let open = urls.length;
    let mayStayOpen = (): number => 0;
    const end = (): void => {
      for (const timer of timers) timer.cancel();
      resolve(new Map(sightings));
    };
    const endIfSettled = (): void => void ((open <= mayStayOpen() || isDecided(sightings)) && end());
    const timers = [
      environment.setTimer(silenceMs, () => {
        mayStayOpen = () => [...sightings.values()].filter((seen) => seen !== undefined).length;
        endIfSettled();
      }),
      environment.setTimer(MAJORITY_SILENCES * silenceMs, end),
    ];
    const ended = (): void => {
      open--;
      endIfSettled();
    };
    for (const url of urls) ask(url).then(ended, ended);
  });
}
