// The rules of undoing, one by one, on `openTest`. law.test.ts checks the law that they add up to.
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { rejection } from "../../harness/rejection.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const HOUR = DAY / 24;
const giveUp = () => fail(new PermanentError("no"));

/** `step` runs a step whose effect and undo show in `effects`. */
function saga(name: string, body, options: object = { handlerWaitMs: 0 }) {
  const effects: string[] = [];
  const undo = (value) => effects.push(`undo ${value}`);
  const step = (job, name, more?) => job.step(name, () => effects.push(name) && name, { undo, ...more });
  rule(name, (world) => body({ ...world, effects, step, undo, get: () => world.app.jobs.get("q", "j") }), options);
}

saga(
  "an undo is retried for about a day, and then reported, named and passed over",
  async ({ app, run, step, effects, reports, get }) => {
    const refund = flaky(36);
    const handler = async (job) => {
      for (const name of ["a", "b", "c"]) await step(job, name, name === "b" && { undo: refund });
      giveUp();
    };
    const { isUndoing, state, timeline } = await run(handler, {}, 24 * HOUR);
    assert.equal([isUndoing, state, timeline[1].undo.state, timeline[1].undo.retries], [true, "delayed", "open", 35]);
    await app.advance(HOUR);
    assert.is((await get()).error, 'not undone: "b" (its undo failed: Error: declined); PermanentError: no');
    assert.equal(
      reports.filter((one) => one.isLastAttempt).map((one) => one.isUndoing),
      [false, true],
    );

    await app.jobs.retry("q", "j");
    await rejection(app.jobs.result("q", "j"), "JobFailed");
    assert.equal([refund.runs, (await get()).error], [37, "PermanentError: no"]);
    assert.equal(effects, ["a", "b", "c", "undo c", "undo a"]);
  },
);

saga(
  "in an undo, RetryAfter sets the backoff, a time limit ends a try, and PermanentError ends them all",
  async ({ app, run, step }) => {
    const times: number[] = [];
    const undo = () => [() => fail(new RetryAfter(77)), hang, giveUp][times.push(app.now) - 1]();
    await run((job) => step(job, "a", { undo, timeLimitMs: 100, undoBackoffMs: 5 }).then(giveUp));
    assert.equal(times, [0, 77, 300_187]);
  },
);

saga("throwing or dying before an undo is declared is one failed try", async ({ app, run, step, effects }) => {
  const faults = [giveUp, () => app.loseSession().then(hang)];
  const { timeline } = await run(async (job) => {
    if (job.isUndoing) await faults.shift()?.();
    await step(job, "a").then(giveUp);
  });
  assert.equal([effects, timeline[0].undo.retries], [["a", "undo a"], 2]);
});

saga("an undo that a deploy has removed fails, and the others run", async ({ run, step, effects }) => {
  const { error } = await run(async (job) => {
    await step(job, "a");
    await step(job, job.isUndoing ? "renamed" : "b", { undoAttempts: 2 }).then(giveUp);
  });
  assert.match(error, /^not undone: "b".*stopped at "renamed".*job.version/);
  assert.equal(effects, ["a", "b", "undo a"]);
});

saga("steps that a deploy has added above an undo are passed over", async ({ app, run, step, effects, errors }) => {
  const handler = async (job) => {
    if (app.now > 0) await Promise.all([step(job, "new"), step(job, "plain", { undo: undefined })]);
    await step(job, "a");
    if (app.now > 0) await step(job, "between");
    await step(job, "b");
    await job.waitFor("go");
    effects.push("the end");
  };
  await run(handler, { timeLimitMs: 10_000 }, 1000);
  await app.jobs.cancel("q", "j");
  await app.advance(5000);
  assert.equal(effects, ["a", "b", "undo b", "undo a"]);
  assert.equal(
    errors.map(({ data }) => data.names ?? data.error),
    [["new", "plain", "between"], 'not undone: "a" (in doubt), "b" (in doubt)'],
  );
});

