/**
 * A web app that is also a node of its own cluster. Its pages, the replica and the HTTP API share one port.
 *
 *     SECRET=… node app.ts ID CLUSTER DATA_DIRECTORY
 *
 * @module
 */
import { createServer } from "node:http";
import { connect, issueCredential, startReplica } from "viewstamp";
import { kv } from "viewstamp/kv";
import { locks } from "viewstamp/locks";
import { fileStorage } from "viewstamp/storage/file";
import { webSocket } from "viewstamp/transports/websocket";

const [id = "", list = "", data = ""] = process.argv.slice(2);
const cluster: Record<string, string> = Object.fromEntries(list.split(",").map((node) => node.split("=")));
const { hostname, port } = new URL(cluster[id] ?? "");

// Any client that can reach the app can reach the replica, so it needs a secret.
const secret = process.env["SECRET"] ?? "";
const credential = await issueCredential({ secret, subject: "web app", rights: ["kv:write:visits"] });
const client = await connect({ cluster, credential, machine: kv, lazy: true });
const server = createServer(async (request, response) => {
  if (request.url !== "/") return void response.writeHead(404).end("This app has no such page.\n");
  try {
    const { value } = await client.increment({ key: "visits" });
    response.end(`visit ${value}, served by ${id}\n`);
  } catch (error) {
    response.writeHead(503).end(`${(error as Error).message}\n`);
  }
});

// The replica takes what is under /viewstamp, the path of its address.
const replica = await startReplica({
  id,
  cluster,
  secret,
  machines: [kv, locks],
  storage: fileStorage(data),
  transport: webSocket({ server }),
});
server.listen(Number(port), hostname);

async function stop(): Promise<void> {
  await replica.stop();
  process.exit();
}
process.on("SIGINT", stop).on("SIGTERM", stop);
// Only main.ts opens this channel. A copy must not outlive it.
process.on("disconnect", stop);
