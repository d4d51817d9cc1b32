/**
 * Relays clients that cannot reach the primary, such as those behind a load balancer. The relay dials the primary of
 * its view, forwards the client's hello, and then copies frames in both directions without decoding them. The primary
 * sees an ordinary client and checks that client's own credential; the relay adds no rights.
 * @module
 */
import type { ClusterInfo } from "../protocol/client-messages.ts";
import { decodeHelloReply, encodeHello, encodeHelloReply } from "../protocol/codec/hello-codec.ts";
import type { Environment, Timer } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Hello, HelloReply } from "../protocol/hello.ts";
import type { Connection, ConnectionHandler, Transport } from "../protocol/transport.ts";
import { findById, type NodeId } from "../protocol/view.ts";
import type { Address } from "./contract.ts";
import type { ConnectionControl, Endpoint } from "./net/inbound.ts";
import type { Reader, UnreadBudget } from "./net/unread-budget.ts";

export interface RelayOptions {
  readonly environment: Environment;
  readonly transport: Transport;
  readonly self: NodeId;
  /** The node's `cluster` option, which may know the primary by another address than the view does. */
  readonly listed: readonly Address[];
  /** The most bytes that one direction of one connection may queue. */
  readonly maxQueuedBytes: number;
  readonly unread: UnreadBudget;
  /** What the node knows of the cluster now. */
  readonly clusterInfo: () => ClusterInfo;
}

/** The primary's time to answer the hello. A client waits 4 s, so this node can still serve it after a timeout. */
const HELLO_MS = 3000;
/**
 * After a failed dial, clients are not relayed for this long, so that thousands of them do not each dial a dead
 * primary.
 */
const PAUSE_MS = 200;

export class Relay {
  readonly options: RelayOptions;
  /** The relayed connections, which all lead to `#primary`. */
  readonly #tunnels: Set<Tunnel> = new Set();
  #primary: NodeId = "";
  #pausedUntil: number = Number.NEGATIVE_INFINITY;
  #usesListedAddress = false;

  constructor(options: RelayOptions) {
    this.options = options;
  }

  /** The number of relayed clients. Each takes two connections. */
  get count(): number {
    return this.#tunnels.size;
  }

