// 10,000 transfers run as jobs through killed and paused workers, stolen locks, failovers and a restart of the whole
// cluster.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../../src/entry/app.ts";
import { isTransient } from "../../../src/kernel/client/retry.ts";
import { Child } from "../../harness/child.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { IDS, startNodes } from "../jobs/processes.ts";

const TRANSFERS = 10_000;
const ACCOUNTS = Array.from({ length: 200 }, (_, index) => `account/${index}`);
/** Longer than a worker's session. */
const PAUSE_MS = 6000;

const randomBelow = (end: number) => Math.floor(Math.random() * end);

async function retried<Result>(call: () => Promise<Result>): Promise<Result> {
  for (; ; await sleep(50)) {
    try {
      return await call();
    } catch (error) {
      if (!isTransient(error, { SessionExpired: true })) throw error;
    }
  }
}

test("each transfer is applied exactly once", async () => {
  await using nodes = await startNodes(
    ["node", "bun", "deno"],
    ["--suspect-ms", "1000", "--snapshot-every-bytes", "1000000"],
  );
  const cluster = nodes.urls.join(",");
  await using app = await open({ cluster, onTrouble: () => {} });
  const expected = ACCOUNTS.map(() => 0);
  const jobs = Array.from({ length: TRANSFERS }, (_, index) => {
    const from = randomBelow(ACCOUNTS.length);
    const to = (from + 1 + randomBelow(ACCOUNTS.length - 1)) % ACCOUNTS.length;
    const data = { from: ACCOUNTS[from], to: ACCOUNTS[to], amount: index + 1 };
    expected[from] -= data.amount;
    expected[to] += data.amount;
    return { queue: "transfers", id: `${index}`, data, attempts: 100, backoffMs: 20 };
  });

  const workers: Child[] = [];
  const program = join(root, "test/services/commit/transfer-worker.ts");
  const startWorker = () => workers.push(new Child("worker", getRuntime("node"), program, [cluster]));
  const counts = () => retried(() => app.jobs.counts("transfers"));
  const oldestWorker = () => workers.find(({ ended }) => !ended)!;
  const killWorker = async () => {
    oldestWorker().signal("SIGKILL");
    startWorker();
  };
  const pauseWorker = async () => {
    const worker = oldestWorker();
    worker.signal("SIGSTOP");
    await sleep(PAUSE_MS);
    worker.signal("SIGCONT");
  };
  const failOver = async () => {
    const statuses = nodes.urls.map(async (url) => (await fetch(`${url.replace("ws", "http")}/status`)).json());
    const { primary } = (await Promise.all(statuses)).find(({ role }) => role === "primary");
    await nodes.kill(primary);
    await counts();
    await nodes.start(primary);
  };
  const restartAll = async () => {
    await nodes.kill(...IDS);
    await nodes.start(...IDS);
  };
  let isOver = false;
  // A writer that steals and rewrites a balance. Like the workers, it loses an update if a former holder can commit.
  const steal = async () => {
    for (; !isOver; await sleep(10)) {
      const key = ACCOUNTS[randomBelow(ACCOUNTS.length)]!;
      await app.locks
        .request(key, { steal: true }, async (lock) => {
          const value = (await app.kv.get(key))?.value ?? "0";
          await app.commit({ holding: [lock], writes: [{ key, value }], release: true });
        })
        .catch((error) =>
          assert.ok(isOver || isTransient(error, { SessionExpired: true, LockLost: true, Fenced: true }), error),
        );
    }
  };
  // Each fault gets a batch of its own, so that it strikes while transfers are running.
  const faults = [
    killWorker,
    failOver,
    pauseWorker,
    killWorker,
    restartAll,
    pauseWorker,
    failOver,
    killWorker,
    failOver,
    killWorker,
  ];
  const run = async () => {
    const batch = TRANSFERS / faults.length;
    for (const [index, fault] of faults.entries()) {
      await retried(() => app.commit({ jobs: jobs.slice(index * batch, (index + 1) * batch) }));
      while ((await counts()).done < (index + 0.2) * batch) await sleep(10);
      console.log(`${fault.name} after ${(await counts()).done} transfers`);
      await fault();
    }
    while ((await counts()).done < TRANSFERS) await sleep(100);
    isOver = true;
  };

  try {
    for (let count = 0; count < 3; count++) startWorker();
    await within("all transfers are done", Promise.all([run(), steal()]), 10 * HANG_MS);
  } finally {
    isOver = true;
    for (const worker of workers) worker.signal("SIGKILL");
  }
  assert.equal(
    (await app.kv.getMany(ACCOUNTS)).map((found) => Number(found?.value ?? 0)),
    expected,
  );
  assert.is((await app.jobs.counts("receipts")).waiting, TRANSFERS);
  const fenced = workers.flatMap(({ facts }) => facts).filter(({ code }) => code === "Fenced").length;
  assert.ok(fenced > 0, "some commits were fenced");
  console.log(`${fenced} commits were fenced`);
});

test.run();
