import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential, startCluster } from "../../../mod.ts";
import { open } from "../../../src/entry/app.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { watchOutages } from "../../../src/kernel/client/connection/outage-watch.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { DRAINING_LOCK } from "../../../src/services/app/shutdown.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { TestClock } from "../../../src/testing/clock.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { withVariables } from "../../hosting/host/support.ts";

const secret = generateSecret();
const codeOf = (promise) =>
  promise.then(
    () => "resolved",
    (error) => error.code,
  );

function scenario(title, run, clusterOptions = {}) {
  test(title, async () => {
    const cluster = await startCluster({ nodes: 1, machines: builtInMachines, ...PATIENT_NODE, ...clusterOptions });
    const apps = [];
    const openApp = async (options = {}) => {
      apps.push(
        await open({
          cluster: cluster.urls,
          transport: cluster.transport,
          ...PATIENT_CLIENT,
          closeMs: HANG_MS,
          ...options,
        }),
      );
      return apps.at(-1);
    };
    try {
      await within(title, run(openApp, cluster));
    } finally {
      await Promise.all(apps.map((app) => app.close({ graceMs: 0 })));
      await cluster.close();
    }
  });
}

/** Starts a job, and returns the function that lets its handler return. */
async function runningJob(app, queue, afterwards = () => {}) {
  await app.jobs.add(queue, null, { id: "1" });
  return new Promise((resolve) => app.jobs.work(queue, () => new Promise(resolve).then(afterwards)));
}

scenario("the parts share one session, which only app.close ends", async (openApp, cluster) => {
  const app = await openApp();
  const lock = await app.locks.acquire("a");
  for (const part of [app.locks, app.kv, app.jobs]) await Promise.all([part.close(), part[Symbol.asyncDispose]()]);
  await app.kv.put({ key: "k", value: "v" });
  await app.jobs.add("q", null);
  assert.equal([app.role, lock.signal.aborted, (await cluster.status("a")).sessions], ["client", false, 1]);
  assert.is(await codeOf(app.close({ graceMs: -1 })), "InvalidOptions");
  await app[Symbol.asyncDispose]();
  assert.equal([lock.signal.aborted, (await cluster.status("a")).sessions], [true, 0]);
  assert.is(await codeOf(app.kv.get("k")), "Closed");
});

scenario("a job that outlasts the grace under a lock is handed back, and its lock keeps its delay", async (openApp) => {
  const [app, other] = [await openApp(), await openApp()];
  await app.jobs.add("q", null, { id: "1", attempts: 1 });
  await new Promise((begun) =>
    app.jobs.work("q", ({ signal }) =>
      app.locks.request("a", { lockDelayMs: 60_000 }, () => {
        begun();
        return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
      }),
    ),
  );
  await app.locks.acquire("b");
  assert.is(await codeOf(app.close({ drainLocks: 1 })), "InvalidOptions");
  await app.close({ graceMs: 20, drainLocks: true });
  assert.is((await other.jobs.get("q", "1")).state, "waiting");
  assert.equal(
    (await other.locks.query()).held.map(({ name }) => name),
    ["a"],
  );
});

scenario("locks abort only once a job that outlasts the grace is handed back", async (openApp, cluster) => {
  const app = await openApp();
  await runningJob(app, "q");
  const { signal } = await app.locks.acquire("a");
  // The holder may exit now, so nothing that the handle sends later may matter.
  const listed = once(signal, "abort").then(() => cluster.status("a"));
  const before = (await cluster.status("a")).applied;
  await app.close({ graceMs: 0, drainLocks: true });
  assert.ok((await listed).applied - before >= 2, "the request for the draining lock, and the hand-back");
});

for (const how of ["signal", "close"])
  for (const bodyEnds of ["before", "during"])
    scenario(
      `at a stop, an election's ${how} keeps the lead for a body that ends ${bodyEnds} the drain`,
      async (openApp) => {
        const [app, other] = [await openApp(), await openApp()];
        const finishJob = await runningJob(app, "q");
        const life = await app.locks.acquire("life");
        const shutdown = new AbortController();
        const election = app.locks.elect("a", { signal: shutdown.signal });
        const loop = election[Symbol.asyncIterator]();
        const { value: term } = await loop.next();
        const closed = app.close({ graceMs: HANG_MS, drainLocks: true });
        await (how === "signal" ? shutdown.abort() : election.close());
        assert.ok(term.signal.aborted);
        if (bodyEnds === "during") await Promise.all([once(life.signal, "abort"), finishJob()]);
        await app.kv.put({ key: "after any release", value: "" });
        assert.is(await other.locks.acquire("a", { ifAvailable: true }), null);
        assert.ok((await loop.next()).done);
        await other.locks.acquire("a");
        finishJob();
        await closed;
      },
    );

scenario("a release and an outcome get through while other calls take every slot", async (openApp) => {
  const [app, other] = [await openApp({ maxOutstanding: 4, cache: false }), await openApp()];
  const lock = await app.locks.acquire("a");
  const finish = await runningJob(app, "q");
  let isFlooding = true;
  const flood = () => {
    for (let count = 0; isFlooding && count < 4; count++) app.kv.put({ key: "k", value: "v" }).then(flood, () => {});
  };
  flood();
  assert.is(await codeOf(app.kv.get("k")), "Overloaded");
  finish();
  await Promise.all([lock.release(), other.locks.acquire("a"), other.jobs.result("q", "1")]);
  isFlooding = false;
});

