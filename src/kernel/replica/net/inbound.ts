/**
 * Accepts inbound connections and performs their handshake, with limits on its time and on the number of pending
 * handshakes. It then hands each connection to the code for peers or the code for clients.
 * @module
 */

import { NO_CREDENTIAL, type Principal } from "../../auth/credentials.ts";
import { quoted } from "../../auth/rights.ts";
import type { Security } from "../../auth/security.ts";
import { decodeHello, decodeProof, encodeChallenge, encodeHelloReply } from "../../protocol/codec/hello-codec.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { type ErrorCode, ViewstampError } from "../../protocol/errors.ts";
import type { Hello, Rejection, Welcome } from "../../protocol/hello.ts";
import type { Connection, ConnectionHandler } from "../../protocol/transport.ts";
import type { ClusterId, Member } from "../../protocol/view.ts";
import {
  type LocalNode,
  refuseClient,
  refuseCluster,
  refuseCopy,
  refusePeer,
  rejection,
  welcome,
} from "./handshake.ts";
import { LogLimiter } from "./log-limiter.ts";
import { isDialerProof, noProof, withListenerProof, wrongProof } from "./peer-proof.ts";

/** Handles the frames of a peer or client whose handshake has succeeded. */
export interface Endpoint {
  /** For logs. */
  readonly name: string;
  /** @throws {ViewstampError} `BadMessage`: the connection is then ended */
  received(frame: Uint8Array): void;
  /** Called once, when the connection has closed. */
  left(): void;
}

/** True if the client can write to the data directory. It already controls the node, so it needs no credential. */
export function hasDirectoryAccess(connection: Connection & { readonly hasDirectoryAccess?: boolean }): boolean {
  return connection.hasDirectoryAccess === true;
}

/** Lets an endpoint end its own connection. */
export interface ConnectionControl {
  /** Whether the other end is a peer that has proved that it knows the secret. */
  readonly isProven: boolean;
  end(reason: string, abrupt: boolean): void;
  /** Ends the connection at once and logs the reason. */
  cutOff(reason: string): void;
}

export interface InboundOptions {
  readonly environment: Environment;
  readonly credentials: LocalNode;
  readonly helloMs: number;
  readonly maxPendingHandshakes: number;
  readonly admitPeer: (hello: Hello, connection: Connection, control: ConnectionControl) => Endpoint;
  readonly admitClient: (
    connection: Connection,
    control: ConnectionControl,
    hello: Hello,
    principal: Principal | undefined,
  ) => Endpoint;
  /**
   * Offers each accepted client to the relay. If this returns an endpoint, that endpoint owns the connection and sends
   * the welcome. If it then cannot reach the primary, it calls `serveHere`, and is replaced without a call to its
   * `left`.
   */
  readonly relay: (
    hello: Hello,
    connection: Connection,
    control: ConnectionControl,
    serveHere: () => void,
  ) => Endpoint | undefined;
  readonly refuseIfFull: (hello: Hello) => Rejection | undefined;
  readonly rejected: (who: string, rejection: Rejection) => void;
  /** Called for every rejection, for the metrics. `rejected` is for the log, and omits repeats. */
  readonly refused: (code: ErrorCode) => void;
  readonly cutOff: (who: string, reason: string) => void;
}

export class InboundListener {
  readonly options: InboundOptions;
  readonly #limiter = new LogLimiter();
  /** The connections that have not ended. */
  readonly #connections: Set<InboundConnection> = new Set();
  #allClosed: (() => void) | undefined;
  pendingHandshakes = 0;

  constructor(options: InboundOptions) {
    this.options = options;
  }

  accept(connection: Connection): ConnectionHandler {
    const accepted = new InboundConnection(this, connection);
    this.#connections.add(accepted);
    if (this.pendingHandshakes > this.options.maxPendingHandshakes)
      accepted.end("too many connections are waiting for their handshake", true);
    return accepted;
  }

  /** Calls `log`, unless this text was logged recently or too many different texts were. */
  logRarely(text: string, log: (text: string) => void): void {
    const admitted = this.#limiter.admit(text, this.options.environment.now());
    if (admitted !== undefined) log(admitted);
  }

