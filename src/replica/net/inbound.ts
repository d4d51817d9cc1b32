/**
 * Inbound connections. Each one begins with the handshake and then belongs to a peer or a client.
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
import { rejectionFor } from "./downgrade.ts";
import { type LocalNode, refuseClient, refuseCluster, refusePeer, rejection, welcome } from "./handshake.ts";
import { LogLimiter } from "./log-limiter.ts";
import { isDialerProof, noProof, withListenerProof, wrongProof } from "./peer-proof.ts";

/** A connection whose handshake has succeeded. */
export interface Guest {
  /** For logs. */
  readonly name: string;
  /** @throws {ViewstampError} `BadMessage`: the connection is then ended */
  received(frame: Uint8Array): void;
  /** The connection is closed; nothing comes any more. */
  left(): void;
}

/** How a guest ends its own connection. */
export interface Seat {
  /** Whether the other end is a peer that has proved the secret. */
  readonly isProven: boolean;
  end(reason: string, abrupt: boolean): void;
  /** Ends the connection at once and logs the reason. */
  cutOff(reason: string): void;
}

export interface DoorOptions {
  readonly environment: Environment;
  readonly credentials: LocalNode;
  readonly helloMs: number;
  readonly maxStrangers: number;
  readonly admitPeer: (hello: Hello, connection: Connection, seat: Seat) => Guest;
  readonly admitClient: (connection: Connection, seat: Seat, hello: Hello, principal: Principal | undefined) => Guest;
  /**
   * Offered every client that has passed all checks. A guest that it returns takes the connection and sends the welcome
   * itself. If the primary cannot be reached, it calls `serveHere` later, and is dropped without `left`.
   */
  readonly relay?: (hello: Hello, connection: Connection, seat: Seat, serveHere: () => void) => Guest | undefined;
  readonly roomForClient: (hello: Hello) => Rejection | undefined;
  readonly rejected: (who: string, rejection: Rejection) => void;
  /** Counts every rejection; `rejected` leaves repeated ones out. */
  readonly refused?: ((code: ErrorCode) => void) | undefined;
  readonly cutOff: (who: string, reason: string) => void;
}

export class Door {
  readonly options: DoorOptions;
  readonly #limiter = new LogLimiter();
  /** The connections that have not ended. */
  readonly #visits: Set<Visit> = new Set();
  #deserted: (() => void) | undefined;
  strangers = 0;

  constructor(options: DoorOptions) {
    this.options = options;
  }

  accept(connection: Connection): ConnectionHandler {
    const visit = new Visit(this, connection);
    this.#visits.add(visit);
    if (this.strangers > this.options.maxStrangers)
      visit.end("too many connections are waiting for their handshake", true);
    return visit;
  }

  /** Calls `log` unless this text, or too many others, have been logged lately. */
  logRarely(text: string, log: (text: string) => void): void {
    const admitted = this.#limiter.admit(text, this.options.environment.now());
    if (admitted !== undefined) log(admitted);
  }

