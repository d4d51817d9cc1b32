// Publishes 5,000 messages to one subscriber.
import { EventEmitter, once } from "node:events";
import { open } from "viewstamp";
import { createChannels } from "viewstamp/channels";
import { inFlight } from "./lib/common.mjs";

const app = await open({ data: "./data" });
const channels = createChannels(app.kv);
const local = new EventEmitter();
let received = 0;
await channels.subscribe("orders", () => ++received === 5000 && local.emit("all"));
await Promise.all([once(local, "all"), inFlight(50, 5000, (id) => channels.publish("orders", { id }))]);
console.log(received);
await channels.close();
await app.close();