saga("an undo that reads the result of an added step fails", async ({ run, step, undo, effects }) => {
  const { error } = await run(async (job) => {
    const rate = job.isUndoing && (await step(job, "rate"));
    await step(job, "a", { undo: () => undo(2 * rate), undoAttempts: 1 });
    await job.step("ship", giveUp);
  });
  assert.match(error, /^not undone: "a".*"rate" has no result.*job.version/);
  assert.equal(effects, ["a"]);
});

for (const [what, deployed] of Object.entries({
  "a step after the job's last call": (job) => job.step("last", fail).then(() => job.step("ship", fail)),
  "an added wait": (job) => job.waitFor("approval"),
  "an endless loop of steps": async (job) => {
    for (let n = 0; ; n++) await job.step(`${n}`, fail);
  },
}))
  saga(`a replay for an undo does not pass over ${what}`, async ({ run, step, effects }) => {
    const { error } = await run(async (job) => {
      if (job.isUndoing) return deployed(job).then(() => effects.push("the end"));
      await step(job, "a", { undoAttempts: 1 });
      await job.step("last", () => {}).then(giveUp);
    });
    assert.match(error, /^not undone: "a".*job.version/);
    assert.equal(effects, ["a"]);
  });

saga("a call of the job inside an undo fails that undo at once", async ({ run, step, effects }) => {
  const handler = async (job) => {
    await step(job, "a");
    await step(job, "b", { undo: () => step(job, "refund") });
    await step(job, "c", { undo: () => job.commit() }).then(giveUp);
  };
  const { state, error } = await run(handler, {}, 0);
  assert.equal([state, effects], ["failed", ["a", "b", "c", "undo a"]]);
  for (const call of ["commit", "refund"]) assert.match(error, `"${call}" cannot be called inside an undo`);
});

saga("an undo that a deploy has added covers the recorded step", async ({ app, run, step, effects }) => {
  await run(async (job) => {
    await step(job, "a", app.now === 0 && { undo: undefined });
    await job.sleep("deploy", 1000).then(giveUp);
  });
  assert.equal(effects, ["a", "undo a"]);
});

saga(
  "an undo that is added while the job sleeps is reported at a cancel",
  async ({ app, run, step, effects, errors }) => {
    const handler = async (job) => {
      await step(job, "a", app.now === 0 && { undo: undefined });
      await step(job, "plain", { undo: undefined });
      await step(job, "b");
      await job.waitFor("go");
    };
    await run(handler, {}, 1000);
    await app.jobs.cancel("q", "j");
    await app.advance(1000);
    assert.equal([effects, errors.map(({ data }) => data.names)], [["a", "plain", "b", "undo b"], [["a"]]]);
  },
);

saga("a step that only a forgotten failure led to is undone", async ({ run, step, effects }) => {
  const card = flaky(1);
  await run(async (job) => {
    await job.step("card", card).catch((error) => step(job, "wallet").then(() => fail(error)));
    giveUp();
  });
  assert.equal([card.runs, effects], [2, ["wallet", "undo wallet"]]);
});

saga("a slow branch declares its undo after the replayed handler has ended", async ({ app, run, undo, effects }) => {
  const [lost, replayed] = [gate<string>(), gate()];
  const handler = (job) => {
    const slow = Promise.resolve(job.isUndoing && replayed).then(() => job.step("a", () => lost, options));
    return Promise.race([slow, job.sleep("deadline", 10)]).then(giveUp);
  };
  const options = { undo, undoAttempts: 1 };
  await run(handler, {}, 100);
  lost.open("a");
  await app.advance(1000);
  replayed.open();
  await app.advance(0);
  assert.equal(effects, ["undo a"]);
});

saga("the steps of every attempt are undone, also if their names differ", async ({ run, step, effects }) => {
  await run((job) => step(job, `a${job.attempt}`).then(fail), { attempts: 2 });
  assert.equal(effects, ["a1", "a2", "undo a2", "undo a1"]);
});

