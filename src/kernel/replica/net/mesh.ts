/**
 * Manages the connections between this node and its peers. Every node dials every other, and a connection carries
 * messages only from the node that dialed it.
 * @module
 */

import { quoted } from "../../auth/rights.ts";
import { decodePeerFrame } from "../../protocol/codec/wire-peer.ts";
import type { Hello, Rejection } from "../../protocol/hello.ts";
import type { PeerMessage } from "../../protocol/messages.ts";
import type { Connection } from "../../protocol/transport.ts";
import { findById, type Identity, type Member, type NodeId } from "../../protocol/view.ts";
import type { CoreEvent } from "../../rsm/events.ts";
import type { Address, ReplicaEvent } from "../contract.ts";
import { Replacements } from "./duplicate-id.ts";
import type { ConnectionControl, Endpoint } from "./inbound.ts";
import { Link, type LinkOwner, type LinkSetup } from "./link.ts";
import type { Sink } from "./outbox.ts";

export interface MeshOptions {
  readonly self: NodeId;
  /** The nodes of the `cluster` option. */
  readonly listed: readonly Address[];
  readonly link: LinkSetup;
  readonly accept: (event: CoreEvent) => void;
  readonly emit: (event: ReplicaEvent) => void;
}

export class Mesh implements LinkOwner {
  readonly #options: MeshOptions;
  readonly #links: Map<NodeId, Link> = new Map();
  /** The newest connection that each peer dialed. */
  readonly #inbound: Map<NodeId, InboundPeer> = new Map();

  constructor(options: MeshOptions) {
    this.#options = options;
  }

  /** Keeps a link to exactly these nodes, except this node itself. */
  setPeers(peers: readonly Address[]): void {
    const wanted = new Map(peers.map(({ id, url }) => [id, url]));
    wanted.delete(this.#options.self);
    for (const link of [...this.#links.values()]) {
      if (wanted.get(link.id) === link.url) wanted.delete(link.id);
      else this.#close(link);
    }
    const { listed, link } = this.#options;
    for (const [id, url] of wanted)
      this.#links.set(id, new Link({ id, url }, findById(listed, id)?.url ?? url, link, this));
  }

  sinkTo(id: NodeId): Sink<PeerMessage> | undefined {
    return this.#links.get(id)?.sink;
  }

  /** The peers that are connected, in either direction, without having proved that they know the secret. */
  anonymous(): string[] {
    const dialed = [...this.#links.values()].filter((link) => link.isAnonymous).map(({ id }) => id);
    const inbound = [...this.#inbound.values()].filter((peer) => peer.isAnonymous).map(({ identity }) => identity.id);
    return [...new Set([...dialed, ...inbound])].sort().map((id) => `node ${quoted(id)}`);
  }

  /** Returns a warning for each node id that two processes are using. */
  problems(): string[] {
    const now = this.#options.link.environment.now();
    return [...this.#inbound].flatMap(([id, peer]) => peer.replacements.problem(id, now) ?? []);
  }

  /**
   * Accepts a connection that a peer has dialed. It replaces the peer's older connection, whose remaining messages are
   * dropped.
   */
  admit(hello: Hello, connection: Connection, control: ConnectionControl): Endpoint {
    const { id, incarnation, url } = hello.node as Member;
    const peer = new InboundPeer(this, { id, incarnation }, hello, connection, control);
    const older = this.#inbound.get(id);
    this.#inbound.set(id, peer);
    if (older !== undefined) this.#replace(older, peer);
    const { maxStateBytes, maxOutsideBytes } = hello;
    const quota = maxStateBytes === undefined ? {} : { maxStateBytes, maxOutsideBytes };
    this.#options.accept({ type: "inboundUp", peer: { id, incarnation, url }, ...quota });
    this.#links.get(id)?.peerConnected();
    return peer;
  }

  receive(peer: InboundPeer, message: PeerMessage): void {
    if (this.#inbound.get(peer.identity.id) !== peer) return;
    this.#options.accept({ type: "message", from: peer.identity, message });
  }

  lost(peer: InboundPeer): void {
    const { id } = peer.identity;
    if (this.#inbound.get(id) !== peer) return;
    this.#inbound.delete(id);
    this.#options.accept({ type: "inboundDown", id });
  }

  close(reason: string, abrupt: boolean): void {
    for (const link of this.#links.values()) link.close(reason, abrupt);
    this.#links.clear();
  }

  linkUp(peer: Identity): void {
    this.#options.accept({ type: "linkUp", peer });
  }

  linkDown(id: NodeId, refused: boolean): void {
    this.#options.accept({ type: "linkDown", id, refused });
  }

  linkRejected(link: Link, by: "us" | "them", { code, text }: Rejection): void {
    this.#options.emit({ event: "rejected", by, who: nameOf(link), code, text });
  }

  linkCutOff(link: Link, reason: string): void {
    this.#options.emit({ event: "cutOff", who: nameOf(link), reason });
  }

  #replace(older: InboundPeer, newer: InboundPeer): void {
    const { replacements, identity } = older;
    const now = this.#options.link.environment.now();
    const isReported = replacements.problem(identity.id, now) !== undefined;
    replacements.add([older.origin, newer.origin], now);
    newer.replacements = replacements;
    older.replace();
    const text = replacements.problem(identity.id, now);
    if (text !== undefined && !isReported) this.#options.emit({ event: "warning", text });
  }

  #close(link: Link): void {
    this.#links.delete(link.id);
    link.close("no longer a peer", false);
  }
}

function nameOf({ id, url }: Address): string {
  return `node "${id}" at ${url}`;
}

/** A connection that a peer dialed. */
class InboundPeer implements Endpoint {
  readonly name: string;
  readonly identity: Identity;
  readonly hello: Hello;
  replacements: Replacements = new Replacements();
  readonly #mesh: Mesh;
  readonly #connection: Connection;
  readonly #control: ConnectionControl;

  constructor(mesh: Mesh, identity: Identity, hello: Hello, connection: Connection, control: ConnectionControl) {
    this.name = `node ${quoted(identity.id)}`;
    this.identity = identity;
    this.hello = hello;
    this.#mesh = mesh;
    this.#connection = connection;
    this.#control = control;
  }

  get origin(): string {
    const { remoteAddress } = this.#connection;
    return `${quoted((this.hello.node as Member).url)}${remoteAddress === undefined ? "" : ` from ${remoteAddress}`}`;
  }

  get isAnonymous(): boolean {
    return !this.#control.isProven;
  }

  received(frame: Uint8Array): void {
    // A heartbeat probe is echoed.
    if (frame.length === 0) this.#connection.send(frame);
    else for (const message of decodePeerFrame(frame)) this.#mesh.receive(this, message);
  }

  left(): void {
    this.#mesh.lost(this);
  }

  replace(): void {
    this.#control.end("replaced by a newer connection", true);
  }
}
