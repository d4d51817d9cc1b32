// One copy of a service with `exitOnStop`, for stops.full.ts. It plays its role of a generated stop when told to.
import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { open } from "../../../mod.ts";
import { until } from "../../harness/until.ts";
import { contend, hold } from "../../services/locks/stops.ts";

const { options, plan, recordFile } = JSON.parse(process.argv[2]);
const tell = (event) => console.log(JSON.stringify({ event }));
const note = (event, name, detail) =>
  appendFileSync(recordFile, `${JSON.stringify({ at: Date.now(), event, name, detail })}\n`);
let beginStop = () => {};
const stopBegins = new Promise((resolve) => (beginStop = resolve));

tell("opening");
const app = await open({ ...options, exitOnStop: () => beginStop() });
const isWhole = async () => (await app.node.status()).members.length === 3;
await (options.cluster ? until("three members", isWhole, 600_000) : app.kv.get("any"));
tell("open");
createInterface({ input: process.stdin }).on("line", async (line) => {
  const { role } = JSON.parse(line);
  if (role === "hold") process.on("exit", () => note("closed"));
  await { hold, contend }[role](app, plan, { note, sleep, stopBegins });
  tell(role);
});