saga(
  "a retry starts an undone job afresh, with a new key and new children",
  async ({ app, run, step, effects, undo }) => {
    const keys = new Set();
    app.jobs.work("c", () => effects.push("child") && "child");
    await run(
      async (job) => {
        keys.add(job.idempotencyKey);
        await step(job, "a");
        await job.child("child", "c", 0, { id: "fixed", undo });
        if (keys.size === 1) giveUp();
      },
      {},
      1000,
    );
    await app.jobs.retry("q", "j");
    await app.jobs.result("q", "j");
    assert.equal(effects, ["a", "child", "undo child", "undo a", "a", "child"]);
  },
);

saga(
  "a job that is being undone is unfinished, and only undo: false cancels it",
  async ({ app, run, step, effects, get }) => {
    const { jobs } = app;
    await run((job) => step(job, job.id).then(() => job.waitFor("go")), { key: "k" });
    await jobs.add("q", 0, { id: "next", key: "k" });
    await jobs.pause("q");
    assert.ok(await jobs.cancel("q", "j"));
    await app.advance(30 * DAY);
    for (const call of ["cancel", "remove", "retry"]) assert.is(await jobs[call]("q", "j"), false, call);
    assert.is(await jobs.send("q", "j", "go"), false);
    assert.is(await jobs.cancelAll("q", "waiting"), 0);
    assert.is((await jobs.get("q", "next")).state, "blocked");
    await jobs.add("q", 0, { id: "behind" });
    assert.is(await jobs.cancelAll("q", "waiting"), 1);

    assert.ok(await jobs.cancel("q", "j", { undo: false }));
    assert.match((await rejection(jobs.result("q", "j"), "JobCancelled")).message, 'not undone: "j" (');
    assert.is((await get()).isUndoing, undefined);
    await jobs.cancel("q", "next");
    await jobs.resume("q");
    await jobs.retry("q", "j");
    await rejection(jobs.result("q", "j"), "JobCancelled");
    assert.equal(effects, ["j", "undo j"]);
  },
);

saga(
  "a job that was cancelled without its undos continues when it is retried",
  async ({ app, run, step, effects, undo }) => {
    await run(async (job) => {
      await step(job, "a");
      await job.child("child", "c", 0, { undo }).then(giveUp);
    });
    await app.jobs.cancel("q", "j", { undo: false });
    await app.jobs.retry("q", "j");
    app.jobs.work("c", () => "child");
    await rejection(app.jobs.result("q", "j"), "JobFailed");
    assert.equal(effects, ["a", "undo child", "undo a"]);
  },
);

saga(
  "a parent that is retried while its child is being undone gets a fresh child",
  async ({ app, run, step, effects }) => {
    app.jobs.work("c", (job) => step(job, "a").then(() => job.sleep("nap", 5000)));
    await run((job) => job.child("child", "c", 0), {}, 0);
    await app.jobs.pause("c");
    await app.jobs.cancel("q", "j");
    await app.jobs.retry("q", "j");
    await app.jobs.resume("c");
    await app.advance(60_000);
    await app.jobs.result("q", "j");
    assert.equal(effects, ["a", "undo a", "a"]);
  },
);

saga(
  "a commit that comes after the cancel is refused, and never settles in the replay",
  async ({ app, run, step, effects }) => {
    const { state } = await run(async (job) => {
      await step(job, "a");
      void app.jobs.cancel("q", "j");
      await job.commit({ writes: [{ key: "shipped", value: "yes" }] });
      effects.push("committed");
    });
    assert.equal([state, effects, await app.kv.get("shipped")], ["cancelled", ["a", "undo a"], undefined]);
  },
);

saga("a handler that commits first is done, whatever it throws next", async ({ run, step, effects }) => {
  const { state } = await run((job) =>
    step(job, "a")
      .then(() => job.commit())
      .then(giveUp),
  );
  assert.equal([state, effects], ["done", ["a"]]);
});

