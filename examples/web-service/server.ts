/**
 * One copy of the shop: `POST /orders/ID` and `GET /orders/ID`. `VIEWSTAMP_CLUSTER` makes it one of several.
 * @module
 */
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { open } from "viewstamp";
import { type Queues, service } from "./service.ts";

const { PORT = "8080", HOST = "127.0.0.1", VIEWSTAMP_DATA = "./data" } = process.env;

const app = await open<Queues>({ data: VIEWSTAMP_DATA, exitOnStop: stopServing });
const shop = service(app, async (order) => {
  // This stands for a call to a mail provider.
  await sleep(200);
  console.log(`sent the receipt for ${order}`);
});

const server = createServer(async ({ method, url = "" }, response) => {
  const answer = (status: number, text: string) =>
    response.writeHead(status, { "content-type": "text/plain" }).end(text);
  const order = /^\/orders\/([\w-]{1,64})$/.exec(url)?.[1];
  try {
    if (order === undefined) answer(404, "not found");
    else if (method === "POST") answer((await shop.place(order)) ? 201 : 200, "placed");
    else answer(200, await shop.stateOf(order));
  } catch (error) {
    console.error(`${method} ${url}: ${error}`);
    answer(503, "try again");
  }
}).listen(Number(PORT), HOST, () => console.log(`serving at http://${HOST}:${PORT} as a ${app.role}`));

function stopServing(): Promise<unknown> {
  server.keepAliveTimeout = 1; // or each answered connection stays open for 5 s
  server.maxRequestsPerSocket = 1; // or a proxy goes on using its connections
  return new Promise((resolve) => server.close(resolve));
}
