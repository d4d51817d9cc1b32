// Law: a client's writes to one key take effect in the order of its calls, whichever of them add jobs, and other writes
// do not wait. The reference is a map, to which the calls are applied one by one.
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createChannels } from "../../../src/entry/channels.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { MAX_EARLY_CALLS } from "../../../src/services/jobs/client/steps/journal-link.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { rejection } from "../../harness/rejection.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { tally } from "../../harness/tally.ts";

const KEYS = ["a", "a/1", "a/2", "a/b/1", "a/b/2", "b/1", "c"];
const PREFIXES = ["a", "a/", "a/b/", "b/"];
const LARGE = "x".repeat(140_000);
/** Once its key is free, a commit may still have to upload a job, or to wait for another job's upload. */
const LAST_WRITES = ["increment", "upload", "behind an upload"] as const;

/** A commit that waits while its job's data travels. */
const slowCommit = (app, request, options?) => app.commit({ ...request, jobs: [{ queue: "q", data: LARGE }] }, options);
const storedAt = async (app, key: string) => (await app.kv.get(key))?.value;

/** Makes a delete of the prefix take two batches, the second of which has the other keys. */
const fill = (app, prefix: string) =>
  app.kv.transact({ writes: Array.from({ length: 1000 }, (_, n) => ({ key: `${prefix}!${n}`, value: "" })) });

/** With `own`, the calls are made by that job's handler, and some are `job.call`s or write the job's other records. */
async function makeCalls(app, seed: number, hasLongDeletes: boolean, own?): Promise<void> {
  const random = new Random(seed);
  const model = new Map<string, number>();
  const calls: Promise<unknown>[] = [];
  const expect = (call: Promise<unknown>, expected: unknown) =>
    calls.push(call.then((actual) => assert.equal(actual, expected, `seed ${seed}`)));
  const job = () => ({ queue: random.pick(["q", "r"]), data: random.chance(0.4) ? LARGE : "" });
  const transaction = (send, key: string, value: number) => {
    const absent = random.chance(0.4) ? random.pick(KEYS) : undefined;
    const checks = absent === undefined ? [] : [{ key: absent, version: 0 }];
    const writes = [...new Set([key, random.pick(KEYS)])].map((key) => ({ key, value: `${value}` }));
    const isDone = !model.has(absent);
    if (isDone) for (const { key } of writes) model.set(key, value);
    expect(
      send({ checks, writes }).then(({ done }) => done),
      isDone,
    );
    writes[0].value = "changed after the call";
  };
  const uses = [
    (key, value) => transaction((input) => app.commit({ ...input, jobs: [job()] }), key, value),
    (key, value) => transaction((input) => app.commit({ ...input, jobs: [job(), job()] }), key, value),
    (key, value) => transaction(app.commit, key, value),
    (key, value) => transaction(app.kv.transact, key, value),
    (key, value) => {
      const write = { key, value: `${value}` };
      model.set(key, value);
      calls.push(app.kv.put(write));
      write.value = "changed after the call";
    },
    (key) => expect(app.kv.delete(key), model.delete(key)),
    (key) => {
      model.set(key, (model.get(key) ?? 0) + 1);
      expect(
        app.kv.increment({ key }).then(({ value }) => value),
        model.get(key),
      );
    },
    (key, value) => {
      expect(
        app.kv.compareAndSet({ key, version: 0, value: `${value}` }).then(({ done }) => done),
        !model.has(key),
      );
      model.getOrInsert(key, value);
    },
    () => {
      const prefix = random.pick(PREFIXES);
      const deleted = KEYS.filter((key) => key.startsWith(prefix) && model.delete(key)).length;
      const deletion = app.kv.deletePrefix(prefix);
      // Deletes of several batches that run side by side share the keys.
      if (hasLongDeletes) calls.push(deletion);
      else expect(deletion, { deleted, more: false });
    },
    () => {
      const prefix = random.pick(PREFIXES);
      for (const key of KEYS) if (key.startsWith(prefix)) model.delete(key);
      if (hasLongDeletes) calls.push(fill(app, prefix));
      calls.push(app.kv.deletePrefix(prefix));
    },
    () => calls.push(app.jobs.add(job().queue, job().data)),
    (key) => {
      const abort = new AbortController();
      calls.push(slowCommit(app, { writes: [{ key, value: "aborted" }] }, { signal: abort.signal }).catch(() => {}));
      abort.abort();
    },
  ];
  const called = (command) => (input) => own.call(`${calls.length}`, command, input);
  let sum = 0;
  const addWith = (add) => expect(add({ name: "sum", by: 1 }), ++sum);
  const usesOfJob = [
    (key, value) => transaction(called(app.kv.transact), key, value),
    (key, value) => transaction(called(app.kv.transact), key, value),
    (key) => expect(called(app.kv.delete)(key), model.delete(key)),
    () => addWith(called(app.machines.tally.add)),
    () => addWith(app.machines.tally.add),
    () => {
      const { data } = job();
      expect(
        own.step(`${calls.length}`, () => data),
        data,
      );
    },
    // To await these would suspend the job, and a replay would repeat the writes outside its steps.
    (_, value) => void own.child(`child ${value}`, "child", job().data),
    (_, value) => void own.sleep(`sleep ${value}`, 0),
  ];
  if (own !== undefined) uses.push(...usesOfJob, ...usesOfJob.slice(0, 5));
  for (let round = 0; round < 6; round++) {
    for (let step = 1; step <= 12; step++) {
      random.pick(uses)(random.pick(KEYS), 1000 * (12 * round + step));
      if (random.chance(0.15)) await new Promise(setImmediate);
    }
    await Promise.all(calls);
    for (const key of KEYS) assert.is(await storedAt(app, key), model.get(key)?.toString(), `seed ${seed}, ${key}`);
  }
}

