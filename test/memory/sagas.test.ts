// Sagas on a node whose keys have filled the quota.
import * as assert from "uvu/assert";
import { open } from "../../mod.ts";
import { quotaRefusalIn } from "../../src/services/jobs/client/steps/quota-wait.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/virtual-time.ts";
import { startNodes, test } from "./support.ts";

const TEXT = "x".repeat(5000);

const start = async () => (await startNodes({ maxStateBytes: 300_000 })).client(open);

async function refusalOf(write: (key: string) => Promise<unknown>) {
  const fill = async () => {
    for (let n = 0; ; n++) await write(`${n}`);
  };
  return rejection(fill(), "QuotaExceeded");
}

test("a worker tells the three refusals apart, by a text that released workers search too", async () => {
  const app = await start();
  await app.jobs.configure("limited", { maxWaiting: 0 });
  const refusals = [
    await refusalOf(() => app.jobs.add("limited", 0)),
    await refusalOf(() => app.jobs.add("q", TEXT)),
    await refusalOf((key) => app.kv.put({ key, value: TEXT })),
  ];
  assert.equal(refusals.map(quotaRefusalIn), ["limit", "jobs", "state"]);
  assert.match(refusals[2].message, "the cluster's state has reached its");
});

test("at the quota an undo may write a little, and one that writes more soon fails and is named", async () => {
  const app = await start();
  let tries = 0;
  const undos = {
    key: () => app.kv.put({ key: "refund", value: "made" }),
    job: () => app.jobs.add("mail", "sorry"),
    large: () => app.kv.put({ key: `large ${++tries}`, value: TEXT }),
  };
  const handler = async (job) => {
    for (const [name, undo] of Object.entries(undos)) await job.step(name, () => {}, { undo, undoBackoffMs: 0 });
    await job.waitFor("go");
  };
  app.jobs.work("q", handler, { onError() {} });
  await app.jobs.add("q", 0, { id: "j" });
  await until("the job waits", async () => (await app.jobs.get("q", "j"))!.isSuspended);
  await refusalOf((key) => app.kv.put({ key, value: TEXT }));
  await app.jobs.cancel("q", "j");
  const { message } = await rejection(app.jobs.result("q", "j"), "JobCancelled");
  assert.equal([message.match(/"\w+" \(its undo failed/g), tries], [['"large" (its undo failed'], 5]);
  assert.equal([(await app.kv.get("refund"))?.value, (await app.jobs.counts("mail")).waiting], ["made", 1]);
  await rejection(app.kv.put({ key: "other", value: "1" }), "QuotaExceeded");
});

test("other writes beside an undo leave free quota for commits and messages", async () => {
  const app = await start();
  const undo = () => refusalOf((key) => app.kv.put({ key: `small ${key}`, value: "x".repeat(900) }));
  app.jobs.work("q", (job) => job.step("a", () => {}, { undo }).then(() => job.waitFor("go")), { onError() {} });
  app.jobs.work("other", (job) => job.waitFor("go").then(() => job.commit({ writes: [{ key: "k", value: "1" }] })));
  for (const queue of ["q", "other"]) {
    await app.jobs.add(queue, 0, { id: "j" });
    await until("the job waits", async () => (await app.jobs.get(queue, "j"))!.isSuspended);
  }
  await refusalOf((key) => app.kv.put({ key, value: TEXT }));
  await app.jobs.cancel("q", "j");
  await rejection(app.jobs.result("q", "j"), "JobCancelled");
  for (const name of ["unread", "go"]) await app.jobs.send("other", "j", name, "x".repeat(2000));
  await until("the commit is made", () => app.kv.get("k"));
});

test.run();
