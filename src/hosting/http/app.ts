/**
 * The HTTP routes on a node's port. Only nodes load this module.
 * @module
 */
import { Hono } from "hono";
import { type HttpHandler, type HttpReply, type HttpRequest, replyOf } from "../../kernel/protocol/http.ts";
import { DOT_SEGMENT, HAS_DOT_SEGMENT } from "../../kernel/protocol/http-paths.ts";
import type { HttpNode } from "../../kernel/replica/monitor.ts";
import { withLoopback } from "./api/loopback.ts";
import { apiHandler } from "./api/routes.ts";
import type { Sha256 } from "./api/upstream.ts";
import { dashboardRoutes } from "./dashboard/routes.ts";
import { errorReply, errorResponse, invalidInput } from "./errors.ts";
import { fetchHandler } from "./fetch-handler.ts";
import { monitoringRoutes } from "./monitoring.ts";
import { forWebPages, refuseRemote } from "./web-pages.ts";

/** The routes answer under the path of the node's address, and also at the root, where probes look by default. */
export function nodeRoutes(node: HttpNode, sha256: Sha256): (request: Request) => Promise<Response> {
  const base = new URL(node.url).pathname.replace(/\/$/, "");
  const getPath = (request: { readonly url: string }): string => {
    const pathname = pathOf(request);
    return `${pathname}/`.startsWith(`${base}/`) ? pathname.slice(base.length) || "/" : pathname;
  };
  const app = new Hono({ getPath });
  app.route("/", monitoringRoutes(node));
  app.route("/", dashboardRoutes(node));
  app.all("/", upgradeRequired);
  app.notFound((context) => context.json({ code: "NotFound", message: `there is no such route. ${ROUTES}` }, 404));
  app.onError(errorResponse);
  const others: HttpHandler = async (request) => replyOf(await app.fetch(request.toWeb()));
  const api = apiHandler(node, sha256);
  const route = async (request: HttpRequest): Promise<HttpReply> => {
    if (DOT_SEGMENT.test(pathOf(request))) throw invalidInput(HAS_DOT_SEGMENT);
    const path = getPath(request);
    if (!PROBE.test(path)) refuseRemote(node, request);
    if (/^\/v1(?:\/|$)/.test(path)) return forWebPages(node, request, () => api(request, path).catch(errorReply));
    // Probes and Prometheus reach a node under names that it cannot know, so their `Host` may be any.
    return /^\/(?:ui(?:\/|$)|status$)/.test(path) ? forWebPages(node, request, others) : others(request);
  };
  const respond: HttpHandler = async (request) => {
    const reply = await route(request).catch(errorReply);
    reply.headers["cache-control"] ??= "no-store";
    reply.headers["x-content-type-options"] = "nosniff";
    return request.method === "HEAD" ? { ...reply, body: null } : reply;
  };
  return fetchHandler(respond);
}

/** The dashboard alone, for `viewstamp ui`, which checks its callers itself. The node may have no port to dial. */
export function localDashboard(node: HttpNode): (request: Request) => Response | Promise<Response> {
  const transport = withLoopback(node, () => node.advertised());
  return dashboardRoutes({ ...node, transport }).onError(errorResponse).fetch;
}

/**
 * The path as the client sent it, where the server has kept that. `new URL` would resolve dot segments and backslashes.
 */
function pathOf({ url }: { readonly url: string }): string {
  return /^[^/]*\/\/[^/]*([^?]*)/.exec(url)?.[1] || "/";
}

const PROBE = /^\/(?:livez|readyz|health)$/;
const ROUTES = "A node answers GET /livez, /readyz, /health, /status, /metrics, /ui and /v1/openapi.json.";

function upgradeRequired(): Response {
  const headers = { Connection: "close", Upgrade: "websocket", "Content-Type": "text/plain" };
  return new Response(`This is a viewstamp node. Clients connect with a WebSocket. ${ROUTES}\n`, {
    status: 426,
    headers,
  });
}