async function run(seed: number, hasLongDeletes = false): Promise<void> {
  await using app = await openTest();
  await makeCalls(app, seed, hasLongDeletes);
}

async function runInHandler(seed: number): Promise<void> {
  await using app = await openTest({ machines: [tally] });
  const made = Promise.withResolvers<void>();
  app.jobs.work("child", () => {});
  app.jobs.work("caller", (job) => makeCalls(app, seed, false, job).then(made.resolve, made.reject));
  await app.jobs.add("caller", 0);
  await made.promise;
}

test("generated writes, commits and prefix deletes give what they give one by one", async () => {
  for (let seed = SEED; seed < SEED + sample(8, 40); seed++) await run(seed);
});

test("so do those with prefix deletes of several batches", async () => {
  for (let seed = SEED; seed < SEED + sample(1, 20); seed++) await run(seed, true);
});

test("so do those of a handler, among its job.calls, steps, children and sleeps", async () => {
  for (let seed = SEED; seed < SEED + sample(4, 40); seed++) await runInHandler(seed);
});

/**
 * The calls above seldom meet on one key within one long delete. These all do: each round holds a put back, goes on with
 * calls that read the key or delete it again, and ends with a call after which someone else reads it.
 */
async function runBehind(seed: number, obstacle: "delete" | "commit"): Promise<void> {
  await using app = await openTest({ machines: [tally] });
  const random = new Random(seed);
  const channels = createChannels(app.kv);
  const key = "p/z";
  let seen = Promise.withResolvers<string | undefined>();
  const look = async () => seen.resolve(await storedAt(app, key));
  app.jobs.work("look", look);
  await channels.subscribe("look", look);
  const contended = async (name: string) => {
    const lock = await app.locks.acquire(name);
    const next = app.locks.request(name, look);
    await storedAt(app, key);
    return { lock, next };
  };
  /** The handler looks as soon as its call has been stored. */
  const inJob = (name: string, call) => async () => (write) => {
    app.jobs.work(name, (job) => call(job, write).then(look));
    return [app.jobs.add(name, 0).then(({ id }) => app.jobs.result(name, id))];
  };
  const { add } = app.machines.tally;
  /** Each prepares, and returns a function that makes the writes and then lets the reader go on. */
  const endings = {
    release: async () => {
      const { lock, next } = await contended("release");
      return (write) => [
        write(),
        app.commit({ checks: [{ key: "p/y", version: 0 }], holding: [lock] }),
        lock.release(),
        next,
      ];
    },
    commit: async () => {
      const { lock, next } = await contended("commit");
      return (write) => [write(), app.commit({ holding: [lock], release: true }), next];
    },
    callback: async () => (write) => [app.locks.request("c", () => void write()), app.locks.request("c", look)],
    jobEnd: async () => (write) => {
      app.jobs.work("write", () => void write());
      return [app.jobs.add("write", 0).then(({ id }) => app.jobs.result("write", id).then(look))];
    },
    available: async () => {
      const lock = await app.locks.acquire("a");
      const expectLock = (next) => (next === null ? seen.resolve("unavailable") : look());
      return (write) => [write(), lock.release(), app.locks.request("a", { ifAvailable: true }, expectLock)];
    },
    add: async () => (write) => [write(), app.jobs.add("look", 0)],
    commitJob: async () => (write) => [write(), app.commit({ jobs: [{ queue: "look", data: 0 }] })],
    publish: async () => (write) => [write(), channels.publish("look", 0)],
    step: inJob("step", (job, write) => job.step("write", () => void write())),
    call: inJob("call", (job, write) => Promise.all([write(), job.call("add", add, { name: "a", by: 1 })])),
    stream: async () => {
      const read = Promise.withResolvers<void>();
      const { id } = await app.jobs.add("stream", 0);
      return (write) => {
        async function* source() {
          write();
          yield "written";
          await read.promise;
        }
        app.jobs.work("stream", (job) => job.stream("values", source));
        const reading = async () => {
          for await (const event of app.jobs.read("stream", id))
            if (event.values.includes("written")) await look().then(read.resolve);
        };
        return [reading()];
      };
    },
    message: async () => {
      const { id } = await app.jobs.add("idle", 0);
      return (write) => [write(), app.jobs.send("idle", id, "go").then(look)];
    },
    machine: async () => (write) => [write(), add({ name: "a", by: 1 }).then(look)],
  };
  for (const [name, prepare] of Object.entries(endings)) {
    const last = random.pick(LAST_WRITES);
    const what = `seed ${seed}, ${obstacle}, ${last}, ${name}`;
    const calls: Promise<unknown>[] = [];
    let model: number | undefined;
    const expect = (call, field: string, expected: unknown) =>
      calls.push(call.then((reply) => assert.is(reply[field], expected, what)));
    const put = () => {
      model = 1000 * calls.length;
      calls.push(app.kv.put({ key, value: `${model}` }));
    };
    const increment = () => {
      model = (model ?? 0) + 1;
      expect(app.kv.increment({ key }), "value", model);
    };
    const check = () => expect(app.commit({ checks: [{ key, version: 0 }] }), "done", model === undefined);
    const deleteAgain = () => {
      model = undefined;
      calls.push(app.kv.deletePrefix("p/"));
    };
    const abortedDelete = () => {
      const abort = new AbortController();
      calls.push(app.kv.deletePrefix("p/", { signal: abort.signal }).catch(() => {}));
      abort.abort();
    };
    const write = () => {
      calls.push(
        obstacle === "delete" ? app.kv.deletePrefix("p/") : slowCommit(app, { writes: [{ key, value: "0" }] }),
      );
      put();
      for (let step = 0; step < 2; step++) {
        random.pick([put, increment, check])();
        random.pick([deleteAgain, abortedDelete, increment])();
      }
      if (last === "increment") return increment();
      model = 1;
      const request = { writes: [{ key, value: "1" }] };
      if (last === "upload") return void calls.push(slowCommit(app, request));
      calls.push(app.jobs.add("r", LARGE), app.commit({ ...request, jobs: [{ queue: "r", data: 0 }] }));
    };
    if (obstacle === "delete") await fill(app, "p/");
    await app.kv.put({ key, value: "0" });
    seen = Promise.withResolvers();
    await Promise.all((await prepare())(write));
    await Promise.all(calls);
    assert.equal([await seen.promise, await storedAt(app, key)], [`${model}`, `${model}`], what);
  }
  await channels.close();
}

