// The rules of the journal, one by one, on `openTest`. law.test.ts checks the law that they add up to.
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate, type Loose } from "./support.ts";

rule(
  "a failure that the handler got past is replayed with its name, message, code and cause",
  async ({ runMoving: run }) => {
    const charge = flaky(1, Object.assign(new TypeError("declined", { cause: new Error("402") }), { code: "CARD" }));
    const { result } = await run(async (job) => {
      const { name, message, code, cause } = await job.step("charge", charge).catch((error) => error);
      await job.sleep("later", 1000);
      if (job.attempt === 1) throw new Error("unrelated");
      return [name, message, code, cause.message];
    });
    assert.equal(result, ["TypeError", "declined", "CARD", "402"]);
    assert.is(charge.runs, 1);
  },
);

rule("a thrown value that is no error is replayed as it was", async ({ runMoving: run }) => {
  const thrown = ["text", undefined, null, { status: 402 }];
  const { result } = await run(async (job) => {
    const ends = await Promise.allSettled(thrown.map((value, n) => job.step(`s${n}`, () => Promise.reject(value))));
    await job.sleep("later", 1000);
    return ends.map(({ reason }: Loose) => reason);
  });
  assert.equal(result, thrown);
});

for (const [how, rethrow] of Object.entries({
  itself: (error) => error,
  "as a cause": (cause) => new Error("wrapped", { cause }),
  "in an AggregateError": (error) => new AggregateError([error]),
}))
  rule(`a failure that ends the attempt ${how} is forgotten, also after a sleep`, async ({ run }) => {
    const charge = flaky(1);
    const { result } = await run(
      async (job) => {
        const [end]: Loose = await Promise.allSettled([job.step("charge", charge)]);
        await job.sleep("later", 1000);
        return end.reason ? fail(rethrow(end.reason)) : end.value;
      },
      { timeLimitMs: 40 },
    );
    assert.is(result, 2);
  });

rule("a failure that only RetryAfter follows is forgotten, and leaves no record behind", async ({ run }) => {
  const poll = flaky(20);
  const info = await run((job) => job.step("poll", poll).catch(() => fail(new RetryAfter(1000))), { attempts: 1 });
  assert.is(info.result, 21);
  assert.is(info.timeline.length, 1);
});

rule("a replay that fails early does not forget a failure that an earlier run got past", async ({ runMoving: run }) => {
  const charge = flaky(1);
  let runs = 0;
  await run(async (job) => {
    await job.step("charge", charge).catch(() => {});
    if (++runs === 2) throw new Error("the database is down");
    await job.sleep("later", 1000);
  });
  assert.is(charge.runs, 1);
});

rule("a failing run records its running steps first, and an open sleep keeps its date", async ({ run }) => {
  const [slow, lookup] = [flaky(0), flaky(1)];
  const { at, addedAt } = await run((job) =>
    Promise.all([job.step("slow", () => sleep(20).then(slow)), job.step("lookup", lookup), job.sleep("nap", 5000)]),
  );
  assert.is(slow.runs, 1);
  assert.is(lookup.runs, 2);
  assert.is(at - addedAt, 5000);
});

for (const [limit, timeLimitMs] of [
  ["five minutes", undefined],
  ["its time limit", 1000],
] as const) {
  rule(
    `a failing run waits for a hung step for ${limit}, and reports its own error`,
    async ({ run }) => {
      const refuse = () => fail(new PermanentError("no"));
      const info = await run((job) => Promise.all([job.step("hung", hang), job.step("refuse", refuse)]), {
        timeLimitMs,
      });
      assert.is(info.error, "PermanentError: no");
      assert.is(info.at - info.addedAt, timeLimitMs ?? 300_000);
    },
    { handlerWaitMs: 0 },
  );

  rule(
    `a hung step loses against a sleep, and delays the next suspension for ${limit}`,
    async ({ run }) => {
      const info = await run(
        async (job) => {
          await Promise.race([job.step("hung", hang), job.sleep("timeout", 100)]);
          await job.waitFor("next");
        },
        { timeLimitMs },
      );
      assert.is(info.awaits, "next");
      assert.is(info.attempt, 0);
    },
    { handlerWaitMs: 0 },
  );
}

rule("a wait that lost a race does not suspend the code after the race", async ({ run }) => {
  const after = flaky(0);
  const { result } = await run(async (job) => {
    await Promise.race([job.waitFor("never").then(() => "message"), job.sleep("timeout", 1000)]);
    // Counts turns of the event loop, because on a busy host one longer pause can end within a single turn.
    for (let turn = 0; turn < 10; turn++) await sleep(1);
    return after();
  });
  assert.is(result, 1);
});

