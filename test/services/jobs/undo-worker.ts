// A worker for undo.full.ts, of this checkout or of a release. It appends each effect to a ledger outside the cluster.
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as current from "../../../src/entry/jobs.ts";

const [cluster, folder, release] = process.argv.slice(2);
const { connectJobs, PermanentError } = release === undefined ? current : await import(release);
process.stdin.resume().on("end", () => process.exit());
const jobs = await connectJobs({ cluster, sessionTtlMs: 4000, lazy: true, onTrouble() {} });

const isFirst = (what: string) => mkdirSync(join(folder, "seen", what), { recursive: true }) !== undefined;

function callsOf(job) {
  const { number } = job.data;
  const effect = async (name: string, ms = Math.random() * 30) => {
    appendFileSync(join(folder, "ledger"), `${number} ${job.token} ${name} ${job.id} ${job.idempotencyKey}\n`);
    await sleep(ms);
    return name;
  };
  const undo = (name: string) =>
    number % 11 === 0 && isFirst(`${number}`) ? Promise.reject(new Error("503")) : effect(`-${name}`);
  const undoable = { undo, undoBackoffMs: 20 };
  return {
    undoable,
    step: (name: string, ms?: number, more?) => job.step(name, () => effect(name, ms), { ...undoable, ...more }),
  };
}

async function order(job) {
  const { number, end } = job.data;
  const { step, undoable } = callsOf(job);
  await job.step("check", () => number);
  await job.waitFor("approved");
  await step("charge");
  await job.child("pack", "parcels", job.data, { ...undoable, attempts: 100, backoffMs: 20 });
  await job.sleep("cool off", 100);
  if (end === "stepLimit")
    await step("ship", 200, { timeLimitMs: 50 }).catch(() => Promise.reject(new PermanentError("late")));
  else await step("ship");
  if (end === "throws") throw new Error("no van");
  if (end === "jobLimit") await job.step("hang", () => sleep(1e6, 0, { signal: job.signal }));
  if (end === "sleeps") await job.waitFor("never");
  return job.commit({ jobs: [{ queue: "completed", data: number }] });
}

const options = { concurrency: 48, onError() {} };
jobs.work("orders", order, options);
jobs.work(
  "parcels",
  (job) =>
    callsOf(job)
      .step("pack")
      .then(() => job.sleep("dry", 50))
      .then(() => "pack"),
  options,
);
