/**
 * Maintains the connection that this node dials to one peer: it performs the handshake, probes the peer, and redials
 * with back-off. The connection only carries messages to the peer. The peer's messages arrive over the connection that
 * the peer dials.
 * @module
 */

import type { Environment, Timer } from "../../protocol/environment.ts";
import { assert, ViewstampError } from "../../protocol/errors.ts";
import type { Rejection, Welcome } from "../../protocol/hello.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { Connection, Transport } from "../../protocol/transport.ts";
import type { ClusterId, Identity, NodeId } from "../../protocol/view.ts";
import type { Address } from "../contract.ts";
import { type LocalNode, refuseCluster } from "./handshake.ts";
import { Outbox, type Outgoing, type Sink } from "./outbox.ts";
import { DialerHandshake, type DialerStep } from "./peer-proof.ts";
import { RedialBackoff } from "./redial-backoff.ts";

/** Receives the events of a link. */
export interface LinkOwner {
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
const PROBE: Uint8Array = new Uint8Array(0);
const MAX_UNANSWERED_PROBES = 3;

interface Dialing {
  readonly phase: "dialing";
  readonly connection: Connection;
  readonly handshake: DialerHandshake;
}

interface Up {
  readonly phase: "up";
  readonly connection: Connection;
  readonly outbox: Outbox<PeerMessage>;
  /** The cluster id in the peer's welcome. */
  readonly clusterId: ClusterId | undefined;
  readonly isProven: boolean;
  readonly since: number;
  unansweredProbes: number;
}

type State = Dialing | Up | { readonly phase: "waiting" | "closed"; readonly connection?: undefined };

const NEXT_PHASES: Record<State["phase"], readonly State["phase"][]> = {
  waiting: ["dialing", "closed"],
  dialing: ["up", "waiting", "closed"],
  up: ["waiting", "closed"],
  closed: [],
};

export class Link implements Address {
  readonly id: NodeId;
  /** The peer's address according to the replication logic, which normally has it from the view. */
  readonly url: string;
  /** The peer's address in the `cluster` option. If all nodes have moved at once, only this address is right. */
  readonly #listed: string;
  /** The address of the latest dial. */
  #dialed: string;
  readonly #setup: LinkSetup;
  readonly #owner: LinkOwner;
  readonly #backoff: RedialBackoff;
  /** The owner may close the link from any of its callbacks, so the state must be read again after each. */
  #state: State = { phase: "waiting" };
  /** The current phase's timer: the next dial, the dial's deadline, or the next probe. A phase change cancels it. */
  #timer: Timer | undefined;
  /** The state that was last reported to the owner. */
  #reported: "up" | "down" | "refused" | undefined;
  /**
   * True once the link has been up. Until then the address may be wrong, so a refused dial does not prove that the
   * peer's process is gone.
   */
  #wasUp = false;

  constructor({ id, url }: Address, listed: string, setup: LinkSetup, owner: LinkOwner) {
    this.id = id;
    this.url = url;
    this.#listed = listed;
    this.#dialed = url;
    this.#setup = setup;
    this.#owner = owner;
    this.#backoff = new RedialBackoff(setup.environment);
    this.#dial();
  }

  /** The outbox for the peer; `undefined` if the link is not up, or if the peer belongs to another cluster. */
  get sink(): Sink<PeerMessage> | undefined {
    const state = this.#state;
    if (state.phase !== "up") return undefined;
    return refuseCluster(this.#setup.credentials, state.clusterId) === undefined ? state.outbox : undefined;
  }

  /** Whether the link is up to a peer that has not proved that it knows the secret. */
  get isAnonymous(): boolean {
    return this.#state.phase === "up" && !this.#state.isProven;
  }

  /** Closes the link permanently, and notifies the owner if the link was up. */
  close(reason: string, abrupt: boolean): void {
    const { phase, connection } = this.#state;
    if (phase === "closed") return;
    this.#enter({ phase: "closed" });
    connection?.close(reason, abrupt);
    if (this.#reported === "up") this.#report("down");
  }

  /** Called when the peer has dialed this node. The peer is probably reachable again, so the next dial comes sooner. */
  peerConnected(): void {
    const { phase } = this.#state;
    if (phase === "up" || phase === "closed") return;
    const ms = this.#backoff.afterPeerConnected();
    if (ms !== undefined && phase === "waiting") this.#dialIn(ms);
  }

  #enter(next: State): void {
    const state = this.#state;
    assert(NEXT_PHASES[state.phase].includes(next.phase), `a link that is ${state.phase} is never ${next.phase} next`);
    this.#state = next;
    this.#timer?.cancel();
    if (state.phase === "up") state.outbox.close();
  }

  #setTimer(ms: number, run: () => void): void {
    this.#timer?.cancel();
    this.#timer = this.#setup.environment.setTimer(ms, run);
  }

