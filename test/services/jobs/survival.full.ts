// 10,000 jobs and a one-second schedule go through killed and frozen workers, two failovers and a restart of the whole
// cluster.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs, type JobClient, ViewstampError } from "../../../src/entry/jobs.ts";
import { Child } from "../../harness/child.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { viewstamp } from "../../scenarios/program-nodes.ts";
import { IDS, startNodes } from "./processes.ts";
import type { Loose } from "./support.ts";

const LANES = 100;
const JOBS_PER_LANE = 100;
const JOBS = LANES * JOBS_PER_LANE;
/** A lane stays this far ahead of its results, so that jobs are being added during every fault. */
const AHEAD = 5;
const DOWN_MS = 5000;
/** A slot may be missed this close to a fault of the cluster. */
const SLACK_MS = 3000;
/** A write that takes this long shows a stall of the machine, in which a slot of one second may pass. */
const STALL_MS = 300;

const keyOf = (id: string) => (Number(id.split("/")[0]) % 2 === 0 ? id.split("/")[0] : undefined);

async function insist<Result>(call: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof ViewstampError && ["SessionExpired", "Timeout"].includes(error.code))) throw error;
    }
  }
}

async function listAll(jobs: JobClient, queue: string) {
  const pages = [await jobs.list(queue, { limit: 1000 })];
  for (let after = pages[0]!.next; after !== undefined; after = pages.at(-1)!.next)
    pages.push(await jobs.list(queue, { limit: 1000, after }));
  return pages.flatMap((page) => page.jobs);
}

