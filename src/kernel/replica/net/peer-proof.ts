/**
 * Lets two nodes prove to each other that they know the cluster's secret, without sending it.
 *
 * ```text
 * dialer   -> listener   hello, with the dialer's nonce
 * listener -> dialer     challenge: the listener's nonce
 * dialer   -> listener   proof: HMAC(dialer key; hello, listener's nonce, listener's id)
 * listener -> dialer     welcome, with HMAC(listener key; the same, and the welcome's protocol, cluster and
 *                        incarnation)
 * ```
 *
 * The nonces prevent replay attacks, and the two keys prevent reflection. The listener's id stops a proof from being
 * forwarded to another node. The dialer proves first, so an attacker who dials gets no HMAC from which to guess the
 * secret. A node without a secret ignores the nonce and answers with a plain welcome.
 * @module
 */
import { quoted } from "../../auth/rights.ts";
import type { Security } from "../../auth/security.ts";
import { decodeChallenge, decodeHelloReply, encodeHello, encodeProof } from "../../protocol/codec/hello-codec.ts";
import { encodeValue } from "../../protocol/codec/values.ts";
import type { Rejection, Welcome } from "../../protocol/hello.ts";
import type { NodeId } from "../../protocol/view.ts";
import { type LocalNode, peerHello, refuseWelcome, rejection } from "./handshake.ts";

/** The data that both proofs of a handshake sign. */
export interface Transcript {
  /** The hello frame as sent. It contains the dialer's nonce, id, role and versions. */
  readonly hello: Uint8Array;
  /** The listener's nonce. */
  readonly nonce: Uint8Array;
  readonly listener: NodeId;
}

export function isDialerProof(security: Security, transcript: Transcript, proof: Uint8Array): boolean {
  return security.isSigned("dialer", signedBytes(transcript), proof);
}

export function withListenerProof(security: Security, transcript: Transcript, welcome: Welcome): Welcome {
  return { ...welcome, authentication: security.sign("listener", signedBytes(transcript, welcome)) };
}

function signedBytes({ hello, nonce, listener }: Transcript, welcome?: Welcome): Uint8Array {
  const answer = welcome && [welcome.protocol, welcome.clusterId, welcome.node.id, welcome.node.incarnation];
  return encodeValue([hello, nonce, listener, answer]);
}

export function noProof(peer: NodeId): Rejection {
  return rejection(
    "Unauthorized",
    `node ${quoted(peer)} has no secret, but this cluster requires one: start the node with the cluster's secret ` +
      "(to secure a running cluster, start the nodes with --allow-anonymous until all of them have it)",
  );
}

export function wrongProof(peer: NodeId): Rejection {
  return rejection(
    "Unauthorized",
    `node ${quoted(peer)} did not prove that it knows the secret: give all nodes the same secret ` +
      "(during a rotation, keep the old one listed until every node has the new one) and the same cluster list",
  );
}

/** What a dialer does after a frame of the handshake. */
export type DialerStep =
  | { readonly kind: "send"; readonly frame: Uint8Array }
  | { readonly kind: "rejected"; readonly by: "us" | "them"; readonly rejection: Rejection }
  | { readonly kind: "welcomed"; readonly welcome: Welcome; readonly isProven: boolean };

/** The dialer's side of one handshake. */
export class DialerHandshake {
  readonly #own: LocalNode;
  readonly #listener: NodeId;
  #hello: Uint8Array | undefined;
  /** Set once the challenge has been answered. */
  #transcript: Transcript | undefined;

  constructor(own: LocalNode, listener: NodeId) {
    this.#own = own;
    this.#listener = listener;
  }

  hello(): Uint8Array {
    this.#hello = encodeHello(peerHello(this.#own));
    return this.#hello;
  }

  /** @throws {ViewstampError} `BadMessage` */
  received(frame: Uint8Array): DialerStep {
    const { security } = this.#own;
    if (security !== undefined && this.#hello !== undefined && this.#transcript === undefined) {
      const nonce = decodeChallenge(frame);
      if (nonce !== undefined) {
        this.#transcript = { hello: this.#hello, nonce, listener: this.#listener };
        return { kind: "send", frame: encodeProof(security.sign("dialer", signedBytes(this.#transcript))) };
      }
    }
    const reply = decodeHelloReply(frame);
    if (!reply.accepted) return { kind: "rejected", by: "them", rejection: reply };
    const refusal = this.#refuseProof(reply) ?? refuseWelcome(this.#own, this.#listener, reply);
    if (refusal !== undefined) return { kind: "rejected", by: "us", rejection: refusal };
    return { kind: "welcomed", welcome: reply, isProven: this.#transcript !== undefined };
  }

  #refuseProof(welcome: Welcome): Rejection | undefined {
    const { security } = this.#own;
    if (security === undefined) return undefined;
    if (this.#transcript === undefined) return security.allowAnonymous ? undefined : noProof(this.#listener);
    const proof = welcome.authentication;
    const isValid = proof !== undefined && security.isSigned("listener", signedBytes(this.#transcript, welcome), proof);
    return isValid ? undefined : wrongProof(this.#listener);
  }
}