for (const obstacle of ["delete", "commit"] as const)
  test(`generated writes behind a slow ${obstacle} keep their order, and precede whatever lets others go on`, async () => {
    for (let seed = SEED; seed < SEED + sample(1, 10); seed++) await runBehind(seed, obstacle);
  });

for (const [ending, end] of Object.entries({
  commit: (job) => job.commit(),
  "commit with a large result": (job) => job.commit({ result: LARGE }),
  failure: () => Promise.reject(new Error("declined")),
  child: (job) => job.child("child", "look", 0),
}))
  for (const obstacle of ["delete", "commit"])
    test(`a job's ${ending} follows the handler's write that waits behind a slow ${obstacle}`, async () => {
      await using app = await openTest();
      const key = "p/z";
      if (obstacle === "delete") for (const prefix of ["p/", "p/!", "p/!!"]) await fill(app, prefix);
      const seen = Promise.withResolvers();
      const look = () => storedAt(app, key).then(seen.resolve);
      const handler = (job) => {
        if (obstacle === "delete") void app.kv.deletePrefix("p/");
        else void app.commit({ writes: [{ key, value: "old" }], jobs: [{ queue: "q", data: LARGE.repeat(20) }] });
        void app.kv.put({ key, value: "new" });
        return end(job);
      };
      app.jobs.work("look", look);
      app.jobs.work("write", handler, { onError() {} });
      const { id } = await app.jobs.add("write", 0, { attempts: 1 });
      await app.jobs.result("write", id).then(look, look);
      assert.is(await seen.promise, "new");
    });

