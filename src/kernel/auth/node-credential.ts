/**
 * Signs and verifies the credential with which a node forwards HTTP requests to the primary. It has one signature for
 * each of the node's secrets, because during a rotation the node cannot know which of them the primary has. A JSON Web
 * Token could carry only one signature.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { expiredText, NODE_SUBJECT, type Principal } from "./credentials.ts";

/** Long enough to tolerate minutes of clock skew. */
const LIFETIME_MS = 600_000;
const SHAPE = /^node\.(\d{1,15})\.((?:[\da-f]{2}){1,256})$/;

export function nodeCredential(sign: (data: Uint8Array) => Uint8Array, wallNow: number): string {
  const expiresAt = `${Math.floor(wallNow) + LIFETIME_MS}`;
  const signature = sign(new TextEncoder().encode(expiresAt));
  return `node.${expiresAt}.${signature.toHex()}`;
}

/**
 * Returns `undefined` unless a node of this cluster has signed the credential.
 * @throws {ViewstampError} `Unauthorized` if it has expired
 */
export function nodePrincipal(
  isSigned: (data: Uint8Array, signature: Uint8Array) => boolean,
  credential: string,
  wallNow: number,
): Principal | undefined {
  const [, expiresAt, hex] = SHAPE.exec(credential) ?? [];
  if (hex === undefined) return undefined;
  const signature = Uint8Array.fromHex(hex);
  if (!isSigned(new TextEncoder().encode(expiresAt), signature)) return undefined;
  const principal: Principal = { subject: NODE_SUBJECT, rights: ["admin"], expiresAt: Number(expiresAt) };
  if (expiredText(principal, wallNow) === undefined) return principal;
  throw new ViewstampError("Unauthorized", "a node's own credential has expired: set the clocks of the nodes");
}
