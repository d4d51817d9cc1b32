import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { open } from "viewstamp";
import { createAdapter } from "viewstamp/adapters/socket.io";
import { until } from "./until.mjs";

const app = await open({ data: "./data", shared: true });
const http = createServer().listen(0, "127.0.0.1");
await once(http, "listening");
// Without its farewell, the worker would count as a server for ever.
const io = new Server(http, { adapter: createAdapter(app.kv, { heartbeatTimeout: Infinity }) });
const servers = (count) => until(async () => (await io.of("/").adapter.serverCount()) === count);
const heard = [];
const client = dial(`http://127.0.0.1:${http.address().port}`, { transports: ["websocket"] });
client.on("report", (id) => heard.push(id));
const [socket] = await once(io, "connection");
socket.join("users/ada");

const worker = spawn(process.execPath, ["../worker.ts"], { stdio: "inherit" });
process.on("exit", () => worker.kill("SIGKILL"));
await servers(2);
await app.jobs.add("reports", { user: "bea" }, { id: "of bea" });
const ids = Array.from({ length: 200 }, (_, index) => `report ${index}`);
await Promise.all(ids.map((id) => app.jobs.add("reports", { user: "ada" }, { id })));
await until(() => heard.length > 0);
worker.kill("SIGTERM");
assert.deepEqual(await once(worker, "exit"), [0, null]);

await servers(1);
const done = [];
for (const id of ids) if ((await app.jobs.get("reports", id)).state === "done") done.push(id);
await until(() => heard.length >= done.length);
assert.deepEqual(heard, done);

client.close();
await io.close();
await app.close();
console.log("passed");
