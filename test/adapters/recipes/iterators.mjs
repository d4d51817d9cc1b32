// biome-ignore-all lint/correctness/noUnresolvedImports: recipes.full.ts installs and writes these modules
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { get } from "node:http";
import { createHTTPServer } from "@trpc/server/adapters/standalone";
import { parse, subscribe } from "graphql";
import { until } from "./until.mjs";

// The recipe keeps its emitter to itself, and only the emitter shows that an iterator has ended.
const { on } = EventEmitter.prototype;
let local;
EventEmitter.prototype.on = function (name, listener) {
  if (name === "orders/7") local = this;
  return on.call(this, name, listener);
};
const listening = (count) => until(() => local?.listenerCount("orders/7") === count);

const { channels } = await import("./orders.ts");
const { schema } = await import("./schema.js");
const { router } = await import("./router.js");
const server = createHTTPServer({ router }).listen(0, "127.0.0.1");
await once(server, "listening");

const overGraphql = () => subscribe({ schema, document: parse("subscription { order(id: 7) { state } }") });
async function overTrpc() {
  const [response] = await once(get(`http://127.0.0.1:${server.address().port}/order?input=%227%22`), "response");
  const client = { text: "", leave: () => response.destroy() };
  response.on("data", (chunk) => (client.text += chunk));
  return client;
}

const [results, client] = [await overGraphql(), await overTrpc()];
await listening(2);
await channels.publish("orders/8", { state: "of another order" });
for (const state of ["paid", "sent"]) await channels.publish("orders/7", { state });
for (const state of ["paid", "sent"]) assert.equal((await results.next()).value.data.order.state, state);
await until(() => client.text.includes("sent"));
assert.deepEqual(client.text.match(/(?<="state":")[^"]*/g), ["paid", "sent"]);

// The channel is quiet while the clients leave.
const waiting = results.next();
await results.return();
assert.equal((await waiting).done, true);
await listening(1);
client.leave();
await listening(0);
assert.equal(local.listenerCount("error"), 1);

const [lastResults, lastClient] = [await overGraphql(), await overTrpc()];
await listening(2);
let thrown;
lastResults.next().catch((error) => (thrown = error));
process.on("exit", () => {
  assert.match(thrown.message, /stopping/);
  assert.match(lastClient.text, /stopping/);
  console.log("passed");
});
process.kill(process.pid, "SIGTERM");
