// Writes 10,000 keys, and lists them.
import { open } from "viewstamp";
import { inFlight, repeated } from "./lib/common.mjs";

const app = await open({ data: "./data" });
await inFlight(64, 10_000, (n) => app.kv.put({ key: `users/${n}`, value: `{"name":"user ${n}"}`, ttlMs: 3_600_000 }));
console.log((await repeated(20, () => app.kv.list({ prefix: "users/" }))).entries.length);
await app.close();
