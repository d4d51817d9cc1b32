// Which error a replay gets for a failed step. imperfect-handlers.full.ts compares generated handlers with the
// releases.
import { EventEmitter, once } from "node:events";
import { PassThrough } from "node:stream";
import fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError } from "../../src/entry/jobs.ts";
import { OriginalErrors } from "../../src/jobs/client/steps/original-errors.ts";
import { storedError } from "../../src/jobs/client/steps/stored-errors.ts";
import { fail, flaky, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

class HttpError extends Error {
  response = { status: 404 };
}

const MINUTE = 60_000;
const quiet = { onError() {} };
const saga = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const TESTS = {
  instanceof: (error) => error instanceof HttpError,
  "an optional field": (error) => error.response?.status === 404,
  "a nested field": (error) => error.response.status === 404,
};

function order(isMissing, Thrown = HttpError) {
  const log: string[] = [];
  const handler = async (job) => {
    await job
      .step("coupon", () => log.push("coupon") && fail(new Thrown("none")))
      .catch((error) => isMissing(error) || fail(error));
    await job.step("charge", () => log.push("charge"), { undo: () => log.push("refund"), undoAttempts: 2 });
    await job.sleep("cool off", MINUTE);
    await job.step("ship", () => log.push("ship"));
  };
  return { log, handler };
}

/** Leaves the job "j" asleep, without a worker. */
async function beginElsewhere(app, handler) {
  const worker = app.jobs.work("q", handler, quiet);
  await app.jobs.add("q", 0, { id: "j" }).then(() => app.advance(0));
  await worker.close();
}

for (const [how, isMissing] of Object.entries(TESTS)) {
  for (const end of ["ship", "refund"])
    saga(`an error that is tolerated by ${how} leads to "${end}" on its worker`, async ({ app, run, errors }) => {
      const { log, handler } = order(isMissing);
      await run(handler, { attempts: 1 }, 0);
      if (end === "refund") await app.jobs.cancel("q", "j");
      await app.advance(MINUTE);
      assert.equal([log, errors], [["coupon", "charge", end], []]);
    });

  saga(`an undo's replay that fails a test of ${how} frees its slot at once, and works when fixed`, async ({ app }) => {
    let isFixed = false;
    const { log, handler } = order((error) => (isFixed ? error.message === "none" : isMissing(error)));
    await beginElsewhere(app, handler);
    await app.jobs.cancel("q", "j");
    app.jobs.work("q", handler, quiet);
    await app.advance(1000);
    assert.match((await app.jobs.get("q", "j")).error, 'not undone: "charge"');
    isFixed = true;
    await app.jobs.retry("q", "j").then(() => app.advance(0));
    assert.equal(log, ["coupon", "charge", "refund"]);
  });
}

for (const end of ["ship", "refund"])
  saga(`another worker runs the step of a rethrown copy again, and gets to "${end}"`, async ({ app, run, errors }) => {
    const { log, handler } = order(TESTS.instanceof);
    await beginElsewhere(app, handler);
    await run(handler, {}, MINUTE - 1);
    if (end === "refund") await app.jobs.cancel("q", "j");
    await app.advance(MINUTE);
    assert.equal(log, ["coupon", "charge", "coupon", end]);
    assert.match(errors[0].message, /"coupon".*"charge".*only a copy.*inside the step/);
  });

saga("an original is not replayed once its step has failed again on another worker", async ({ app }) => {
  const [seen, busy, tries] = [[] as unknown[], gate(), flaky(0)];
  const handler = async (job) => {
    if (job.data === "busy") return busy;
    await job.step("charge", () => {}, { undo() {} });
    const error = await job
      .step("a", () => fail(Object.assign(new Error(), { of: [tries()] })))
      .catch((error) => error);
    if (seen.push(error.of?.[0]) === 1) throw error;
    await job.sleep("rest", MINUTE);
  };
  app.jobs.work("q", handler, quiet);
  await app.jobs.addMany("q", [{ data: 0 }, { data: "busy" }]).then(() => app.advance(0));
  const other = app.jobs.work("q", handler, quiet);
  await app.advance(1000).then(() => other.close());
  busy.open();
  await app.advance(0);
  assert.equal(seen, [1, 2, undefined]);
});

saga("a handler that edits an error gets its class and first message in each replay", async ({ run }) => {
  const { result } = await run(async (job) => {
    const text = await job
      .step("a", flaky(1, new HttpError("declined")))
      .catch((error) => error instanceof HttpError && (error.message = `order: ${error.message}`));
    return job.sleep("rest", MINUTE).then(() => text);
  });
  assert.is(result, "order: declined");
});

saga("a handler that edits a number in an error gets its first value in each replay", async ({ run }) => {
  const { result } = await run(async (job) => {
    const count = await job
      .step("a", flaky(1, Object.assign(new HttpError(), { count: 0 })))
      .catch((error) => ++error.count);
    return job.sleep("rest", MINUTE).then(() => count);
  });
  assert.is(result, 1);
});

class FetchError extends Error {
  #id = 7;
  response = new Response("none");
  issues = [{ field: "code" }];
  get id() {
    return this.#id;
  }
}

for (const [how, use] of Object.entries({
  "reads the response's body": (error) => error.response?.text(),
  "deletes a field": (error) => error.response.status && delete error.response,
  "empties a list": (error) => error.issues?.pop().field,
  "adds a private field to the message": (error) => (error.message += error.id),
}))
  for (const end of ["ship", "refund"])
    rule(`a catch that ${how} goes on to "${end}"`, async ({ app, run, errors }) => {
      const { log, handler } = order(async (error) => use(error), FetchError);
      await run(handler, { attempts: 1 }, 0);
      if (end === "refund") await app.jobs.cancel("q", "j");
      await app.advance(MINUTE);
      assert.equal([log, errors], [["coupon", "charge", end], []]);
    });

const body = () => new Response("{}");

class Reply {
  #body = "{}";
  parse() {
    this.#body = JSON.parse(this.#body);
  }
}

function revoked() {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

// The first group finishes with a copy, as on 0.7.0. The second needs the original.
for (const [how, [fields, use]] of Object.entries({
  "reads its cause's response": [() => ({ cause: new FetchError() }), ({ cause }) => cause.response?.text()],
  "reads a response in a list": [() => ({ errors: [new FetchError()] }), ({ errors }) => errors?.[0].response.text()],
  "reads a nested body": [() => ({ response: { body: body() } }), ({ response }) => response?.body.json()],
  "takes a stream's reader": [() => ({ body: body().body }), ({ body }) => body?.getReader()],
  "reads a Node stream": [
    () => ({ response: { data: new PassThrough().end("{}") } }),
    ({ response }) => response?.data.read().length,
  ],
  "waits for the end of its cause's stream": [
    () => ({ cause: Object.assign(new Error(), { response: { data: new PassThrough().end("{}") } }) }),
    ({ cause: { response } }) => response && once(response.data.resume(), "end"),
  ],
  "shortens a long nested list": [
    () => ({ data: { lines: Array(500).fill("a") } }),
    ({ data }) => data?.lines.splice(499)[0].length,
  ],
  "parses a nested field in place": [
    () => ({ response: { data: "{}" } }),
    ({ response }) => response && (response.data = JSON.parse(response.data)),
  ],
  "clears a nested field": [
    () => ({ response: { data: { id: 1 } } }),
    ({ response }) => response?.data.id && (response.data = null),
  ],
  "empties a map": [
    () => ({ issues: new Map([["a", "b"]]) }),
    ({ issues }) => issues?.get("a").length && issues.clear(),
  ],
  "parses a field that is private": [() => ({ response: new Reply() }), ({ response }) => response?.parse()],

  "redacts a request": [() => ({ config: { data: "secret" } }), ({ config }) => delete config.data],
  "takes from an order that the error holds": [() => ({ order: { todo: [1, 2] } }), ({ order }) => order.todo.shift()],
  "adds to an order that the error holds": [
    () => ({ order: { state: "new", notes: [], paidAt: null } }),
    ({ order }) => Object.assign(order, { state: "waiting", isLate: true, paidAt: 1 }).notes.push("late"),
  ],
  "closes a connection that the error holds": [
    () => ({ request: new EventEmitter().on("close", () => {}) }),
    ({ request }) => request.removeAllListeners("close"),
  ],
  "gets an error with a cycle and a revoked proxy": [
    (error) => ({ context: { error, draft: revoked() } }),
    (error) => error instanceof HttpError || fail(error),
  ],
}))
  for (const end of ["ship", "refund"])
    rule(`a catch that ${how} goes on to "${end}"`, async ({ app, run, errors }) => {
      class Thrown extends HttpError {
        constructor(message) {
          super(message);
          Object.assign(this, fields(this));
        }
      }
      const { log, handler } = order(async (error) => use(error), Thrown);
      await run(handler, { attempts: 1 }, 0);
      if (end === "refund") await app.jobs.cancel("q", "j");
      await app.advance(MINUTE);
      assert.equal([log, errors], [["coupon", "charge", end], []]);
    });

saga("a crash in code that no run has got past leaves the original for the undo", async ({ run }) => {
  const { log, handler } = order(TESTS["a nested field"]);
  const { state } = await run(async (job) => {
    await handler(job);
    // A replay asks for neither of the inner steps.
    const inner = flaky(1);
    await job.step("outer", () => job.step("first", () => {}).then(() => job.step("second", inner, { attempts: 2 })));
    throw new TypeError("a bug");
  });
  assert.equal([state, log], ["failed", ["coupon", "charge", "ship", "refund"]]);
});

for (const [runtime, fields] of Object.entries({
  "Node and Deno": { cause: new Error() },
  Bun: { code: "ECONNRESET" },
}))
  saga(`a fetch that fails in a replay, as on ${runtime}, leaves the original`, async ({ run }) => {
    const runs = flaky(0);
    const { log, handler } = order((error) => {
      if (runs() === 2) throw Object.assign(new TypeError("fetch failed"), fields);
      return error instanceof HttpError;
    });
    await run(handler);
    assert.equal(log, ["coupon", "charge", "ship"]);
  });

saga("a replay that crashes with the copy too uses its attempts", async ({ run }) => {
  const runs = flaky(0);
  const { handler } = order(() => runs() === 1 || fail(new TypeError("a bug")));
  assert.is((await run(handler, { attempts: 2 })).state, "failed");
});

saga("steps that have thrown the same object all replay its class", async ({ run }) => {
  const shared = new HttpError("none");
  const log: string[] = [];
  const { state } = await run(async (job) => {
    for (const name of ["a", "b", "c"]) {
      await job
        .step(name, () => log.push(name) && fail(shared))
        .catch((error) => error instanceof HttpError || fail(error));
      await job.sleep(`after ${name}`, 1000);
    }
  });
  assert.equal([state, log], ["done", ["a", "b", "c"]]);
});

rule("a step runs again if only the very object that it shares with another is tolerated", async ({ run }) => {
  const shared = new Error("none");
  const steps = { a: flaky(1, shared), b: flaky(1, shared) };
  const { state } = await run(async (job) => {
    for (const [name, step] of Object.entries(steps))
      await job.step(name, step).catch((error) => error === shared || fail(error));
    await job.sleep("rest", 1000);
  });
  assert.is(state, "done");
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

for (const [others, count, end, isKept] of [
  ["sleeping", 999, (job) => job.waitFor("go"), true],
  ["sleeping", 1000, (job) => job.waitFor("go"), false],
  ["done", 1000, () => {}, true],
  ["failed", 1000, fail, true],
  ["undone", 1000, (job) => job.step("charge", () => {}, { undo() {} }).then(() => fail()), true],
] as const)
  saga(
    `${count} errors of ${others} jobs ${isKept ? "do not crowd" : "crowd"} out an original`,
    async ({ app, run }) => {
      await run(
        async (job) => {
          const steps = Array.from({ length: job.data || 1 }, (_, n) =>
            job.step(`${n}`, flaky(1, new HttpError())).catch(TESTS.instanceof),
          );
          const [isOriginal] = await Promise.all(steps);
          return job.data ? end(job) : job.sleep("rest", MINUTE).then(() => isOriginal);
        },
        {},
        0,
      );
      for (const data of [500, count - 500]) await app.jobs.add("q", data, { attempts: 1 });
      await app.advance(MINUTE);
      assert.is(await app.jobs.result("q", "j"), isKept);
    },
  );

// The last run of each saga meets none of the errors of its first attempt.
for (const [others, end] of Object.entries({
  "done sagas": () => {},
  "committed sagas": (job) => job.commit(),
  "undone sagas": () => fail(new PermanentError("no")),
}))
  saga(`the forgotten errors of ${others} do not crowd out an original`, async ({ app, run }) => {
    const handler = async (job) => {
      if (job.id === "j") {
        const isOriginal = await job.step("a", flaky(1, new HttpError())).catch(TESTS.instanceof);
        return job.sleep("rest", MINUTE).then(() => isOriginal);
      }
      const upload = (_, n) => job.step(`${n}`, () => job.attempt === 1 && fail(new HttpError()));
      await job.step("reserve", () => {}, { undo() {} });
      const ends = await Promise.allSettled(Array.from({ length: 500 }, upload));
      if (ends[0].status === "rejected") throw new Error("busy");
      await job.step("charge", () => {}, { undo() {} });
      return end(job);
    };
    await run(handler, {}, 0);
    for (const id of ["k", "l"]) await app.jobs.add("q", 0, { id }).then(() => app.advance(MINUTE / 4));
    await app.advance(MINUTE);
    assert.is(await app.jobs.result("q", "j"), true);
  });

saga("a saga that is cancelled just before its handler returns has the original for its undo", async ({ app, run }) => {
  const { log, handler } = order(TESTS.instanceof);
  const last = gate();
  await run((job) => handler(job).then(() => last), {}, MINUTE);
  await app.jobs.cancel("q", "j").then(() => app.advance(0));
  last.open();
  await app.advance(MINUTE);
  assert.equal(log, ["coupon", "charge", "ship", "refund"]);
});

test("dropping errors affects no other job or step, whatever their names have in common", () => {
  const name = fc.constantFrom("", " ", "a", "a ", " a", "a a", "aa");
  const calls = fc.array(fc.tuple(fc.constantFrom("set", "set", "delete", "deleteJob"), name, name), {
    size: "medium",
  });
  const law = (list) => {
    const originals = new OriginalErrors();
    let expected: [job: string, step: string, error: Error][] = [];
    for (const [call, job, step] of list) {
      const error = new Error("none");
      originals[call](job, step, 0, error);
      expected = expected.filter((one) => one[0] !== job || (call !== "deleteJob" && one[1] !== step));
      if (call === "set") expected.push([job, step, error]);
    }
    for (const [, job, step] of list) {
      const kept = originals.get(job, step, 0, storedError(new Error("none"), 100), 100);
      assert.is(kept, expected.find((one) => one[0] === job && one[1] === step)?.[2]);
    }
  };
  fc.assert(fc.property(calls, law), { seed: 1 });
});

for (const [what, thrown] of Object.entries({
  "a new error": () => new Error("down"),
  "the original": (error) => error,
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

for (const [error, when, runsAfter] of [
  ["an original", "first", [1]],
  ["a copy", "next", [0, 1]],
] as const)
  saga(`a slow branch that began its step just after ${error} is undone at the ${when} try`, async ({ app, run }) => {
    const refund = flaky(0);
    let slow = gate();
    const handler = (job) => {
      slow = gate();
      const charged = slow.then(() => job.step("charge", () => {}, { undo: refund }));
      const cleanUp = (thrown) => {
        if (job.isUndoing) throw thrown;
        // An error that is used up is replayed as a copy.
        if (error === "a copy") thrown.issues.pop();
        return Promise.all([slow.open(), charged]).then(() => fail(thrown));
      };
      const refusal = Object.assign(new PermanentError("no"), { issues: [1] });
      return Promise.all([job.step("a", () => fail(refusal)).catch(cleanUp), charged]);
    };
    await run(handler, {}, 500);
    for (const runs of runsAfter) {
      slow.open();
      await app.advance(1000);
      assert.is(refund.runs, runs);
    }
  });

test.run();