/** Writes that take several commands, or wait for such a write, each with a test of its effect. */
const LONG_WRITES = {
  commit: [
    (app) => app.commit({ writes: [{ key: "k", value: "" }], jobs: [{ queue: "q", data: LARGE.repeat(20) }] }),
    async (app) => (await storedAt(app, "k")) === "",
  ],
  upload: [(app) => app.jobs.add("q", LARGE.repeat(20), { id: "j" }), (app) => app.jobs.get("q", "j")],
  list: [
    (app) =>
      app.jobs.addMany(
        "q",
        Array.from({ length: 4000 }, (_, n) => ({ id: `${n}`, data: 0 })),
      ),
    (app) => app.jobs.get("q", "3999"),
  ],
  "add behind an upload": [
    (app, outside) =>
      Promise.all([outside(() => app.jobs.add("q", LARGE.repeat(20))), app.jobs.add("q", 0, { id: "j" })]),
    (app) => app.jobs.get("q", "j"),
  ],
  delete: [(app) => app.kv.deletePrefix("p/"), async (app) => (await storedAt(app, "p/z")) === undefined],
};
/** Each starts the write without `await`. The job looks for its effect as soon as a crash would no longer repeat it. */
const STARTERS = {
  "a step's record": (_, job, write, look) => job.step("write", () => void write()).then(look),
  "an inner step's record": (_, job, write, look) =>
    job.step("outer", () => job.step("write", () => void write()).then(look)),
  "a job's end": (_, __, write) => void write(),
  "a job's end after a lock": (app, _, write) => app.locks.request("l", () => void write()),
  "a job's commit": (_, job, write) => Promise.all([void write(), job.commit()]),
  "a job's failure": (_, __, write) => Promise.all([void write(), Promise.reject(new Error("declined"))]),
};

