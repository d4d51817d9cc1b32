/**
 * Asks the node at each of a client's addresses which cluster it belongs to. The client then chooses the cluster with
 * the most addresses. Usually no survey is needed, because the first node to answer recognises most of the addresses.
 * Behind proxies, it may not.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";
import type { Transport } from "../../protocol/transport.ts";
import { ioTimer } from "./io-timer.ts";
import { ClientLink, type LinkOwner } from "./link.ts";
import { isDecided, type Sighting, type Sightings } from "./named-cluster.ts";

const HELLO_MS = 4000;
/** After this long, silent addresses are ignored unless they outnumber the addresses that have answered. */
const MINORITY_MS = 1000;

export interface SurveyOptions {
  readonly transport: Transport;
  readonly environment: Environment;
  readonly credential: string | undefined;
}

export class Survey {
  readonly #sightings: Map<string, Sighting | undefined>;
  readonly #links: Set<ClientLink> = new Set();
  readonly #done: (sightings: Sightings) => void;
  /** `undefined` once `MINORITY_MS` have passed. */
  #timer: Timer | undefined;

  /** Dials the addresses that have no sighting. There must be at least one. */
  constructor(known: Sightings, options: SurveyOptions, done: (sightings: Sightings) => void) {
    const { transport, environment, credential } = options;
    this.#sightings = new Map(known);
    this.#done = done;
    const owner: LinkOwner = {
      received: (link, message) => message.type === "news" && this.#ended(link, message),
      ended: (link) => this.#ended(link, undefined),
    };
    // The greeting names no cluster and no machine, because a node of another cluster would refuse either.
    const dial = { greeting: { credential }, helloMs: HELLO_MS, silenceMs: HELLO_MS };
    for (const [url, seen] of known)
      if (seen === undefined) this.#links.add(new ClientLink(transport, environment, { url, ...dial }, owner));
    this.#timer = ioTimer(environment, MINORITY_MS, () => {
      this.#timer = undefined;
      this.#endIfSettled();
    });
  }

  close(): void {
    this.#timer?.cancel();
    for (const link of this.#links) link.drop("done", true);
  }

  #ended(link: ClientLink, seen: Sighting | undefined): void {
    link.drop("done", true);
    this.#links.delete(link);
    this.#sightings.set(link.url, seen);
    this.#endIfSettled();
  }

  #endIfSettled(): void {
    const answered = [...this.#sightings.values()].filter((seen) => seen !== undefined).length;
    const mayStayOpen = this.#timer === undefined ? answered : 0;
    if (this.#links.size > mayStayOpen && !isDecided(this.#sightings)) return;
    this.close();
    this.#done(this.#sightings);
  }
}
