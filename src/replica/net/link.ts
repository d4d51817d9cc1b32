/**
 * The connection that this node dials to one peer: handshake, back-off and heartbeat probes. It carries messages to the peer.
 * The peer's messages arrive over the connection that the peer dials.
 * @module
 */

import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Rejection, Welcome } from "../../protocol/hello.ts";
import type { SupportedVersions } from "../../protocol/machine.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { Closed, Connection, ConnectionHandler, Transport } from "../../protocol/transport.ts";
import type { ClusterId, Identity, NodeId } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Address } from "../contract.ts";
import { forOldPeer } from "./downgrade.ts";
import { type LocalNode, machinesToList, refuseCluster } from "./handshake.ts";
import { Outbox, type Outgoing, type Sink } from "./outbox.ts";
import { DialerHandshake, type DialerStep } from "./peer-proof.ts";

/** Receives the events of a link. */
export interface LinkOwner {
  /** The machines of a peer of protocol 1, while it is connected to this node. */
  machinesOfOldPeer(id: NodeId): readonly SupportedVersions[] | undefined;
  linkUp(peer: Identity): void;
  linkDown(id: NodeId, refused: boolean): void;
  linkRejected(link: Link, by: "us" | "them", rejection: Rejection): void;
  linkCutOff(link: Link, reason: string): void;
}

export interface LinkSetup {
  readonly environment: Environment;
  readonly transport: Transport;
  readonly outgoing: Outgoing;
  readonly encode: (messages: readonly PeerMessage[]) => readonly Uint8Array[];
  readonly credentials: LocalNode;
  readonly helloMs: number;
  readonly probeMs: number;
}

/**
 * An empty frame is a heartbeat probe, which the peer echoes. Without probes, a connection to a vanished peer would
 * swallow messages for minutes.
 */
export const PROBE: Uint8Array = new Uint8Array(0);
const MAX_UNANSWERED_PROBES = 3;

const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 500;
/** A rejected handshake needs an operator, so it is retried rarely. */
const FIRST_REJECTED_MS = 1_000;
const MAX_REJECTED_MS = 10_000;
/**
 * A connection that lasts less than this counts as a failure, from the second such connection on. Otherwise two nodes
 * that close each other's connections would redial in a tight loop.
 */
const STEADY_MS = 1_000;

export class Link implements Address {
  readonly id: NodeId;
  /** The peer's address as the core knows it. */
  readonly url: string;
  /** The peer's address in the `cluster` option. If all nodes have moved at once, only this address is right. */
  readonly #listed: string;
  /** The address of the latest dial. */
  #dialed: string;
  readonly #setup: LinkSetup;
  readonly #owner: LinkOwner;
  /** The handler of the current dial or connection. Events from older handlers are ignored. */
  #handler: ConnectionHandler | undefined;
  #connection: Connection | undefined;
  /** The cluster id in the peer's welcome. */
  #clusterId: ClusterId | undefined;
  /** The machines that the latest hello listed. */
  #listedMachines: readonly SupportedVersions[] = [];
  /** Exists from a successful handshake until the connection ends. */
  #outbox: Outbox<PeerMessage> | undefined;
  /** The next dial, the deadline of the one under way, or the next probe. */
  #timer: Timer | undefined;
  #isProven = false;
  #upSince = 0;
  #failures = 0;
  #shortConnections = 0;
  #rejections = 0;
  #rejectedAt = 0;
  #unansweredProbes = 0;
  /** The state that was last reported to the core. */
  #reported: "up" | "down" | "refused" | undefined;
  /**
   * The link has been up before. Only then is the address known to be right, so that a refused dial proves that the
   * process is gone.
   */
  #wasUp = false;
  /** Set by `close`, which the owner may call from any of its callbacks. */
  #isClosed = false;

  constructor({ id, url }: Address, listed: string, setup: LinkSetup, owner: LinkOwner) {
    this.id = id;
    this.url = url;
    this.#listed = listed;
    this.#dialed = url;
    this.#setup = setup;
    this.#owner = owner;
    this.#dial();
  }

