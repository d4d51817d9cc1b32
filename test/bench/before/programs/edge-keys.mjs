// Writes, reads and lists keys through the edge client.
import { open } from "viewstamp";
import { edgeClient } from "viewstamp/edge";
import { inFlight, repeated, sum } from "./lib/common.mjs";

const app = await open({ data: "./data", listen: "ws://127.0.0.1:0" });
const { kv } = edgeClient({ cluster: app.node.url.replace("ws", "http") });
await inFlight(32, 1500, (n) => kv.put({ key: `carts/${n}`, value: `${n}` }));
const total = sum(await inFlight(32, 1500, async (n) => Number((await kv.get(`carts/${n}`)).value)));
console.log(total, (await repeated(20, () => kv.list({ prefix: "carts/" }))).entries.length);
await app.close();