for (const [starter, start] of Object.entries(STARTERS))
  test(`${starter} follows the long writes that were started for it`, async () => {
    for (const [name, [write, hasEffect]] of Object.entries(LONG_WRITES)) {
      await using app = await openTest();
      if (name === "delete") for (let n = 0; n < 5; n++) await fill(app, `p/${n}`);
      await app.kv.put({ key: "p/z", value: "" });
      const outside = AsyncLocalStorage.snapshot();
      const seen = Promise.withResolvers();
      const look = () => hasEffect(app).then(Boolean).then(seen.resolve);
      app.jobs.work("write", (job) => start(app, job, () => write(app, outside), look), { onError() {} });
      const { id } = await app.jobs.add("write", 0, { attempts: 1 });
      await app.jobs.result("write", id).then(look, look);
      assert.ok(await seen.promise, name);
    }
  });

test("a step in which job.commit is not awaited is not recorded before that commit, or after its failure", async () => {
  for (const [version, result, state] of [
    [0, LARGE.repeat(20), "done"],
    [7, LARGE.repeat(20), "failed"],
    [7, "", "failed"],
  ]) {
    await using app = await openTest();
    let isRecorded = false;
    const request = { checks: [{ key: "k", version }], writes: [{ key: "k", value: "" }], result };
    const handler = (job) => job.step("commit", () => void job.commit(request)).then(() => (isRecorded = true));
    app.jobs.work("q", handler, { onError() {} });
    const { id } = await app.jobs.add("q", 0, { attempts: 2, backoffMs: 0 });
    await app.jobs.result("q", id).catch(() => {});
    assert.equal([isRecorded, (await app.jobs.get("q", id)).state], [false, state]);
  }
});

test("a job's long write holds up neither its other steps nor other jobs", async () => {
  await using app = await openTest({ machines: [tally] });
  const { add } = app.machines.tally;
  const started = Promise.withResolvers<void>();
  let upload: Promise<unknown>;
  const steps = async (job) => [await job.step("a", () => 0), await job.call("b", add, { name: "a", by: 1 })];
  app.jobs.work("other", steps);
  app.jobs.work("slow", async (job) => {
    upload = app.jobs.add("q", LARGE.repeat(50));
    await steps(job).then(() => started.resolve());
  });
  const { id } = await app.jobs.add("slow", 0);
  await started.promise;
  const other = app.jobs.add("other", 0).then(({ id }) => app.jobs.result("other", id));
  assert.is(await Promise.race([upload, other.then(() => "other")]), "other");
  await app.jobs.result("slow", id);
});

test("a job.call behind its job's large record holds up no write to its key", async () => {
  await using app = await openTest();
  app.jobs.work("q", async (job) => {
    const large = job.step("large", () => LARGE.repeat(50));
    await new Promise(setImmediate);
    const first = job.call("first", app.kv.increment, { key: "n" });
    const second = app.kv.increment({ key: "n" });
    const winner = await Promise.race([large.then(() => "large"), second.then(() => "second")]);
    return [winner, (await first).value, (await second).value];
  });
  assert.equal(await app.jobs.result("q", (await app.jobs.add("q", 0)).id), ["second", 1, 2]);
});

test("the job.calls of many jobs keep their order, and leave the client free for other calls", async () => {
  await using app = await openTest();
  const counts = Array.from({ length: MAX_EARLY_CALLS + 3 }, (_, n) => n + 1);
  const jobs = Array.from({ length: Math.ceil(1100 / MAX_EARLY_CALLS) }, () => ({ data: 0 }));
  const allBegun = Promise.withResolvers<void>();
  let begun = 0;
  const handler = async (job) => {
    if (++begun === jobs.length) allBegun.resolve();
    await allBegun.promise;
    const calls = counts.map((n) => job.call(`${n}`, app.kv.increment, { key: job.id }));
    await app.kv.put({ key: "other", value: "" });
    return (await Promise.all(calls)).map(({ value }) => value);
  };
  app.jobs.work("q", handler, { concurrency: jobs.length });
  for (const { id } of await app.jobs.addMany("q", jobs)) assert.equal(await app.jobs.result("q", id), counts);
});

