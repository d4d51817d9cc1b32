// The agent example's recipe for the `ai` package, as printed, with its mock model and its client's transport. The
// latest release is installed into a temporary folder.
import { deepStrictEqual } from "node:assert";
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { testWithSockets as test, until } from "../../harness/virtual-time.ts";
import { readFile } from "../../house/source.ts";
import { start } from "./cluster.ts";
import { seedsOf } from "./runs.ts";
import { gate, type Loose } from "./support.ts";

const page = readFile("examples/agent/README.md");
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

const apiError = (statusCode: number) =>
  new ai.APICallError({
    message: `status ${statusCode}`,
    url: "http://localhost/",
    requestBodyValues: {},
    statusCode,
    responseHeaders: { "retry-after-ms": "0" },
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

test("readers end with the job's message, through a broken connection to the model and a worker that is cut off", async () => {
  await using cluster = await start();
  const [jobs, first, second] = [await cluster.connect(), await cluster.connect(), await cluster.connect()];
  const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener("abort", resolve));
  const model = modelOf(
    [...opening("A false start"), () => live.shows("A false start"), () => Promise.reject(new Error("reset"))],
    [...said("Let me look."), call("c1", { city: "Oslo" }), finish("tool-calls")],
    [...opening("It is hot"), aborted],
    [...said("It is 4 degrees."), finish("stop")],
  );
  const cities: string[] = [];
  const tools = toolsOf(({ city }) => cities.push(city) && { degrees: 4 });
  const errors: unknown[] = [];
  const work = (client) =>
    client.work("chat", (job) => chat(job, { model, tools }), { onError: ({ message }) => errors.push(message) });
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
  assert.equal([cities, errors, model.doStreamCalls.length], [["Oslo"], ["reset"], 4]);
  const { prompt } = model.doStreamCalls[3];
  assert.equal(
    prompt.map(({ role }) => role),
    ["user", "assistant", "tool"],
  );
  assert.not.match(JSON.stringify(prompt), /false start|hot/);
});

test("a job that is cancelled ends the response with an error", async () => {
  await using cluster = await start();
  const jobs = await cluster.connect();
  await jobs.add("chat", QUESTION, { id: "j" });
  await jobs.cancel("chat", "j");
  assert.match(await follow(jobs).ended.catch(String), "the job is cancelled");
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

// The law: for any tools and any failure of the model, the recipe gives what the package gives by itself.

const PAGE = "word ".repeat(16_000);
const inputSchema = z.object({ city: z.string() });

/** Each run gets tools of its own. Those that the model calls together must run together. */
function allTools() {
  const [first, second] = [gate(), gate()];
  const executes = {
    nothing() {},
    text: () => "sunny",
    page: () => PAGE,
    instance: () => ({ source: new URL("https://yr.example/"), at: new Date(0) }),
    throws: ({ city }) => Promise.reject(new RangeError(`no weather for ${city}`)),
    throwsAtOnce: () => JSON.parse("{"),
    throwsObject: () => Promise.reject({ status: 404 }),
    options: (_, { toolCallId, messages, context }) => [toolCallId, messages.map(({ role }) => role), context],
    async *progress() {
      yield "looking";
      yield 4;
    },
    async *breaksOff() {
      yield "looking";
      throw new Error("lost");
    },
    first: () => Promise.all([first.open(), second]).then(() => 1),
    second: () => Promise.all([second.open(), first]).then(() => 2),
  };
  return {
    ...Object.fromEntries(Object.entries(executes).map(([name, execute]) => [name, ai.tool({ inputSchema, execute })])),
    dynamic: ai.dynamicTool({ inputSchema, execute: () => 3 }),
    summarised: ai.tool({
      inputSchema,
      execute: () => [1, 2],
      toModelOutput: ({ output }) => ({ type: "text", value: `${output}` }),
    }),
    parsed: ai.tool({
      inputSchema: inputSchema.transform(() => ({ at: new Date(0) })),
      execute: ({ at }) => at.getTime(),
    }),
    approved: ai.tool({ inputSchema, execute: () => "done" }),
    denied: ai.tool({ inputSchema, execute: () => "done" }),
    inBrowser: ai.tool({ inputSchema }),
    hosted: {
      type: "provider",
      id: "mock.hosted",
      args: {},
      inputSchema,
      isProviderExecuted: true,
      supportsDeferredResults: true,
    },
  };
}

const callOf = (toolName: string, id: string, input: object = { city: "Oslo" }) => ({ ...call(id, input), toolName });
const hostedResult = (toolCallId: string) => ({ type: "tool-result", toolCallId, toolName: "hosted", result: "found" });
const ANSWER = [...said("So."), finish("stop")];

/** What the model calls in a turn. */
const CALLS: Record<string, (id: string) => object[]> = {
  ...Object.fromEntries(
    Object.keys(allTools())
      .filter((name) => !["first", "second", "hosted"].includes(name))
      .map((name) => [name, (id) => [callOf(name, id)]]),
  ),
  together: (id) => [callOf("first", id), callOf("second", `${id}+`)],
  unknown: (id) => [callOf("unknown", id)],
  invalid: (id) => [callOf("text", id, { town: 1 })],
  largeInput: (id) => [callOf("text", id, { city: PAGE })],
  hosted: (id) => [{ ...callOf("hosted", id), providerExecuted: true }, hostedResult(id)],
};

/** The model's replies, up to the one that ends the chat. An error stands for a request that is refused. */
const ENDINGS: Record<string, (object[] | Error)[]> = {
  "an answer": [ANSWER],
  "an image": [[{ type: "file", mediaType: "image/png", data: { type: "data", data: btoa(PAGE) } }, finish("stop")]],
  "a deferred result": [
    [{ ...callOf("hosted", "late"), providerExecuted: true }, finish("tool-calls")],
    [hostedResult("late"), ...ANSWER],
  ],
  "a wrong key": [apiError(401)],
  "a short overload": [apiError(429), apiError(503), ANSWER],
  "a long overload": [apiError(429), apiError(429), apiError(429)],
  "an error in the stream": [[...opening("It is"), { type: "error", error: new Error("overloaded") }]],
  "a stream that ends early": [opening("It is")],
  "a reply that is cut short": [[callOf("text", "cut"), finish("length")]],
  "a filtered reply": [[...said("It"), finish("content-filter")]],
  "calls without end": Array.from({ length: 25 }, (_, n) => [callOf("text", `loop ${n}`), finish("tool-calls")]),
};

/** What the model, the tools and the page have seen. `respondWith` is the package or the recipe. */
async function observed(replies: (object[] | Error)[], respondWith: (settings: Loose) => Promise<Response>) {
  const [left, runs, errors] = [[...replies], [] as string[], [] as string[]];
  const doStream = async () => {
    const reply = left.shift()!;
    if (reply instanceof Error) throw reply;
    return { stream: (ReadableStream as Loose).from(reply) };
  };
  const model = new MockLanguageModelV4({ doStream });
  const tools: Loose = allTools();
  for (const [name, { execute }] of Object.entries<Loose>(tools))
    if (execute) tools[name].execute = (...given) => runs.push(name) && execute(...given);
  const response = await respondWith({
    model,
    tools,
    instructions: "Be brief.",
    toolApproval: { approved: "approved", denied: "denied" },
    toolsContext: { options: { user: "ada" } },
    onError: ({ error }) => void errors.push(error.message),
  });
  const transport = new ai.DefaultChatTransport({ api: "http://localhost/chat", fetch: async () => response });
  const chunks = await Array.fromAsync<Loose>(await transport.sendMessages({ chatId: "c", messages: QUESTION }));
  // `useChat` stops at the first error.
  const end = chunks.findIndex(({ type }) => type === "error" || type === "finish");
  const stream = (ReadableStream as Loose).from(chunks.slice(0, end));
  const parts = (await Array.fromAsync<Loose>(ai.readUIMessageStream({ stream }))).at(-1)?.parts ?? [];
  const previews = chunks.filter(({ preliminary }) => preliminary).map(({ output }) => `${output}`);
  const prompts = model.doStreamCalls.map(({ prompt, tools }) => ({ prompt, tools }));
  const seen = { end: chunks[end], parts, previews: previews.sort(), runs: runs.sort(), errors, prompts };
  // The ids of approvals are random.
  return JSON.parse(JSON.stringify(seen, (key, value) => (key === "approval" ? value.approved : value)));
}

async function compare(replies: (object[] | Error)[]): Promise<void> {
  const alone = await observed(replies, async (settings) => {
    const messages = await ai.convertToModelMessages(QUESTION);
    const { stream } = ai.streamText({ ...settings, messages, stopWhen: ai.isStepCount(20) });
    return ai.createUIMessageStreamResponse({ stream: ai.toUIMessageStream({ stream, tools: settings.tools }) });
  });
  await using app = await openTest({ replay: true });
  const recipe = await observed(replies, async (settings) => {
    app.jobs.work("chat", (job) => chat(job, settings), { onError() {} });
    await app.jobs.add("chat", QUESTION, { id: "j" });
    await app.advance(60_000);
    return respond(app.jobs, "chat", "j", new Request("http://localhost/"));
  });
  deepStrictEqual(recipe, alone);
  const { state, result } = (await app.jobs.get("chat", "j")) as Loose;
  assert.is(state, alone.end.type === "error" ? "failed" : "done");
  if (state === "done") assert.is(result.parts.length, alone.parts.length);
}

for (const [name, calls] of Object.entries(CALLS))
  test(`the recipe and the package agree on the tool "${name}"`, () =>
    compare([[...calls("c"), finish("tool-calls")], ANSWER]));

for (const [name, replies] of Object.entries(ENDINGS))
  test(`the recipe and the package agree on ${name}`, () => compare(replies));

for (const seed of seedsOf(30, 30))
  test(`the recipe and the package agree on the chat of seed ${seed}`, () => {
    const random = new Random(seed);
    const times = (make: (n: number) => object[]) => Array.from({ length: random.integer(1, 3) }, (_, n) => make(n));
    const turns = times((turn) => [
      ...(random.chance(0.5) ? said("Let me look.") : []),
      ...times((n) => random.pick(Object.values(CALLS))(`${turn}.${n}`)).flat(),
      finish("tool-calls"),
    ]);
    return compare([...turns, ...random.pick(Object.values(ENDINGS))]);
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
