// Every call reads its arguments at once and refuses an unknown option, and every waiter gets its own copy.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { rule } from "./journal-support.ts";

const TYPO = { tmeoutMs: 5 };
const codeOf = async (call: () => unknown) => {
  try {
    await call();
  } catch (error) {
    return (error as { code: string }).code;
  }
};

rule("every call of the client refuses an unknown option", async ({ app: { jobs } }) => {
  const calls = {
    add: ["q", 0],
    addMany: ["q", []],
    send: ["q", "j", "m", 0],
    configure: ["q", {}],
    work: ["q", () => {}],
    schedule: ["s", { queue: "q", everyMs: 1000 }],
    setSchedules: ["q", {}],
    prune: ["q", "done"],
    retryAll: ["q", "failed"],
    cancelAll: ["q", "waiting"],
    ...Object.fromEntries(
      ["result", "get", "retry", "cancel", "reschedule", "remove"].map((name) => [name, ["q", "j"]]),
    ),
    ...Object.fromEntries(
      ["pause", "resume", "list", "counts", "runSchedule", "unschedule"].map((name) => [name, ["q"]]),
    ),
    ...Object.fromEntries(["schedules", "queues"].map((name) => [name, []])),
  };
  for (const [name, args] of Object.entries(calls))
    assert.is(await codeOf(() => jobs[name](...args, TYPO)), "InvalidOptions", name);
  assert.is(await codeOf(() => jobs.counts("q", { consistency: "local", ...TYPO })), "InvalidOptions");
  assert.is(await codeOf(() => jobs.work("q", () => {}).close(TYPO)), "InvalidOptions");
});

rule("every call of a job refuses an unknown option", async ({ run }) => {
  const { result } = await run(async (job) => [
    await codeOf(() => job.step("a", () => {}, TYPO)),
    await codeOf(() => job.waitFor("b", TYPO)),
    await codeOf(() => job.child("c", "q", 0, TYPO)),
    await codeOf(() => job.commit(TYPO)),
  ]);
  assert.equal(result, Array(4).fill("InvalidOptions"));
});

rule("configure reads its limits at once", async ({ app }) => {
  const limits = { rate: { limit: 1, perMs: 1000 } };
  const calls = [app.jobs.add("q", 0), app.jobs.configure("q", limits)];
  limits.rate.limit = 2;
  assert.is((await Promise.all(calls))[1].rate.limit, 1);
});

rule("a commit that waits for a step has read its request", async ({ app, run }) => {
  const { result } = await run((job) => {
    const request = { jobs: [{ queue: "next", id: "n", data: [1] }], result: [1] };
    job.step("slow", () => {});
    const committed = job.commit(request);
    request.jobs[0]!.data.push(2);
    request.result.push(2);
    return committed;
  });
  assert.equal([result, (await app.jobs.get("next", "n")).data], [[1], [1]]);
});

rule("each waiter gets its own copy of a result", async ({ app, run }) => {
  await app.jobs.add("q", 0, { id: "j" });
  const waiters = Promise.all([0, 1].map(() => app.jobs.result("q", "j")));
  await run(() => ({ list: [1], bytes: Buffer.of(1) }));
  const [first, second] = await waiters;
  first.list.pop();
  first.bytes.fill(0);
  assert.equal(second, { list: [1], bytes: Buffer.of(1) });
});

test.run();
