// `job.stream`, `jobs.read` and `jobs.events`, with real workers.
import { Buffer } from "node:buffer";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { eventsOf, wholePage } from "../../../src/services/jobs/client/stream-events.ts";
import { LargeValue } from "../../../src/services/jobs/client/values.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import { DAY, fail, hang, rule } from "./journal-support.ts";
import { gate, type Loose, Replica, stage } from "./support.ts";

const codeOf = (promise: Promise<unknown>) => promise.then(undefined, ({ code }) => code);
const tokens = (count: number, length = 0) => Array.from({ length: count }, (_, n) => `t${n} `.padEnd(length, "x"));

/** Applies events as they come. `until` waits for a state of the values. */
function follow(jobs: Loose, options = {}, values: unknown[] = []) {
  let changed = gate();
  const events: Loose[] = [];
  const ended = (async () => {
    for await (const event of jobs.read("q", "j", options)) {
      values.length = event.keep;
      for (const value of event.values) values.push(value);
      events.push(event);
      changed.open();
      changed = gate();
    }
    return values;
  })();
  const until = async (...wanted: unknown[]) => {
    while (JSON.stringify(values) !== JSON.stringify(wanted)) await changed;
  };
  return { events, ended, until };
}

for (const replay of [false, true])
  rule(
    `far more values than one command holds are replayed, and stored once (replay: ${replay})`,
    async ({ app, run }) => {
      const all = tokens(10_000, 60);
      let pulls = 0;
      const job = await run(async (job) => {
        const values = await job.stream("s", () => ++pulls && all);
        await job.sleep("nap", 1000);
        assert.equal(values, all);
        return job.stream("empty", () => []);
      });
      assert.equal([job.state, job.result, pulls], ["done", [], 1]);
      assert.equal([job.timeline[0].streamed, job.timeline[0].resultBytes], [10_000, undefined]);
      assert.equal(await follow(app.jobs).ended, all);
      assert.equal([await app.jobs.stepResult("q", "j", "s"), await app.jobs.stepResult("q", "j", "empty")], [all, []]);
    },
    { replay },
  );

rule("values keep their types, and are copied as they are yielded", async ({ app, run }) => {
  const expected = [{ n: 1 }, { n: 2 }, Buffer.from("a"), new Uint8Array([1]), undefined, 7n, new Date(5)];
  const results: unknown[] = [];
  await run(async (job) => {
    const source = async function* () {
      const reused = { n: 1 };
      yield reused;
      reused.n++;
      yield reused;
      yield* expected.slice(2);
    };
    results.push(await job.stream("s", async () => source()));
    await job.sleep("nap", 1000);
  });
  assert.equal([...results, await follow(app.jobs).ended], [expected, expected, expected]);
  assert.equal(await app.jobs.stepResult("q", "j", "s"), expected);
});

rule("a try that fails takes back its own values, and a position survives that", async ({ app }) => {
  const [broke, finish] = [gate(), gate()];
  let tries = 0;
  app.jobs.work("q", async (job) => {
    await job.stream("first", () => ["a"]);
    const source = async function* () {
      yield `try ${++tries}`;
      await (tries === 1 ? broke.then(() => fail(new Error("reset"))) : finish);
    };
    return job.stream("second", source, { attempts: 2, backoffMs: 0 });
  });
  await app.jobs.add("q", 0, { id: "j" });
  const reader = follow(app.jobs);
  await reader.until("a", "try 1");
  const { position } = reader.events.at(-1);
  broke.open();
  await reader.until("a", "try 2");
  finish.open();
  assert.equal(await app.jobs.result("q", "j"), ["try 2"]);
  const late = follow(app.jobs, { after: position }, ["a", "try 1"]);
  assert.equal(await late.ended, ["a", "try 2"]);
  assert.equal(
    late.events.map(({ position, ...event }) => event),
    [
      { keep: 1, step: "second", values: ["try 2"] },
      { keep: 2, values: [], end: "done" },
    ],
  );
});

