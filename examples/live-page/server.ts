/**
 * One copy of the café: the page, `PUT /orders/DRINK/ID`, and the stream `/events`.
 * @module
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { open, ViewstampError } from "viewstamp";
import { createChannels } from "viewstamp/channels";
import { entriesOf } from "viewstamp/kv";

type Order = { id: string; drink: string; placedAt: number; brewedBy?: string };

const { PORT = "8080", HOST = "127.0.0.1", VIEWSTAMP_DATA = "./data", VIEWSTAMP_ID: copy = "a" } = process.env;
const MAX_UNSENT_BYTES = 1024 * 1024;
/** A compressor holds events back unless it sees `no-transform`, and nginx unless it sees the last header. */
const STREAM_HEADERS = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};
const page = readFileSync(new URL("index.html", import.meta.url));
const browsers = new Set<ServerResponse>();

/** Each browser reconnects, and gets the stored orders again. */
function dropBrowsers(): void {
  for (const browser of browsers) browser.destroy();
}

const app = await open<{ brew: Order }>({
  data: VIEWSTAMP_DATA,
  // The jobs of a dead copy run again when its session has expired.
  sessionTtlMs: 4000,
  async exitOnStop() {
    server.keepAliveTimeout = 1; // or each answered connection stays open for 5 s
    server.maxRequestsPerSocket = 1; // or a proxy goes on using its connections
    dropBrowsers();
    await once(server.close(), "close");
    await channels.close();
  },
});
const channels = createChannels<{ orders: Order }>(app.kv);

const storeAndPublish = (order: Order) => [
  { key: `orders/${order.id}`, value: JSON.stringify(order), ttlMs: 3_600_000 },
  channels.toWrite("orders", order),
];

app.jobs.work(
  "brew",
  async (job) => {
    console.log(`brewing ${job.data.drink}`);
    await sleep(2000, undefined, { signal: job.signal });
    await job.commit({ writes: storeAndPublish({ ...job.data, brewedBy: copy }) });
  },
  { concurrency: 2 },
);

/** Safe to repeat, on any copy. */
async function place(order: Order): Promise<void> {
  await app.commit({
    checks: [{ key: `orders/${order.id}`, version: 0 }],
    writes: storeAndPublish(order),
    jobs: [{ queue: "brew", data: order, attempts: 10 }],
  });
}

function send(browser: ServerResponse, json: string): void {
  if (browser.writableLength > MAX_UNSENT_BYTES) browser.destroy();
  else browser.write(`data: ${json}\n\n`);
}

async function stream(browser: ServerResponse): Promise<void> {
  browser.writeHead(200, STREAM_HEADERS);
  browser.write(`event: copy\ndata: ${copy}\n\n`);
  // Listening begins before the read, so that no change falls between the two.
  browsers.add(browser.on("close", () => browsers.delete(browser)));
  for await (const { value } of entriesOf(app.kv, { prefix: "orders/" })) send(browser, String(value));
}

const server = createServer(async ({ method, url = "" }, response) => {
  const [path = ""] = url.split("?");
  const [, drink, id] = /^\/orders\/(espresso|latte|tea)\/([\w-]{1,64})$/.exec(path) ?? [];
  try {
    if (path === "/") response.writeHead(200, { "content-type": "text/html; charset=utf-8" }).end(page);
    else if (path === "/events") await stream(response);
    else if (method === "PUT" && drink && id) {
      await place({ id, drink, placedAt: Date.now() });
      response.writeHead(204).end();
    } else response.writeHead(404).end();
  } catch (error) {
    console.error(`${method} ${url}: ${error}`);
    if (response.headersSent) response.destroy();
    else response.writeHead(503).end();
  }
});

function broadcast(order: Order): void {
  for (const browser of browsers) send(browser, JSON.stringify(order));
}

try {
  await channels.subscribe("orders", broadcast, {
    // The other copies may start much later than this one.
    timeoutMs: Infinity,
    onGap: dropBrowsers,
    onError(error, { ended }) {
      console.error(error);
      // The supervisor starts this copy again.
      if (ended) process.exit(1);
    },
  });
  server.listen(Number(PORT), HOST, () => console.log(`serving at http://${HOST}:${PORT}/`));
} catch (error) {
  // A signal has stopped this copy while it waited for the others.
  if (!(error instanceof ViewstampError && error.code === "Closed")) throw error;
}
