// Opens a directory, takes two locks and a job, and waits to be killed.
import process from "node:process";
import { counter } from "./counter.ts";
import { openPatiently } from "./open.ts";

const [data, mode] = process.argv.slice(2);
const options = mode === "thread" ? { machinesUrl: new URL("./counter.ts", import.meta.url) } : { shared: true };
setInterval(() => {}, 1000);
// No test waits for as long as this TTL.
const app = await openPatiently({ data, ...options, machines: [counter], sessionTtlMs: 600_000 });
await app.locks.acquire("plain");
await app.locks.acquire("delayed", { lockDelayMs: 60_000 });
await app.jobs.add("q", 0, { id: "j" });
app.jobs.work("q", () => new Promise(() => console.log(app.role)));
