// Common mistakes get a hint. Where the call is legal, the hint is one warning, and the call goes on.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { cannotRun } from "../../../src/kernel/protocol/machine-versions.ts";
import { VERSION } from "../../../src/kernel/protocol/release.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";

const messageOf = (promise) => promise.then(assert.unreachable, ({ message }) => message);

function scenario(title, run) {
  test(title, async () => {
    const [app, warnings, { warn }] = [await openTest({ timeoutMs: HANG_MS }), [], console];
    console.warn = (text) => warnings.push(text);
    await run(app, warnings).finally(() => {
      console.warn = warn;
      return app.close();
    });
  });
}

scenario("a misspelt option or field names the right one", async (app) => {
  assert.match(await messageOf(open({ share: true })), /has no option "share"; did you mean "shared"\?$/);
  const put = { key: "k", value: "v" };
  assert.match(await messageOf(app.kv.put({ ...put, ttl: 5 })), /at ttl: .*did you mean "ttlMs"\?$/);
  assert.match(await messageOf(app.kv.put({ ...put, colour: 5 })), /at colour: .*there are: key, value/);
  const nested = app.jobs.configure("q", { rate: { limit: 1, perMs: 1, per: 1 } });
  assert.match(await messageOf(nested), /at rate.per: .*did you mean "perMs"\?$/);
});

scenario("closing the jobs of a handle says once to close the handle", async (app, warnings) => {
  await Promise.all([app.jobs.close(), app.jobs.close()]);
  await app.jobs.add("q", 1);
  assert.is(warnings.length, 1);
  assert.match(warnings[0], "app.close()");
});

scenario("a request inside its own callback warns once, and only while it blocks", async (app, warnings) => {
  const { locks } = app;
  await locks.request("unawaited", () => void locks.request("unawaited", () => {}));
  for (let n = 0; n < 2; n++) void locks.request("contended", () => new Promise(() => {}));
  void locks.request("other", () => locks.request("contended", () => {}));
  await app.advance(60_000);
  assert.equal(warnings, []);
  for (const name of ["a", "b"]) void locks.request(name, () => locks.request(name, () => {}));
  await app.advance(60_000);
  assert.is(warnings.length, 1);
  assert.match(warnings[0], '"a" was requested inside its own callback');
});

scenario("awaiting a delayed job's result says to advance the clock", async (app, warnings) => {
  app.jobs.work("q", () => "done");
  await app.jobs.add("q", 1, { id: "j", delayMs: 10 });
  const result = app.jobs.result("q", "j");
  await until("the warning", () => warnings.length > 0);
  assert.match(warnings[0], "app.advance");
  await app.advance(10);
  assert.is(await result, "done");
});

scenario("retryAll says how many jobs it has skipped, and is silent if it has skipped none", async (app, warnings) => {
  const handler = async (job) => {
    if (job.data === "reads") await job.step("read", () => 1);
    await job.step("charge", () => 1, { undo() {} });
    throw new Error("no van");
  };
  app.jobs.work("q", handler, { onError() {} });
  await app.jobs.add("q", "plain");
  await app.advance(60_000);
  assert.equal([await app.jobs.retryAll("q", "failed"), warnings], [1, []]);
  await app.jobs.addMany("q", [{ data: "reads" }, { data: "reads" }]);
  await app.advance(60_000);
  assert.equal([await app.jobs.retryAll("q", "failed"), warnings.length], [1, 1]);
  assert.match(warnings[0], /2 failed jobs remain in queue "q".*"retry"/);
  app.jobs.counts = () => Promise.reject(new Error("an outage before the second count"));
  await app.advance(60_000);
  assert.equal([await app.jobs.retryAll("q", "failed"), warnings[1]], [1, warnings[0]]);
});

scenario("retryAll does not warn of jobs that another call has retried", async (app, warnings) => {
  await app.jobs.add("q", 1);
  await app.jobs.cancelAll("q", "waiting");
  assert.equal(await Promise.all([1, 2].map(() => app.jobs.retryAll("q", "cancelled"))), [1, 0]);
  assert.equal(warnings, []);
});

test("data with a newer built-in machine asks for a later release", () => {
  const { releasedMachines } = replicated(withSystem([kv, viewstampJobs])).build;
  const refusalOf = (name) =>
    cannotRun({ supported: [{ name, versions: [1, 2] }], releasedMachines }, [{ name, version: 3 }], "the data has")
      .message;
  assert.match(refusalOf("viewstampJobs"), `a release of viewstamp later than ${VERSION}`);
  assert.match(refusalOf("mine"), "as its `previous`");
});

test.run();
