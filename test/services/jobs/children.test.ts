// `job.child`, on `openTest`.
import * as assert from "uvu/assert";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { fail, flaky, rule } from "./journal-support.ts";
import type { Loose } from "./support.ts";

const quiet = { onError() {} };

rule("a waiting parent takes no concurrency slot, and its children ignore maxWaiting", async ({ app, run }) => {
  await app.jobs.configure("q", { concurrency: 1, maxWaiting: 1 });
  const { result } = await run(async ({ data, child }) =>
    data === 3 ? 1 : (await Promise.all(["a", "b"].map((name) => child(name, "q", data + 1)))).reduce((a, b) => a + b),
  );
  assert.is(result, 8);
});

rule("a child's outcome reaches its parent whatever the retention", async ({ app, run }) => {
  await app.jobs.configure("c", { retention: { done: { count: 0 }, failed: { count: 0 } } });
  app.jobs.work("c", ({ data }) => (data ? Buffer.from(data) : fail(new Error("no page"))), quiet);
  const { result } = await run(async (job) => {
    const { message } = await rejection(job.child("bad", "c", ""), "JobFailed");
    return { message, text: (await job.child("good", "c", "text")).toString() };
  });
  assert.is(result.text, "text");
  assert.match(result.message, /child "bad".*no page/);
});

rule("a failed child is not added again, and retrying the parent retries it with its steps", async ({ app, run }) => {
  const [first, second] = [flaky(0), flaky(1)];
  app.jobs.work("c", async (job) => [await job.step("first", first), await job.step("second", second)], quiet);
  const { state } = await run((job) => job.child("c", "c", 0, { attempts: 1 }));
  assert.is(state, "failed");
  await app.jobs.retry("q", "j");
  assert.equal(await app.jobs.result("q", "j"), [1, 2]);
});

rule("cancelling a parent cancels its descendants, and retrying it continues them", async ({ app, run }) => {
  await run(({ data, child, waitFor }) => (data < 2 ? child("c", "q", data + 1, { id: `c${data}` }) : waitFor("go")));
  assert.equal((await app.jobs.get("q", "c1")).parent, { queue: "q", id: "c0" });
  await app.jobs.cancel("q", "j");
  assert.is((await app.jobs.counts("q")).cancelled, 3);
  await app.jobs.retry("q", "j");
  await app.jobs.send("q", "c1", "go", "went");
  assert.is(await app.jobs.result("q", "j"), "went");
});

rule("a cancelled child rejects with JobCancelled", async ({ app, run }) => {
  await run((job) => job.child("c", "c", 0, { id: "c" }).catch(({ code }) => code));
  await app.jobs.cancel("c", "c");
  assert.is(await app.jobs.result("q", "j"), "JobCancelled");
});

rule("a child that the handler does not await is added, and outlives its parent", async ({ app, run }) => {
  await run((job) => void job.child("c", "c", 0));
  assert.is((await app.jobs.counts("c")).waiting, 1);
});

rule("a child that could never run gets a typed error", async ({ run }) => {
  const { state, error } = await run(
    async ({ child }) => {
      for (const [call, code, text] of [
        [() => child("a", "q", 1, { key: "k" }), "InvalidInput", "key"],
        [() => child("b", "q", 1, { id: "j" }), "InvalidInput", "already has a job"],
        [() => child("c", "", 1), "InvalidInput", "queue"],
        [() => child("d", "q", () => {}), "InvalidInput", "cannot be encoded"],
        [() => child("e", "q", 1, { debounce: { id: "d", ms: 1 } }), "InvalidOptions", "debounce"],
      ] as Loose)
        assert.match((await rejection(call(), code)).message, text);
    },
    { key: "k" },
  );
  assert.is(state, "done", error);
});

rule("endless recursion stops after 100 generations", async ({ run }) => {
  const { result } = await run(({ data, child }) => child("next", "q", data + 1).catch(() => data));
  assert.is(result, 100);
});

test.run();
