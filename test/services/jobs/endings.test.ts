// What a job's end waits for, and the locks that a replay could not repeat.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fail, flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const MINUTE = 60_000;
const check = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const ENDINGS: Record<string, (job, after?: unknown) => unknown> = {
  return: () => 1,
  commit: (job) => job.commit({ result: 1 }),
};
const nothing = () => {};
const codesOf = (errors) => errors.map(({ code }) => code);

for (const [how, end] of Object.entries(ENDINGS)) {
  check(`a ${how} waits for a step without await, whose error fails the attempt`, async ({ app, run, errors }) => {
    const [answer, mail] = [gate(), flaky(1)];
    const handler = (job) => {
      job.step("mail", () => answer.then(mail));
      return end(job);
    };
    assert.is((await run(handler)).state, "running");
    answer.open();
    await app.advance(MINUTE);
    const { state, result } = await app.jobs.get("q", "j");
    assert.equal([state, result, mail.runs, errors.map(String)], ["done", 1, 2, ["Error: declined"]]);
  });

  check(`a ${how} waits for the retries of a step without await`, async ({ run, errors }) => {
    const mail = flaky(2);
    const { state } = await run((job) => {
      job.step("mail", mail, { attempts: 3, backoffMs: 10 * MINUTE });
      return end(job);
    });
    assert.equal([state, mail.runs, errors], ["done", 3, []]);
  });
}

check("the error of a step that was caught or has lost a race fails no job", async ({ run, errors }) => {
  const { state } = await run(async (job) => {
    const late = gate<string>();
    job.step("caught", flaky(1)).catch(() => {});
    await Promise.race([job.step("slow", () => late.then(fail)), job.step("quick", () => {})]);
    late.open("declined");
  });
  assert.equal([state, errors], ["done", []]);
});

check("a hung loser of a race delays the end by five minutes", async ({ app, run }) => {
  const handler = (job) => Promise.race([job.step("hung", hang), job.step("quick", () => 1)]);
  assert.is((await run(handler, {}, 4 * MINUTE)).state, "running");
  await app.advance(2 * MINUTE);
  assert.is((await app.jobs.get("q", "j")).result, 1);
});

for (const [how, end] of Object.entries(ENDINGS))
  check(
    `a hung step that has lost to the handler's own timer delays a ${how} by five minutes`,
    async ({ app, run }) => {
      const handler = (job) => Promise.race([job.step("hung", hang), Promise.resolve()]).then(() => end(job));
      assert.is((await run(handler, {}, 4 * MINUTE)).state, "running");
      await app.advance(2 * MINUTE);
      assert.is((await app.jobs.get("q", "j")).result, 1);
    },
  );

check("the time limit of a hung step behind an async function lets its job end", async ({ app, run }) => {
  const wrapped = async (job) => await job.step("hung", hang, { timeLimitMs: 20 * MINUTE });
  const handler = (job) => Promise.race([wrapped(job), Promise.resolve(1)]);
  assert.is((await run(handler, {}, 19 * MINUTE)).state, "running");
  await app.advance(7 * MINUTE);
  assert.is((await app.jobs.get("q", "j")).result, 1);
});

check("a job waits for a long step whose promise nothing has used", async ({ app, run }) => {
  const upload = gate();
  assert.is(
    (await run((job) => void job.step("upload", () => upload.then(() => {})), {}, 60 * MINUTE)).state,
    "running",
  );
  upload.open();
  await app.advance(MINUTE);
  assert.is((await app.jobs.get("q", "j")).state, "done");
});

/** Each lets the handler get past a step that has not ended. */
const WRAPPERS = {
  "a call of then": (step) => void step.then(nothing, nothing),
  await: (step) => void (async () => await step)().catch(nothing),
  race: (step) => Promise.race([step, Promise.resolve()]),
};

for (const [wrapper, wrap] of Object.entries(WRAPPERS))
  for (const [how, end] of Object.entries(ENDINGS)) {
    check(`a ${how} gives a hung step behind ${wrapper} five minutes, and reports it`, async ({ app, run, errors }) => {
      const handler = async (job) => end(job, await wrap(job.step("hung", hang)));
      assert.is((await run(handler, { key: "k" }, 5 * MINUTE - 1)).state, "running");
      await app.advance(1);
      assert.is((await app.jobs.get("q", "j")).result, 1);
      assert.equal(codesOf(errors), ["Timeout"]);
    });

    check(`a ${how} leaves a hung step behind ${wrapper} its retries`, async ({ run, errors }) => {
      let tries = 0;
      const step = () => (++tries < 3 ? hang() : undefined);
      const { result } = await run(async (job) => end(job, await wrap(job.step("hung", step, { attempts: 4 }))));
      assert.equal([result, tries, errors], [1, 3, []]);
    });

    check(`a ${how} gives a step behind ${wrapper} its own time limit`, async ({ app, run, errors }) => {
      const handler = async (job) => end(job, await wrap(job.step("hung", hang, { timeLimitMs: 20 * MINUTE })));
      assert.is((await run(handler, {}, 19 * MINUTE)).state, "running");
      await app.advance(MINUTE);
      assert.is((await app.jobs.get("q", "j")).result, 1);
      assert.equal(codesOf(errors), ["Timeout"]);
    });
  }

