/**
 * Stops a client from using another user's session. A session belongs to the user (*subject*) that opened it. That
 * user's client gets a ticket: an HMAC over the cluster, the session and the subject. Any node can check the ticket
 * when the client reconnects, so the cluster stores nothing.
 * @module
 */
import { encodeValue } from "../protocol/codec/values.ts";
import type { ClusterId, Viewstamp } from "../protocol/view.ts";
import { MAX_SIGNATURE_BYTES, type Security } from "./security.ts";

/**
 * The most sessions that a connection remembers. A client uses one session at a time. To use a forgotten session, it
 * must present the ticket again.
 */
const MAX_SESSIONS = 64;

interface Claim {
  readonly vid: number;
  /** The ticket as presented; `undefined` once the ownership is verified. */
  readonly ticket: Uint8Array | undefined;
}

/** The sessions of one connection. */
export class OwnedSessions {
  readonly #security: Security;
  readonly #subject: string;
  readonly #sendTicket: (session: Viewstamp, ticket: Uint8Array) => void;
  /** By the session's seqno, oldest first. */
  readonly #claims: Map<number, Claim> = new Map();

  constructor(security: Security, subject: string, sendTicket: (session: Viewstamp, ticket: Uint8Array) => void) {
    this.#security = security;
    this.#subject = subject;
    this.#sendTicket = sendTicket;
  }

  /** The ticket is checked on first use, because a node that is still joining does not know the cluster's id. */
  present(session: Viewstamp, ticket: Uint8Array): void {
    if (ticket.length <= MAX_SIGNATURE_BYTES) this.#remember(session, ticket.slice());
  }

  /** Assigns the session to this subject, and sends the client a ticket that is signed with the current secrets. */
  grant(cluster: ClusterId, session: Viewstamp): void {
    this.#remember(session, undefined);
    this.#sendTicket(session, this.#security.sign("session", this.#signedBytes(cluster, session)));
  }

  owns(cluster: ClusterId, session: Viewstamp): boolean {
    const claim = this.#claims.get(session.seqno);
    if (claim === undefined || claim.vid !== session.vid) return false;
    if (claim.ticket === undefined) return true;
    const isValid = this.#security.isSigned("session", this.#signedBytes(cluster, session), claim.ticket);
    // Issue a fresh ticket, so that the session stays usable after the secret that signed the old one is retired.
    if (isValid) this.grant(cluster, session);
    else this.#claims.delete(session.seqno);
    return isValid;
  }

  #remember({ vid, seqno }: Viewstamp, ticket: Uint8Array | undefined): void {
    this.#claims.delete(seqno);
    this.#claims.set(seqno, { vid, ticket });
    if (this.#claims.size > MAX_SESSIONS) this.#claims.delete(this.#claims.keys().next().value as number);
  }

  #signedBytes(cluster: ClusterId, { vid, seqno }: Viewstamp): Uint8Array {
    return encodeValue([cluster, vid, seqno, this.#subject]);
  }
}
