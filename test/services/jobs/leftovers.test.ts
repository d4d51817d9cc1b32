// What a saga leaves behind, and replays that take another path. law/shapes.ts has the same in generated handlers.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const nothing = () => {};
const giveUp = () => fail(new PermanentError("no"));
const plain = (job, name) => job.step(name, nothing);
const charge = (job, undo: () => unknown = nothing) => job.step("charge", nothing, { undo });
const saga = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });

for (const [what, [call, named, retried]] of Object.entries({
  "a step without an undo": [(job) => plain(job, "a"), true, 0],
  "a child without an undo": [(job) => job.child("a", "c", 0), true, 0],
  "a step whose result is lost": [(job) => job.step("a", Symbol), true, 0],
  "a step inside one that was declined": [
    (job) => job.step("b", () => plain(job, "a").then(giveUp), { undo: fail }),
    true,
    0,
  ],
  "a step inside one that was declined beside one that is undone": [
    (job) => {
      const declined = job.step("b", () => plain(job, "a").then(giveUp), { undo: fail });
      return job.step("beside", () => declined.catch(nothing), { undo: nothing });
    },
    true,
    0,
  ],
  "a step two levels inside one that is undone": [
    (job) => job.step("c", () => job.step("b", () => plain(job, "a")), { undo: nothing }),
    false,
    1,
  ],
  "the step of a failed child": [(job) => job.child("b", "c", "fails"), false, 0],
  "a step inside one that is undone": [(job) => job.step("b", () => plain(job, "a"), { undo: nothing }), false, 1],
  "a version and a sleep": [(job) => job.version("v", 2).then(() => job.sleep("s", 1)), false, 1],
} as const))
  saga(`retryAll ${retried ? "repeats" : "does not repeat"} ${what}`, async ({ app, run }) => {
    app.jobs.work("c", (job) => plain(job, "own").then(() => job.data && giveUp()), { onError() {} });
    const { error } = await run((job) =>
      charge(job)
        .then(() => call(job))
        .finally(giveUp),
    );
    assert.is(error, `${named ? 'not undone: "a" (it has no undo); ' : ""}PermanentError: no`);
    assert.is(await app.jobs.retryAll("q", "failed"), retried);
  });

