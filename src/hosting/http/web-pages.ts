/**
 * Keeps foreign web pages and unexpected proxies away from a node's routes, and gives admitted pages the CORS headers.
 * @module
 */
import { quoted } from "../../kernel/auth/rights.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { HttpHandler, HttpReply, HttpRequest } from "../../kernel/protocol/http.ts";
import type { HttpNode } from "../../kernel/replica/monitor.ts";

const PREFLIGHT = {
  "access-control-allow-methods": "GET, PUT, POST, DELETE",
  "access-control-allow-headers":
    "Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Idempotency-TTL-Ms, Idempotency-Ack, Last-Event-ID",
  "access-control-max-age": "600",
};

/** @throws {ViewstampError} `Forbidden` if the node trusts its local callers, and this one may not be local */
export function refuseRemote(node: HttpNode, request: HttpRequest): void {
  const refusal = node.web.remoteRefusal(hostOf(request), request.headers.keys());
  if (refusal === undefined) return;
  node.refused("FORBIDDEN");
  throw new ViewstampError("Forbidden", refusal);
}

function hostOf(request: HttpRequest): string {
  return request.headers.get("Host") ?? new URL(request.url).host;
}

export async function forWebPages(node: HttpNode, request: HttpRequest, next: HttpHandler): Promise<HttpReply> {
  const refuse = (text: string): never => {
    node.refused("FORBIDDEN");
    throw new ViewstampError(
      "Forbidden",
      `${text}: add its origin to webSocket({ origins }) or viewstamp serve --origins`,
    );
  };
  const host = hostOf(request);
  const origin = request.headers.get("Origin");
  const isOpen = node.security === undefined || (node.security.allowAnonymous && !request.headers.has("Authorization"));
  if (isOpen && !node.web.isKnownHost(host))
    refuse(`this node does not answer under the host name ${quoted(host)} without a credential`);
  if (origin !== null && !node.web.admitsOrigin(origin, host))
    refuse(`this node does not admit the web page ${quoted(origin)}`);
  const isPreflight = origin !== null && request.method === "OPTIONS";
  const reply: HttpReply = isPreflight ? { status: 204, headers: { ...PREFLIGHT }, body: null } : await next(request);
  const { headers } = reply;
  // A page can load an image or script without sending its origin.
  headers["cross-origin-resource-policy"] = "same-origin";
  if (origin === null) return reply;
  headers["access-control-allow-origin"] = origin;
  headers["access-control-expose-headers"] =
    "ETag, Retry-After, Viewstamp-Answer, Viewstamp-Cluster, Viewstamp-Primary, Viewstamp-Result, Viewstamp-Waited, Viewstamp-Drift-Percent";
  headers["vary"] = "Origin";
  return reply;
}
