// Jobs at the limits of their size, which take seconds each.
import * as assert from "uvu/assert";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { fail, rule } from "./journal-support.ts";

const MIB = 2 ** 20;
const MINUTE = 60_000;
const bytesOf = async (jobs) => (await jobs.queues()).find(({ name }) => name === "q").bytes;

rule("64 MiB of steps are replayed whole, and are freed when their job is done", async ({ app, run }) => {
  let runs = 0;
  const { result } = await run(async (job) => {
    let turns = 0;
    try {
      for (; turns < 600; turns++) {
        const text = await job.step(`turn ${turns}`, () => Buffer.alloc(131_000, runs++));
        assert.is(text.readUInt8(130_999), turns % 256);
      }
    } catch (error) {
      await job.sleep("later", 1000);
      return { turns, message: error.message };
    }
  });
  assert.is(result.turns, 512);
  assert.is(runs, 513);
  assert.match(result.message, /step "turn 512".*limit on size/);
  assert.ok((await app.jobs.queues())[0].bytes < 100_000);
});

rule("a step whose error finds the journal full is not named as finished", async ({ runMoving }) => {
  const messages = new Set<string>();
  const { error } = await runMoving(async (job) => {
    for (let n = 0; n < 8; n++) await job.step(`${n}`, () => Buffer.alloc(8_384_000));
    await job.step("charge", () => {}, { undo() {} });
    const refusal = new Error("x".repeat(1000));
    for (let n = 0; ; n++) {
      const error = await job.step(`ship ${n}`, () => fail(refusal)).catch((error) => error);
      if (error.code === undefined) continue;
      messages.add(error.message);
      await job.sleep("rest", MINUTE);
      throw error;
    }
  });
  assert.match(error, /^ViewstampError: step "ship \d+" has thrown/);
  assert.is(messages.size, 1);
});

rule(
  "data, a step, a child, messages and a result of 10 MiB each arrive whole, also in a replay",
  async ({ app, run }) => {
    const [data, step, early, late, child] = [..."abcde"].map((letter) => Buffer.alloc(10 * MIB, letter));
    let runs = 0;
    app.jobs.work("child", ({ data }) => data);
    await app.jobs.add("q", data, { id: "j" });
    await app.jobs.send("q", "j", "early", early);
    const job = await run(
      async (job) => {
        const values = [job.data, await job.step("step", () => ++runs && step), await job.waitFor("early")];
        values.push(await job.child("child", "child", child), await job.waitFor("late"));
        return Buffer.concat(values.map((value) => Buffer.prototype.subarray.call(value, value.length - 2 * MIB)));
      },
      {},
      1000,
    );
    assert.ok(job.data.equals(data));
    assert.equal(
      job.timeline.map(({ resultBytes }) => Math.round(resultBytes / MIB)),
      [10, 10, 10, Number.NaN],
    );
    assert.ok((await app.jobs.stepResult("q", "j", "step")).equals(step));
    await app.jobs.send("q", "j", "late", late);
    const expected = Buffer.concat([data, step, early, child, late].map((value) => value.subarray(0, 2 * MIB)));
    assert.ok((await app.jobs.result("q", "j")).equals(expected));
    assert.ok((await app.jobs.get("q", "j")).result.equals(expected));
    assert.is(runs, 1);
    await rejection(app.jobs.stepResult("q", "j", "step"), "JobDataDropped");
    assert.ok((await bytesOf(app.jobs)) < 23 * MIB, "a done job keeps only its data and result");
    await app.jobs.remove("q", "j");
    assert.ok((await bytesOf(app.jobs)) < 20_000);
  },
);

rule("a job holds 64 MiB, in messages and steps together", async ({ app, run }) => {
  const value = new Uint8Array(10 * MIB);
  await app.jobs.add("q", value, { id: "j" });
  for (const name of "abcde") await app.jobs.send("q", "j", name, value);
  assert.match((await rejection(app.jobs.send("q", "j", "f", value), "InvalidInput")).message, "past its limit");
  const { result } = await run(async (job) => {
    await job.waitFor("a");
    await job.step("fits", () => new Uint8Array(3 * MIB));
    return job.step("full", () => new Uint8Array(MIB)).catch(({ message }) => message);
  });
  assert.match(result, /step "full".*limit on size/);
});

rule(
  "a thousand children that end one by one cost few replays, and the last wakes the parent at once",
  async ({ app, run }) => {
    app.jobs.work("c", ({ data }) => data);
    const numbers = Array.from({ length: 1000 }, (_, n) => n);
    let runs = 0;
    const info = await run((job) => {
      assert.ok(++runs <= 50);
      return Promise.all(numbers.map((n) => job.child(`page ${n}`, "c", n, { delayMs: n * 1000 })));
    });
    assert.equal(info.result, numbers);
    assert.is(info.at, 999_000);
    assert.is(info.timeline.length + info.timelineOmitted, 1000);
  },
);

test.run();
