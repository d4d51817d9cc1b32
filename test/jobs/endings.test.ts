// What a job's end waits for, and what a replay could not repeat: a change to its data, or a lock.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const MINUTE = 60_000;
const check = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const ENDINGS = { return: () => 1, commit: (job) => job.commit({ result: 1 }) };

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

// The worker cannot tell this loser from the healthy step of the next test.
check("the time limit of a hung step behind an async function lets its job end", async ({ app, run }) => {
  const wrapped = async (job) => await job.step("hung", hang, { timeLimitMs: 20 * MINUTE });
  const handler = (job) => Promise.race([wrapped(job), Promise.resolve(1)]);
  assert.is((await run(handler, {}, 19 * MINUTE)).state, "running");
  await app.advance(7 * MINUTE);
  assert.is((await app.jobs.get("q", "j")).result, 1);
});

check("a job waits for a long step behind an async function without await", async ({ app, run }) => {
  const upload = gate();
  const wrapped = async (job) => await job.step("upload", () => upload.then(() => {}));
  assert.is((await run((job) => void wrapped(job), {}, 60 * MINUTE)).state, "running");
  upload.open();
  await app.advance(MINUTE);
  assert.is((await app.jobs.get("q", "j")).state, "done");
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

const newData = () => ({ n: 1, list: [{ n: 1 }], map: new Map([[1, 1]]), at: new Date(1), bytes: Uint8Array.of(1) });

for (const [what, change] of Object.entries({
  "a field": (data) => data.n++,
  "the set of fields": (data) => delete data.n,
  "a nested field": (data) => data.list[0].n++,
  "an array": (data) => data.list.pop(),
  "a Map": (data) => data.map.set(1, 2),
  "a Date": (data) => data.at.setTime(2),
  "a byte": (data) => data.bytes[0]++,
}))
  check(`a step that changes ${what} in job.data fails, and the change is taken back`, async ({ app }) => {
    const seen: unknown[] = [];
    app.jobs.work("q", async (job) => {
      const step = job.step("edit", async () => void change(await job.data));
      seen.push([await step.catch(({ code }) => code), structuredClone(job.data)]);
      await job.sleep("rest", MINUTE);
    });
    await app.jobs.add("q", newData());
    await app.advance(DAY);
    assert.equal(seen, Array(2).fill(["InvalidInput", newData()]));
  });

for (const [what, options] of Object.entries({ steps: {}, "steps with an undo": { undo() {} } }))
  check(`a handler may change job.data as it begins ${what}`, async ({ app }) => {
    app.jobs.work("q", async (job) => {
      const steps: unknown[] = [];
      for (const { todo } = job.data; todo.length > 0; todo.shift())
        steps.push(job.step(todo[0], async () => await 1, options));
      await Promise.all(steps);
      await job.sleep("rest", MINUTE);
      return job.data;
    });
    await app.jobs.add("q", { todo: ["a", "b"] }, { id: "j" });
    await app.advance(2 * MINUTE);
    assert.equal((await app.jobs.get("q", "j")).result, { todo: [] });
  });

check("a step that fails for changing job.data is undone with its result", async ({ app }) => {
  const undone: unknown[] = [];
  const undo = (id) => void undone.push(id);
  app.jobs.work("q", (job) => job.step("insert", () => (job.data.id = 7), { undo }), { onError() {} });
  await app.jobs.add("q", {}, { id: "j" });
  await app.advance(MINUTE);
  const { state, error } = await app.jobs.get("q", "j");
  assert.equal([state, undone], ["failed", [7]]);
  assert.not.match(error, "not undone");
});

check("a handler may put the results of parallel steps into job.data", async ({ app }) => {
  const answer = gate();
  app.jobs.work("q", async (job) => {
    await Promise.all([
      job.step("a", () => 1).then((a) => (job.data.a = a)),
      job.step("b", () => answer.then(() => 2)).then((b) => (job.data.b = b)),
    ]);
    await job.sleep("rest", MINUTE);
    return job.data;
  });
  await app.jobs.add("q", {}, { id: "j" });
  await app.advance(MINUTE);
  answer.open();
  await app.advance(2 * MINUTE);
  assert.equal((await app.jobs.get("q", "j")).result, { a: 1, b: 2 });
});

async function microtasks(count: number) {
  while (count-- > 0) await undefined;
}

check("a step's change to job.data fails the job, whenever another step begins", async ({ app }) => {
  const [input, answer] = [gate(), gate()];
  const handler = async (job) => {
    const { changeAfter, beginAfter, hasInput } = job.data;
    const wait = async (count) => {
      if (hasInput) await input;
      await microtasks(count);
    };
    const edit = async () => {
      await wait(changeAfter);
      job.data.n++;
      await answer;
    };
    await Promise.all([
      job.step("edit", edit),
      wait(beginAfter).then(() => job.step("other", () => answer.then(() => {}))),
    ]);
  };
  app.jobs.work("q", handler, { concurrency: 50, onError() {} });
  for (const hasInput of [false, true])
    for (let n = 0; n < 25; n++)
      await app.jobs.add("q", { n: 0, changeAfter: n % 5, beginAfter: Math.floor(n / 5), hasInput });
  for (const next of [input, answer]) await app.advance(MINUTE).then(() => next.open());
  await app.advance(MINUTE);
  const { done, failed } = await app.jobs.counts("q");
  assert.equal({ done, failed }, { done: 0, failed: 50 });
});

for (const [what, call] of Object.entries({
  "another step": (job) => job.step("first", () => 1),
  "a promise derived from a step": (job) => job.step("first", () => 1).then((n) => n),
  "a message": (job) => job.waitFor("go"),
}))
  check(`a step that awaits ${what} and then changes job.data fails`, async ({ app }) => {
    const answer = gate();
    const handler = async (job) => {
      const first = call(job);
      await job.step("edit", async () => {
        job.data.n = await first;
        await answer;
      });
    };
    app.jobs.work("q", handler, { onError() {} });
    await app.jobs.add("q", {}, { id: "j" });
    await app.advance(MINUTE);
    await app.jobs.send("q", "j", "go", 1);
    await app.advance(MINUTE);
    answer.open();
    await app.advance(MINUTE);
    assert.match((await app.jobs.get("q", "j")).error, /"edit".*job\.data changed/);
  });

check("a change to job.data fails the job even if its step has lost a race", async ({ app }) => {
  const [input, answer] = [gate(), gate()];
  const handler = async (job) => {
    await Promise.race([job.step("slow", () => answer.then(() => {})), job.step("quick", () => {})]);
    await input;
    job.data.n++;
    return job.data;
  };
  app.jobs.work("q", handler, { onError() {} });
  await app.jobs.add("q", { n: 0 }, { id: "j" });
  for (const next of [input, answer]) await app.advance(MINUTE).then(() => next.open());
  await app.advance(MINUTE);
  const { state, error, result } = await app.jobs.get("q", "j");
  assert.equal([state, result], ["failed", undefined]);
  assert.match(error, /"slow".*job\.data changed/);
});

check("a branch that changes job.data beside a step is named as a cause", async ({ app }) => {
  const [input, answer] = [gate(), gate()];
  const handler = (job) => Promise.all([job.step("slow", () => answer.then(() => {})), input.then(() => job.data.n++)]);
  app.jobs.work("q", handler, { onError() {} });
  await app.jobs.add("q", { n: 0 }, { id: "j" });
  for (const next of [input, answer]) await app.advance(MINUTE).then(() => next.open());
  await app.advance(MINUTE);
  assert.match((await app.jobs.get("q", "j")).error, /job\.data changed.*parallel branch/);
});

for (const [what, options] of Object.entries({ steps: {}, "steps with an undo": { undo() {} } }))
  check(`parallel branches may change job.data between their ${what}`, async ({ app }) => {
    const answer = gate();
    app.jobs.work("q", async (job) => {
      const branch = async (item, index) => {
        await microtasks(2);
        for (const name of ["a", "b"]) {
          item.last = name;
          item[name] = await job.step(name + index, () => (index === 0 ? answer.then(() => 0) : index), options);
          await microtasks(index);
        }
      };
      await Promise.all(job.data.map(branch));
      await job.sleep("rest", MINUTE);
      return job.data;
    });
    await app.jobs.add("q", [{}, {}, {}], { id: "j" });
    await app.advance(MINUTE);
    answer.open();
    await app.advance(2 * MINUTE);
    assert.equal(
      (await app.jobs.get("q", "j")).result,
      [0, 1, 2].map((n) => ({ last: "b", a: n, b: n })),
    );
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
