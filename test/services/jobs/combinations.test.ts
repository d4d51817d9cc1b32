// Combinations of features in which users of other queues have reported stuck, doubled or lost jobs.

import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { test } from "../../harness/virtual-time.ts";
import { gate } from "./support.ts";

const debounce = { id: "d", ms: 1000 };
const quiet = { concurrency: 4, onError() {} };

test("deleting a failed job leaves the debounce of its successor, and cancelling that frees it", async () => {
  await using app = await openTest();
  app.jobs.work("q", () => Promise.reject(new PermanentError("no")), quiet);
  const add = () => app.jobs.add("q", 0, { debounce });
  const failed = await add();
  await app.advance(1000);
  const { id } = await add();
  assert.ok(await app.jobs.remove("q", failed.id));
  assert.equal(await add(), { id, added: false });
  await app.jobs.cancel("q", id);
  assert.is((await add()).added, true);
});

test("a debounce within a key does not block the key's later jobs", async () => {
  await using app = await openTest();
  const seen: number[] = [];
  for (const data of [1, 2, 3, 4]) await app.jobs.add("q", data, { key: "k", ...(data % 2 === 1 && { debounce }) });
  app.jobs.work("q", ({ data }) => seen.push(data), quiet);
  await app.advance(1000);
  assert.equal(seen, [3, 2, 4]);
});

test("a debounced job in its backoff takes the data of addMany, and holds up no other job", async () => {
  await using app = await openTest();
  const seen: string[] = [];
  app.jobs.work("q", ({ data }) => assert.ok(seen.push(data) > 1), quiet);
  await app.jobs.add("q", "first", { debounce, backoffMs: 5000 });
  await app.advance(1000);
  await app.jobs.addMany("q", [
    { data: "second", debounce },
    { data: "other", delayMs: 2000 },
  ]);
  await app.advance(5000);
  assert.equal(seen, ["first", "second", "other"]);
});

test("a backlog under a rate and a group limit drains at that rate, and waiting uses no attempt", async () => {
  await using app = await openTest();
  await app.jobs.configure("q", { rate: { limit: 20, perMs: 1000 }, groupConcurrency: 1 });
  await app.jobs.addMany("q", Array(200).fill({ data: 0, group: "large", attempts: 1 }));
  const { id } = await app.jobs.add("q", 0, { group: "small" });
  app.jobs.work("q", () => {}, quiet);
  await app.drain();
  assert.equal([(await app.jobs.counts("q")).done, (await app.jobs.get("q", id))?.state], [20, "done"]);
  await app.advance(10_000);
  assert.is((await app.jobs.counts("q")).done, 201);
});

test("a message that is sent between the start of the handler and its wait arrives", async () => {
  await using app = await openTest();
  app.jobs.work("q", async ({ id, step, waitFor }) => {
    await step("call", () => app.jobs.send("q", id, "answer", 7));
    return waitFor("answer");
  });
  assert.is(await app.jobs.result("q", (await app.jobs.add("q", 0)).id, { timeoutMs: 30_000 }), 7);
});

test("a job that awaits the result of another ends after both were lost together", async () => {
  await using app = await openTest({ handlerWaitMs: 1 });
  const started = gate();
  app.jobs.work("parent", ({ signal }) => app.jobs.result("child", "c", { signal }), quiet);
  app.jobs.work("child", ({ attempt }) => (attempt > 1 ? "done" : new Promise(() => started.open())), quiet);
  await app.jobs.add("child", 0, { id: "c" });
  await app.jobs.add("parent", 0, { id: "p" });
  await started;
  await app.advance(1);
  await app.loseSession();
  await app.advance(1000);
  assert.is((await app.jobs.get("child", "c"))?.state, "waiting");
  await app.advance(60_000);
  assert.is(await app.jobs.result("parent", "p", { timeoutMs: 30_000 }), "done");
});

test("a worker takes no more jobs while large results wait to be sent", async () => {
  await using app = await openTest();
  await app.jobs.addMany("q", Array(200).fill({ data: 0 }));
  const counts = [];
  const handler = () => {
    counts.push(app.jobs.counts("q"));
    return new Uint8Array(60_000);
  };
  app.jobs.work("q", handler, { concurrency: 16 });
  await app.drain();
  assert.is(Math.max(...(await Promise.all(counts)).map(({ running }) => running)), 16);
  assert.is((await app.jobs.counts("q")).done, 200);
});

test.run();