  forget(accepted: InboundConnection): void {
    this.#connections.delete(accepted);
    if (this.#connections.size === 0) this.#allClosed?.();
  }

  /** Ends every connection. `allClosed` is called when the last one has delivered its messages and closed. */
  close(reason: string, abrupt: boolean, allClosed: () => void): void {
    this.#allClosed = allClosed;
    for (const accepted of this.#connections) accepted.end(reason, abrupt);
    if (this.#connections.size === 0) allClosed();
  }
}

class InboundConnection implements ConnectionHandler, ConnectionControl {
  readonly #listener: InboundListener;
  readonly #connection: Connection;
  readonly #deadline: Timer;
  isProven = false;
  #endpoint: Endpoint | undefined;
  /** Handles the next frame of the handshake. */
  #expected: (frame: Uint8Array) => void = (frame) => this.#onHello(frame);
  /** The cluster that the hello named. */
  #clusterId: ClusterId | undefined;
  #peer: Member | undefined;
  #isPending = true;
  #over = false;

  constructor(inbound: InboundListener, connection: Connection) {
    this.#listener = inbound;
    this.#connection = connection;
    const { environment, helloMs } = inbound.options;
    this.#deadline = environment.setTimer(helloMs, () => this.end(`no handshake within ${helloMs} ms`, true));
    inbound.pendingHandshakes++;
  }

  opened(): void {}

  received(frame: Uint8Array): void {
    if (this.#over) return;
    try {
      if (this.#endpoint === undefined) this.#expected(frame);
      else this.#forward(this.#endpoint, frame);
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "BadMessage") throw error;
      this.cutOff(error.message);
    }
  }

  closed(): void {
    this.#leave();
    this.#listener.forget(this);
  }

  end(reason: string, abrupt: boolean): void {
    if (this.#over) return;
    this.#connection.close(reason, abrupt);
    this.#leave();
  }

  cutOff(reason: string): void {
    if (this.#over) return;
    const { cutOff } = this.#listener.options;
    if (this.#endpoint !== undefined) cutOff(this.#endpoint.name, reason);
    else this.#listener.logRarely(reason, (text) => cutOff(`an unidentified connection${this.#from}`, text));
    this.end(reason, true);
  }

  /** Repeats the cluster checks for each frame, because this node may have joined a cluster since the handshake. */
  #forward(endpoint: Endpoint, frame: Uint8Array): void {
    const { credentials } = this.#listener.options;
    const refusal = refuseCluster(credentials, this.#clusterId) ?? (this.#peer && refuseCopy(credentials, this.#peer));
    if (refusal === undefined) endpoint.received(frame);
    else this.cutOff(refusal.text);
  }

  /** Authentication comes first, because the other rejections reveal details of the cluster. */
  #onHello(frame: Uint8Array): void {
    const hello = decodeHello(frame);
    const { security } = this.#listener.options.credentials;
    const { role, authentication } = hello;
    const isTrusted = role === "client" && hasDirectoryAccess(this.#connection);
    if (security !== undefined && authentication !== undefined) {
      if (role === "peer") this.#challenge(security, hello, frame);
      else this.#verify(security, hello, authentication);
    } else if (security !== undefined && !security.allowAnonymous && !isTrusted) {
      this.#reject(
        hello,
        role === "peer" ? noProof((hello.node as Member).id) : rejection("Unauthorized", NO_CREDENTIAL),
      );
    } else if (role === "peer") this.#admitPeer(hello, (plain) => plain);
    else this.#admitClient(hello, undefined);
  }

  #challenge(security: Security, hello: Hello, frame: Uint8Array): void {
    const transcript = { hello: frame, nonce: security.nonce(), listener: this.#listener.options.credentials.self.id };
    this.#expected = (proof) => {
      this.isProven = isDialerProof(security, transcript, decodeProof(proof));
      if (this.isProven) this.#admitPeer(hello, (plain) => withListenerProof(security, transcript, plain));
      else this.#reject(hello, wrongProof((hello.node as Member).id));
    };
    this.#connection.send(encodeChallenge(transcript.nonce));
  }

  #verify(security: Security, hello: Hello, credential: Uint8Array): void {
    this.#expected = () => this.cutOff("it sent a message before its credential was verified");
    security.verify(new TextDecoder().decode(credential), this.#listener.options.environment.wallNow()).then(
      (principal) => {
        if (!this.#over) this.#admitClient(hello, principal);
      },
      (error: Error) => {
        if (!this.#over) this.#reject(hello, rejection("Unauthorized", error.message));
      },
    );
  }

  #admitPeer(hello: Hello, signed: (plain: Welcome) => Welcome): void {
    const { credentials, admitPeer } = this.#listener.options;
    const refusal = refusePeer(credentials, hello);
    if (refusal !== undefined) return this.#reject(hello, refusal);
    this.#accepted(hello);
    this.#connection.send(encodeHelloReply(signed(welcome(credentials, hello))));
    this.#endpoint = admitPeer(hello, this.#connection, this);
  }

  #admitClient(hello: Hello, principal: Principal | undefined): void {
    const { credentials, refuseIfFull, admitClient, relay } = this.#listener.options;
    const refusal = refuseClient(credentials, hello) ?? refuseIfFull(hello);
    if (refusal !== undefined) return this.#reject(hello, refusal);
    this.#accepted(hello);
    const serveHere = (): void => {
      this.#connection.send(encodeHelloReply(welcome(credentials, hello)));
      this.#endpoint = admitClient(this.#connection, this, hello, principal);
    };
    this.#endpoint = relay(hello, this.#connection, this, serveHere);
    if (this.#endpoint === undefined) serveHere();
  }

  #accepted(hello: Hello): void {
    this.#endHandshake();
    this.#clusterId = hello.clusterId;
    this.#peer = hello.node;
    this.#connection.handshakeDone?.();
  }

  #reject(hello: Hello, refusal: Rejection): void {
    const { refused, rejected } = this.#listener.options;
    this.#connection.send(encodeHelloReply(refusal));
    refused(refusal.code);
    const who = hello.role === "peer" ? `node ${quoted((hello.node as Member).id)}` : "a client";
    // Anyone can claim to be a node, so an unauthenticated one must not be able to flood the log.
    if (hello.role === "peer" && refusal.code !== "Unauthorized") rejected(who, refusal);
    else this.#listener.logRarely(refusal.text, (text) => rejected(`${who}${this.#from}`, { ...refusal, text }));
    this.end(refusal.text, false);
  }

  get #from(): string {
    const address = this.#connection.remoteAddress;
    return address === undefined ? "" : ` from ${address}`;
  }

  #leave(): void {
    if (this.#over) return;
    this.#over = true;
    this.#endHandshake();
    this.#endpoint?.left();
  }

  #endHandshake(): void {
    if (!this.#isPending) return;
    this.#isPending = false;
    this.#listener.pendingHandshakes--;
    this.#deadline.cancel();
  }
}