saga("generated nested steps in parallel are named exactly if they stay in effect", async ({ app }) => {
  const random = new Random(1);
  const branch = (name) => ({
    name,
    depth: random.integer(0, 2),
    fails: random.chance(0.3),
    undoes: random.chance(0.8),
  });
  const plans = Array.from({ length: 50 }, () => [..."abc"].map(branch));
  const handler = async (job) => {
    const nest = async (name, depth) => depth > 0 && job.step(name + depth, () => nest(name, depth - 1));
    const run = ({ name, depth, fails, undoes }) =>
      job.step(name, () => nest(name, depth).then(fails ? giveUp : nothing), undoes ? { undo: nothing } : {});
    await charge(job);
    await Promise.allSettled(job.data.map(run)).then(giveUp);
  };
  app.jobs.work("q", handler, { onError() {} });
  for (const plan of plans) {
    const { id } = await app.jobs.add("q", plan);
    await app.advance(1000);
    const left = plan.flatMap(({ name, depth, fails, undoes }) =>
      undoes && !fails ? [] : [name, `${name}1`, `${name}2`].slice(Number(fails), depth + 1),
    );
    assert.equal([...((await app.jobs.get("q", id)).error.match(/(?<=")\w+/g) ?? [])].sort(), left);
  }
});

saga("a step before the first undo is not named, and only retry repeats it", async ({ app, run }) => {
  const { error } = await run((job) =>
    plain(job, "a")
      .then(() => charge(job))
      .then(giveUp),
  );
  assert.equal([error, await app.jobs.retryAll("q", "failed")], ["PermanentError: no", 0]);
  assert.ok(await app.jobs.retry("q", "j"));
});

saga("retryAll does not run a child that failed before the first undo twice", async ({ app, run }) => {
  app.jobs.work("c", giveUp, { onError() {} });
  await run((job) => job.child("c", "c", 0).catch(() => charge(job).then(giveUp)));
  assert.equal([await app.jobs.retryAll("q", "failed"), await app.jobs.retryAll("c", "failed")], [0, 1]);
});

for (const [what, child] of Object.entries({
  "a step in doubt": (job) => job.step("a", flaky(9), { undo: nothing }),
  "a failed undo": (job) => charge(job, giveUp).then(giveUp),
}))
  saga(`retryAll does not replace a child with ${what}`, async ({ app, run }) => {
    app.jobs.work("c", child, { onError() {} });
    const { state } = await run((job) => charge(job).then(() => job.child("c", "c", 0)));
    assert.equal([state, await app.jobs.retryAll("q", "failed")], ["failed", 0]);
  });

saga("a step that ends after the cancel is reported, and many are counted", async ({ app, run, errors }) => {
  await run(async (job) => {
    await charge(job);
    for (let n = 0; n < 99; n++) await plain(job, `${n}`);
    await job.step("ship", () => app.jobs.cancel("q", "j"));
  });
  const [{ message }] = errors;
  assert.match(message, ': not undone: "ship" (it has no undo), "98"');
  assert.is(message.match(/no undo/g).length + Number(/and (\d+) more$/.exec(message)![1]), 100);
});

saga("a sleeping job passes over an added step at once, and doubts its undo", async ({ app, run }) => {
  const refund = flaky(0);
  await run(async (job) => {
    if (job.isUndoing) await plain(job, "added");
    await charge(job, refund).then(() => job.waitFor("go"));
  });
  await app.jobs.cancel("q", "j");
  await app.advance(0);
  assert.equal([(await app.jobs.get("q", "j")).error, refund.runs], ['not undone: "charge" (in doubt)', 1]);
  assert.is(await app.jobs.retryAll("q", "cancelled"), 0);
});

saga("a retry repeats an undo that failed before one in doubt", async ({ app, run }) => {
  const release = flaky(1, new PermanentError("down"));
  await run(async (job) => {
    if (job.isUndoing) await plain(job, "added");
    await charge(job);
    await job.step("reserve", nothing, { undo: release });
    await job.step("ship", giveUp);
  });
  await app.jobs.retry("q", "j");
  await app.advance(DAY);
  assert.equal([(await app.jobs.get("q", "j")).state, release.runs], ["failed", 2]);
});

for (const join of ["all", "race"])
  saga(`a step that was cut short in Promise.${join} gets no early placeholder`, async ({ app, run }) => {
    const [slow, refund] = [gate(), flaky(0)];
    const handler = async (job) => {
      const joined = Promise[join]([job.step("hung", hang), job.sleep("s", 1)]);
      const rest = async () => {
        if (job.isUndoing) await slow;
        await charge(job, refund).then(() => job.waitFor("go"));
      };
      await (join === "all" ? Promise.all([joined, rest()]) : joined.then(rest));
    };
    await run(handler);
    await app.jobs.cancel("q", "j");
    await app.advance(join === "all" ? 301_000 : 1000);
    slow.open();
    await app.advance(1000);
    assert.equal([(await app.jobs.get("q", "j")).error, refund.runs], [undefined, 1]);
  });

saga("a failure that only a replay rethrows stays recorded until failedSteps", async ({ app, run, errors }) => {
  const card = flaky(1, new RangeError("declined"));
  const lookUp = flaky(0);
  const { error } = await run(async (job) => {
    try {
      await job.step("card", card);
    } catch (error) {
      if (lookUp() > 1) throw error;
      await plain(job, "invoice").then(() => job.sleep("term", 1000));
    } finally {
      await plain(job, "close");
    }
  });
  assert.match(error, /^RangeError: declined; .*"card".*"invoice".*does not run again/);
  assert.is(errors.filter(({ code }) => code === "InvalidInput").length, 1);
  for (const failedSteps of [false, true]) {
    await app.jobs.retry("q", "j", { failedSteps });
    await app.advance(60_000);
    assert.is(card.runs, failedSteps ? 2 : 1);
  }
});

for (const second of [undefined, "page"])
  for (const isInStep of [true, false])
    saga(
      `a catch that threw ${isInStep ? "in" : "after"} its step may choose ${second} by the attempt`,
      async ({ run }) => {
        const [card, mail] = [flaky(1), flaky(1)];
        const { state } = await run((job) =>
          job.step("card", card).catch(async (error) => {
            if (job.attempt === 1) await (isInStep ? job.step("mail", mail) : plain(job, "mail").then(mail));
            else if (second) await plain(job, second);
            throw error;
          }),
        );
        assert.equal([state, card.runs], ["done", 2]);
      },
    );

for (const logs of [true, false])
  saga(
    `a fickle catch takes one branch if the attempt is logged ${logs ? "in" : "before"} the catch`,
    async ({ run }) => {
      const [card, log] = [flaky(1, new RangeError("declined")), [] as number[]];
      await run((job) => {
        log.push(job.attempt);
        return job.step("card", card).catch(async (error) => {
          if (logs) log.push(job.attempt);
          if (log.length > (logs ? 2 : 1)) throw error;
          await plain(job, "invoice").then(logs ? () => job.sleep("term", 1000) : flaky(1));
        });
      });
      assert.equal([card.runs, log.at(-1)], [1, 3]);
    },
  );

const alerting = (job, call) => call.catch((cause) => plain(job, "alert").then(() => fail(new Error("", { cause }))));

saga("a late rethrow is forgotten, although the cleanup of another step is left out", async ({ run }) => {
  const [first, second] = [flaky(1), flaky(1)];
  const { state } = await run(async (job) => {
    const error = await job.step("first", first).then(nothing, (error) => error);
    await alerting(job, job.step("second", second));
    if (error) throw error;
  });
  assert.equal([state, first.runs], ["done", 2]);
});

// An AggregateError reports no cleanup, like any error before the switch to version 5.
saga("errors that are rethrown one in each attempt are all forgotten", async ({ run }) => {
  const steps = Object.entries({ a: flaky(1), b: flaky(1) });
  const { state } = await run(async (job) => {
    const errors: unknown[] = [];
    for (const [name, step] of steps)
      await job.step(name, step).catch((error) => plain(job, `alert ${errors.push(error)}`));
    if (errors.length > 0) throw new AggregateError(errors.slice(-1));
  });
  assert.is(state, "done");
});

saga("a new job gets the new version after a catch that rethrows", async ({ run, errors }) => {
  const verify = flaky(2);
  const { result } = await run((job) => alerting(job, job.step("verify", verify)).then(() => job.version("v", 2)));
  assert.equal([result, errors.length], [2, 2]);
});

saga("a new job gets the new version after the retry of its child", async ({ app, run }) => {
  app.jobs.work("c", flaky(3), { onError() {} });
  await run((job) => alerting(job, job.child("c", "c", 0)).then(() => job.version("v", 2)));
  await app.jobs.retry("q", "j");
  await app.advance(60_000);
  assert.is(await app.jobs.result("q", "j"), 2);
});

for (const [how, onError] of Object.entries({ "does so too": (error) => error, "does not": fail }))
  saga(`an old job that has collected an error keeps the old version, if the new code ${how}`, async ({ run }) => {
    const verify = flaky(1);
    const { result } = await run(async (job) => {
      const error = await job.step("verify", verify).then(nothing, job.attempt > 1 ? onError : (error) => error);
      if (job.attempt > 1) return job.version("v", 2);
      await plain(job, "old branch");
      throw new AggregateError([error]);
    });
    assert.is(result, 1);
  });

for (const [how, wrap] of Object.entries({ bare: (error) => error, wrapped: (error) => new AggregateError([error]) }))
  for (const failures of [1, 2])
    saga(`an old job that rethrew ${how} at its end keeps its version after ${failures} failures`, async ({ app }) => {
      const verify = flaky(failures);
      const handler = (isNew) => async (job) => {
        const error = await job.step("verify", verify).then(nothing, (error) => error);
        const version = isNew ? await job.version("v", 2) : 1;
        await plain(job, `branch ${version}`);
        return error ? fail(isNew ? error : wrap(error)) : version;
      };
      const old = app.jobs.work("q", handler(false), { onError() {} });
      await app.jobs.add("q", 0, { id: "j" }).then(() => app.advance(0));
      await old.close();
      app.jobs.work("q", handler(true), { onError() {} });
      await app.advance(60_000);
      assert.is(await app.jobs.result("q", "j"), 1);
    });

saga("a new job gets the new version from another worker that was already at work", async ({ app }) => {
  const [verify, busy] = [flaky(1), gate()];
  const handler = (job) =>
    job.data ? busy : alerting(job, job.step("verify", verify)).then(() => job.version("v", 2));
  app.jobs.work("q", handler, { concurrency: 1 });
  await app.jobs.add("q", "busy").then(() => app.advance(0));
  const first = app.jobs.work("q", handler, { onError() {} });
  await app.jobs.add("q", 0, { id: "j" }).then(() => app.advance(0));
  await first.close();
  assert.is(verify.runs, 1);
  busy.open();
  await app.advance(60_000);
  assert.is(await app.jobs.result("q", "j"), 2);
});

const failingCommit = (job) =>
  job.commit({ checks: [{ key: "k", version: 7 }] }).catch((error) => error.code === "Conflict" || fail(error));

saga("a step after commits whose checks have failed is undone", async ({ run }) => {
  const refund = flaky(0);
  const { error } = await run(async (job) => {
    for (let n = 0; n < 3; n++) await failingCommit(job);
    await charge(job, refund).then(giveUp);
  });
  assert.equal([error, refund.runs], ["PermanentError: no", 1]);
});

saga("an endless loop of commits fails the undo behind it", async ({ run }) => {
  const { error } = await run(async (job) => {
    while (job.isUndoing) await failingCommit(job);
    await job.step("a", nothing, { undo: nothing, undoAttempts: 1 }).then(giveUp);
  });
  assert.match(error, 'not undone: "a"');
});

for (const attempts of [1, 3])
  saga(`a step with ${attempts} attempts polls on after its last RetryAfter`, async ({ run, errors }) => {
    const poll = flaky(10, new RetryAfter(1000));
    const { result } = await run((job) => job.step("poll", poll, { attempts }), { attempts: 1 });
    assert.equal([result, errors.map(({ data }) => data)], [11, attempts > 1 ? [{ name: "poll", attempts }] : []]);
  });

saga("a sleep inside a step is not retried, and leaves that step in doubt", async ({ run, errors }) => {
  const mail = flaky(0);
  const { error } = await run((job) => job.step("mail", () => job.sleep("s", mail()), { attempts: 3, undo: nothing }));
  assert.match(error, /^not undone: "mail" \(in doubt\).*cannot suspend/);
  assert.equal([mail.runs, errors[0].code], [1, "InvalidInput"]);
});

saga("a cancelled child with a failed undo waits for the retry of its parent", async ({ app, run }) => {
  const refund = flaky(1, new PermanentError("down"));
  app.jobs.work("c", (job) => charge(job, refund).then(() => job.waitFor("go")), { onError() {} });
  await run(
    (job) => Promise.all([job.child("c", "c", 0, { undo: nothing }), job.sleep("s", 10).then(giveUp)]),
    {},
    13 * DAY,
  );
  await app.jobs.retry("q", "j");
  await app.advance(1000);
  assert.equal([(await app.jobs.get("q", "j")).error, refund.runs], ["PermanentError: no", 2]);
});

saga("cancelled jobs with undos left are counted apart, up to the count of failed jobs", async ({ app }) => {
  await app.jobs.configure("q", { retention: { cancelled: { count: 1 }, failed: { count: 2 } } });
  app.jobs.work("q", (job) => charge(job, job.id < "a" ? giveUp : nothing).then(() => job.waitFor("go")), {
    onError() {},
  });
  for (const id of "AaBbCcd") {
    await app.jobs.add("q", 0, { id }).then(() => app.advance(1));
    await app.jobs.cancel("q", id).then(() => app.advance(1));
  }
  for (const [ms, ids] of [
    [0, "BCd"],
    [DAY, "BC"],
    [13 * DAY, ""],
  ] as const) {
    await app.advance(ms);
    assert.is((await app.jobs.list("q")).jobs.map(({ id }) => id).join(""), ids);
  }
});

test.run();
