// Increments five counters under their locks, from 20 tasks.
import { open } from "viewstamp";
import { inFlight } from "./lib/common.mjs";

const app = await open({ data: "./data" });
await inFlight(20, 2000, (n) =>
  app.locks.request(`counter ${n % 5}`, async (lock) => {
    const key = `count/${n % 5}`;
    await app.kv.put({ key, value: `${Number((await app.kv.get(key))?.value ?? 0) + 1}`, fence: lock.token });
  }),
);
console.log((await app.kv.list({ prefix: "count/" })).entries.map(({ value }) => value));
await app.close();
