/**
 * One copy of the service, for your own backend to call. `VIEWSTAMP_CLUSTER` makes it one of several.
 * @module
 */
import { createServer, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { open, ViewstampError } from "viewstamp";
import { type Queues, service } from "./service.ts";

const { PORT = "8080", HOST = "127.0.0.1", VIEWSTAMP_DATA = "./data" } = process.env;

const app = await open<Queues>({ data: VIEWSTAMP_DATA, exitOnStop: stopServing });
const hooks = await service(app);

async function answer(request: IncomingMessage): Promise<[status: number, body: unknown]> {
  const [, key, event] = /^\/([\w-]{1,64}\/[\w-]{1,64})(?:\/([\w-]{1,64}))?$/.exec(request.url ?? "") ?? [];
  if (key === undefined) return [404, "no such route"];
  if (request.method === "GET") {
    const { state, attempt, error, heldBy, host } = (await app.jobs.get("hooks", `${key}/${event ?? ""}`)) ?? {};
    return state === undefined ? [404, "no such event"] : [200, { state, attempt, error, heldBy, host }];
  }
  if (request.method !== "PUT") return [405, "use GET or PUT"];
  if (!(Number(request.headers["content-length"]) <= 32_768)) return [413, "give a Content-Length of at most 32 KiB"];
  const body = await text(request);
  if (event !== undefined) return (await hooks.publish(key, event, body)) ? [202, "queued"] : [404, "no such endpoint"];
  const { url = "", secret } = Object.fromEntries(new URLSearchParams(body));
  if (!/^https?:/.test(url) || !URL.canParse(url) || !secret) return [400, "send a form with a url and a secret"];
  await hooks.register(key, { url, secret });
  return [200, "registered"];
}

const server = createServer(async (request, response) => {
  const [status, body] = await answer(request).catch((error) => {
    return [error instanceof ViewstampError && error.code === "QuotaExceeded" ? 429 : 503, `${error}`] as const;
  });
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}).listen(Number(PORT), HOST, () => console.log(`serving at http://${HOST}:${PORT} as a ${app.role}`));

function stopServing(): Promise<unknown> {
  server.keepAliveTimeout = 1; // or each answered connection stays open for 5 s
  server.maxRequestsPerSocket = 1; // or a proxy goes on using its connections
  return new Promise((resolve) => server.close(resolve));
}
