// How jobs, keys and locks share a small quota, on real nodes.
import * as assert from "uvu/assert";
import { connect, issueCredential } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks } from "../../src/entry/locks.ts";
import { viewstampJobs } from "../../src/services/jobs/machine/machine.ts";
import { sample } from "../harness/seeds.ts";
import { until } from "../harness/virtual-time.ts";
import { startNodes, test } from "./support.ts";

const QUOTA = 1_000_000;
const LARGE = "x".repeat(20_000);
const secret = "5e".repeat(32);

async function start(ids = ["a"], maxStateBytes = QUOTA) {
  const nodes = await startNodes({ maxStateBytes, secret }, ids);
  const as = async (rights: string[]) => {
    const credential = await issueCredential({ secret, subject: "ann", rights });
    const [jobs, locks, store, machine] = await Promise.all([
      nodes.client(connectJobs, { credential }),
      nodes.client(connectLocks, { credential }),
      nodes.client(connect, { credential, machine: kv }),
      nodes.client(connect, { credential, machine: viewstampJobs }),
    ]);
    const apis = nodes.apis(credential);
    return { jobs, locks, store, machine, status: () => nodes.status(credential), apis, api: apis[0] };
  };
  return { ...(await as(["admin"])), as };
}

async function fill(call: (index: number) => Promise<unknown>) {
  for (let count = 0; count < 200; count++) {
    const error = await call(count).then(
      () => undefined,
      (thrown) => thrown,
    );
    if (error === undefined) continue;
    assert.is(error.code, "QuotaExceeded", error.message);
    return { count, message: error.message };
  }
  throw new Error("the quota was never reached");
}

test("a backlog stops its own queue first, and leaves free quota for its handlers", async () => {
  const { jobs, locks, store, status } = await start();
  const { count, message } = await fill(() => jobs.add("mail", LARGE));
  assert.is(count, 36);
  assert.match(message, /backlog.*machine viewstampJobs takes \d+ KiB, of which queue "mail"/);
  assert.match(await status(), /backlog_bytes is at its limit.*queue "mail"/);
  jobs.work(
    "mail",
    async ({ id }) => {
      await locks.request(id, () => store.put({ key: id, value: "sent" }));
      await jobs.add("audit", id);
    },
    { concurrency: 36, onError() {} },
  );
  await until("all are done", async () => (await jobs.counts("mail")).done === count);
  assert.ok((await jobs.add("mail", LARGE)).added);
});

test("failed jobs stop their own queue, outlast a full store, and can all be retried", async () => {
  const { jobs, store } = await start();
  const failing = jobs.work("bill", () => Promise.reject(new Error("down")), { onError() {} });
  const { count, message } = await fill(async (n) => {
    await jobs.add("bill", LARGE, { id: `${n}`, attempts: 1 });
    await jobs.result("bill", `${n}`).catch(() => {});
  });
  assert.match(message, /^failed jobs|: failed jobs/);
  assert.match(message, /queue "bill".*retryAll.*retention/);
  await failing.close();
  await jobs.add("other", 1, { id: "a" });
  await fill((n) => store.put({ key: `${n}`, value: LARGE }));
  assert.ok(await jobs.retry("bill", "0"));
  assert.is(await jobs.retryAll("bill", "failed"), count - 1);
  jobs.work("bill", ({ data }) => data === LARGE);
  for (let n = 0; n < count; n++) assert.is(await jobs.result("bill", `${n}`), true);
});

// Tens of thousands of jobs cost more than the rest of this suite.
if (sample(0, 1) > 0)
  test("one queue's ids leave quota for those of another, and a shorter retention frees them", async () => {
    const { jobs, status } = await start(["a"], 4 * QUOTA);
    jobs.work("hooks", () => {}, { concurrency: 500 });
    const isIdle = async () => {
      const { waiting, running } = await jobs.counts("hooks");
      return waiting + running === 0;
    };
    let warnedAt = Infinity;
    const { count, message } = await fill(async (batch) => {
      await until("the jobs are done", isIdle);
      if (batch === 24 && /at the present rate.*queue "hooks".*retention/.test(await status())) warnedAt = batch;
      await jobs.addMany(
        "hooks",
        Array.from({ length: 500 }, (_, n) => ({ data: n, id: `${batch}/${n}` })),
      );
    });
    assert.match(message, /ids of finished jobs.*queue "hooks".*retention/);
    assert.ok(warnedAt < count / 2, `status warns at batch ${warnedAt} of ${count}`);
    assert.ok((await jobs.add("other", 1, { id: "a" })).added);
    await jobs.configure("hooks", { retention: { done: { count: 100 } } });
    await until("the id is free", () =>
      jobs.add("hooks", 1, { id: "0/0" }).then(
        ({ added }) => added,
        () => false,
      ),
    );
  });

test("finished jobs give way to keys on every replica, and locks and leases outlast a full store", async () => {
  const { jobs, locks, store, status, api, apis } = await start(["a", "b", "c"]);
  await jobs.addMany(
    "q",
    Array.from({ length: 80 }, (_, n) => ({ data: n, id: `${n}` })),
  );
  await jobs.add("late", 0, { id: "last" });
  jobs.work("q", () => LARGE, { concurrency: 20 });
  await jobs.result("q", "79");
  const { count, message } = await fill((n) => store.put({ key: `${n}`, value: LARGE }));
  assert.ok(count >= 45, `${count} keys fit`);
  assert.match(message, "machine kv takes");
  assert.is(await jobs.result("q", "0").catch(({ code }) => code), "JobDataDropped");
  assert.is((await jobs.counts("q")).done, 80);
  assert.match(await status(), "gave up their data and results");
  jobs.work("late", () => locks.request("door", () => LARGE));
  assert.is(await jobs.result("late", "last"), LARGE, "the newest result still arrives");
  await api.ok("POST /v1/locks/gate");
  assert.is(await api.outcome("PUT /v1/kv/k", { body: "v" }), "507 QuotaExceeded");
  await until("every replica has dropped them", async () => {
    const statuses = await Promise.all(apis.map((one) => one.ok("GET /status")));
    return statuses.every(({ gauges }) => gauges.find(({ name }) => name === "droppable_bytes").value <= QUOTA / 32);
  });
});

