// What the tests of the edge client share: real nodes, and a network between them and the client that a test can break.
import { createServer, type Socket } from "node:net";
import { type EdgeClientOptions, edgeClient } from "../../../src/entry/edge.ts";
import { connectLocks } from "../../../src/entry/locks.ts";
import { systemClock } from "../../../src/kernel/time/clock.ts";
import type { Cluster } from "../../hosting/http/cluster.ts";
import { afterwards } from "../../transports/recorder.ts";

export interface Sent {
  readonly url: string;
  readonly method: string;
  readonly key: string | null;
  readonly body: string;
  readonly signal: AbortSignal;
  /** Delivers the request to its node. */
  pass(overrides?: RequestInit): Promise<Response>;
}

/** A client whose requests are recorded in `sent`, and go through `network`. */
export function clientOf(
  cluster: Cluster,
  network: (request: Sent, index: number) => Promise<Response> = (request) => request.pass(),
  options: Partial<EdgeClientOptions> = {},
) {
  const sent: Sent[] = [];
  const through = (url: string, init: RequestInit) => {
    const key = new Headers(init.headers).get("idempotency-key");
    const pass = (overrides = {}) => fetch(url, { ...init, ...overrides });
    const request = { url, method: init.method!, key, body: String(init.body ?? ""), signal: init.signal!, pass };
    return network(request, sent.push(request) - 1);
  };
  return { ...edgeClient({ cluster: cluster.urls, fetch: through, credential: "", ...options }), sent };
}

export const isBatch = ({ url }: Sent): boolean => url.endsWith("/v1/batch");

export function callsIn(request: Sent): { path: string; body: string }[] {
  return isBatch(request) ? JSON.parse(request.body).calls : [{ path: request.url, body: request.body }];
}

export async function socketLocks(cluster: Cluster) {
  const locks = await connectLocks({ cluster: cluster.urls });
  afterwards(() => locks.close());
  return locks;
}

/** The node runs the request, and the connection breaks before the answer arrives. */
export async function loseAnswer(request: Sent): Promise<never> {
  await (await request.pass()).text();
  throw new TypeError("fetch failed");
}

export const never = (): Promise<never> => new Promise(() => {});

export const sleep = (ms: number) => new Promise<void>((resolve) => systemClock.setTimer(ms, resolve));

export function gate() {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { open, opened };
}

/** The address of a server that accepts connections and never answers, as a paused node does. */
export async function hangingAddress(): Promise<string> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on("error", () => {})));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  afterwards(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `127.0.0.1:${(server.address() as { port: number }).port}`;
}

export async function stopPrimary(cluster: Cluster): Promise<void> {
  const id = await cluster.primary();
  const replica = cluster.replicas.get(id)!;
  cluster.replicas.delete(id);
  // Isolated first, so that it cannot hand over.
  cluster.isolated.add(id);
  await replica.stop();
}
