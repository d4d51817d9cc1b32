/**
 * The connection that this node dials to one peer: handshake, back-off and heartbeat probes. It carries messages to the peer.
 * The peer's messages arrive over the connection that the peer dials.
 * @module
 */

import type { Environment, Timer } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Rejection, Welcome } from "../../protocol/hello.ts";
import type { MachineAbility } from "../../protocol/machine.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { Closed, Connection, ConnectionHandler, Transport } from "../../protocol/transport.ts";
import type { ClusterId, Identity, NodeId } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Address } from "../contract.ts";
import { forOldPeer } from "./downgrade.ts";
import { type LocalNode, machinesToList, refuseCluster } from "./handshake.ts";
import { Outbox, type Outgoing, type Sink } from "./outbox.ts";
import { DialerHandshake, type DialerStep } from "./peer-proof.ts";

/** What happens to a link. */
export interface LinkOwner {
  /** The machines of a peer of protocol 1, while it is connected to this node. */
  machinesOfOldPeer(id: NodeId): readonly MachineAbility[] | undefined;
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
 * An empty frame is a life probe; the other side sends it back. A connection whose other end is gone without a word
 * would else swallow messages for minutes.
 */
export const PROBE: Uint8Array = new Uint8Array(0);
const MAX_UNANSWERED_PROBES = 6;

const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 500;
/** Rejected peers need their operator: asked again rarely. */
const FIRST_REJECTED_MS = 1_000;
const MAX_REJECTED_MS = 10_000;
/** Connections that lived for less count as failures from the second on, so that two who end each other's do not spin. */
const STEADY_MS = 1_000;

export class Link implements Address {
  readonly id: NodeId;
  /** Where the core knows the peer. */
  readonly url: string;
  /** Where the operator names it: if all nodes have moved at once, no address that the core knows is right any more. */
  readonly #listed: string;
  /** Of the newest dial. */
  #dialed: string;
  readonly #setup: LinkSetup;
  readonly #owner: LinkOwner;
  /** Of the dial under way or the open connection; what an older one still says is thrown away. */
  #handler: ConnectionHandler | undefined;
  #connection: Connection | undefined;
  /** The peer's, as it said in answer to the hello. */
  #clusterId: ClusterId | undefined;
  /** In the newest hello. */
  #listedMachines: readonly MachineAbility[] = [];
  /** Made when the hellos agree. */
  #outbox: Outbox<PeerMessage> | undefined;
  /** The next dial, the deadline of the one under way, or the next probe. */
  #timer: Timer | undefined;
  #isProven = false;
  #upSince = 0;
  #failures = 0;
  #shortLives = 0;
  #rejections = 0;
  #rejectedAt = 0;
  #unansweredProbes = 0;
  /** What the core was told of this outage, or nothing yet. */
  #told: "up" | "down" | "refused" | undefined;
  /** Whether a refused dial proves that a process is gone that was there; and whether the address is known to be right. */
  #wasUp = false;
  /** For good; whoever is told of anything may do that. */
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

  /** For good; the core is told if it was up. */
  close(reason: string, abrupt: boolean): void {
    this.#isClosed = true;
    const connection = this.#connection;
    this.#release();
    connection?.close(reason, abrupt);
    if (this.#told === "up") this.#tell("down");
  }

  /** The peer has been welcomed here: whatever it or this node was refused for is mended, perhaps. Or it wakes others in turn. */
  wake(): void {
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
    if (this.#outbox === undefined) this.#greeted(frame, handshake);
    else if (frame.length === 0) this.#unansweredProbes = 0;
    else this.#misbehaved("it sent a message on a connection that it did not dial");
  }

  #greeted(frame: Uint8Array, handshake: DialerHandshake): void {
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
    this.#told = "up";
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
      this.#failures = steady ? 0 : this.#shortLives;
      this.#shortLives = steady ? 0 : this.#shortLives + 1;
    }
    this.#release();
    if (refused && this.#wasUp) this.#tell("refused");
    else if (wasOpen || this.#told === undefined) this.#tell("down");
    this.#redial(this.#retryMs());
  }

  #tell(state: "down" | "refused"): void {
    if (this.#told === state) return;
    this.#told = state;
    this.#owner.linkDown(this.id, state === "refused");
  }

  #rejected(by: "us" | "them", rejection: Rejection): void {
    this.#connection?.close(rejection.text);
    this.#release();
    if (this.#told === "up") this.#tell("down");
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

  /** Forgets the connection, which ends on its own or has been ended. */
  #release(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#outbox?.close();
    this.#outbox = undefined;
    this.#connection = undefined;
    this.#handler = undefined;
  }
}
