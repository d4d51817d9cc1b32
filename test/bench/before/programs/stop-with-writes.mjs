// Gets SIGTERM while a loop of awaited writes runs.
import { open } from "viewstamp";

const app = await open({ data: "./data", exitOnStop: true });
process.on("exit", (code) => console.log("exit code", code));
for (let n = 1; ; n++) {
  await app.kv.put({ key: "position", value: `${n}` });
  if (n === 2000) process.kill(process.pid, "SIGTERM");
}
