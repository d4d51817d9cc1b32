/**
 * The routes under `/v1` (docs/reference/http-api.md).
 * @module
 */
import { isWanted } from "../../../kernel/client/http/wanted-cluster.ts";
import type { ClusterInfo } from "../../../kernel/protocol/client-messages.ts";
import { type HttpReply, type HttpRequest, jsonReply } from "../../../kernel/protocol/http.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";
import { authenticate } from "../authentication.ts";
import { HttpError } from "../errors.ts";
import { runBatch } from "./batch.ts";
import { ApiCaller } from "./caller.ts";
import { callMachine } from "./calls.ts";
import { commit } from "./commit.ts";
import { asErrorEvent } from "./event-stream.ts";
import { addJob, putSchedule } from "./jobs.ts";
import { deleteKey, getKey, listKeys, putKey } from "./keys.ts";
import { acquireLock, createLease, releaseLease, renewLease, stealLock } from "./leases.ts";
import { listLocks } from "./lock-list.ts";
import { openApi } from "./openapi.ts";
import { REQUEST_BYTES } from "./request-memory.ts";
import { type Sha256, stoppingError, Upstream } from "./upstream.ts";
import { watchKeys } from "./watch.ts";
import { streamJob } from "./watch-job.ts";
import { followStream } from "./watch-stream.ts";

/** `rest` is what the route's pattern has captured, still percent-encoded. */
type Handler = (caller: ApiCaller, rest: string) => Promise<HttpReply>;

/** hono's router is not used here, because a key must be decoded exactly once and may be any text. */
const ROUTES: readonly (readonly [RegExp, Readonly<Record<string, Handler>>])[] = [
  [/^\/v1\/kv$/, { GET: listKeys }],
  [/^\/v1\/kv\/(.*)$/, { GET: getKey, PUT: putKey, DELETE: deleteKey }],
  [/^\/v1\/watch$/, { GET: watchKeys }],
  [/^\/v1\/watch\/job$/, { GET: streamJob }],
  [/^\/v1\/watch\/stream$/, { GET: followStream }],
  [/^\/v1\/locks$/, { GET: listLocks }],
  [/^\/v1\/locks\/(.*)$/, { POST: acquireLock, DELETE: stealLock }],
  [/^\/v1\/leases$/, { POST: createLease }],
  [/^\/v1\/leases\/([^/]*)$/, { PUT: renewLease, DELETE: releaseLease }],
  [/^\/v1\/jobs\/(.*)$/, { POST: addJob }],
  [/^\/v1\/schedules\/(.*)$/, { PUT: putSchedule }],
  [/^\/v1\/batch$/, { POST: runBatch }],
  [/^\/v1\/commit$/, { POST: commit }],
  [/^\/v1\/machines\/([^/]+\/[^/]+)$/, { POST: callMachine }],
];

/** `path` is the request's path without that of the node's address. */
export function apiHandler(node: HttpNode, sha256: Sha256): (request: HttpRequest, path: string) => Promise<HttpReply> {
  const upstream = new Upstream(node, sha256);
  return async (request, path) => {
    const method = request.method === "HEAD" ? "GET" : request.method;
    if (path === "/v1/openapi.json" && method === "GET") return jsonReply(openApi());
    const [pattern, handlers] = ROUTES.find(([one]) => one.test(path)) ?? [];
    if (handlers === undefined)
      throw new HttpError("NotFound", "there is no such route: GET /v1/openapi.json lists them");
    const handler = Object.hasOwn(handlers, method) ? handlers[method] : undefined;
    if (handler === undefined) {
      const allowed = Object.keys(handlers).join(", ");
      throw new HttpError("MethodNotAllowed", `this route takes ${allowed}`, { Allow: allowed });
    }
    let release: (() => void) | undefined;
    try {
      const caller = new ApiCaller(node, upstream, request, await authenticate(node, request));
      release = caller.hold();
      caller.reserve(REQUEST_BYTES + request.url.length + request.headerBytes);
      if (!upstream.isStarted) await upstream.start();
      const info = node.clusterInfo();
      if (info === undefined) throw stoppingError();
      checkWanted(request.headers.get("Accept"), info);
      const response = await handler(caller, pattern?.exec(path)?.[1] ?? "");
      if (caller.hasStoredAnswer) response.headers["viewstamp-answer"] = "stored";
      response.headers["viewstamp-cluster"] = info.clusterId;
      // The request may have waited for a failover.
      if (node.clusterInfo()?.primary === node.id) response.headers["viewstamp-primary"] = "true";
      return response;
    } catch (error) {
      const event = path.startsWith("/v1/watch") ? asErrorEvent(request, error) : undefined;
      if (event === undefined) throw error;
      return event;
    } finally {
      release?.();
    }
  };
}

function checkWanted(accept: string | null, info: ClusterInfo): void {
  if (accept === null || isWanted(accept, info)) return;
  const text = `this node belongs to cluster ${info.clusterId}, which is not the one that the Accept header asks for`;
  throw new HttpError("Misdirected", text, { "Viewstamp-Cluster": info.clusterId });
}