scenario("a commit that releases gets through while other calls take every slot", async (openApp) => {
  const app = await openApp({ maxOutstanding: 2047 });
  const holding = [await app.locks.acquire("a")];
  const puts = Array.from({ length: 2047 }, () => app.kv.put({ key: "k", value: "v" }));
  const commits = [app.commit({ holding }), app.commit({ holding, release: true })];
  assert.equal(await Promise.all(commits.map(codeOf)), ["Overloaded", "resolved"]);
  await Promise.all(puts);
});

scenario("more jobs commit at once than the cluster retains replies for a session", async (openApp) => {
  const app = await openApp();
  const count = 5000;
  await Promise.all(Array.from({ length: count }, () => app.jobs.add("q", null)));
  const running = [];
  await new Promise((resolve) => {
    const handler = (job) => new Promise(() => running.push(job) === count && resolve());
    for (let worker = 0; worker < 5; worker++) app.jobs.work("q", handler, { concurrency: count / 5 });
  });
  const codes = await Promise.all(running.map((job) => codeOf(job.commit())));
  assert.equal([...new Set(codes)], ["resolved"]);
});

scenario(
  "a machine that the cluster lacks fails only its own calls",
  async (openApp) => {
    const app = await openApp();
    for (const call of [() => app.locks.acquire("a"), () => app.jobs.add("q", null)])
      assert.match((await call().catch((error) => error)).message, "does not run a machine named");
    await app.kv.put({ key: "k", value: "v" });
    assert.is((await app.kv.get("k")).value, "v");
  },
  { machines: [kv] },
);

scenario("a handler can use every part during the grace, and its outcome is kept", async (openApp) => {
  const [app, other] = [await openApp(), await openApp()];
  const finish = await runningJob(app, "q", () =>
    app.locks.request("a", () => app.jobs.add("next", null, { id: "2" })),
  );
  const closed = app.close({ graceMs: HANG_MS });
  assert.is((await app.locks.query({ names: [DRAINING_LOCK] })).held.length, 1);
  finish();
  await closed;
  assert.is((await other.jobs.get("q", "1")).result.id, "2");
});

scenario("a job that outlasts the grace is handed back without using an attempt", async (openApp) => {
  const [app, other] = [await openApp(), await openApp()];
  await runningJob(app, "q");
  await app.close({ graceMs: 5 });
  other.jobs.work("q", ({ attempt }) => attempt);
  assert.is(await other.jobs.result("q", "1"), 1);
});

scenario("open and close end during an outage", async (openApp, cluster) => {
  const app = await openApp({ closeMs: 10 });
  await runningJob(app, "q");
  await cluster.kill("a");
  const waiting = (await openApp()).kv.put({ key: "k", value: "v" });
  await app.close({ graceMs: 5 });
  await cluster.restart("a");
  assert.is(await codeOf(waiting), "resolved");
});

scenario(
  "the secret replaces a credential, from an option, a variable or a file",
  async (openApp, cluster) => {
    const put = async (options) => (await openApp(options)).kv.put({ key: "k", value: "v" });
    const outcome = (variables, options = {}) => withVariables(variables, () => codeOf(put(options)));
    const reader = await issueCredential({ secret, subject: "reader", rights: ["kv:read:*"] });
    assert.is(await outcome({}), "Unauthorized");
    assert.is(await outcome({}, { secret: generateSecret() }), "Unauthorized");
    assert.is(await outcome({ VIEWSTAMP_CREDENTIAL: reader }, { secret }), "resolved");
    assert.is(await outcome({ VIEWSTAMP_CREDENTIAL: reader, VIEWSTAMP_SECRET: secret }), "Forbidden");
    assert.is(
      await outcome({ VIEWSTAMP_SECRET: secret, VIEWSTAMP_CLUSTER: `a=${cluster.urls[0]}\r` }, { cluster: undefined }),
      "resolved",
    );
    const folder = mkdtempSync(join(tmpdir(), "viewstamp-app-"));
    try {
      const file = join(folder, "secret");
      writeFileSync(file, `\uFEFF# production\r\n${secret}\r\n`);
      assert.is(await outcome({ VIEWSTAMP_SECRET_FILE: file }), "resolved");
    } finally {
      rmSync(folder, { recursive: true });
    }
  },
  { secret },
);

scenario("mistakes in the configuration are named, without showing a secret", async (openApp) => {
  for (const [variables, options, expected] of [
    [{}, { cluster: undefined }, "VIEWSTAMP_CLUSTER"],
    [{}, { data: "./data" }, 'from "viewstamp"'],
    [{}, { machines: [kv] }, "built-in"],
    [{}, { maxOutstanding: 2048 }, "2047"],
    [{ VIEWSTAMP_SECRET: "" }, {}, "empty"],
    [{ VIEWSTAMP_SECRET_FILE: secret }, {}, "VIEWSTAMP_SECRET_FILE: it does not exist"],
    [{ VIEWSTAMP_CREDENTIAL: secret }, {}, "JSON Web Token"],
  ]) {
    const error = await withVariables(variables, () => openApp(options).catch((thrown) => thrown));
    assert.is(error.code, "InvalidOptions");
    assert.match(error.message, expected);
    assert.not.match(error.message, secret);
  }
});

test("without onTrouble, each outage of 10 s is reported once, with its latest cause", () => {
  const environment = new TestClock(systemEnvironment, 0);
  const lines = [];
  const warn = (text) => lines.push(text);
  const cause = () => (environment.now() === 60_000 ? undefined : new Error(`down at ${environment.now()}`));
  watchOutages({ environment, warn }, cause);
  watchOutages({ environment, warn, onTrouble: () => {} }, cause);
  while (environment.now() < 120_000) environment.moveTo(environment.nextTimerAt);
  assert.equal(
    lines,
    [10_000, 70_500].map((at) => `still waiting for the cluster after 10 s: down at ${at}`),
  );
});

test.run();
