// Nothing that must follow a handler or a step begins while that outlives its time limit, for up to five minutes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const LIMIT = 1000;
const BOUND = 300_000;
const check = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });

/** Each calls `work` in a place that times out, and later in the place that must wait for it. */
const PLACES = {
  "the next job of a key waits for a handler": [(_, work) => work(), { key: "k", timeLimitMs: LIMIT, attempts: 1 }, 2],
  "the next job of a key waits for a step": [
    (job, work) => job.step("s", work, { timeLimitMs: LIMIT }).catch(() => {}),
    { key: "k" },
    2,
  ],
  "the next attempt with a key waits for a handler": [(_, work) => work(), { key: "k", timeLimitMs: LIMIT }, 1],
  "the next try waits for a step": [(job, work) => job.step("s", work, { timeLimitMs: LIMIT, attempts: 2 }), {}, 1],
  "the next attempt waits for a step": [(job, work) => job.step("s", work, { timeLimitMs: LIMIT }), {}, 1],
  "the next attempt waits for the step of a handler": [(job, work) => job.step("s", work), { timeLimitMs: LIMIT }, 1],
} as const;

for (const [what, [handler, options, count]] of Object.entries(PLACES))
  for (const [how, endsAt] of Object.entries({ "that ends late": 60_000, "that hangs": Infinity }))
    check(`${what} ${how}`, async ({ app }) => {
      const [end, starts] = [gate(), [] as number[]];
      const work = () => (starts.push(app.now) === 1 ? end : undefined);
      app.jobs.work("q", (job) => handler(job, work), { concurrency: 2, onError() {} });
      for (let n = 0; n < count; n++) await app.jobs.add("q", n, options);
      if (endsAt !== Infinity) await app.advance(endsAt).then(() => end.open());
      await app.advance(2 * BOUND);
      const expected = Math.min(endsAt, LIMIT + BOUND);
      // A backoff may follow.
      assert.ok(starts.length === 2 && starts[1]! >= expected && starts[1]! <= expected + 1000, `began at ${starts}`);
    });

check("a job of another key takes the slot of a handler that has timed out", async ({ app }) => {
  app.jobs.work("q", ({ key }) => (key === "a" ? hang() : app.now), { timeLimitMs: LIMIT, onError() {} });
  for (const key of ["a", "b"]) await app.jobs.add("q", 0, { id: key, key });
  await app.advance(2 * LIMIT);
  assert.is((await app.jobs.get("q", "b")).result, LIMIT);
});

check("close does not wait for a handler that has timed out, and reports its failure", async ({ app }) => {
  const worker = app.jobs.work("q", hang, { timeLimitMs: LIMIT, onError() {} });
  await app.jobs.add("q", 0, { id: "j", key: "k", attempts: 1 });
  await app.advance(2 * LIMIT);
  assert.is((await app.jobs.get("q", "j")).state, "running");
  await worker.close();
  assert.equal([(await app.jobs.get("q", "j")).state, app.now], ["failed", 2 * LIMIT]);
});

test.run();