rule("a wait that lost a race and is awaited later suspends the job", async ({ run }) => {
  const info = await run(async (job) => {
    const answer = job.waitFor("answer");
    await Promise.race([answer, job.sleep("remind", 1000)]);
    await sleep(1);
    await answer;
  });
  assert.is(info.state, "delayed");
});

const hiddenRace = (job) => Promise.race([(async () => await job.waitFor("never"))(), job.sleep("timeout", 1000)]);

rule("a wait that lost a race inside an async function holds up nothing", async ({ app, run }) => {
  await run((job) => hiddenRace(job).then(() => sleep(10, "went on")), {}, 1000);
  assert.is(await app.jobs.result("q", "j"), "went on");
});

rule("a job that was suspended too soon continues even if that run never says so", async ({ run }) => {
  let runs = 0;
  const { state } = await run((job) => hiddenRace(job).then(() => (++runs === 1 ? hang() : undefined)));
  assert.is(state, "done");
});

rule(
  "a handler that rejects when its signal aborts still sleeps, without an attempt or a busy loop",
  async ({ run }) => {
    let runs = 0;
    const { state } = await run(
      (job) => {
        runs++;
        const aborted = new Promise((_, reject) => job.signal.addEventListener("abort", reject));
        return Promise.race([aborted, Promise.all([job.sleep("a", 1000), job.sleep("b", DAY / 2)])]);
      },
      { attempts: 1 },
    );
    assert.is(state, "done");
    assert.ok(runs <= 5, `${runs} runs`);
  },
  { handlerWaitMs: 0 },
);

rule("of two early messages, the one that came first wins a race", async ({ app }) => {
  await app.jobs.add("q", 0, { id: "j" });
  for (const name of ["reject", "approve"]) await app.jobs.send("q", "j", name, name);
  app.jobs.work("q", (job) => Promise.race([job.waitFor("approve"), job.waitFor("reject")]));
  assert.is(await app.jobs.result("q", "j"), "reject");
});

rule("a sleep that ended while no worker ran beats a later message", async ({ app, run }) => {
  await run((job) => Promise.race([job.waitFor("late"), job.sleep("timeout", 1000).then(() => "timeout")]), {}, 0);
  await app.jobs.pause("q");
  await app.advance(2000);
  await app.jobs.send("q", "j", "late", "message");
  await app.jobs.resume("q");
  assert.is(await app.jobs.result("q", "j"), "timeout");
});

rule("a step that was retried inside a step does not hold up a replay", async ({ app, run, errors }) => {
  const inner = flaky(1);
  const handler = async (job) => {
    await job.step("outer", () => job.step("inner", inner, { attempts: 2, backoffMs: 5 }));
    await job.sleep("nap", 60_000);
    return app.now;
  };
  assert.equal([(await run(handler)).result, inner.runs, errors], [60_005, 2, []]);
});

rule(
  "a wait inside a step rejects, also after an await, and a step inside a step is recorded",
  async ({ run, errors }) => {
    const [inner, second] = [flaky(0), flaky(1)];
    const { result } = await run(async (job) => {
      const { code } = await job
        .step("waits", () => sleep(1).then(() => job.sleep("inside", 1)))
        .catch((error) => error);
      const outer = async () => [await job.step("inner", inner), await job.step("second", second)];
      const values = await job.step("outer", outer, { attempts: 2, backoffMs: 0 });
      await job.sleep("later", 1000);
      return { code, values };
    });
    assert.equal(result, { code: "InvalidInput", values: [1, 2] });
    assert.equal(errors, []);
  },
);

rule("suspending inside a lock's callback fails the job for good, and frees the lock", async ({ app, run }) => {
  const info = await run((job) => app.locks.request("a", () => sleep(1).then(() => job.sleep("pace", 50))));
  assert.is(info.state, "failed");
  assert.is(info.attempt, 1);
  assert.match(info.error, /"pace".*lock.*key/);
  assert.ok(await app.locks.request("a", { ifAvailable: true }, (lock) => lock !== null));
});

rule("a sleep that began outside a lock and is awaited inside it fails the job too", async ({ app, run }) => {
  const handler = async (job) => {
    const pace = job.sleep("pace", 50);
    await sleep(5);
    await app.locks.request("a", () => pace);
  };
  await run(handler, {}, 0);
  assert.match(await app.jobs.result("q", "j").catch(String), /"pace".*lock/);
  assert.ok(await app.locks.request("a", { ifAvailable: true }, (lock) => lock !== null));
});

