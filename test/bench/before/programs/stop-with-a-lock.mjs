// Gets SIGTERM inside a lock's callback that still has to write.
import { setTimeout } from "node:timers/promises";
import { open } from "viewstamp";

const app = await open({ data: "./data", exitOnStop: true });
await app.locks.request("report", async () => {
  process.kill(process.pid, "SIGTERM");
  await setTimeout(300);
  await app.kv.put({ key: "report", value: "done" });
  console.log("the report is stored");
});
