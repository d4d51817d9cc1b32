// Steps, sleeps and messages, as handlers use them.
import * as assert from "uvu/assert";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import { gate, type Loose } from "./support.ts";

async function resultOf(handler, attempts = 1) {
  await using world = await start();
  const jobs = await world.connect();
  jobs.work("q", (job) => handler(job, jobs), { onError() {} });
  return await jobs.result("q", (await jobs.add("q", 0, { attempts, backoffMs: 0 })).id);
}

test("a later attempt gets the recorded results of steps, also of parallel ones", async () => {
  let runs = 0;
  const result = await resultOf(async ({ step, attempt }) => {
    const values = await Promise.all([step("a", () => ++runs), step("b", async () => void ++runs)]);
    return step("c", () => (attempt === 1 ? Promise.reject(new Error("declined")) : values));
  }, 2);
  assert.equal([result, runs], [[1, undefined], 2]);
});

test("a handler that catches everything cannot swallow a sleep, which uses no attempt", async () => {
  const events: string[] = [];
  await resultOf(async ({ sleep, attempt }) => {
    events.push(`attempt ${attempt}`);
    await sleep("nap", 1).catch(() => events.push("caught"));
    events.push("woke");
  });
  assert.equal(events, ["attempt 1", "attempt 1", "woke"]);
});

test("a waiting job frees its worker, and gets messages sent before and after the wait", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const { id } = await jobs.add("q", "waits");
  assert.equal([await jobs.send("q", id, "early", 1), await jobs.send("q", id, "early", 9)], [true, false]);
  jobs.work("q", ({ data, waitFor }) =>
    data === "waits"
      ? Promise.all([waitFor("late"), waitFor("early"), waitFor("never", { timeoutMs: 1 })])
      : jobs.send("q", id, "late", 2),
  );
  await jobs.add("q", "sends");
  assert.equal(await jobs.result("q", id), [2, 1, undefined]);
  await rejection(jobs.send("q", "unknown", "m"), "JobNotFound");
});

test("misuse of steps gets a typed error in the handler", async () => {
  await resultOf(async ({ step, sleep, waitFor }) => {
    await step("once", () => 1);
    for (const [call, code, text] of [
      [() => sleep("once", 1), "InvalidInput", "used twice"],
      [() => step("outer", () => sleep("inner", 1)), "InvalidInput", "while a step runs"],
      [() => step("class", () => new Response()), "InvalidInput", "cannot be encoded"],
      [() => step("large", () => "x".repeat(11 * 2 ** 20)), "InvalidInput", "10486784"],
      [() => step("", () => 1), "InvalidOptions", "name"],
      [() => sleep("s", "1h"), "InvalidOptions", "ms"],
      [() => waitFor("w", { timeout: 1 }), "InvalidOptions", "timeout"],
    ] as Loose)
      assert.match((await rejection(call(), code)).message, text);
  });
});

test("a step whose job is cancelled meanwhile is not recorded", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const fenced = gate<unknown>();
  jobs.work("q", ({ id, step }) => step("s", () => jobs.cancel("q", id)).catch(({ code }) => fenced.open(code)));
  const { id } = await jobs.add("q", 0);
  assert.equal([await fenced, (await jobs.get("q", id))!.steps ?? []], ["Fenced", []]);
});

test("after its commit a job is done, whatever the handler does next", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const errors: Loose[] = [];
  const handler = async ({ data, commit }) => {
    if (data === "next") return data;
    await commit({ jobs: [{ queue: "q", data: "next", id: "next" }], result: "committed" });
    await commit({ result: "twice" });
  };
  jobs.work("q", handler, { onError: (error) => errors.push(error) });
  assert.is(await jobs.result("q", (await jobs.add("q", 0)).id), "committed");
  assert.equal([await jobs.result("q", "next"), errors.map(({ code }) => code)], ["next", ["Fenced"]]);
});

test("a journal that exceeds maxBodyBytes is replayed in pages, and get shows what fits", async () => {
  await using world = await start({ maxBodyBytes: 4096 });
  const jobs = await world.connect();
  let runs = 0;
  jobs.work("q", async ({ step, sleep }) => {
    for (let n = 0; n < 20; n++) await step(`s${n}`, () => `${runs++}`.padEnd(400));
    await sleep("nap", 1);
    await rejection(
      step("large", () => "x".repeat(5000)),
      "InvalidInput",
    );
  });
  const { id } = await jobs.add("q", 0);
  await jobs.result("q", id);
  assert.is(runs, 20);
  assert.is((await jobs.get("q", id))!.timeline!.at(-1)!.state, "failed");
});

test.run();
