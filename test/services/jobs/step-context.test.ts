// What a step keeps of its caller and of its error, and where a stopping worker leaves its job.
import { AsyncLocalStorage } from "node:async_hooks";
import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { fail, flaky, rule } from "./journal-support.ts";
import { gate, type Loose } from "./support.ts";

const check = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const nothing = () => {};

check("each try of a step, and its undo, run in the context of the step's call", async ({ run }) => {
  const tenant = new AsyncLocalStorage<string>();
  const seen: string[] = [];
  const tries = { a: flaky(1), b: flaky(0), c: flaky(2) };
  await run(async (job) => {
    const bill = (name: string) => {
      const note = (what: string) => seen.push(`${what} ${name} ${tenant.getStore()}`);
      const options = { attempts: 3, backoffMs: 0, undo: () => note("undo") };
      return job.step(name, () => note("try") && tries[name](), options);
    };
    await Promise.all(Object.keys(tries).map((name) => tenant.run(name, bill, name)));
    throw new PermanentError("no");
  });
  assert.is(seen.sort().join(), "try a a,try a a,try b b,try c c,try c c,try c c,undo a a,undo b b,undo c c");
});

class HttpError extends Error {
  readonly #body = "secret";
  response = { status: 404, code: 123456, headers: { authorization: "secret" }, data: { statusCode: 4040 } };
  get body() {
    return this.#body;
  }
}
class NotFound extends HttpError {}

for (const [listed, errors, expected] of [
  ["no class", [], Error],
  ["its class", [HttpError, NotFound], NotFound],
  ["its base class", [HttpError], HttpError],
] as const)
  check(`the copy of an error has its nested statuses, if errors lists ${listed}`, async ({ app }) => {
    const copies: Loose[] = [];
    const handler = async (job) => {
      await job.step("get", () => fail(new NotFound("gone"))).catch((error) => copies.push(error));
      await job.sleep("rest", 1);
    };
    app.jobs.work("q", handler, { errors });
    await app.jobs.add("q", 0);
    await app.advance(1000);
    assert.is(copies.length, 2);
    for (const copy of copies) {
      assert.is(copy.constructor, expected);
      assert.equal([copy.response, copy.body], [{ status: 404, data: { statusCode: 4040 } }, undefined]);
      assert.not.match(inspect(copy, { getters: true, showHidden: true }), "secret");
    }
  });

class Detailed extends Error {
  readonly #detail = "detail";
  toJSON() {
    return this.#detail;
  }
  override toString() {
    return this.#detail;
  }
  [inspect.custom]() {
    return this.#detail;
  }
}
class Brief extends Error {
  toJSON() {
    return this.message;
  }
}

for (const [what, [thrown, errors, look, expected]] of Object.entries<Loose>({
  "can be logged although its methods need private fields": [
    new Detailed("no"),
    [Detailed],
    (copy) => [JSON.parse(JSON.stringify(copy)).name, `${copy}`, inspect(copy).includes(": no")],
    ["Error", "Error: no", true],
  ],
  "keeps a toJSON that works": [new Brief("no"), [Brief], JSON.stringify, '"no"'],
  "stays a PermanentError if errors lists Error": [
    new PermanentError("no"),
    [Error],
    (copy) => copy instanceof PermanentError,
    true,
  ],
}))
  check(`the copy of an error ${what}`, async ({ app }) => {
    app.jobs.work("q", (job) => job.step("get", () => fail(thrown)).catch(look), { errors });
    await app.jobs.add("q", 0, { id: "j", attempts: 1 });
    assert.equal(await app.jobs.result("q", "j"), expected);
  });

check("work refuses errors that are no classes, or that share a name", async ({ app }) => {
  for (const errors of [NotFound, ["NotFound"], [() => {}], [NotFound, class NotFound {}]])
    assert.throws(
      () => app.jobs.work("q", nothing, { errors }),
      (error) => error.code === "InvalidOptions",
    );
});

for (const [when, [ms, isLocked, expected]] of Object.entries({
  "goes on in the first half of its grace": [3000, false, ["done", 1, ["a", "b"]]],
  "hands a job back at a step in the second half": [5000, false, ["waiting", 0, ["a"]]],
  "goes on in the second half under a lock": [5000, true, ["done", 1, ["a", "b"]]],
} as const))
  check(`a stopping worker ${when}`, async ({ app }) => {
    const [answer, ran, errors] = [gate(), [] as string[], [] as unknown[]];
    const steps = async (job) => {
      for (const name of ["a", "b"]) await job.step(name, () => ran.push(name) && answer.then(nothing));
    };
    const handler = (job) => (isLocked ? app.locks.request("lock", () => steps(job)) : steps(job));
    const worker = app.jobs.work("q", handler, { onError: (error) => errors.push(error) });
    await app.jobs.add("q", 0, { id: "j" });
    await app.advance(1);
    const closed = worker.close({ graceMs: 8000 });
    await app.advance(ms);
    answer.open();
    await closed;
    const { state, attempt } = await app.jobs.get("q", "j");
    assert.equal([state, attempt, ran], expected);
    app.jobs.work("q", handler);
    await app.jobs.result("q", "j");
    assert.equal([ran, errors], [["a", "b"], []]);
  });

check("a handler that commits while its job is handed back ends, and frees its key", async ({ app }) => {
  const answer = gate();
  const handler = async (job) => {
    await job.step("a", () => answer.then(nothing));
    await Promise.all([job.step("b", nothing), job.commit()]).catch(nothing);
  };
  let ended = 0;
  const counted = (job) => handler({ ...job, commit: () => job.commit().finally(() => ended++) });
  const worker = app.jobs.work("q", counted);
  for (const id of ["j", "k"]) await app.jobs.add("q", 0, { id, key: "key" });
  await app.advance(1);
  const closed = worker.close({ graceMs: 8000 });
  await app.advance(5000);
  answer.open();
  await app.advance(1);
  assert.is(ended, 1);
  await closed;
  app.jobs.work("q", handler);
  await app.advance(1);
  assert.is((await app.jobs.get("q", "k")).state, "done");
});

test.run();
