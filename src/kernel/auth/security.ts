/**
 * Does a node's cryptography with the cluster's secrets. It verifies clients' credentials, and signs and checks two
 * kinds of proof: that a peer knows the secret, and that a client owns a session.
 * @module
 */
import type { Principal } from "./credentials.ts";
import { nodePrincipal } from "./node-credential.ts";
import { MAX_SECRETS, type Secrets } from "./secrets.ts";
import { VerifiedCredentials } from "./verified-credentials.ts";

/** Each purpose has its own derived key, so a signature is valid for only one purpose. */
export type Purpose = "dialer" | "listener" | "session" | "node";

/** The authentication settings of a node that has a secret. */
export interface Security {
  /** Peers and clients that do not authenticate are still admitted, with every right. */
  readonly allowAnonymous: boolean;
  /**
   * Verifies a credential. `wallNow` is in milliseconds since 1970.
   * @throws {ViewstampError} `Unauthorized`
   */
  verify(credential: string, wallNow: number): Promise<Principal>;
  /** Returns one HMAC per secret, concatenated, so that two nodes agree during a rotation if they share any secret. */
  sign(purpose: Purpose, data: Uint8Array): Uint8Array;
  /** Whether `signature` contains the HMAC of `data` under one of the secrets. */
  isSigned(purpose: Purpose, data: Uint8Array, signature: Uint8Array): boolean;
  /** Random bytes for one handshake. */
  nonce(): Uint8Array;
}

const NONCE_BYTES = 32;
const MAC_BYTES = 32;
export const MAX_SIGNATURE_BYTES: number = MAX_SECRETS * MAC_BYTES;

export interface Cryptography {
  /** See `Security.verify`. */
  verifyToken(secrets: Secrets, credential: string, wallNow: number): Promise<Principal>;
  /** HMAC-SHA-256. Synchronous, unlike Web Crypto, so that checking a session's ticket cannot reorder messages. */
  hmac(key: string | Uint8Array, data: string | Uint8Array): Uint8Array;
  timingSafeEqual(one: Uint8Array, other: Uint8Array): boolean;
}

export function makeSecurity(secrets: Secrets, allowAnonymous: boolean, cryptography: Cryptography): Security {
  const { hmac, timingSafeEqual, verifyToken } = cryptography;
  // The signed part of a JSON Web Token never contains a NUL, so no credential's signature equals a derived key.
  const macs = (purpose: Purpose, data: Uint8Array): Uint8Array[] =>
    secrets.map((secret) => hmac(hmac(secret, `viewstamp\0${purpose}`), data));
  const verified = new VerifiedCredentials();
  const security: Security = {
    allowAnonymous,
    verify: async (credential, wallNow) =>
      verified.get(credential, wallNow) ??
      nodePrincipal((data, signature) => security.isSigned("node", data, signature), credential, wallNow) ??
      verified.add(credential, wallNow, await verifyToken(secrets, credential, wallNow)),
    sign: (purpose, data) => Uint8Array.from(macs(purpose, data).flatMap((mac) => [...mac])),
    isSigned(purpose, data, signature) {
      if (signature.length % MAC_BYTES !== 0 || signature.length > MAX_SIGNATURE_BYTES) return false;
      return macs(purpose, data).some((mac) => {
        for (let at = 0; at < signature.length; at += MAC_BYTES)
          if (timingSafeEqual(mac, signature.subarray(at, at + MAC_BYTES))) return true;
        return false;
      });
    },
    nonce: () => crypto.getRandomValues(new Uint8Array(NONCE_BYTES)),
  };
  return security;
}