  /**
   * Accepts a client that asks to be relayed, unless this node is the primary or knows none. `serveHere` is called
   * later if the primary cannot be reached.
   */
  admit(hello: Hello, connection: Connection, control: ConnectionControl, serveHere: () => void): Endpoint | undefined {
    if (hello.relay !== true) return undefined;
    const { environment, listed, clusterInfo, self } = this.options;
    const { primary, primaryUrl, clusterId } = clusterInfo();
    this.#follow(primary);
    if (primary === "" || primary === self || environment.now() < this.#pausedUntil) return undefined;
    const url = (this.#usesListedAddress ? findById(listed, primary)?.url : undefined) ?? primaryUrl;
    // The forwarded hello asks for no relay, so nodes with different views cannot form a loop.
    const forwarded: Hello = { ...hello, relay: undefined };
    const tunnel = new Tunnel(this, { id: primary, url, clusterId }, forwarded, { connection, control, serveHere });
    this.#tunnels.add(tunnel);
    return tunnel;
  }

  /** Ends the connections to a node that is no longer the primary. A dead primary would never end them itself. */
  followView(): void {
    if (this.#tunnels.size > 0) this.#follow(this.options.clusterInfo().primary);
  }

  forget(tunnel: Tunnel): void {
    this.#tunnels.delete(tunnel);
    this.options.unread.closed(tunnel);
  }

  dialFailed(): void {
    const now = this.options.environment.now();
    if (now < this.#pausedUntil) return;
    this.#pausedUntil = now + PAUSE_MS;
    this.#usesListedAddress = !this.#usesListedAddress;
  }

  #follow(primary: NodeId): void {
    if (primary === this.#primary) return;
    this.#primary = primary;
    this.#pausedUntil = Number.NEGATIVE_INFINITY;
    this.#usesListedAddress = false;
    for (const tunnel of [...this.#tunnels]) tunnel.abandon("the primary has changed");
  }
}

interface Target extends Address {
  readonly clusterId: string;
}

interface Downstream {
  readonly connection: Connection;
  readonly control: ConnectionControl;
  readonly serveHere: () => void;
}

/** One relayed client, and its connection to the primary. */
class Tunnel implements Endpoint, Reader {
  readonly name: string = "a relayed client";
  readonly #relay: Relay;
  readonly #target: Target;
  readonly #client: Downstream;
  readonly #upstream: Connection;
  readonly #deadline: Timer;
  #state: "dialing" | "open" | "closed" = "dialing";

  constructor(relay: Relay, target: Target, hello: Hello, client: Downstream) {
    this.#relay = relay;
    this.#target = target;
    this.#client = client;
    const { environment, transport } = relay.options;
    this.#deadline = environment.setTimer(HELLO_MS, () => this.#lost("the primary did not answer"));
    const handler: ConnectionHandler = {
      opened: () => this.#upstream.send(encodeHello(hello)),
      received: (frame) => this.#fromPrimary(frame),
      closed: ({ reason }) => this.#lost(`the connection to the primary ended: ${reason}`),
    };
    this.#upstream = transport.dial(target.url, handler);
  }

  received(frame: Uint8Array): void {
    if (this.#state === "dialing") throw new ViewstampError("BadMessage", "the client sent a frame before its welcome");
    if (this.#state === "open") this.#forward(frame, this.#upstream, "the primary");
  }

  get queuedBytes(): number {
    return this.#upstream.queuedBytes + this.#client.connection.queuedBytes;
  }

  cutOff(reason: string): void {
    this.#close(reason, true);
    this.#client.control.cutOff(reason);
  }

  left(): void {
    this.#close("the relayed client has left", false);
  }

  /** A client that is still waiting for its welcome is served by this node. A relayed client must reconnect. */
  abandon(reason: string): void {
    const state = this.#state;
    this.#close(reason, true);
    if (state === "dialing") this.#client.serveHere();
    else if (state === "open") this.#client.control.end(reason, false);
  }

  #lost(reason: string): void {
    if (this.#state === "dialing") this.#relay.dialFailed();
    this.abandon(reason);
  }

  #fromPrimary(frame: Uint8Array): void {
    if (this.#state === "open") this.#forward(frame, this.#client.connection, "the client");
    else if (this.#state === "dialing") this.#onHelloReply(replyIn(frame));
  }

  #onHelloReply(reply: HelloReply | undefined): void {
    const { connection, control } = this.#client;
    if (reply === undefined || (reply.accepted && !this.#isTarget(reply.node.id, reply.clusterId))) {
      this.#lost("something other than the primary answers at its address");
    } else if (reply.accepted) {
      this.#state = "open";
      this.#deadline.cancel();
      connection.send(encodeHelloReply({ ...reply, relayedBy: this.#relay.options.self }));
    } else {
      this.#close(reply.text, true);
      connection.send(encodeHelloReply(reply));
      control.end(reply.text, false);
    }
  }

  /** A missing cluster id is accepted, because a new primary sends none until its first view is durable. */
  #isTarget(id: NodeId, clusterId: string = this.#target.clusterId): boolean {
    return id === this.#target.id && clusterId === this.#target.clusterId;
  }

  #forward(frame: Uint8Array, to: Connection, receiver: string): void {
    const { maxQueuedBytes, unread } = this.#relay.options;
    if (to.queuedBytes + frame.length > maxQueuedBytes)
      return this.cutOff(`${receiver} has left more than ${maxQueuedBytes} relayed bytes unread`);
    to.send(frame);
    if (this.#state === "open") unread.grew(this);
  }

  #close(reason: string, abrupt: boolean): void {
    if (this.#state === "closed") return;
    const isDialing = this.#state === "dialing";
    this.#state = "closed";
    this.#deadline.cancel();
    this.#relay.forget(this);
    this.#upstream.close(reason, abrupt || isDialing);
  }
}

function replyIn(frame: Uint8Array): HelloReply | undefined {
  try {
    return decodeHelloReply(frame);
  } catch (error) {
    if (error instanceof ViewstampError) return undefined;
    throw error;
  }
}
