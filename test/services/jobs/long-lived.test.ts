// What a job needs to run for long: nothing that its handler does is lost, its attempts renew, and its code can change.
import * as assert from "uvu/assert";
import { RetryAfter } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { rejection } from "../../harness/rejection.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { DAY, fail, flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const NO_WAIT = { handlerWaitMs: 0 };
const aborted = ({ signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject));

for (const [how, io] of Object.entries({
  "wins a race": () => sleep(5, "end"),
  throws: () => sleep(5, "end").then(fail),
  "takes the signal": ({ signal }) => sleep(5, "end", { signal }),
}))
  rule(`plain I/O beside one wait ends the job if it ${how}`, async ({ app, run }) => {
    await run((job) => Promise.race([job.waitFor("never"), io(job)]), { attempts: 1 }, 0);
    assert.match(await app.jobs.result("q", "j", { timeoutMs: 20_000 }).catch(String), /end$/);
  });

rule(
  "I/O that takes the signal may outlast the idle timeout of the woken run",
  async ({ app, run }) => {
    const answer = gate<string>();
    await run((job) => Promise.race([job.waitFor("never"), aborted(job), answer]), {}, 60_000);
    answer.open("end");
    await app.advance(0);
    assert.is((await app.jobs.get("q", "j")).result, "end");
  },
  NO_WAIT,
);

rule(
  "a handler that only reacts to its signal is woken once, and holds up no backlog",
  async ({ app, run }) => {
    let runs = 0;
    await app.jobs.addMany("q", Array(9).fill({ data: 0 }));
    await run(
      (job) => ++runs && Promise.race([job.waitFor("never"), aborted(job)]),
      { timeLimitMs: 5000, attempts: 1 },
      12_000,
    );
    assert.is((await app.jobs.counts("q")).delayed, 10);
    await app.advance(DAY);
    assert.is(runs, 20);
  },
  NO_WAIT,
);

rule("a close wakes a suspended job once for each length of its journal", async ({ app }) => {
  let runs = 0;
  await app.jobs.add("q", 0, { id: "j" });
  for (const [message, expected] of [
    ["a", 2],
    ["b", 4],
  ] as const) {
    for (let deploys = 0; deploys < 4; deploys++) {
      await using _ = app.jobs.work("q", (job) => ++runs && job.waitFor("a").then(() => job.waitFor("b")));
      await app.drain();
    }
    assert.is(runs, expected);
    await app.jobs.send("q", "j", message);
  }
});

rule(
  "a job that loses its last worker is reported once",
  async ({ app, run, reports }) => {
    await run(() => app.loseSession(), { attempts: 2 });
    const last = reports.filter(({ isLastAttempt }) => isLastAttempt);
    assert.equal(
      last.map(({ id, data, attempt, error }) => [id, data, attempt, error.code]),
      [["j", 0, 2, "JobFailed"]],
    );
  },
  NO_WAIT,
);

rule("a retried step keeps its last errors in the timeline", async ({ run }) => {
  let tries = 0;
  const { timeline } = await run((job) => job.step("s", () => ++tries < 6 && fail(`try ${tries}`), { attempts: 2 }));
  assert.equal(
    timeline.map(({ state, retries, errors }) => [state, retries, errors]),
    [["done", 5, ["try 3", "try 4", "try 5"]]],
  );
});

rule("a replay does not set the progress back", async ({ app, run }) => {
  const seen: number[] = [];
  const { progress } = await run(async (job) => {
    job.progress(0);
    await job.step("half", () => job.progress(50));
    await job.sleep("nap", 1000);
    await job.step("look", async () => seen.push((await app.jobs.get("q", "j")).progress));
    await job.sleep("rest", 1000);
    job.progress(100);
  });
  assert.equal([seen, progress], [[50], 100]);
});

rule("attempts and backoff renew when the step that ended an attempt succeeds", async ({ run, reports }) => {
  const steps = [flaky(1), flaky(1), flaky(1), flaky(9)];
  const { state, attempt, at } = await run(
    async (job) => {
      for (const [n, step] of steps.entries()) await job.step(`${n}`, step);
    },
    { attempts: 2 },
  );
  assert.equal([state, attempt, at], ["failed", 5, 4000]);
  assert.equal(
    reports.map(({ isLastAttempt }) => isLastAttempt),
    [false, false, false, false, true],
  );
});

rule("a step that never used an attempt renews none", async ({ run }) => {
  const [own, postponed] = [flaky(1), flaky(1, new RetryAfter(10))];
  const { attempt } = await run(async (job) => {
    if (job.attempt > 1) await job.step("own", own, { attempts: 2 }).then(() => job.step("postponed", postponed));
    throw new Error("outside any step");
  });
  assert.is(attempt, 3);
});