test("no job is lost, no attempts overlap, keys keep their order, and each slot gives one job", async () => {
  const flags = ["--suspect-ms", "1000", "--snapshot-every-bytes", "300000"];
  await using nodes = await startNodes(["node", "bun", "deno"], flags);
  const cluster = nodes.urls.join(",");
  await using jobs = await connectJobs({ cluster });
  const program = join(root, "test/services/jobs/worker-process.ts");
  const workers: Child[] = [];
  const startWorker = () => workers.push(new Child("worker", getRuntime("node"), program, [cluster]));
  const results = new Map<string, unknown>();
  const outages: { from: number; to: number }[] = [];
  const stalls: typeof outages = [];
  let down = { from: 0, to: 0 };
  /** The lanes stop short of the next fault until the last one is over, however long that takes. */
  let openShare = 0;
  let isOver = false;

  const watchStalls = async () => {
    while (!isOver) {
      const from = Date.now();
      await insist(() => jobs.add("probe", 0, { id: "probe" }));
      await sleep(20);
      if (Date.now() - from > STALL_MS) stalls.push({ from, to: Date.now() });
    }
  };
  const lane = async (number: number) => {
    const pending: Promise<unknown>[] = [];
    for (let n = 0; n < JOBS_PER_LANE; n++) {
      while (n + 1 > openShare * JOBS_PER_LANE && !isOver) await sleep(50);
      const id = `${number}/${n}`;
      const data = { ms: 20 + ((number + n) % 40), failures: (number + n) % 37 === 0 ? 1 : 0 };
      await insist(() => jobs.add("work", data, { id, key: keyOf(id), attempts: 100, backoffMs: 50 }));
      pending.push(jobs.result("work", id).then((result) => results.set(id, result)));
      await pending[n - AHEAD];
    }
    await Promise.all(pending);
  };
  const outage = async (fault: () => Promise<void>) => {
    const from = Date.now();
    await fault();
    await insist(() => jobs.counts("work"));
    outages.push({ from, to: Date.now() });
  };
  const failOver = () =>
    outage(async () => {
      const status = JSON.parse((await viewstamp("members", "list", "--cluster", cluster, "--json")).out);
      const { id } = status.members.find(({ role }) => role === "primary");
      await nodes.kill(id);
      await insist(() => jobs.counts("work"));
      await nodes.start(id);
    });
  const restartAll = () =>
    outage(async () => {
      await nodes.kill(...IDS);
      const from = Date.now();
      await sleep(DOWN_MS);
      down = { from, to: Date.now() };
      await nodes.start(...IDS);
    });
  const killWorker = async () => {
    workers.find(({ ended }) => !ended)!.signal("SIGKILL");
    startWorker();
  };
  const freezeWorker = async () => {
    const worker = workers.findLast(({ ended, facts }) => !ended && facts.length > 0)!;
    worker.signal("SIGSTOP");
    setTimeout(() => worker.signal("SIGCONT"), 6000);
  };
  const faults = async () => {
    const all = [killWorker, failOver, killWorker, freezeWorker, restartAll, killWorker, failOver, killWorker];
    for (const [index, fault] of all.entries()) {
      openShare = (index + 1.9) / 12;
      while (results.size < ((index + 1) * JOBS) / 12) await sleep(10);
      assert.ok(results.size < JOBS, `fault ${index + 1} strikes while jobs are running`);
      await fault();
    }
    openShare = 1;
  };

  const watching = watchStalls();
  try {
    for (let n = 0; n < 3; n++) startWorker();
    // This worker is never killed, so only a fault of the cluster can make a gap.
    jobs.work("slots", () => {});
    await jobs.schedule("tick", { queue: "slots", cron: "* * * * * *", attempts: 100 });
    const lanes = Array.from({ length: LANES }, (_, number) => lane(number));
    await within("all jobs end", Promise.all([faults(), ...lanes]), 900_000);
    const endedAt = Date.now();
    await until("the schedule goes on", async () => (await listAll(jobs, "slots")).some(({ slot }) => slot! > endedAt));
  } finally {
    isOver = true;
    for (const worker of workers) worker.signal("SIGKILL");
    await Promise.all(workers.map(({ exited }) => exited));
  }
  await watching;
  assert.equal(workers.map(({ complaints }) => complaints).join(""), "");
  await jobs.unschedule("tick");

  // Attempts in the order of their tokens.
  const attempts = new Map<string, Loose>();
  for (const { event, id, token, at, fails } of workers.flatMap(({ facts }) => facts) as Loose[]) {
    if (event === "began") assert.not(attempts.has(token), "an attempt runs once");
    const attempt = attempts.get(token) ?? { id, token: BigInt(token), began: at };
    attempts.set(token, Object.assign(attempt, { trusted: at, returned: event === "trusted" && !fails }));
  }
  const stored = await listAll(jobs, "work");
  assert.is(stored.length, JOBS);
  for (const { id, state, result } of stored) {
    assert.equal([state, result], ["done", results.get(id)], `${id} has the outcome that its caller got`);
    assert.equal([attempts.get(result as string).id, attempts.get(result as string).returned], [id, true]);
  }
  const last = new Map<string, Loose>();
  for (const attempt of [...attempts.values()].sort((a, b) => Number(a.token - b.token))) {
    const { id, token, began } = attempt;
    assert.ok(token <= BigInt(results.get(id) as string), `${id} does not run after its outcome`);
    const before = last.get(keyOf(id) ?? id);
    last.set(keyOf(id) ?? id, attempt);
    if (before === undefined) continue;
    // A frozen worker prints "began" late, but then never trusts the attempt.
    const wasTrusted = before.trusted > before.began;
    assert.ok(!wasTrusted || before.trusted <= began, `${id} begins after ${before.id} was last trusted`);
    assert.ok(Number(before.id.split("/")[1]) <= Number(id.split("/")[1]), `${id} runs after ${before.id}`);
  }
  const cutOff = [...attempts.values()].filter(({ began, trusted }) => began === trusted).length;
  assert.ok(cutOff > 0, "the faults cut off some attempts");

  const slots = (await listAll(jobs, "slots")).map(({ slot }) => slot!).sort((a, b) => a - b);
  assert.is(new Set(slots).size, slots.length, "no slot is doubled");
  const missed: number[] = [];
  for (let slot = slots[0]!; slot < slots.at(-1)!; slot += 1000) if (!slots.includes(slot)) missed.push(slot);
  const isInOutage = (slot) => outages.some(({ from, to }) => slot > from - SLACK_MS && slot < to + SLACK_MS);
  const isInStall = (slot) => stalls.some(({ from, to }) => slot + 1000 > from && slot < to);
  assert.equal(
    missed.filter((slot) => !isInOutage(slot) && !isInStall(slot)),
    [],
    "slots are missed only in outages and stalls",
  );
  assert.equal(
    slots.filter((slot) => slot > down.from && slot < down.to - 1000),
    [],
    "the slots of the outage share one job",
  );
  console.log(`${attempts.size} attempts, ${cutOff} cut off; ${slots.length} slots, ${missed.length} in gaps`);
});

test.run();