rule(
  "a lock around the worker, a released lock and a step's backoff inside a lock fail nothing",
  async ({ app, run }) => {
    const charge = flaky(1);
    // Locks are tracked only once the process has run a job.
    app.jobs.work("earlier", () => {});
    await app.jobs.result("earlier", (await app.jobs.add("earlier", 0)).id);
    const { result } = await app.locks.request("leader", () =>
      run(async (job) => {
        const value = await app.locks.request("a", () => job.step("charge", charge, { attempts: 2 }));
        await job.sleep("later", 1000);
        return value;
      }),
    );
    assert.is(result, 2);
  },
  { handlerWaitMs: 0 },
);

rule("a result that cannot be stored ends the job, and only an operator repeats the work", async ({ app, run }) => {
  let runs = 0;
  const info = await run((job) =>
    job.step("send", () => ({ reply: ++runs === 1 ? new URL("a:b") : "ok" }), { attempts: 3 }),
  );
  assert.match(info.error, /step "send".*value\.reply.*URL/);
  assert.is(info.attempt, 1);
  assert.is(runs, 1);
  await app.jobs.retry("q", "j");
  assert.equal(await app.jobs.result("q", "j"), { reply: "ok" });
});

rule("a result that cannot be stored stays recorded if another error ends the attempt", async ({ run }) => {
  const send = flaky(0);
  await run((job) => job.step("send", () => send() && Symbol()).catch(() => fail(new Error("other"))));
  assert.is(send.runs, 1);
});

rule(
  "a renamed step is reported once, and holds up no replay",
  async ({ app, run, errors }) => {
    let name = "old";
    await run((job) => job.step(name, () => 1).then(() => job.sleep("later", 1000)), {}, 0);
    await app.jobs.add("q", 0);
    await app.drain();
    name = "new";
    await app.advance(DAY);
    assert.is((await app.jobs.counts("q")).done, 2);
    assert.equal(
      errors.map(({ data }) => data.names),
      [["old"]],
    );
  },
  { handlerWaitMs: 0 },
);

rule("a step's own retries double their backoff, use no attempt, and throw the last error", async ({ app, run }) => {
  const times: number[] = [];
  const pay = () => fail(new Error(`try ${times.push(app.now)}`));
  const info = await run((job) => job.step("pay", pay, { attempts: 3 }).catch(({ message }) => message), {
    attempts: 1,
  });
  assert.equal(times, [0, 1000, 3000]);
  assert.is(info.result, "try 3");
  assert.is(info.timeline[0].retries, 2);
});

rule("in a step with retries, RetryAfter sets the backoff and PermanentError ends them", async ({ app, run }) => {
  const times: number[] = [];
  const pay = () => fail(times.push(app.now) === 1 ? new RetryAfter(77) : new PermanentError("no"));
  await run((job) => job.step("pay", pay, { attempts: 9 }));
  assert.equal(times, [0, 77]);
});

rule(
  "a worker that closes during a race hands the job back with its waits",
  async ({ app }) => {
    const started = gate();
    const handler = (job) => Promise.race([job.waitFor("m"), job.step("hung", () => hang(started.open()))]);
    const worker = app.jobs.work("q", handler);
    await app.jobs.add("q", 0, { id: "j", attempts: 1 });
    await started;
    await worker.close({ graceMs: 1 });
    await app.jobs.send("q", "j", "m", "message");
    app.jobs.work("q", handler);
    await app.advance(300_000);
    assert.is(await app.jobs.result("q", "j"), "message");
  },
  { handlerWaitMs: 0 },
);

rule("a commit into a full queue postpones the job, and uses no attempt", async ({ app, run }) => {
  await app.jobs.configure("ship", { maxWaiting: 0 });
  const info = await run((job) => job.commit({ jobs: [{ queue: "ship", data: 0 }] }), { attempts: 1 }, 70_000);
  assert.is(info.state, "delayed");
  await app.jobs.configure("ship", { maxWaiting: null });
  await app.advance(1000);
  assert.is((await app.jobs.get("q", "j")).state, "done");
});

rule("a commit for which the job's own queue never has free quota fails in the end", async ({ app, run }) => {
  await app.jobs.configure("q", { maxWaiting: 1 });
  const info = await run(
    (job) => job.commit({ jobs: [0, 1].map((data) => ({ queue: "q", data })) }),
    { attempts: 1 },
    70_000,
  );
  assert.match(info.error, "maxWaiting");
  assert.ok(info.at > 29_000);
});

test.run();