rule(
  "parallel branches with finally outlast one outage",
  async ({ app, run }) => {
    const branch = (job, name) =>
      job.step(name, () => app.now === 0 && fail(new Error("503"))).finally(() => job.step(`clean ${name}`, () => {}));
    assert.is((await run((job) => Promise.all([..."abcdef"].map((name) => branch(job, name))))).state, "done");
  },
  NO_WAIT,
);

rule("a replayed error keeps only its short top-level fields", async ({ runMoving: run }) => {
  const kept = { status: 404, ok: false, value: "x".repeat(100), isPermanent: true };
  const get = flaky(1, Object.assign(new Error("gone"), kept, { long: "x".repeat(101), config: { token: "secret" } }));
  const { result } = await run(async (job) => {
    const error = await job.step("get", get).catch((error) => error);
    await job.sleep("nap", 1);
    return { ...error };
  });
  assert.equal(result, { ...kept, name: "Error" });
});

rule(
  "an attempt that only replays a failure says so once, and failedSteps runs the step again",
  async ({ app, run, errors }) => {
    const [call, note] = [flaky(1), flaky(0)];
    await run(
      (job) => job.step("call", call).catch(() => job.step("note", note).then(() => fail(new RetryAfter(1000)))),
      {},
      9000,
    );
    assert.equal(
      errors.map(({ message }) => /"call".*failedSteps/.test(message)),
      [true],
    );
    for (const failedSteps of [false, true]) {
      assert.is(call.runs, 1);
      await app.jobs.cancel("q", "j");
      await app.jobs.retry("q", "j", { failedSteps });
      await app.advance(9000);
    }
    assert.equal([(await app.jobs.get("q", "j")).result, note.runs], [2, 1]);
  },
  NO_WAIT,
);

rule(
  "only a step with a time limit gets an argument, and each try has its own signal",
  async ({ run }) => {
    const signals: AbortSignal[] = [];
    const { result, at } = await run(async (job) => [
      await job.step("plain", (...given) => given.length),
      await job
        .step("slow", ({ signal }) => hang(signals.push(signal)), { timeLimitMs: 100, attempts: 2 })
        .catch(({ code }) => code),
    ]);
    assert.equal(
      [result, at, signals.map(({ reason }) => reason.code)],
      [[0, "Timeout"], 300_200, ["Timeout", "Timeout"]],
    );
  },
  NO_WAIT,
);

rule(
  "an idempotency key lasts through attempts and retries, and differs between clusters, queues and uses of an id",
  async ({ app }) => {
    await using twin = await openTest({ now: 0 });
    const keys: string[] = [];
    for (const { jobs, drain } of [app, twin])
      for (const queue of ["a", "b", "b"]) {
        await jobs.add(queue, 0, { id: "j", attempts: 2, backoffMs: 0 });
        await using _ = jobs.work(queue, (job) => fail(keys.push({ ...job }.idempotencyKey)), { onError() {} });
        for (const call of ["retry", "remove"]) await drain().then(() => jobs[call](queue, "j"));
        assert.is(new Set(keys.slice(-4)).size, 1);
      }
    assert.equal([keys.length, new Set(keys).size], [24, 6]);
  },
);

rule(
  "a version is 1 for a job that has passed it, and otherwise the first that the job saw",
  async ({ app, errors, run }) => {
    for (const [id, delayMs] of [
      ["before", 1000],
      ["later", 2000],
    ])
      await app.jobs.add("q", 0, { id, delayMs });
    await run(async (job) => {
      await job.sleep("first", 1000);
      const version = () => app.now >= 2000 && job.version("pricing", Math.min(3, Math.floor(app.now / 1000)));
      const first = await version();
      await job.sleep("pricing", 5000);
      return [first, await version()];
    });
    const results = await Promise.all(["j", "before", "later"].map((id) => app.jobs.result("q", id)));
    assert.equal([results.join(" "), errors], ["1,1 2,2 3,3", []]);
  },
);

rule("reschedule moves a delayed or blocked job, but no sleep", async ({ app, run }) => {
  const times: number[] = [];
  const move = (id, options) => app.jobs.reschedule("q", id, options);
  await run(
    (job) => job.step("s", () => times.push(app.now)).then(() => job.sleep("nap", 100)),
    { delayMs: DAY, key: "k" },
    0,
  );
  await app.jobs.add("q", 0, { id: "blocked", key: "k" });
  assert.equal([await move("j", { at: new Date(500) }), await move("blocked", { delayMs: 900 })], [true, true]);
  await app.advance(550);
  assert.equal([await move("j", { delayMs: 0 }), await move("missing", { delayMs: 0 })], [false, false]);
  await app.advance(1000);
  assert.equal([times, await move("j", { delayMs: 0 })], [[500, 900], false]);
  for (const bad of [{}, { at: 1, delayMs: 1 }, { at: new Date("") }]) await rejection(move("j", bad), "InvalidInput");
});

test.run();