saga(
  "a hung step delays the undos by five minutes, and is named like an unstorable one",
  async ({ app, run, step, undo, effects, get }) => {
    await run(
      async (job) => {
        await step(job, "a");
        await job.step("odd", () => Symbol(), { undo }).catch(() => {});
        await job.step("hung", hang, { undo });
      },
      {},
      0,
    );
    await app.jobs.cancel("q", "j");
    await app.advance(HOUR);
    const { error, at } = await get();
    assert.is(error, 'not undone: "hung" (in doubt), "odd" (its result cannot be stored)');
    assert.equal([at, effects], [300_000, ["a", "undo a"]]);
  },
);

saga("a cancel lets a running step finish, with the steps inside it", async ({ app, run, undo, effects }) => {
  const cancelled = gate();
  await run((job) => job.step("outer", () => cancelled.then(() => job.step("inner", () => "inner")), { undo }), {}, 0);
  await app.jobs.cancel("q", "j");
  await app.advance(1000);
  cancelled.open();
  await rejection(app.jobs.result("q", "j"), "JobCancelled");
  assert.equal(effects, ["undo inner"]);
});

saga("a child that is cancelled while its plain handler runs is named", async ({ app, run, undo }) => {
  app.jobs.work("c", hang);
  const { error } = await run((job) =>
    Promise.all([job.child("c", "c", 0, { undo }), job.sleep("s", 10).then(giveUp)]),
  );
  assert.match(error, 'not undone: "c" (in doubt)');
});

saga("a failure cancels only the children with an undo, however many", async ({ app, run, undo }) => {
  const { state } = await run(
    async (job) => {
      for (let n = 0; n < 1500; n++) void job.child(`${n}`, "c", 0, n % 5 === 0 ? {} : { undo });
      await job.sleep("s", 10).then(giveUp);
    },
    {},
    1000,
  );
  const { waiting, cancelled } = await app.jobs.counts("c");
  assert.equal([state, waiting, cancelled], ["failed", 300, 1200]);
});

saga("an undo can take the lock inside which the replay has stopped", async ({ app, run, step, effects }) => {
  const undo = () => app.locks.request("l", () => effects.push("undone"));
  await run(async (job) => {
    await step(job, "a", { undo });
    await app.locks.request("l", async () => {
      await job.step("cancel", () => app.jobs.cancel("q", "j"));
      await step(job, "b", { undo: undefined });
    });
  });
  assert.equal(effects, ["a", "undone"]);
});

saga(
  "an undo gets the recorded result, after slow I/O and a change by the handler",
  async ({ run, undo, effects }) => {
    await run(async (job) => {
      await sleep(5);
      const bytes = await job.step("a", () => Buffer.from("a"), { undo });
      bytes.fill(0);
      giveUp();
    });
    assert.equal(effects, ["undo a"]);
  },
  {},
);

saga("misuse of undo gets a typed error, and the step does not run", async ({ app, run, step, effects }) => {
  const { error } = await run(async (job) => {
    await job.step("outer", async () => void (await rejection(step(job, "inner"), "InvalidInput")));
    for (const bad of [{ undo: 1 }, { undoAttempts: 0 }, { undoBackoffMs: -1 }, { timeLimitMs: 0 }])
      await rejection(step(job, "bad", bad), "InvalidOptions");
    await step(job, "a", { undo: () => job.sleep("s", 1), undoAttempts: 1 }).then(giveUp);
  });
  assert.match(error, "inside an undo");
  assert.equal(effects, ["a"]);
  await rejection(app.jobs.cancel("q", "j", { undo: "no" }), "InvalidOptions");
});

saga(
  "a retry keeps the steps and the key if no undo has run, and a late result is reported",
  async ({ app, run, step, undo, effects, errors }) => {
    const keys: string[] = [];
    const late = gate();
    await run(
      async (job) => {
        await step(job, "plain", { undo: undefined });
        await job.step("charge", () => keys.push(job.idempotencyKey) === 1 && late, { undo, timeLimitMs: 10 });
      },
      { attempts: 1 },
    );
    assert.match(errors.at(-1).message, '"charge" (in doubt)');
    late.open();
    await app.jobs.retry("q", "j");
    await app.jobs.result("q", "j");
    assert.equal([effects, keys[1]], [["plain"], keys[0]]);
    assert.match(errors.at(-1).message, "returned after its time limit");
  },
);