  /** Where messages for the peer go now; `undefined` without an open connection, or to a node of another cluster. */
  get sink(): Sink<PeerMessage> | undefined {
    return refuseCluster(this.#setup.credentials, this.#clusterId) === undefined ? this.#outbox : undefined;
  }

  /** Whether the link is up to a peer that has not proved the secret. */
  get isAnonymous(): boolean {
    return this.#outbox !== undefined && !this.#isProven;
  }

  /** Closes the link permanently, and notifies the core if the link was up. */
  close(reason: string, abrupt: boolean): void {
    this.#isClosed = true;
    const connection = this.#connection;
    this.#release();
    connection?.close(reason, abrupt);
    if (this.#reported === "up") this.#report("down");
  }

  /**
   * Redials early after a rejection, because the peer has just connected and the cause may be fixed. The minimum wait
   * keeps two nodes from triggering each other in a loop.
   */
  retryEarly(): void {
    if (this.#rejections === 0 || this.#handler !== undefined) return;
    const { environment } = this.#setup;
    const early = this.#rejectedAt + FIRST_REJECTED_MS - environment.now();
    this.#timer?.cancel();
    if (early <= 0) this.#dial();
    else this.#timer = environment.setTimer(early, () => this.#dial());
  }

  #dial(): void {
    const { environment, transport, credentials, helloMs } = this.#setup;
    const handshake = new DialerHandshake(credentials, this.id);
    let wasSlow = false;
    // A transport that is still dialing, as during a slow DNS look-up, has a deadline of its own.
    const armDeadline = (): void => {
      this.#timer?.cancel();
      this.#timer = environment.setTimer(helloMs, () => {
        if (this.#connection?.dialing === undefined) return this.#cut(`no answer within ${helloMs} ms`);
        wasSlow = true;
        armDeadline();
      });
    };
    const handler: ConnectionHandler = {
      opened: () => {
        if (this.#handler !== handler) return;
        if (wasSlow) armDeadline();
        this.#listedMachines = machinesToList(credentials, this.#owner.machinesOfOldPeer(this.id));
        this.#connection?.send(handshake.hello(this.#listedMachines));
      },
      received: (frame) => {
        if (this.#handler === handler) this.#received(frame, handshake);
      },
      closed: (closed) => {
        if (this.#handler === handler) this.#lost(closed);
      },
    };
    this.#handler = handler;
    this.#connection = transport.dial(this.#dialed, handler);
    armDeadline();
  }

  #received(frame: Uint8Array, handshake: DialerHandshake): void {
    if (this.#outbox === undefined) this.#onHelloReply(frame, handshake);
    else if (frame.length === 0) this.#unansweredProbes = 0;
    else this.#misbehaved("it sent a message on a connection that it did not dial");
  }

  #onHelloReply(frame: Uint8Array, handshake: DialerHandshake): void {
    let step: DialerStep;
    try {
      step = handshake.received(frame);
    } catch (error) {
      if (!(error instanceof ViewstampError)) throw error;
      this.#misbehaved(error.message);
      return;
    }
    if (step.kind === "send") this.#connection?.send(step.frame);
    else if (step.kind === "rejected") this.#rejected(step.by, step.rejection);
    else this.#up(step.welcome, step.isProven);
  }

  #up({ node, clusterId, protocol }: Welcome, isProven: boolean): void {
    this.#isProven = isProven;
    const connection = this.#connection as Connection;
    const { encode } = this.#setup;
    const known = this.#listedMachines;
    this.#outbox = new Outbox({
      connection,
      outgoing: this.#setup.outgoing,
      encode: protocol > 1 ? encode : (messages) => encode(messages.map((message) => forOldPeer(known, message))),
      cutOff: (reason) => this.#misbehaved(reason),
    });
    this.#upSince = this.#setup.environment.now();
    this.#rejections = 0;
    this.#wasUp = true;
    this.#reported = "up";
    this.#unansweredProbes = 0;
    this.#timer?.cancel();
    this.#probeLater();
    this.#clusterId = clusterId;
    this.#owner.linkUp(node);
  }

  #probeLater(): void {
    this.#timer = this.#setup.environment.setTimer(this.#setup.probeMs, () => {
      if (this.#unansweredProbes >= MAX_UNANSWERED_PROBES) {
        this.#cut(`no answer to ${MAX_UNANSWERED_PROBES} heartbeat probes`);
        return;
      }
      // Since the hello this node may have joined another cluster than the peer's.
      const refusal = refuseCluster(this.#setup.credentials, this.#clusterId);
      if (refusal !== undefined) {
        this.#rejected("us", refusal);
        return;
      }
      this.#unansweredProbes++;
      this.#connection?.send(PROBE);
      this.#probeLater();
    });
  }

  #misbehaved(reason: string): void {
    this.#owner.linkCutOff(this, reason);
    this.#cut(reason);
  }

  #cut(reason: string): void {
    this.#connection?.close(reason, true);
    this.#lost({ refused: false, reason });
  }

  #lost({ refused }: Closed): void {
    const wasOpen = this.#outbox !== undefined;
    if (wasOpen) {
      const steady = this.#setup.environment.now() - this.#upSince >= STEADY_MS;
      this.#failures = steady ? 0 : this.#shortConnections;
      this.#shortConnections = steady ? 0 : this.#shortConnections + 1;
    }
    this.#release();
    if (refused && this.#wasUp) this.#report("refused");
    else if (wasOpen || this.#reported === undefined) this.#report("down");
    this.#redial(this.#retryMs());
  }

  #report(state: "down" | "refused"): void {
    if (this.#reported === state) return;
    this.#reported = state;
    this.#owner.linkDown(this.id, state === "refused");
  }

  #rejected(by: "us" | "them", rejection: Rejection): void {
    this.#connection?.close(rejection.text);
    this.#release();
    if (this.#reported === "up") this.#report("down");
    this.#owner.linkRejected(this, by, rejection);
    this.#rejectedAt = this.#setup.environment.now();
    this.#redial(backoffMs(FIRST_REJECTED_MS, this.#rejections++, { maxMs: MAX_REJECTED_MS }));
  }

  /** The first redial is immediate: it finds out whether the peer's process is gone. */
  #retryMs(): number {
    const failures = this.#failures++;
    if (failures === 0) return 0;
    return backoffMs(FIRST_RETRY_MS, failures - 1, { maxMs: MAX_RETRY_MS, jitter: this.#setup.environment.random() });
  }

  #redial(ms: number): void {
    if (this.#isClosed) return;
    if (!this.#wasUp) this.#dialed = this.#dialed === this.url ? this.#listed : this.url;
    if (ms === 0) this.#dial();
    else this.#timer = this.#setup.environment.setTimer(ms, () => this.#dial());
  }

  /** Drops the references to a connection that has closed or is closing. */
  #release(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#outbox?.close();
    this.#outbox = undefined;
    this.#connection = undefined;
    this.#handler = undefined;
  }
}
