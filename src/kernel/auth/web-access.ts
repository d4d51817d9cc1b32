/**
 * Decides from the `Host`, `Origin` and proxy headers whether a request may use a node, over WebSocket or HTTP. This
 * stops a foreign web page from reaching a node through its visitor's browser.
 * @module
 */
import type { Transport } from "../protocol/transport.ts";
import type { Security } from "./security.ts";

export interface WebAccess {
  /**
   * Whether a `Host` header names this cluster. A page whose own name has been re-pointed at the node (DNS rebinding)
   * has the same origin as the node, so only the `Host` header reveals the attack.
   */
  isKnownHost(host: string): boolean;
  /** Whether `origin` is listed in `origins`, or is the node's own origin according to the `Host` header. */
  admitsOrigin(origin: string, host: string): boolean;
  /**
   * Returns a refusal if this node serves only local callers and the request may come from another host. `headerNames`
   * must be in lower case. The text never quotes the request.
   */
  remoteRefusal(host: string, headerNames: Iterable<string>): string | undefined;
}

interface Node {
  readonly cluster: readonly { readonly url: string }[];
  readonly listen: string;
  readonly advertise: string | undefined;
  readonly transport: Transport;
  readonly security?: Security | undefined;
  readonly isLocalOnly?: boolean | undefined;
}

/**
 * IP addresses and `localhost` need no DNS, so they cannot be rebound. Neither can the names under which Docker and
 * Podman show a container its host, because `.internal` is not in the public DNS.
 */
const FIXED_HOST =
  /^(?:\d{1,3}(?:\.\d{1,3}){3}|\[[\da-f:.]+\]|(?:[a-z\d-]+\.)*localhost\.?|host\.(?:docker|containers)\.internal)$/;
const PROXY_HEADER = /^(?:forwarded$|x-forwarded-|x-real-ip$)/;

const REMEDY = 'Give the nodes a secret, from "viewstamp secret", or set allowAnonymous to give everyone every right';
const THROUGH_PROXY = `this node has no secret, so it refuses a request that a proxy has forwarded. ${REMEDY}`;
const UNKNOWN_HOST = `this node has no secret, so it does not answer under this host name. Use its own address, or add the name to origins (--origins). ${REMEDY}`;

export function webAccessOf({ cluster, listen, advertise, transport, security, isLocalOnly }: Node): WebAccess {
  const urls = [...cluster.map(({ url }) => url), listen, advertise ?? listen, ...(transport.origins?.listed ?? [])];
  const names = new Set(urls.map((url) => URL.parse(url)?.hostname.toLowerCase()));
  // Cache the last host: nearly every request repeats it, and parsing costs more than all the other checks.
  let lastKnown: string | undefined;
  const isKnownHost = (host: string): boolean => {
    if (host === lastKnown) return true;
    const name = URL.parse(`http://${host}`)?.hostname;
    if (name === undefined || !(FIXED_HOST.test(name) || names.has(name))) return false;
    lastKnown = host;
    return true;
  };
  const needsCredential = security?.allowAnonymous === false;
  // The scheme is not compared, because a proxy may have terminated TLS.
  const isOwn = (origin: string, host: string): boolean =>
    /^https?:/.test(origin) && URL.parse(origin)?.host === host.toLowerCase() && (needsCredential || isKnownHost(host));
  return {
    isKnownHost,
    admitsOrigin: (origin, host) => transport.origins?.admits(origin) === true || isOwn(origin, host),
    remoteRefusal(host, headerNames) {
      if (isLocalOnly !== true) return undefined;
      for (const name of headerNames) if (PROXY_HEADER.test(name)) return THROUGH_PROXY;
      return isKnownHost(host) ? undefined : UNKNOWN_HOST;
    },
  };
}