rule("a stream inside a step is taken back as soon as it fails, and kept once it is recorded", async ({ app }) => {
  const [broke, finish] = [gate(), gate()];
  let pulls = 0;
  const broken = async function* () {
    yield "lost";
    await broke;
    throw new Error("reset");
  };
  app.jobs.work("q", (job) => {
    let tries = 0;
    const outer = async () => {
      const kept = await job.stream("kept", () => [++pulls]);
      if (tries++ > 0 || pulls > 1) return kept;
      await job.stream("broken", broken).catch(() => finish);
      return kept;
    };
    return job.step("outer", outer);
  });
  await app.jobs.add("q", 0, { id: "j" });
  const reader = follow(app.jobs);
  await reader.until(1, "lost");
  broke.open();
  await reader.until(1);
  finish.open();
  assert.equal([await reader.ended, await app.jobs.result("q", "j")], [[1], [1]]);
});

rule(
  "a time limit aborts the source, and takes its values back",
  async ({ app, run }) => {
    let tries = 0;
    const source = async function* ({ signal }) {
      yield ++tries;
      if (tries === 1) await new Promise((resolve) => signal.addEventListener("abort", resolve));
      yield "last";
    };
    const job = await run((job) => job.stream("s", source, { timeLimitMs: 5000, attempts: 2 }));
    assert.equal(
      [job.result, await follow(app.jobs).ended],
      [
        [2, "last"],
        [2, "last"],
      ],
    );
  },
  { handlerWaitMs: 20 },
);

rule("a cancel ends the source and the readers", async ({ app }) => {
  const closed = gate();
  const endless = async function* () {
    try {
      for (;;) yield await sleep(1, "x");
    } finally {
      closed.open();
    }
  };
  app.jobs.work("q", (job) => job.stream("s", endless));
  await app.jobs.add("q", 0, { id: "j" });
  const reader = follow(app.jobs);
  await reader.until("x");
  await app.jobs.cancel("q", "j");
  assert.equal([await reader.ended, reader.events.at(-1).end], [[], "cancelled"]);
  await closed;
});

rule("an undo gets the values, and a fresh start empties the stream", async ({ app, run }) => {
  let starts = 0;
  const undone: unknown[] = [];
  await run(async (job) => {
    const [start] = await job.stream("s", () => [++starts, "x"], { undo: (values) => undone.push(values) });
    if (start === 1) throw new PermanentError("no");
  });
  const failed = follow(app.jobs);
  assert.equal([await failed.ended, undone], [[1, "x"], [[1, "x"]]]);
  await app.jobs.retry("q", "j");
  assert.equal(await follow(app.jobs, { after: failed.events.at(-1).position }, [1, "x"]).ended, [2, "x"]);
});

rule("an undo gets the kinds of byte arrays that were streamed", async ({ run }) => {
  let kinds: unknown;
  const undo = (values) => (kinds = values.map(Buffer.isBuffer));
  await run(async (job) => {
    await job.stream("s", () => [Buffer.of(1), Uint8Array.of(2)], { undo });
    throw new PermanentError("no");
  });
  assert.equal(kinds, [true, false]);
});

rule("a rehearsal of job.version has the values too", async ({ run }) => {
  let tries = 0;
  const job = await run(async (job) => {
    const [word] = await job.stream("s", () => ["cleanup"]);
    await job
      .step("flaky", () => ++tries === 1 && fail(new Error("once")))
      .catch(async (error) => {
        await job.step(word, () => {});
        throw error;
      });
    return job.version("v", 2);
  });
  assert.is(job.result, 2);
});

for (const [what, source, text] of [
  ["a value above 10 MiB", () => ["a", new Uint8Array(10_500_000)], /limit is 10486784/],
  ["an instance of a class", () => ["a", new (class Token {})()], /instance of Token/],
  [
    "a source without end",
    function* () {
      for (const value = "x".repeat(60_000); ;) yield value;
    },
    /reached their limit/,
  ],
] as const)
  rule(
    `${what} fails its step for good, and leaves nothing`,
    async ({ app, run }) => {
      let tries = 0;
      const job = await run((job) => job.stream("s", () => ++tries && source(), { attempts: 3 }));
      assert.equal([job.state, tries, await follow(app.jobs).ended], ["failed", 1, []]);
      assert.match(job.error, text);
    },
    { handlerWaitMs: 60_000 },
  );