  #dial(): void {
    const { transport, credentials, helloMs } = this.#setup;
    const handshake = new DialerHandshake(credentials, this.id);
    let dialing: Dialing | undefined;
    let wasSlow = false;
    // A transport that is still dialing, as during a slow DNS look-up, has a deadline of its own.
    const armDeadline = (): void =>
      this.#setTimer(helloMs, () => {
        if (connection.dialing === undefined) return this.#cut(`no answer within ${helloMs} ms`);
        wasSlow = true;
        armDeadline();
      });
    const connection: Connection = transport.dial(this.#dialed, {
      opened: () => {
        if (this.#state !== dialing) return;
        if (wasSlow) armDeadline();
        connection.send(handshake.hello());
      },
      received: (frame) => {
        const state = this.#state;
        if (dialing === undefined || state.connection !== connection) return;
        if (state.phase !== "up") this.#onHelloReply(dialing, frame);
        else if (frame.length === 0) state.unansweredProbes = 0;
        else this.#misbehaved("it sent a message on a connection that it did not dial");
      },
      closed: ({ refused }) => {
        if (dialing !== undefined && this.#state.connection === connection) this.#lost(refused);
      },
    });
    dialing = { phase: "dialing", connection, handshake };
    this.#enter(dialing);
    armDeadline();
  }

  #onHelloReply(dialing: Dialing, frame: Uint8Array): void {
    let step: DialerStep;
    try {
      step = dialing.handshake.received(frame);
    } catch (error) {
      if (!(error instanceof ViewstampError)) throw error;
      this.#misbehaved(error.message);
      return;
    }
    if (step.kind === "send") dialing.connection.send(step.frame);
    else if (step.kind === "rejected") this.#rejected(step.by, step.rejection);
    else this.#up(dialing, step.welcome, step.isProven);
  }

  #up({ connection }: Dialing, { node, clusterId }: Welcome, isProven: boolean): void {
    const { encode, outgoing, environment } = this.#setup;
    const outbox = new Outbox<PeerMessage>({
      connection,
      outgoing,
      encode,
      cutOff: (reason) => this.#misbehaved(reason),
    });
    const up: Up = {
      phase: "up",
      connection,
      outbox,
      clusterId,
      isProven,
      since: environment.now(),
      unansweredProbes: 0,
    };
    this.#enter(up);
    this.#backoff.welcomed();
    this.#wasUp = true;
    this.#reported = "up";
    this.#probeLater(up);
    this.#owner.linkUp(node);
  }

  #probeLater(up: Up): void {
    this.#setTimer(this.#setup.probeMs, () => {
      if (up.unansweredProbes >= MAX_UNANSWERED_PROBES)
        return this.#cut(`no answer to ${MAX_UNANSWERED_PROBES} heartbeat probes`);
      // Since the handshake, this node may have joined a cluster other than the peer's.
      const refusal = refuseCluster(this.#setup.credentials, up.clusterId);
      if (refusal !== undefined) return this.#rejected("us", refusal);
      up.unansweredProbes++;
      up.connection.send(PROBE);
      this.#probeLater(up);
    });
  }

  #misbehaved(reason: string): void {
    this.#owner.linkCutOff(this, reason);
    this.#cut(reason);
  }

  #cut(reason: string): void {
    const { connection } = this.#state;
    if (connection === undefined) return;
    connection.close(reason, true);
    this.#lost(false);
  }

  #lost(refused: boolean): void {
    const upSince = this.#state.phase === "up" ? this.#state.since : undefined;
    this.#enter({ phase: "waiting" });
    if (refused && this.#wasUp) this.#report("refused");
    else if (upSince !== undefined || this.#reported === undefined) this.#report("down");
    this.#redial(this.#backoff.afterLoss(upSince));
  }

  #report(state: "down" | "refused"): void {
    if (this.#reported === state) return;
    this.#reported = state;
    this.#owner.linkDown(this.id, state === "refused");
  }

  #rejected(by: "us" | "them", rejection: Rejection): void {
    this.#state.connection?.close(rejection.text);
    this.#enter({ phase: "waiting" });
    if (this.#reported === "up") this.#report("down");
    this.#owner.linkRejected(this, by, rejection);
    this.#redial(this.#backoff.afterRejection());
  }

  #redial(ms: number): void {
    if (this.#state.phase === "closed") return;
    if (!this.#wasUp) this.#dialed = this.#dialed === this.url ? this.#listed : this.url;
    this.#dialIn(ms);
  }

  #dialIn(ms: number): void {
    if (ms === 0) this.#dial();
    else this.#setTimer(ms, () => this.#dial());
  }
}