test("workers and their queues have a bound above the quota, past which a queue still gets its first worker", async () => {
  const { jobs, store, machine } = await start();
  await jobs.add("q", 0, { id: "j" });
  await fill((n) => store.put({ key: `${n}`, value: LARGE }));
  const { count } = await fill((worker) => machine.work({ queue: `${worker}`, worker, outcomes: [], take: 1 }));
  assert.ok(count > 0 && count <= QUOTA / 16 / 7000, `${count} queues`);
  assert.is((await fill((n) => jobs.pause(`new/${n}`))).count, 0);
  jobs.work("q", () => "ran");
  assert.is(await jobs.result("q", "j"), "ran");
});

/** Fills the quota, and the workers' reserve above it. */
async function overfill(store) {
  await fill((n) => store.put({ key: `big/${n}`, value: LARGE }));
  await store.delete("big/0");
  await store.put({ key: "big/0", value: new Uint8Array(120_000) });
}

test("a refused worker reports that, and runs its queue once there is free quota", async () => {
  const { jobs, store } = await start();
  await overfill(store);
  await fill((n) => jobs.pause(`other/${n}`));
  const codes = [];
  jobs.work("new", () => "ran", { onError: ({ code }) => codes.push(code) });
  await until("the worker is refused", () => codes.length > 0);
  await store.deletePrefix("big/");
  await jobs.add("new", 0, { id: "j" });
  assert.is(await jobs.result("new", "j"), "ran");
  assert.equal(codes, ["QuotaExceeded"]);
});

test("a job sleeps many times while keys overfill the quota", async () => {
  const { jobs, store } = await start();
  await jobs.add("q", 0, { id: "j" });
  await overfill(store);
  const codes = [];
  const handler = async (job) => {
    for (const name of "abcdef") await job.sleep(name, 1);
    return job.attempt;
  };
  jobs.work("q", handler, { onError: ({ code }) => codes.push(code) });
  assert.is(await jobs.result("q", "j"), 1);
  assert.equal(codes, []);
});

test("a refused wait for a result fails alone, and the job still runs", async () => {
  const { jobs, store, as } = await start();
  const ids = Array.from({ length: 128 }, (_, n) => `${n}`);
  await jobs.addMany(
    "q",
    ids.map((id) => ({ id, data: 0 })),
  );
  await overfill(store);
  const early = jobs.result("q", "0");
  await fill(async () => (await as(["admin"])).machine.follow({ queue: "q", ids }));
  assert.is(await jobs.result("q", "1").catch(({ code }) => code), "QuotaExceeded");
  jobs.work("q", () => "ran", { concurrency: 64 });
  assert.is(await early, "ran");
  await until("all are done", async () => (await jobs.counts("q")).done === ids.length);
});

// https://github.com/etcd-io/etcd/issues/13429, and issue 11309 there: writes stayed refused after space was freed.
test("a full store takes conditional deletes, and then writes without an operator", async () => {
  const { store } = await start();
  await overfill(store);
  const checks = [{ key: "big/0", version: (await store.get("big/0")).version }];
  assert.ok((await store.transact({ checks, writes: [{ key: "big/0", delete: true }] })).done);
  await store.put({ key: "k", value: "v" });
});

// https://github.com/etcd-io/etcd/issues/7986
test("rewriting one key never fills the quota", async () => {
  const { store } = await start();
  const values = Array.from({ length: 150 }, (_, n) => LARGE + n);
  await Promise.all(values.map((value) => store.put({ key: "status", value })));
  assert.is((await store.get("status")).value, values.at(-1));
});

// https://github.com/durabullhq/durabull/issues/64 and https://github.com/taskforcesh/bullmq/issues/3834
test("an application that restarts on a full cluster declares its queue and schedule, and runs the backlog", async () => {
  const { jobs, store, as } = await start();
  const declare = async (client) => {
    await client.configure("q", { concurrency: 5 });
    await client.schedule("nightly", { queue: "q", cron: "0 3 1 1 *", data: { full: true } });
  };
  await declare(jobs);
  const { count } = await fill(() => jobs.add("q", LARGE));
  await overfill(store);
  const { jobs: restarted } = await as(["admin"]);
  await declare(restarted);
  restarted.work("q", () => {}, { concurrency: 5 });
  await until("the backlog has run", async () => (await jobs.counts("q")).waiting === 0);
  assert.ok(count > 30 && (await jobs.add("q", LARGE)).added);
});

test("a queue is named only to callers that may read it", async () => {
  const { jobs, api, as } = await start();
  await fill(() => jobs.add("merger", LARGE));
  assert.match((await api.send("GET /status")).text, "merger");
  const other = await as(["kv:write:*"]);
  for (const text of [
    (await fill((n) => other.store.put({ key: `${n}`, value: LARGE }))).message,
    (await other.api.send("PUT /v1/kv/k", { body: "v" })).text,
    (await other.api.send("GET /status")).text,
    (await other.api.send("POST /ui/api/overview", { body: {}, headers: { "Content-Type": "application/json" } })).text,
    await other.status(),
  ]) {
    assert.match(text, "viewstampJobs");
    assert.not.match(text, "merger");
  }
});

test.run();