check("a long step is not cut off after a commit has failed", async ({ app, run, errors }) => {
  const [upload, check] = [gate<number>(), { key: "k", version: 7 }];
  const handler = async (job) => {
    await job.commit({ checks: [check] }).catch(nothing);
    return job.step("upload", () => upload.then((bytes) => bytes));
  };
  await run(handler, {}, 60 * MINUTE);
  upload.open(9);
  await app.advance(MINUTE);
  assert.equal([(await app.jobs.get("q", "j")).result, errors], [9, []]);
});

check("steps in a Promise.all without await keep their retries", async ({ run }) => {
  const mail = flaky(2);
  const { state } = await run(
    (job) => void Promise.all([job.step("mail", mail, { attempts: 3, backoffMs: 10 * MINUTE })]),
  );
  assert.equal([state, mail.runs], ["done", 3]);
});

check("a job that fails for a step that nothing has used says so", async ({ run }) => {
  const { state, error } = await run((job) => void job.step("mail", flaky(9)));
  assert.is(state, "failed");
  assert.match(error, /^Error: declined; step "mail" threw this, and nothing has used its promise/);
});

check("a step fails with the error of an inner step without await", async ({ run }) => {
  const { state, error } = await run((job) => job.step("outer", () => void job.step("inner", flaky(9))));
  assert.equal([state, error], ["failed", "Error: declined"]);
});

check("a commit whose check fails rejects with Conflict, and writes nothing", async ({ app, run, errors }) => {
  const request = { checks: [{ key: "k", version: 7 }], writes: [{ key: "k", value: "v" }] };
  const { state } = await run((job) => job.commit(request), { attempts: 2 });
  assert.equal([state, errors.map(({ code }) => code)], ["failed", ["Conflict", "Conflict"]]);
  assert.is(await app.kv.get("k"), undefined);
});

for (const [when, after] of Object.entries({ "at once": nothing, "after a step": (job) => job.step("a", nothing) }))
  for (const [request, code] of [
    [{ checks: [{ key: "k", version: 7 }], writes: [{ key: "k", value: "v" }] }, "Conflict"],
    [{ writes: [{ key: "k", value: "v" }], chekcs: [] }, "InvalidOptions"],
  ])
    check(`a commit without await fails with ${code} if the handler returns ${when}`, async ({ app, run, errors }) => {
      const { state } = await run(
        async (job) => {
          job.commit(request);
          await after(job);
        },
        { attempts: 1 },
      );
      assert.equal([state, codesOf(errors), await app.kv.get("k")], ["failed", [code], undefined]);
    });

check("a commit without await fails the attempt although a then follows it", async ({ run, errors }) => {
  const handler = (job) => {
    const chain = job.commit({ checks: [{ key: "k", version: 7 }] }).then(assert.unreachable);
    // Keeps the rejection from ending this process, and is no use of the promise.
    chain.markHandled();
  };
  assert.equal([(await run(handler, { attempts: 1 })).state, codesOf(errors)], ["failed", ["Conflict"]]);
});

for (const [how, handle] of Object.entries({
  catch: (commit) => void commit.then(assert.unreachable).catch(nothing),
  "a second callback": (commit) => void commit.then(assert.unreachable, nothing),
  await: async (commit) => {
    try {
      await commit.then(assert.unreachable);
    } catch {}
  },
}))
  check(`a handler that takes a commit's failure with ${how} ends its job as done`, async ({ run, errors }) => {
    const { state } = await run((job) => handle(job.commit({ checks: [{ key: "k", version: 7 }] })));
    assert.equal([state, errors], ["done", []]);
  });

check("a return does not overtake the large commit of a function without await", async ({ app, run }) => {
  const finish = async (job) => {
    await job.commit({ writes: [{ key: "k", value: "v" }], jobs: [{ queue: "next", data: "x".repeat(500_000) }] });
  };
  const { state } = await run((job) => void finish(job).catch(nothing));
  assert.equal([state, (await app.kv.get("k"))?.value], ["done", "v"]);
});

check("a commit without await ends the job with its writes and its result", async ({ app, run, errors }) => {
  const { state, result } = await run((job) => {
    job.step("a", nothing);
    job.commit({ writes: [{ key: "k", value: "v" }], result: "committed" });
    return "returned";
  });
  assert.equal([state, result, (await app.kv.get("k")).value, errors], ["done", "committed", "v", []]);
});

for (const [what, call] of Object.entries({
  "a sleep": (job) => job.sleep("rest", MINUTE),
  "a wait": (job) => job.waitFor("answer"),
  "a step with an undo": (job) => job.step("charge", assert.unreachable, { undo() {} }),
}))
  check(`${what} under a lock from acquire fails the job at once, and frees the lock`, async ({ app, run }) => {
    const { state, error, attempt } = await run(async (job) => {
      await using _lock = await app.locks.acquire("account");
      await call(job);
    });
    assert.equal([state, attempt], ["failed", 1]);
    assert.match(error, /(holds|under) a lock/);
    assert.ok(await app.locks.request("account", { ifAvailable: true }, (lock) => lock !== null));
  });

test.run();
