/**
 * Warnings about a node that anyone can connect to.
 * @module
 */
import type { Security } from "./security.ts";

/** The warning for a node that listens at `url`, or `undefined` if it is secured or only this machine can reach it. */
export function exposureWarning(
  url: string,
  security: Security | undefined,
  sharesServer?: boolean,
): string | undefined {
  if (security?.allowAnonymous === true)
    return (
      "this node still admits peers and clients without proof, and they have every right: " +
      'restart it without --allow-anonymous (allowAnonymous) once "viewstamp status" lists none'
    );
  const { protocol, hostname, port } = new URL(url);
  // A port shows that the address of a user's own transport is on a network.
  const isNetwork = /^wss?:$/.test(protocol) || (port !== "" && protocol !== "memory:");
  if (security !== undefined || !isNetwork) return undefined;
  // An application's server usually listens on every interface, or behind a public proxy.
  if (isLoopback(hostname) && sharesServer !== true) return undefined;
  const where = sharesServer === true ? `${url}, on your own server,` : url;
  return (
    `this node listens at ${where} without a secret, so anyone who can reach it can read and change all data and remove ` +
    'members: generate one with "viewstamp secret" and give it to every node (docs/operations/security.md)'
  );
}

function isLoopback(hostname: string): boolean {
  return /^(localhost\.?|127(\.\d+){3}|\[::1\]|\[::ffff:7f[\da-f]{2}:[\da-f]+\])$/.test(hostname);
}
