/**
 * A transport with a delay and with faults. As with TCP, a blocked connection loses nothing: its frames wait.
 * @module
 */
import type { Connection, ConnectionHandler, Transport } from "viewstamp/transports/memory";
import { CLIENTS, LATENCY_MS, NODES } from "./settings.ts";
import { type Message, Wiretap } from "./wire.ts";

export interface Traffic {
  sent(message: Message, from: string, to: string): void;
  arrived(message: Message, from: string, to: string): void;
}

/** A process on the network. `crash` breaks its connections at once, and the process can make no new ones. */
export interface Host {
  readonly transport: Transport;
  crash(): void;
}

interface Packet {
  readonly dueAt: number;
  /** The packet is dropped if this end closes. */
  readonly end: End;
  readonly deliver: () => void;
}

const DELIVERY_INTERVAL_MS = 10;

/** The clients are always on the same side of a partition. */
export const PLACES: readonly string[] = [...NODES, "clients"];

export class Network {
  readonly paused: Set<string> = new Set();
  readonly cutOff: Set<string> = new Set();
  /** The places beyond the partition. */
  farSide: ReadonlySet<string> = new Set();
  readonly traffic: Traffic;
  readonly ends: Set<End> = new Set();
  readonly #listeners: Map<string, (connection: Connection) => ConnectionHandler> = new Map();
  #inFlight: Packet[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(traffic: Traffic) {
    this.traffic = traffic;
  }

  partition(farSide: ReadonlySet<string>): void {
    this.farSide = farSide.size === PLACES.length ? new Set() : farSide;
  }

  canReach(one: string, other: string): boolean {
    const isAlone = (name: string): boolean => this.paused.has(name) || this.cutOff.has(name);
    const isFar = (name: string): boolean => this.farSide.has(CLIENTS.includes(name) ? "clients" : name);
    return !isAlone(one) && !isAlone(other) && isFar(one) === isFar(other);
  }

  host(name: string): Host {
    let hasCrashed = false;
    const transport: Transport = {
      dial: (url, handler) => {
        const end = new End(this, name, url.replace("tab://", ""), "dialer", new Wiretap());
        end.handler = handler;
        if (!hasCrashed) this.post(end, () => this.#connect(end));
        return end;
      },
      listen: async (url, accept) => {
        if (!hasCrashed) this.#listeners.set(name, accept);
        // A replica here stops only after its crash, when the address may belong to its successor.
        return { url, close: async () => {} };
      },
    };
    const crash = (): void => {
      hasCrashed = true;
      this.#listeners.delete(name);
      for (const end of this.ends) if (end.owner === name) end.close("killed", true);
    };
    return { transport, crash };
  }

  /** Calls `deliver` after the latency, or later if the two ends of the connection cannot reach each other then. */
  post(end: End, deliver: () => void): void {
    this.#inFlight.push({ dueAt: performance.now() + LATENCY_MS, end, deliver });
    this.#deliverSoon();
  }

  dropPacketsTo(end: End): void {
    this.#inFlight = this.#inFlight.filter((packet) => packet.end !== end);
  }

  #connect(dialer: End): void {
    const accept = this.#listeners.get(dialer.remote);
    if (accept === undefined) return this.post(dialer, () => dialer.finish("nothing listens there", true));
    const listener = new End(this, dialer.remote, dialer.owner, "listener", dialer.wiretap);
    [dialer.peer, listener.peer] = [listener, dialer];
    this.post(dialer, () => dialer.open());
    listener.handler = accept(listener);
    listener.open();
  }

  #deliverSoon(): void {
    this.#timer ??= setTimeout(() => {
      const now = performance.now();
      const { due = [], later = [] } = Object.groupBy(this.#inFlight, ({ dueAt, end }) =>
        dueAt <= now && this.canReach(end.owner, end.remote) ? "due" : "later",
      );
      this.#inFlight = later;
      this.#timer = undefined;
      for (const { end, deliver } of due) if (this.ends.has(end)) deliver();
      if (this.#inFlight.length > 0) this.#deliverSoon();
    }, DELIVERY_INTERVAL_MS);
  }
}

/** One end of a connection. It is in `Network.ends` until it closes. */
class End implements Connection {
  readonly queuedBytes = 0;
  readonly owner: string;
  readonly remote: string;
  readonly wiretap: Wiretap;
  handler: ConnectionHandler | undefined;
  peer: End | undefined;
  readonly #network: Network;
  readonly #role: "dialer" | "listener";
  #phase: "opening" | "open" | "closed" = "opening";

  constructor(network: Network, owner: string, remote: string, role: "dialer" | "listener", wiretap: Wiretap) {
    this.#network = network;
    this.owner = owner;
    this.remote = remote;
    this.#role = role;
    this.wiretap = wiretap;
    network.ends.add(this);
  }

  open(): void {
    if (this.#phase !== "opening") return;
    this.#phase = "open";
    this.handler!.opened();
  }

  send(frame: Uint8Array): void {
    if (this.#phase !== "open") return;
    const { traffic } = this.#network;
    const copy = new Uint8Array(frame);
    const messages = this.wiretap.read(copy, this.#role);
    for (const message of messages) traffic.sent(message, this.owner, this.remote);
    this.#network.post(this.peer!, () => {
      for (const message of messages) traffic.arrived(message, this.owner, this.remote);
      this.peer!.handler!.received(copy);
    });
  }

  close(reason: string, abrupt = false): void {
    if (this.#phase === "closed") return;
    const { peer } = this;
    if (peer !== undefined) {
      if (abrupt) this.#network.dropPacketsTo(peer);
      this.#network.post(peer, () => peer.finish(reason, false));
    }
    this.finish(reason, false);
  }

  finish(reason: string, refused: boolean): void {
    this.#phase = "closed";
    this.#network.ends.delete(this);
    this.#network.dropPacketsTo(this);
    setTimeout(() => this.handler!.closed({ refused, reason }));
  }
}