saga(
  "a retry of a parent repeats only the undo that failed in its grandchild",
  async ({ app, run, step, undo, effects, get }) => {
    const refund = flaky(1);
    const { error } = await run(async (job) => {
      await step(job, `${job.data}`, job.data === 2 && { undo: refund, undoAttempts: 1 });
      await (job.data === 2 ? giveUp() : job.child("c", "q", job.data + 1, { undo }));
    });
    assert.match(error, 'not undone: "c" (the child has undos left)');
    await app.jobs.retry("q", "j");
    await app.advance(1000);
    const job = await get();
    assert.equal([job.state, job.error.startsWith("not undone"), refund.runs], ["failed", false, 2]);
    assert.equal(effects, ["0", "1", "2", "undo 1", "undo 0"]);
  },
);

saga("a replay that stops does not keep a lock of acquire", async ({ app, run, step, effects }) => {
  await run(async (job) => {
    await step(job, "a");
    await using _ = await app.locks.acquire("l");
    await job.step("cancel", () => app.jobs.cancel("q", "j"));
    await step(job, "b", { undo: undefined });
  });
  assert.equal(effects, ["a", "undo a"]);
  assert.ok(await app.locks.acquire("l", { ifAvailable: true }));
});

saga("every try that times out gets five minutes to return before the undos", async ({ app, run, step, undo, get }) => {
  const options = { undo, attempts: 3, backoffMs: 200_000, timeLimitMs: 100_000 };
  await run((job) => step(job, "a").then(() => job.step("b", hang, options)), {}, 790_000);
  assert.is((await get()).state, "running");
  await app.advance(20_000);
  assert.is((await get()).state, "delayed");
});

saga("a step with an undo is refused inside the callback of a lock", async ({ app, run, step, effects }) => {
  const { error } = await run((job) => step(job, "a").then(() => app.locks.request("l", () => step(job, "b"))));
  assert.match(error, '"b" is called under a lock');
  assert.equal(effects, ["a", "undo a"]);
});

saga("retryAll leaves the child of a saga to its parent", async ({ app, run, step }) => {
  const ship = flaky(1);
  app.jobs.work("c", ship, { onError() {} });
  await run((job) => step(job, "a").then(() => job.child("ship", "c", 0, { attempts: 1 })), { attempts: 1 });
  for (const queue of ["c", "q", "c"]) {
    assert.is(await app.jobs.retryAll(queue, "failed"), Number(queue === "q"));
    await app.advance(2 * DAY);
  }
  assert.is(ship.runs, 2);
});

saga("retryAll passes over an undone job with a step that was cut short", async ({ app, run, step, undo }) => {
  const charge = (job) => job.step("charge", job.id === "j" ? hang : giveUp, { undo, timeLimitMs: 10 });
  await app.jobs.add("q", 0, { id: "behind", delayMs: HOUR });
  await run((job) => step(job, "a").then(() => charge(job)), { attempts: 1 });
  await app.jobs.pause("q");
  assert.is(await app.jobs.retryAll("q", "failed"), 1);
  assert.ok(await app.jobs.retry("q", "j"));
});

saga("retryAll does not restart a job whose undos it has repeated", async ({ app, run, step, effects }) => {
  const refund = flaky(1);
  await run((job) => step(job, "a", { undo: refund, undoAttempts: 1 }).then(giveUp));
  for (const count of [1, 0]) {
    assert.is(await app.jobs.retryAll("q", "failed"), count);
    await app.advance(1000);
  }
  assert.equal([effects, refund.runs], [["a"], 2]);
});

saga("an undone job is not retried beside its unfinished child", async ({ app, run, step }) => {
  await run((job) => Promise.all([job.child("c", "c", 0, { id: "c" }), step(job, "a").then(giveUp)]));
  assert.equal([await app.jobs.retry("q", "j"), await app.jobs.retryAll("q", "failed")], [false, 0]);
  await app.jobs.cancel("c", "c");
  assert.ok(await app.jobs.retry("q", "j"));
});