rule(
  "values of any size reach the handler, its replay and every reader",
  async ({ app, run }) => {
    const sizes = [65_536, 3, 131_060, 131_072, 300_000, 0, 10 * 1024 * 1024];
    const all = sizes.map((size, index) => Buffer.alloc(size, index));
    const areAll = (values) => values.length === all.length && all.every((one, index) => values[index].equals(one));
    const job = await run(async (job) => {
      const values = await job.stream("s", () => all);
      const wereAll = await job.step("compare", () => areAll(values));
      await job.sleep("nap", 1000);
      return wereAll && areAll(values);
    });
    assert.is(job.result, true, job.error);
    assert.ok(areAll(await follow(app.jobs).ended));
    assert.ok(areAll(await app.jobs.stepResult("q", "j", "s")));
  },
  { handlerWaitMs: 60_000 },
);

test("a large value that is taken back while it is fetched gives way to the next try's", async () => {
  const [large, pages] = [new LargeValue(encodeValue("second")), [{ id: 1 }, { id: 2 }]];
  const from = { count: 0, tag: "0" };
  const page = await wholePage(
    async () => ({ from, settled: from, batches: [{ step: "s", size: 1, count: 1, tag: "a", parts: pages.shift() }] }),
    async ({ id }) => (id === 1 ? fail(new ViewstampError("JobDataDropped", "gone")) : large),
  );
  assert.equal(eventsOf(page)[0].values, ["second"]);
});

test("a job with a large streamed value waits for a worker that can replay it", async () => {
  const replica = new Replica();
  replica.add("j");
  const work = (level, outcomes = []) => replica.work("1.1", 1, outcomes, { host: "h", level }).jobs;
  const [{ id, token }] = work(6);
  replica.run("stream", { queue: "q", id, token, step: "s", sent: 0, size: 1, parts: stage(replica, "q", 200_000) });
  replica.run("journal", { queue: "q", id, token, from: 0, records: [{ kind: "step", name: "s", streamed: 1 }] });
  assert.equal([work(5, [{ id, token, ok: false, next: { type: "handBack" } }]).length, work(6).length], [0, 1]);
});

rule("bad arguments are refused", async ({ app, run }) => {
  const job = await run((job) =>
    Promise.all(
      [job.stream("", () => []), job.stream("a", ["x"]), job.stream("b", () => "text"), job.stream("c", () => null)]
        .concat(job.stream("d", () => [], { tries: 2 }))
        .map(codeOf),
    ),
  );
  assert.equal(job.result, Array(5).fill("InvalidOptions"));
  assert.throws(() => app.jobs.read("q", "j", { after: "7" }), /position of an event/);
  assert.throws(() => app.jobs.read("q", "j", { from: "7" }), /from/);
  assert.is(await codeOf(app.jobs.read("q", "other").next()), "JobNotFound");
  assert.is(await codeOf(app.jobs.events("q", "j", { headers: {} })), "InvalidOptions");
});

rule("a stream that retention has deleted is not taken for an empty one", async ({ app, run }) => {
  await app.jobs.configure("q", { retention: { done: { count: 0 } } });
  await run((job) => job.stream("s", () => ["a"]), {}, 1000);
  assert.is(await codeOf(app.jobs.read("q", "j").next()), "JobDataDropped");
  assert.is((await app.jobs.events("q", "j", new Request("http://app.test/"))).status, 409);
  await app.advance(2 * DAY);
  assert.is((await app.jobs.events("q", "j", new Request("http://app.test/"))).status, 404);
});

rule("events resumes by Last-Event-ID, and tells an EventSource not to return after the end", async ({ app }) => {
  const finish = gate();
  const get = (id?: string, query = "") =>
    app.jobs.events("q", "j", new Request(`http://app.test/${query}`, { headers: id ? { "Last-Event-ID": id } : {} }));
  const eventsIn = (text: string) =>
    [...text.matchAll(/^id: (.*)\ndata: (.*)$/gm)].map(([, id, data]) => ({ id, ...JSON.parse(data!) }));
  const source = async function* () {
    yield "\n\ndata: a";
    await finish;
    yield 7n;
  };
  await app.jobs.add("q", 0, { id: "j" });
  const live = await get();
  app.jobs.work("q", async (job) => void (await job.stream("s", source)));
  assert.is(live.headers.get("content-type"), "text/event-stream");
  let first: Loose;
  for await (const chunk of live.body) if (([first] = eventsIn(Buffer.from(chunk).toString()))[0]) break;
  assert.equal(first.values, ["\n\ndata: a"]);
  const resumed = await get(first.id, "?after=0-0");
  finish.open();
  const rest = eventsIn(await resumed.text());
  assert.equal(
    rest.map(({ keep, values, end }) => [keep, values, end]),
    [
      [1, [{ $bigint: "7" }], undefined],
      [2, [], "done"],
    ],
  );
  assert.equal(eventsIn(await (await get(undefined, `?after=${rest[0].position}`)).text()), [rest[1]]);
  assert.equal([(await get(rest[1].id)).status, (await get("nonsense")).status], [204, 400]);
});

