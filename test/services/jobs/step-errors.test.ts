// A step rejects with the journal's copy of its error, in the first run as in every replay.
import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { MachineError, ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { ExecutionError } from "../../../src/services/locks/recipes/redlock.ts";
import { fail, flaky, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

class HttpError extends Error {
  status = 404;
  config = { headers: { authorization: "made-up-token" } };
}

const MINUTE = 60_000;
const saga = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const CLASSES = [HttpError, TypeError, ViewstampError, ExecutionError, MachineError, PermanentError, RetryAfter];
const classesOf = (error) => CLASSES.filter((type) => error instanceof type);

for (const [what, [thrown, classes, fields]] of Object.entries({
  "an HTTP client's error": [new HttpError("none"), [], { status: 404, config: undefined }],
  "a TypeError": [new TypeError("bug"), [], { name: "TypeError" }],
  "a ViewstampError": [
    new ViewstampError("Timeout", "late", { outcomeUnknown: true, data: { token: 7n } }),
    [ViewstampError],
    { code: "Timeout", outcomeUnknown: true, data: { token: 7n } },
  ],
  "redlock's error": [new ExecutionError("Timeout", "busy"), [ViewstampError, ExecutionError], { code: "Timeout" }],
  "a MachineError": [new MachineError("EMPTY", { have: [0] }), [MachineError], { code: "EMPTY", data: { have: [0] } }],
  "a PermanentError": [new PermanentError("no"), [PermanentError], {}],
  "a RetryAfter": [new RetryAfter(5), [RetryAfter], { ms: 5 }],
} as const))
  rule(`${what} has one form in the first run, in a replay and inside a step`, async ({ runMoving }) => {
    const seen: Error[] = [];
    await runMoving(async (job) => {
      const call = (name) => job.step(name, () => fail(thrown)).catch((error) => void seen.push(error));
      await call("a");
      await job.step("outer", () => call("inner"));
      await job.sleep("rest", MINUTE);
    });
    assert.ok(seen.length >= 3);
    for (const error of seen) {
      assert.equal([classesOf(error), error.message, { ...error }], [classes, thrown.message, { ...seen[0] }]);
      for (const [name, value] of Object.entries(fields)) assert.equal(error[name], value);
    }
  });

rule("onError gets the original with what each catch has added to its copy", async ({ run, errors }) => {
  const thrown = new HttpError("none");
  const annotate = (fields) => (error) => fail(Object.assign(error, fields));
  const handler = (job) =>
    job
      .step("outer", () => job.step("inner", () => fail(thrown)).catch(annotate({ part: 3 })))
      .catch(annotate({ message: "order 7: none", order: 7 }));
  await run(handler, { attempts: 1 });
  assert.is(errors[0], thrown);
  assert.equal([thrown.message, { ...thrown }], ["order 7: none", { ...new HttpError(), part: 3, order: 7 }]);
});

rule("the detail of an error that wraps a step's has the parts that the copy lacks", async ({ run, reports }) => {
  const connect = () => fail(new AggregateError([new Error("refused")], "no address"));
  const handler = (job) => job.step("a", connect).catch((cause) => fail(new Error("no mail", { cause })));
  const info = await run(handler, { attempts: 1 });
  assert.is(reports.length, 1);
  assert.match(inspect(info), "caused by Error: refused");
});

rule("a commit inside a step that meets a full queue costs no attempt", async ({ run, app }) => {
  await app.jobs.configure("next", { maxWaiting: 1 });
  await app.jobs.add("next", 0, { delayMs: 10_000 });
  app.jobs.work("next", () => {});
  const handler = (job) => job.step("hand on", () => job.commit({ jobs: [{ queue: "next", data: 1 }] }));
  const { state, attempt } = await run(handler, { attempts: 1 }, MINUTE);
  assert.equal([state, attempt], ["done", 1]);
});

rule("a handler that stores a step's error stores no token", async ({ run }) => {
  const info = await run(async (job) => {
    const error = await job.step("call", () => fail(new HttpError())).catch((error) => error);
    return job.step("report", () => JSON.stringify(error));
  });
  assert.match(info.result, "404");
  assert.not.match(inspect(info, { depth: null }), "made-up-token");
});

rule("onError and the job's failures get what the step threw, also from inside a step", async ({ run, errors }) => {
  const thrown = new HttpError();
  const { failures } = await run((job) => job.step("a", () => job.step("b", () => fail(thrown))), { attempts: 1 });
  assert.is(errors[0], thrown);
  assert.match(failures[0].detail, "step-errors.test.ts");
});

saga("a handler that edits an error gets its first values in each replay", async ({ run }) => {
  const { result } = await run(async (job) => {
    const text = await job
      .step("a", flaky(1, new HttpError("declined")))
      .catch((error) => (error.message = `${++error.status}: ${error.message}`));
    return job.sleep("rest", MINUTE).then(() => text);
  });
  assert.is(result, "405: declined");
});

saga("a rethrow finds its step although another has thrown the same object", async ({ run }) => {
  const shared = new Error("down");
  const first = flaky(1, shared);
  const { state } = await run(async (job) => {
    const end = await job.step("a", first).catch((error) => error);
    await job.step("b", () => fail(shared)).catch(() => job.step("report", () => {}));
    if (end instanceof Error) throw end;
  });
  assert.is(state, "done");
});

for (const [what, thrown] of Object.entries({
  "a new error": () => new Error("down"),
  "the step's error": (error) => error,
}))
  saga(`an undo outlasts an outage of 20 s in which its replay throws ${what}`, async ({ app, run }) => {
    let upAt = 0;
    const refund = flaky(0);
    const handler = async (job) => {
      await job.step("coupon", flaky(1)).catch((error) => app.now < upAt && fail(thrown(error)));
      await job.step("charge", () => {}, { undo: refund, undoAttempts: 3 });
      await job.sleep("cool off", MINUTE);
    };
    await run(handler, {}, 0);
    upAt = 20_000;
    await app.jobs.cancel("q", "j").then(() => app.advance(MINUTE));
    assert.is(refund.runs, 1);
  });

saga("a slow branch that began its step just after a failure is undone at the first try", async ({ run, app }) => {
  const refund = flaky(0);
  let slow = gate();
  const handler = (job) => {
    slow = gate();
    const charged = slow.then(() => job.step("charge", () => {}, { undo: refund }));
    const cleanUp = (thrown) =>
      job.isUndoing ? fail(thrown) : Promise.all([slow.open(), charged]).then(() => fail(thrown));
    return Promise.all([job.step("a", () => fail(new PermanentError("no"))).catch(cleanUp), charged]);
  };
  await run(handler, {}, 500);
  slow.open();
  await app.advance(1000);
  assert.is(refund.runs, 1);
});

test.run();
