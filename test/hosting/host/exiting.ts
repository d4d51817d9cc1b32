// A service with `exitOnStop` and one running job, which ends only after its handle has begun to close.
import process from "node:process";
import { isMainThread, parentPort, workerData } from "node:worker_threads";
import { DRAINING_LOCK } from "../../../src/services/app/shutdown.ts";
import { paceClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { openPatiently as open } from "./open.ts";

const [data, mode] = isMainThread ? process.argv.slice(2) : [workerData];
const tell = (event, more = {}) => console.log(JSON.stringify({ event, ...more }));

if (isMainThread) await serve();
else parentPort.postMessage(await open({ data, exitOnStop: true }).catch(({ code, message }) => ({ code, message })));

async function serve() {
  async function stopServing() {
    tell("stopping");
    if (mode === "throws") throw new Error("the server is not running");
    if (mode === "stray error") void Promise.reject(new Error("a stray error"));
    if (mode === "logs") setInterval(() => console.log("still closing"), 1);
    if (mode === "hangs") await new Promise(() => {});
    if (mode !== "two handles") return;
    for (let count = 0; count < 20; count++) await other.kv.increment({ key: "n" });
    tell("used the other handle");
  }
  const app = await open({ data, shared: mode === "shared", exitOnStop: mode === "true" || stopServing });
  const other = mode === "two handles" && (await open({ data: `${data}-other`, exitOnStop: true }));
  void app.node.stopped.then(async () => {
    if (mode === "shared") tell("serving again", { value: (await app.kv.increment({ key: "n" })).value });
  });
  await app.jobs.add("q", 0, { id: "j", attempts: 1 });
  const isClosing = async () => (await app.locks.query({ names: [DRAINING_LOCK], showsKept: true })).held.length > 0;
  app.jobs.work("q", async () => {
    // No option lengthens the grace period of a signal, and a slow disk would use it up.
    paceClock(mode === "hangs" ? 1 : 1 / 20);
    tell("working");
    await until("the handle closes", isClosing);
  });
  // The process must end although this would keep it alive.
  setInterval(() => {}, 1000);
  if (mode !== "starting") return;
  void app.jobs.result("never", (await app.jobs.add("never", 0)).id);
  const waiting = app.jobs.result("never", (await app.jobs.add("never", 0)).id);
  tell("waiting");
  await waiting;
}