  forget(visit: Visit): void {
    this.#visits.delete(visit);
    if (this.#visits.size === 0) this.#deserted?.();
  }

  /** Ends every connection; `deserted` is called when the last one has ended and its messages are delivered. */
  close(reason: string, abrupt: boolean, deserted: () => void): void {
    this.#deserted = deserted;
    for (const visit of this.#visits) visit.end(reason, abrupt);
    if (this.#visits.size === 0) deserted();
  }
}

class Visit implements ConnectionHandler, Seat {
  readonly #door: Door;
  readonly #connection: Connection;
  readonly #deadline: Timer;
  isProven = false;
  #guest: Guest | undefined;
  /** Takes the next frame of the handshake. */
  #expected: (frame: Uint8Array) => void = (frame) => this.#greet(frame);
  /** The cluster that the hello named. */
  #clusterId: ClusterId | undefined;
  #stranger = true;
  #over = false;

  constructor(door: Door, connection: Connection) {
    this.#door = door;
    this.#connection = connection;
    const { environment, helloMs } = door.options;
    this.#deadline = environment.setTimer(helloMs, () => this.end(`no handshake within ${helloMs} ms`, true));
    door.strangers++;
  }

  opened(): void {}

  received(frame: Uint8Array): void {
    if (this.#over) return;
    try {
      if (this.#guest === undefined) this.#expected(frame);
      else this.#hear(this.#guest, frame);
    } catch (error) {
      if (!(error instanceof ViewstampError) || error.code !== "BadMessage") throw error;
      this.cutOff(error.message);
    }
  }

  closed(): void {
    this.#leave();
    this.#door.forget(this);
  }

  end(reason: string, abrupt: boolean): void {
    if (this.#over) return;
    this.#connection.close(reason, abrupt);
    this.#leave();
  }

  cutOff(reason: string): void {
    if (this.#over) return;
    const { cutOff } = this.#door.options;
    if (this.#guest !== undefined) cutOff(this.#guest.name, reason);
    else this.#door.logRarely(reason, (text) => cutOff(`an unidentified connection${this.#from}`, text));
    this.end(reason, true);
  }

  /** This node may have joined a different cluster since the handshake. */
  #hear(guest: Guest, frame: Uint8Array): void {
    const refusal = refuseCluster(this.#door.options.credentials, this.#clusterId);
    if (refusal === undefined) guest.received(frame);
    else this.cutOff(refusal.text);
  }

  /** Authentication comes first, because the other rejections describe the cluster. */
  #greet(frame: Uint8Array): void {
    const hello = decodeHello(frame);
    const { security } = this.#door.options.credentials;
    const { role, authentication } = hello;
    if (security !== undefined && authentication !== undefined) {
      if (role === "peer") this.#challenge(security, hello, frame);
      else this.#verify(security, hello, authentication);
    } else if (security !== undefined && !security.allowAnonymous) {
      this.#reject(
        hello,
        role === "peer" ? noProof((hello.node as Member).id) : rejection("Unauthorized", NO_CREDENTIAL),
      );
    } else if (role === "peer") this.#admitPeer(hello, (plain) => plain);
    else this.#admitClient(hello, undefined);
  }

  #challenge(security: Security, hello: Hello, frame: Uint8Array): void {
    const transcript = { hello: frame, nonce: security.nonce(), listener: this.#door.options.credentials.self.id };
    this.#expected = (proof) => {
      this.isProven = isDialerProof(security, transcript, decodeProof(proof));
      if (this.isProven) this.#admitPeer(hello, (plain) => withListenerProof(security, transcript, plain));
      else this.#reject(hello, wrongProof((hello.node as Member).id));
    };
    this.#connection.send(encodeChallenge(transcript.nonce));
  }

  #verify(security: Security, hello: Hello, credential: Uint8Array): void {
    this.#expected = () => this.cutOff("it sent a message before its credential was verified");
    security.verify(new TextDecoder().decode(credential), this.#door.options.environment.wallNow()).then(
      (principal) => {
        if (!this.#over) this.#admitClient(hello, principal);
      },
      (error: Error) => {
        if (!this.#over) this.#reject(hello, rejection("Unauthorized", error.message));
      },
    );
  }

  #admitPeer(hello: Hello, signed: (plain: Welcome) => Welcome): void {
    const { credentials, admitPeer } = this.#door.options;
    const refusal = refusePeer(credentials, hello);
    if (refusal !== undefined) return this.#reject(hello, refusal);
    this.#accepted(hello);
    this.#connection.send(encodeHelloReply(signed(welcome(credentials, hello))));
    this.#guest = admitPeer(hello, this.#connection, this);
  }

  #admitClient(hello: Hello, principal: Principal | undefined): void {
    const { credentials, roomForClient, admitClient, relay } = this.#door.options;
    const refusal = refuseClient(credentials, hello) ?? roomForClient(hello);
    if (refusal !== undefined) return this.#reject(hello, refusal);
    this.#accepted(hello);
    const serveHere = (): void => {
      this.#connection.send(encodeHelloReply(welcome(credentials, hello)));
      this.#guest = admitClient(this.#connection, this, hello, principal);
    };
    this.#guest = relay?.(hello, this.#connection, this, serveHere);
    if (this.#guest === undefined) serveHere();
  }

  #accepted(hello: Hello): void {
    this.#known();
    this.#clusterId = hello.clusterId;
    this.#connection.handshakeDone?.();
  }

  #reject(hello: Hello, refusal: Rejection): void {
    const { refused, rejected } = this.#door.options;
    this.#connection.send(encodeHelloReply(rejectionFor(hello, refusal)));
    refused?.(refusal.code);
    const who = hello.role === "peer" ? `node ${quoted((hello.node as Member).id)}` : "a client";
    // Anyone can claim to be a node, so an unauthenticated one must not be able to flood the log.
    if (hello.role === "peer" && refusal.code !== "Unauthorized") rejected(who, refusal);
    else this.#door.logRarely(refusal.text, (text) => rejected(`${who}${this.#from}`, { ...refusal, text }));
    this.end(refusal.text, false);
  }

  get #from(): string {
    const address = this.#connection.remoteAddress;
    return address === undefined ? "" : ` from ${address}`;
  }

  #leave(): void {
    if (this.#over) return;
    this.#over = true;
    this.#known();
    this.#guest?.left();
  }

  #known(): void {
    if (!this.#stranger) return;
    this.#stranger = false;
    this.#door.strangers--;
    this.#deadline.cancel();
  }
}