saga("a new saga with an old id does not replace the old one's child", async ({ app, run, step }) => {
  const pay = flaky(0);
  app.jobs.work("c", pay);
  const handler = (job) => step(job, "a").then(() => job.child("pay", "c", 0, { id: "invoice" }));
  await run(handler, {}, 1000);
  await app.jobs.remove("q", "j");
  const { state } = await run(handler, { attempts: 1 }, 1000);
  assert.equal([state, pay.runs], ["failed", 1]);
});

saga("the undo of an empty step reverses a later call whose reply was lost", async ({ run }) => {
  const paid = new Set();
  const { error } = await run(async (job) => {
    const key = await job.step("intent", () => job.idempotencyKey, { undo: (key) => paid.delete(key) });
    await job.step("charge", () => paid.add(key) && fail(new Error("reset")));
  });
  assert.equal([error, paid.size], ["Error: reset", 0]);
});

for (const depth of [0, 1, 2])
  saga(
    `a lost reply at depth ${depth} is named, and only retry repeats it`,
    async ({ app, run, step, undo, errors }) => {
      const paid = new Set();
      const handler = async (job) => {
        const level = job.id === "j" ? 0 : job.data;
        if (level < depth) return job.child("c", "q", level + 1);
        await step(job, "a");
        const charge = () => paid.add(job.idempotencyKey) && fail(new Error("reset"));
        await job.step("charge", charge, { undo, attempts: 2, backoffMs: DAY });
      };
      await run(handler, {}, 1000);
      await app.jobs.cancel("q", "j");
      await app.advance(1000);
      assert.match(errors.at(-1).message, '"charge" (in doubt)');
      assert.is(await app.jobs.retryAll("q", "cancelled"), 0);
      assert.ok(await app.jobs.retry("q", "j"));
      await app.advance(1000);
      assert.is(paid.size, 2);
    },
  );

saga("a step that threw is undone as of the attempt in which it returned", async ({ run, effects }) => {
  const charge = flaky(1);
  const { error } = await run((job) => job.step("a", charge, { undo: () => effects.push(job.attempt) }).then(giveUp));
  assert.equal([error, effects], ["PermanentError: no", [2]]);
});

for (const [name, acquire] of Object.entries({
  acquire: (locks) => locks.acquire("l"),
  acquireAll: (locks) => locks.acquireAll(["l", "m"]),
  "a semaphore": (locks) => locks.semaphore("l", 2).acquire(),
}))
  saga(`a step with an undo is refused under ${name}, until the release`, async ({ app, run, step, effects }) => {
    const { error } = await run(async (job) => {
      await job.step("first", () => {});
      await job.sleep("until locks are watched", HOUR);
      await (await acquire(app.locks)).release();
      await step(job, "a");
      await using _ = await acquire(app.locks);
      await step(job, "b");
    });
    assert.match(error, '"b" is called under a lock');
    assert.equal(effects, ["a", "undo a"]);
  });

saga("the locks of other jobs, of the application and of steps refuse no undo", async ({ app, run, step, effects }) => {
  await app.locks.acquire("app");
  await run(async (job) => {
    if (job.id !== "j") return void (await app.locks.acquire("other"));
    await Promise.all([job.child("other", "q", 0), job.sleep("s", 10)]);
    await job.step("own", async () => void (await app.locks.acquire("step")));
    await step(job, "a").then(giveUp);
  });
  assert.equal(effects, ["a", "undo a"]);
});

saga("an undo whose lock only the replay notices waits for a fix", async ({ app, run, step, effects }) => {
  let isFixed = false;
  const { error } = await run(async (job) => {
    await using _ = job.isUndoing && !isFixed ? await app.locks.acquire("l") : null;
    await step(job, "a").then(giveUp);
  });
  assert.match(error, /^not undone: "a".*under a lock/);
  assert.equal(effects, ["a"]);
  isFixed = true;
  await app.jobs.retry("q", "j");
  await app.advance(1000);
  assert.equal(effects, ["a", "undo a"]);
});

test.run();
