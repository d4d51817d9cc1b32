/**
 * Which web pages may use a node, over WebSocket and over HTTP.
 * @module
 */
import type { Transport } from "../protocol/transport.ts";
import { unlessThrown } from "../util/unless-thrown.ts";
import type { Security } from "./security.ts";

export interface WebAccess {
  /**
   * Whether a `Host` header names this cluster. A page whose own name has been re-pointed at the node (DNS rebinding)
   * is of the same origin as the node, and only that header reveals the difference.
   */
  isKnownHost(host: string): boolean;
  /** Whether `origin` is listed in `origins`, or is that of the node itself as `host` names it. */
  admitsOrigin(origin: string, host: string): boolean;
}

interface Node {
  readonly cluster: readonly { readonly url: string }[];
  readonly listen: string;
  readonly advertise: string | undefined;
  readonly transport: Transport;
  readonly security?: Security | undefined;
}

/** IP addresses and `localhost` need no DNS, so they cannot be rebound. */
const FIXED_HOST = /^(?:\d{1,3}(?:\.\d{1,3}){3}|\[[\da-f:.]+\]|(?:[a-z\d-]+\.)*localhost)$/;

export function webAccessOf({ cluster, listen, advertise, transport, security }: Node): WebAccess {
  const urls = [...cluster.map(({ url }) => url), listen, advertise ?? listen, ...(transport.origins?.listed ?? [])];
  const names = new Set(urls.map((url) => urlOf(url)?.hostname.toLowerCase()));
  const isKnownHost = (host: string): boolean => {
    const name = urlOf(`http://${host}`)?.hostname;
    return name !== undefined && (FIXED_HOST.test(name) || names.has(name));
  };
  const needsCredential = security?.allowAnonymous === false;
  // The scheme is not compared, because a proxy may have terminated TLS.
  const isOwn = (origin: string, host: string): boolean =>
    /^https?:/.test(origin) && urlOf(origin)?.host === host.toLowerCase() && (needsCredential || isKnownHost(host));
  return {
    isKnownHost,
    admitsOrigin: (origin, host) => transport.origins?.admits(origin) === true || isOwn(origin, host),
  };
}

function urlOf(text: string): URL | undefined {
  return unlessThrown(() => new URL(text));
}