test("a release that waits for a write holds up no other lock's request and no other key", async () => {
  await using app = await openTest();
  const lock = await app.locks.acquire("l");
  const commit = app.commit({ writes: [{ key: "k", value: "" }], jobs: [{ queue: "q", data: LARGE.repeat(20) }] });
  const released = lock.release();
  const others = Promise.all([app.kv.increment({ key: "b" }), app.locks.request("other", () => {})]);
  assert.is(await Promise.race([commit, released, others.then(() => "others")]), "others");
  await released;
  assert.is(await storedAt(app, "k"), "");
});

test("a long prefix delete spares later writes, keeps the order of jobs, and holds up nothing else", async () => {
  await using app = await openTest();
  await Promise.all(["a/", "a/0", "a/1"].map((prefix) => fill(app, prefix)));
  const deletion = app.kv.deletePrefix("a/");
  const abort = new AbortController();
  const aborted = app.kv.put({ key: "a/x", value: "" }, { signal: abort.signal }).catch(String);
  const writes = [
    app.kv.put({ key: "a/y", value: "" }),
    app.commit({ writes: [{ key: "a/z", value: "" }], jobs: [{ queue: "q", data: "first" }] }),
    app.jobs.add("q", "second"),
  ];
  abort.abort("enough");
  const others = Promise.all([app.kv.increment({ key: "b" }), app.kv.increment({ key: "b" })]);
  assert.is(await Promise.race([deletion, others.then(() => "others")]), "others");
  assert.equal([await deletion, await aborted], [{ deleted: 3000, more: false }, "enough"]);
  await Promise.all(writes);
  assert.equal(
    (await app.kv.list({ prefix: "a/" })).entries.map(({ key }) => key),
    ["a/y", "a/z"],
  );
  const taken: unknown[] = [];
  app.jobs.work("q", ({ data }) => void taken.push(data));
  await app.advance(0);
  assert.equal(taken, ["first", "second"]);
});

test("a long prefix delete alone holds up no step, job, message or command of a machine", async () => {
  await using app = await openTest({ machines: [tally] });
  await Promise.all(Array.from({ length: 24 }, (_, n) => fill(app, `a/${n}`)));
  app.jobs.work("q", (job) => job.step("add", () => app.machines.tally.add({ name: "a", by: 1 })));
  const deletion = app.kv.deletePrefix("a/");
  const job = app.jobs.add("q", 0).then(({ id }) => app.jobs.result("q", id));
  const others = Promise.all([job, createChannels(app.kv).publish("news", 0), app.locks.request("l", () => {})]);
  assert.is(await Promise.race([deletion, others.then(() => "others")]), "others");
  await deletion;
});

test("workers, reads and requests for locks pass the writes, jobs and releases that wait for a delete", async () => {
  await using app = await openTest();
  await Promise.all(Array.from({ length: 16 }, (_, n) => fill(app, `a/${n}`)));
  const locks = await Promise.all(Array.from({ length: 300 }, (_, n) => app.locks.acquire(`l${n}`)));
  await app.jobs.add("q", 0);
  const deletion = app.kv.deletePrefix("a/");
  const waiting = [app.kv.put({ key: "a/z", value: "" }), app.jobs.add("q", 1), ...locks.map((one) => one.release())];
  const taken = new Promise((resolve) => app.jobs.work("q", resolve));
  const others = Promise.all([taken, app.jobs.counts("q"), app.kv.get("a/z"), app.locks.acquire("other")]);
  assert.is(await Promise.race([deletion, ...waiting, others.then(() => "others")]), "others");
  await Promise.all(waiting);
});