test("a reader follows through the loss of a worker and of the primary, and a stalled one delays nothing", async () => {
  await using world = await start({ nodes: 3 });
  const [client, doomed] = [await world.connect(), await world.connect()];
  const all = tokens(20_000, 40);
  const handler = (isDoomed: boolean) => async (job: Loose) => {
    await job.stream("first", () => [isDoomed]);
    const values = await job.stream("second", async function* () {
      yield* isDoomed ? ["lost"] : all;
      if (isDoomed) await hang();
    });
    return values.length;
  };
  await client.add("q", 0, { id: "j" });
  doomed.work("q", handler(true), { onError() {} });
  const [reader, stalled] = [follow(client), client.read("q", "j")];
  await stalled.next();
  await reader.until(true, "lost");
  await doomed.close();
  await reader.until(true);
  await world.cluster.kill((await world.cluster.status("a")).primary);
  client.work("q", handler(false));
  assert.equal([await client.result("q", "j"), await reader.ended], [all.length, [true, ...all]]);
  await stalled.return();
});

test("the events end at the request's signal, also if the caller has kept no reference to the request", async () => {
  await using world = await start();
  const jobs = await world.connect();
  await jobs.add("q", 0, { id: "j" });
  const stop = new AbortController();
  const text = (await jobs.events("q", "j", new Request("http://localhost/", { signal: stop.signal }))).text();
  await new Promise(setImmediate);
  // Only Node lets a running program expose its collector.
  if (process.versions.bun === undefined && !("Deno" in globalThis)) {
    setFlagsFromString("--expose-gc");
    runInNewContext("gc")();
  }
  stop.abort();
  assert.is((await text).trim(), ":");
});

test("with a small maxBodyBytes, batches and pages still fit", async () => {
  await using world = await start({ maxBodyBytes: 8192 });
  const jobs = await world.connect();
  const all = [...tokens(3000), ..."x".repeat(9000), "y".repeat(4000)];
  jobs.work("q", async (job) => {
    const values = await job.stream("s", () => all);
    await job.sleep("nap", 1);
    return values.length;
  });
  await jobs.add("q", 0, { id: "j" });
  assert.equal([await jobs.result("q", "j"), await follow(jobs).ended], [all.length, all]);
});

test("a reader whose client closes does not take a part for the whole", async () => {
  await using world = await start();
  const [jobs, closing] = [await world.connect(), await world.connect()];
  const rest = gate();
  const source = async function* () {
    yield "a";
    await rest;
  };
  jobs.work("q", (job) => job.stream("s", source));
  await jobs.add("q", 0, { id: "j" });
  const reader = follow(closing);
  const code = codeOf(reader.ended);
  await reader.until("a");
  await closing.close();
  assert.is(await code, "Closed");
  rest.open();
});

test("a worker of level 4, which would replay a stream step as undefined, is not given its job", () => {
  const replica = new Replica();
  const [old, current] = [4, 5].map((level) => ({ host: "h", level }));
  replica.add("j");
  const [{ token }] = replica.work("1.1", 1, [], current).jobs;
  const attempt = { queue: "q", id: "j", token };
  replica.run("stream", { ...attempt, step: "s", sent: 0, size: 1, values: encodeValue([1]) });
  replica.run("journal", { ...attempt, from: 0, records: [{ kind: "step", name: "s", ms: 0, streamed: 1 }] });
  replica.work("1.1", 0, [], { ...current, leave: true });
  assert.equal(replica.work("1.2", 1, [], old).jobs, []);
  assert.is(replica.work("1.3", 1, [], current).jobs.length, 1);
});

test("a batch wakes the job's readers, and not its watches", () => {
  const replica = new Replica();
  replica.add("j");
  const [{ token }] = replica.work("1.1", 1).jobs;
  replica.run("stream", { queue: "q", id: "j", token, step: "s", sent: 0, size: 1, values: encodeValue([1]) });
  assert.equal(replica.state.changes.since(replica.seqno - 1), ["", "q\0j\0stream"]);
});

test.run();
