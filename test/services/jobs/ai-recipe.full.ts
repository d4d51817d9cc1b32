// The manual's recipe for the `ai` package, as printed, with its mock model and its client's transport. The latest
// release is installed into a temporary folder.
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { testWithSockets as test, until } from "../../harness/virtual-time.ts";
import { readFile } from "../../house/source.ts";
import { start } from "./cluster.ts";
import type { Loose } from "./support.ts";

const page = readFile("docs/guides/agents.md");
const folder = mkdtempSync(join(tmpdir(), "viewstamp-ai-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
execSync("npm install --no-audit --no-fund ai@latest zod", { cwd: folder });
writeFileSync(join(folder, "chat.js"), /^\/\/ chat\.js\n.*?(?=^```)/ms.exec(page)![0]);
writeFileSync(
  join(folder, "all.js"),
  `export * from "./chat.js"; export * as ai from "ai"; export * from "ai/test"; export { z } from "zod";
  export { default as manifest } from "ai/package.json" with { type: "json" };`,
);
const { chat, respond, ai, MockLanguageModelV4, z, manifest } = await import(
  pathToFileURL(join(folder, "all.js")).href
);

const QUESTION = [{ id: "question", role: "user", parts: [{ type: "text", text: "How warm is Oslo?" }] }];
const plain = (value: unknown) => JSON.parse(JSON.stringify(value));
const opening = (text: string) => [
  { type: "text-start", id: "t" },
  ...text.split(/(?= )/).map((delta) => ({ type: "text-delta", id: "t", delta })),
];
const said = (text: string) => [...opening(text), { type: "text-end", id: "t" }];
const call = (toolCallId: string, input: object) => ({
  type: "tool-call",
  toolCallId,
  toolName: "weather",
  input: JSON.stringify(input),
});
const finish = (unified: string) => ({
  type: "finish",
  finishReason: { unified },
  usage: { inputTokens: { total: 1 }, outputTokens: { total: 1 } },
});

/** Answers each request with the next script. A function in a script is awaited, and gives no part. */
function modelOf(...scripts: unknown[][]) {
  async function* partsOf(script: unknown[], signal: AbortSignal) {
    for (const part of script)
      if (typeof part === "function") await part(signal);
      else yield part;
  }
  const doStream = async ({ abortSignal }) => ({
    stream: (ReadableStream as Loose).from(partsOf(scripts.shift()!, abortSignal)),
  });
  return new MockLanguageModelV4({ doStream });
}

function toolsOf(execute: (input: Loose) => unknown) {
  return { weather: ai.tool({ inputSchema: z.object({ city: z.string() }), execute }) };
}

/** What `useChat` does with the response. */
function follow(jobs: Loose) {
  const fetch = async (url: string, init: RequestInit) => respond(jobs, "chat", "j", new Request(url, init));
  const transport = new ai.DefaultChatTransport({ api: "http://localhost/chat", fetch });
  const reader: Loose = {
    shows: (text: string) =>
      until(`the reader shows "${text}"`, () => JSON.stringify(reader.message ?? "").includes(text)),
  };
  reader.ended = transport.sendMessages({ chatId: "c", messages: QUESTION }).then(async (stream) => {
    for await (reader.message of ai.readUIMessageStream({ stream, terminateOnError: true }));
    return plain(reader.message);
  });
  return reader;
}

test("the guide names the latest major version", () => {
  assert.match(page, `version ${manifest.version.split(".")[0]} of the [AI SDK]`);
});

test("readers end with the job's message, through a model's error and a worker that is cut off", async () => {
  await using cluster = await start();
  const [jobs, first, second] = [await cluster.connect(), await cluster.connect(), await cluster.connect()];
  const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener("abort", resolve));
  const model = modelOf(
    [...opening("A false start"), () => live.shows("A false start"), { type: "error", error: new Error("overloaded") }],
    [...said("Let me look."), call("c1", { city: "Oslo" }), finish("tool-calls")],
    [...opening("It is hot"), aborted],
    [...said("It is 4 degrees."), finish("stop")],
  );
  const cities: string[] = [];
  const tools = toolsOf(({ city }) => cities.push(city) && { degrees: 4 });
  const errors: unknown[] = [];
  const work = (client) =>
    client.work("chat", (job) => chat(job, { model, tools }), { onError: (error) => errors.push(error) });
  await jobs.add("chat", QUESTION, { id: "j" });
  const live = follow(jobs);
  const worker = work(first);
  await live.shows("It is hot");
  await worker.close({ graceMs: 0 });
  work(second);

  const message = plain(await jobs.result("chat", "j"));
  assert.equal(
    message.parts.map(({ type, text, output }) => text ?? output?.degrees ?? type),
    ["step-start", "Let me look.", 4, "step-start", "It is 4 degrees."],
  );
  assert.equal([await live.ended, await follow(jobs).ended], [message, message]);
  assert.equal([cities, errors, model.doStreamCalls.length], [["Oslo"], [], 4]);
  const { prompt } = model.doStreamCalls[3];
  assert.equal(
    prompt.map(({ role }) => role),
    ["user", "assistant", "tool"],
  );
  assert.not.match(JSON.stringify(prompt), /false start|hot/);
});

test("the model hears of its invalid call, and a job that fails ends the response with an error", async () => {
  await using cluster = await start();
  const jobs = await cluster.connect();
  const model = modelOf(
    [call("c1", { town: 1 }), finish("tool-calls")],
    [call("c2", { city: "Oslo" }), finish("tool-calls")],
  );
  const tools = toolsOf(() => Promise.reject(new PermanentError("no such city")));
  jobs.work("chat", (job) => chat(job, { model, tools }), { onError() {} });
  await jobs.add("chat", QUESTION, { id: "j" });
  assert.match(await follow(jobs).ended.catch(String), "the job is failed");
  assert.is(model.doStreamCalls[1].prompt.at(-1).content[0].output.type, "error-text");
  assert.match((await jobs.get("chat", "j")).error, "no such city");
});

const oneCall = () => modelOf([call("c1", { city: "Oslo" }), finish("tool-calls")], [...said("So."), finish("stop")]);

for (const { asks, needsApproval, toolApproval, answer, runs } of [
  { asks: "the tool", needsApproval: true, answer: true, runs: 1 },
  { asks: "the tool", needsApproval: true, answer: false, runs: 0 },
  { asks: "toolApproval", toolApproval: { weather: "user-approval" }, answer: true, runs: 1 },
  { asks: "toolApproval", toolApproval: { weather: "user-approval" }, answer: false, runs: 0 },
  { asks: "nobody", toolApproval: { weather: "approved" }, runs: 1 },
  { asks: "nobody", toolApproval: { weather: "denied" }, runs: 0 },
])
  test(`a call that is ${runs ? "approved runs" : "denied does not run"}, where ${asks} asks a person`, async () => {
    await using cluster = await start();
    const jobs = await cluster.connect();
    const model = oneCall();
    let calls = 0;
    const tools = { weather: { ...toolsOf(() => ++calls).weather, needsApproval } };
    jobs.work("chat", (job) => chat(job, { model, tools, toolApproval }));
    await jobs.add("chat", QUESTION, { id: "j" });
    const live = follow(jobs);
    if (answer !== undefined) {
      await live.shows("approval-requested");
      await until("the job waits", async () => (await jobs.list("chat", { awaits: "" })).jobs.length === 1);
      assert.is(calls, 0);
      await jobs.send("chat", "j", live.message.parts[1].approval.id, answer);
    }
    const message = plain(await jobs.result("chat", "j"));
    assert.equal([calls, message.parts[1].state], [runs, runs ? "output-available" : "output-denied"]);
    assert.equal(await live.ended, message);
    assert.is(model.doStreamCalls[1].prompt.at(-1).content[0].type, "tool-result");
  });

test("a call does not run on the approval of an earlier call with the same id", async () => {
  await using cluster = await start();
  const jobs = await cluster.connect();
  const model = modelOf([call("c", { city: "Oslo" }), call("c", { city: "Rome" }), finish("tool-calls")]);
  const cities: string[] = [];
  const tools = toolsOf(({ city }) => cities.push(city));
  const toolApproval = { weather: ({ city }) => (city === "Oslo" ? "approved" : "user-approval") };
  jobs.work("chat", (job) => chat(job, { model, tools, toolApproval }));
  await jobs.add("chat", QUESTION, { id: "j" });
  await until("the job waits", async () => (await jobs.list("chat", { awaits: "" })).jobs.length === 1);
  assert.equal(cities, ["Oslo"]);
});

async function* progress() {
  yield "looking";
  yield 4;
}

for (const [what, execute, output] of [
  ["nothing", () => {}, null],
  ["an instance of a class", () => ({ source: new URL("https://yr.example/") }), { source: "https://yr.example/" }],
  ["several values", progress, 4],
] as const)
  test(`a tool that gives ${what} has the output that the SDK would send`, async () => {
    await using cluster = await start();
    const jobs = await cluster.connect();
    const model = oneCall();
    jobs.work("chat", (job) => chat(job, { model, tools: toolsOf(execute) }));
    await jobs.add("chat", QUESTION, { id: "j" });
    assert.equal((await follow(jobs).ended).parts[1].output, output);
  });

test("a tool's output that is taken back leaves its call in the message", async () => {
  const input = { type: "tool-input-available", toolCallId: "c", toolName: "weather", input: {} };
  const output = (value: string) => ({ type: "tool-output-available", toolCallId: "c", output: value });
  const read = async function* () {
    yield { keep: 0, values: [{ type: "start-step" }, input, { type: "finish-step" }, output("old")] };
    yield { keep: 3, values: [] };
    yield { keep: 3, values: [output("new")], end: "done" };
  };
  const { parts } = await follow({ read }).ended;
  assert.equal(
    parts.map(({ type, output }) => output ?? type),
    ["step-start", "new"],
  );
});

test.run();