test("more writes may wait for a delete than the client can send at once", async () => {
  await using app = await openTest();
  const deletion = app.kv.deletePrefix("a/");
  await Promise.all([deletion, ...Array.from({ length: 1500 }, () => app.kv.increment({ key: "a/n" }))]);
  assert.is(await storedAt(app, "a/n"), "1500");
});

test("no command passes a write that waits for a short prefix delete", async () => {
  await using app = await openTest();
  const lock = await app.locks.acquire("l");
  const order: string[] = [];
  const calls = {
    delete: app.kv.deletePrefix("a/"),
    put: app.kv.put({ key: "a/1", value: "" }),
    marker: app.kv.put({ key: "ready", value: "" }),
    add: app.jobs.add("q", 0),
    release: lock.release(),
  };
  await Promise.all(Object.entries(calls).map(([name, call]) => call.then(() => order.push(name))));
  assert.equal(order.slice(0, 3), ["delete", "put", "marker"]);
});

test("a wait for a result follows the job's add behind short prefix deletes", async () => {
  await using app = await openTest();
  app.jobs.work("q", () => "done");
  const writes = [1, 2, 3, 4].flatMap(() => [app.kv.deletePrefix("a/"), app.kv.put({ key: "a/1", value: "" })]);
  const [, result] = await Promise.all([app.jobs.add("q", 0, { id: "j" }), app.jobs.result("q", "j"), ...writes]);
  assert.is(result, "done");
});

test("a job.call follows an earlier commit with a large job", async () => {
  await using app = await openTest();
  app.jobs.work("r", async (job) => {
    const commit = app.commit({
      writes: [{ key: "k", value: "first" }],
      jobs: [{ queue: "q", data: LARGE.repeat(20) }],
    });
    await Promise.all([commit, job.call("put", app.kv.put, { key: "k", value: "second" })]);
  });
  await app.jobs.result("r", (await app.jobs.add("r", 0)).id);
  assert.is(await storedAt(app, "k"), "second");
});

test("a put follows an earlier commit with a large job", async () => {
  await using app = await openTest();
  const key = "orders/1";
  await Promise.all([slowCommit(app, { writes: [{ key, value: "placed" }] }), app.kv.put({ key, value: "cancelled" })]);
  assert.is(await storedAt(app, key), "cancelled");
});

test("other keys, prefixes, queues and locks do not wait for a commit", async () => {
  await using app = await openTest();
  const large = app.jobs.add("q", "x".repeat(4_000_000));
  const commit = app.commit({ writes: [{ key: "a/1", value: "" }], jobs: [{ queue: "q", data: 0 }] });
  const others = Promise.all([
    app.kv.increment({ key: "a/10" }),
    app.kv.get("a/1"),
    app.kv.deletePrefix("b/"),
    app.commit({ writes: [{ key: "q", value: "" }] }),
    app.commit({ writes: [{ key: "c", value: "" }], jobs: [{ queue: "a/1", data: 0 }] }),
    app.locks.request("a/1", () => {}),
  ]);
  assert.is(await Promise.race([large, others.then(() => "others")]), "others");
  await Promise.all([large, commit]);
});

test("a write that waits keeps its signal and its TTL, and follows a commit that fails", async () => {
  await using app = await openTest();
  const abort = new AbortController();
  const invalid = rejection(slowCommit(app, { writes: [{ key: "k", value: 7 }, null] }), "InvalidInput");
  const aborted = app.kv.put({ key: "k", value: "aborted" }, { signal: abort.signal });
  const counted = app.kv.increment({ key: "k", ttlMs: 5000 });
  const permanent = app.kv.transact({ writes: [{ key: "k", value: "kept", ttlMs: null }] });
  abort.abort("enough");
  assert.is(await aborted.catch(String), "enough");
  await Promise.all([invalid, permanent]);
  assert.equal([(await counted).value, (await counted).expiresInMs], [1, 5000]);
  await app.advance(6000);
  assert.is(await storedAt(app, "k"), "kept");
});

test.run();
