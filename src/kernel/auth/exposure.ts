/**
 * Refuses to start a node that has no secret and is reachable from other hosts, unless `allowAnonymous` is set.
 *
 * A data directory also records that its node ran with a secret. A forgotten environment variable therefore cannot open
 * the node to everyone. A backup includes this record, but a custom storage has none.
 * @module
 */
import { invalidOption } from "../protocol/option-checks.ts";

/** @throws {ViewstampError} `InvalidOptions` if one of the node's addresses is open to other hosts */
export function refuseExposure(urls: readonly (string | undefined)[], sharesServer: boolean = false): void {
  for (const url of urls.filter((one) => one !== undefined)) {
    const { protocol, hostname, port } = new URL(url);
    // The address of a custom transport is assumed to be on a network if it has a port.
    const isNetwork = /^wss?:$/.test(protocol) || (port !== "" && protocol !== "memory:");
    // An application's server usually listens on every interface, or behind a public proxy.
    if (isNetwork && (sharesServer || !isLoopback(hostname)))
      throw needsSecret(`others can reach this node at ${url}${sharesServer ? ", on your own server" : ""}`);
  }
}

export function needsSecret(why: string): Error {
  return invalidOption(
    "secret",
    `${why}, so it needs a secret: give every node the same one, from "viewstamp secret". ` +
      "To give everyone every right instead, set allowAnonymous (docs/operations/security.md)",
  );
}

export function lostSecret(directory: string): Error {
  return invalidOption(
    "secret",
    `the node of ${directory} last ran with a secret, but has none now: check that its variable is set. ` +
      "To remove the secret, start once with allowAnonymous",
  );
}

function isLoopback(hostname: string): boolean {
  return /^(localhost\.?|127(\.\d+){3}|\[::1\]|\[::ffff:7f[\da-f]{2}:[\da-f]+\])$/.test(hostname);
}
