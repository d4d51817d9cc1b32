// The stored output and the events of examples/streaming-answer.
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sendEvents } from "../../examples/streaming-answer/events.ts";
import { createOutput } from "../../examples/streaming-answer/output.ts";
import { openTest } from "../../src/entry/testing.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { Reader } from "./answer-reader.ts";

const DAY_MS = 86_400_000;

async function* say(...texts: string[]) {
  yield* texts;
}

async function setUp(handler, options = {}) {
  const app = await openTest();
  const output = createOutput(app, "answer", { everyMs: 0, ...options });
  app.jobs.work("answer", (job) => handler(job, (name, generate) => output.step(job, name, generate)), {
    onError() {},
  });
  const sendings = [];
  const server = createServer((_, response) => sendings.push(sendEvents(output, "1", response, {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}/`;
  return {
    app,
    output,
    url,
    sendings,
    keys: async () => (await app.kv.list({ prefix: "output/" })).entries,
    async run(data?, jobOptions?) {
      await app.jobs.add("answer", data, { id: "1", attempts: 1, ...jobOptions });
      await app.drain();
    },
    async read(reader = new Reader()) {
      await reader.read(url);
      return reader;
    },
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections();
      await app.close();
    },
  };
}

const echo = (job, step) => step("answer", () => say(job.data));
const typesOf = ({ events }: Reader) => events.map(({ type }) => type);

test("a reader that resumes gets only what it lacks", async () => {
  await using site = await setUp(echo);
  await site.run("hello");
  const reader = new Reader();
  await reader.read(site.url, () => reader.lastEventId !== undefined);
  await site.read(reader);
  assert.equal(typesOf(reader), ["hello", "reset", "restart", "hello", "append", "end"]);
  assert.equal([reader.shown, reader.ending], [{ answer: "hello" }, "done"]);
});

test("a malformed Last-Event-ID is refused", async () => {
  await using site = await setUp(echo);
  for (const id of ["x", "-1", "1.5", "1e3", "1, 2", "9".repeat(16)]) {
    const response = await fetch(site.url, { headers: { "last-event-id": id } });
    assert.is(response.status, 400, id);
    assert.match(await response.text(), "Last-Event-ID");
  }
});

test("a Last-Event-ID from an earlier job with the same id, or from the future, starts the reader over", async () => {
  await using site = await setUp((job, step) => step(job.data, () => say("text")));
  await site.app.jobs.configure("answer", { retention: { done: { ms: 1000 } } });
  await site.run("old");
  const reader = await site.read();
  await site.app.advance(120_000);
  await site.app.jobs.configure("answer", { retention: { done: { ms: DAY_MS } } });
  await site.run("new");
  assert.equal((await site.read(reader)).shown, { new: "text" });
  const ahead = Object.assign(new Reader(), { lastEventId: "999999", shown: { lost: "text" } });
  assert.equal((await site.read(ahead)).shown, { new: "text" });
  await site.app.advance(600_000);
  assert.is((await site.keys()).length, 3, "only the earlier job's keys are deleted");
});

test("the output lives as long as its job, and then nothing is left", async () => {
  let isDown = true;
  await using site = await setUp(async (_, step) => {
    await step("plan", () => say("a plan"));
    await step("answer", async function* () {
      yield isDown ? "half" : "whole";
      if (isDown) throw new Error("the model is down");
    });
  });
  await site.run();
  assert.is((await site.read()).ending, "failed");
  await site.app.advance(2 * DAY_MS);
  isDown = false;
  await site.app.jobs.retry("answer", "1");
  assert.equal((await site.read()).shown, { plan: "a plan", answer: "whole" });
  await site.app.advance(2 * DAY_MS);
  assert.equal(await site.keys(), []);
  assert.equal((await site.app.jobs.counts("answer.clean-up")).delayed, 0);
  assert.is((await site.read()).ending, "gone");
});

test("a model that never stops fails its job at the cap, without a retry", async () => {
  async function* endless() {
    for (;;) yield "more ";
  }
  await using site = await setUp((_, step) => step("answer", endless), { maxLength: 20_000 });
  await site.run(undefined, { attempts: 5 });
  const { state, attempt, error } = await site.app.jobs.get("answer", "1");
  assert.equal([state, attempt], ["failed", 1]);
  assert.match(error, "exceeds 20000");
  assert.ok((await site.read()).shown["answer"].length <= 20_000);
});

test("an attempt that has not noticed its end cannot write after a later one", async () => {
  const jobs = [];
  await using site = await setUp((job, step) => {
    jobs.push(job);
    if (job.attempt === 1) throw new Error("try again");
    return echo(job, step);
  });
  await site.run("new", { attempts: 2 });
  await site.app.advance(5000);
  const paused = { id: "1", token: jobs[0].token, signal: new AbortController().signal, step: (_, run) => run() };
  await rejection(
    site.output.step(paused, "answer", () => say("old")),
    "Fenced",
  );
  assert.equal((await site.read()).shown, { answer: "new" });
});

test("a stream ends when its job is cancelled, or is done with a result too large to store", async () => {
  await using site = await setUp(echo);
  await site.run("never", { delayMs: DAY_MS });
  const reader = new Reader();
  const reading = site.read(reader);
  await until("the reader waits", () => typesOf(reader).includes("reset"));
  await site.app.jobs.cancel("answer", "1");
  assert.is((await reading).ending, "cancelled");

  await using large = await setUp(echo);
  await large.run("x".repeat(70_000));
  const { ending, shown } = await large.read();
  assert.equal([ending, shown["answer"].length], ["done", 70_000]);
});

test("the sending ends when its reader leaves", async () => {
  await using site = await setUp(echo);
  await site.run("later", { delayMs: DAY_MS });
  const reader = new Reader();
  await reader.read(site.url, () => typesOf(reader).includes("reset"));
  assert.equal(await Promise.all(site.sendings), [undefined]);
});

test.run();
