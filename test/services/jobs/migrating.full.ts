// Rows of docs/guides/migrating.md, each run on BullMQ and on viewstamp. BullMQ is installed into a temporary folder.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs, PermanentError } from "../../../src/entry/jobs.ts";
import { cleanUp, serve } from "../../cli/support.ts";
import { equipment, needing } from "../../harness/needs.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { samplesIn } from "../../house/samples.ts";
import { readFile } from "../../house/source.ts";
import { Project } from "../../package/project.ts";
import { root } from "../../runtimes.ts";
import { fail } from "./journal-support.ts";
import type { Loose } from "./support.ts";

const REDIS = equipment("redis-server", spawnSync("redis-server", ["--version"]).status === 0);
const JOBS_MODULE = JSON.stringify(pathToFileURL(join(root, "src/entry/jobs.ts")));
const QUICK_STALLS = { lockDuration: 2000, stalledInterval: 500 };
const page = readFile("docs/guides/migrating.md");
const project = new Project();
const recipeUrl = pathToFileURL(join(project.folder, "recipe.mts")).href;
const connection = { host: "127.0.0.1", port: (await freePorts(1))[0] };
let bullmq: Loose;
let redis: Loose;
let cluster: string;
let queues = 0;

test.before(async () => {
  if (!REDIS.isMet) return;
  const recipe = samplesIn(".md", page).find(({ code }) => code.includes("workMail"))!.code;
  project.write({ "package.json": {}, "recipe.mts": recipe.replace('"viewstamp/jobs"', JOBS_MODULE) });
  project.install("--ignore-scripts", "bullmq@6.9.0", "ioredis@6.2.0");
  bullmq = createRequire(recipeUrl)("bullmq");
  const flags = ["--bind", connection.host, "--port", `${connection.port}`, "--save", ""];
  redis = spawn("redis-server", flags, { cwd: project.folder, stdio: "ignore" });
  process.on("exit", () => redis.kill());
  [cluster] = await serve("--memory");
});

test.after(async () => {
  redis?.kill();
  await cleanUp();
});

/** `work` starts a worker that notes each run in `effects`, and `idle` waits until no job is unfinished. */
async function onBullmq(q: string, use): Promise<unknown[]> {
  const [queue, workers, effects] = [new bullmq.Queue(q, { connection }), [], []];
  const work = (handler?, options?) => {
    const run = async (job) => effects.push(job.data) && handler?.(job);
    workers.push(new bullmq.Worker(q, run, { connection, ...options }));
    return workers.at(-1);
  };
  const add = (id, options?) => queue.add("name", id, { jobId: id, ...options });
  const unfinished = () => queue.getJobCountByTypes("waiting", "prioritized", "delayed", "active");
  const idle = () => until("BullMQ is idle", async () => (await unfinished()) === 0);
  try {
    await use({ q, queue, add, work, idle, effects });
    await idle();
    return effects;
  } finally {
    for (const one of [...workers, queue]) await one.close();
  }
}

async function onViewstamp(q: string, use): Promise<unknown[]> {
  await using jobs = await connectJobs({ cluster });
  const effects: unknown[] = [];
  const work = (handler?, options?) =>
    jobs.work(q, (job) => effects.push(job.data) && handler?.(job), { onError() {}, ...options });
  const add = (id, options?) => jobs.add(q, id, { id, ...options });
  const isIdle = ({ waiting, delayed, running }) => waiting + delayed + running === 0;
  const idle = () => until("viewstamp is idle", () => jobs.counts(q).then(isIdle));
  await use({ q, jobs, add, work, idle, effects });
  await idle();
  return effects;
}

/** `advice` is the text of the page that `ours` follows. */
function row(advice: string, { effects, theirs, ours, q = `q${queues++}` }): void {
  needing(test, REDIS)(advice, async () => {
    assert.ok(page.includes(advice), "the page gives this advice");
    assert.equal(await within("BullMQ", onBullmq(q, theirs)), effects, "on BullMQ");
    assert.equal(await within("viewstamp", onViewstamp(q, ours)), effects, "on viewstamp");
  });
}

/** Runs a worker whose handler is `die`. */
async function crash(program: string): Promise<void> {
  project.write({ "crash.mjs": `const die = () => process.kill(process.pid, "SIGKILL");\n${program}` });
  const args = ["--conditions=viewstamp-source", join(project.folder, "crash.mjs")];
  const child = spawn(process.execPath, args, { cwd: root, stdio: "inherit", timeout: HANG_MS });
  assert.equal(await once(child, "exit"), [null, "SIGKILL"]);
}

const refuseBad = ({ data }) => (data === "bad" ? fail(new Error("refused")) : "sent");

row("give two attempts and make errors permanent", {
  q: "mail",
  effects: ["crashed", "bad"],
  async theirs({ add, work, idle }) {
    await add("crashed");
    await crash(`import { Worker } from "bullmq";
      new Worker("mail", die, ${JSON.stringify({ connection, ...QUICK_STALLS })});`);
    work(refuseBad, QUICK_STALLS);
    await idle();
    await add("bad");
  },
  async ours({ jobs, idle, effects }) {
    const { addMail, workMail } = await import(recipeUrl);
    await addMail(jobs, "crashed");
    await crash(`import { connectJobs } from ${JOBS_MODULE};
      import { workMail } from "./recipe.mts";
      workMail(await connectJobs({ cluster: "${cluster}", sessionTtlMs: 3000 }), die);`);
    workMail(jobs, async (data) => effects.push(data) && refuseBad({ data }));
    await idle();
    await addMail(jobs, "bad");
  },
});

row('`cancelAll(q, "waiting")`, then `prune(q, "cancelled")`', {
  effects: ["again", "later"],
  async theirs({ queue, add, work }) {
    const [later] = await Promise.all([add("later", { delay: 1e6 }), add("again"), add("gone", { priority: 1 })]);
    await queue.drain();
    await add("again");
    await later.promote();
    work();
  },
  async ours({ q, jobs, add, work }) {
    await Promise.all([add("later", { delayMs: 1e6 }), add("again"), add("gone", { priority: -1 })]);
    await jobs.cancelAll(q, "waiting");
    await jobs.prune(q, "cancelled");
    await add("again");
    await jobs.reschedule(q, "later", { delayMs: 0 });
    work();
  },
});

row('For `drain(true)`, also cancel `"delayed"`', {
  effects: ["again"],
  async theirs({ queue, add, work }) {
    await Promise.all([add("again", { delay: 1e6 }), add("gone")]);
    await queue.drain(true);
    await add("again");
    work();
  },
  async ours({ q, jobs, add, work }) {
    await Promise.all([add("again", { delayMs: 1e6 }), add("gone")]);
    for (const state of ["delayed", "waiting"]) await jobs.cancelAll(q, state);
    await jobs.prune(q, "cancelled");
    await add("again");
    work();
  },
});

row("`cancel(q, id)`, then `remove(q, id)`", {
  effects: ["again"],
  async theirs({ add, work }) {
    for (const job of [await add("gone"), await add("again", { delay: 1e6 })]) await job.remove();
    await add("again");
    work();
  },
  async ours({ q, jobs, add, work }) {
    for (const { id } of [await add("gone"), await add("again", { delayMs: 1e6 })]) {
      await jobs.cancel(q, id);
      await jobs.remove(q, id);
    }
    await add("again");
    work();
  },
});

row("`configure(q, { retention: { done: { count: 0 } } })`", {
  effects: Array(20).fill("same"),
  async theirs({ add, work }) {
    const worker = work();
    for (let n = 0; n < 20; n++)
      await Promise.all([once(worker, "completed"), add("same", { removeOnComplete: true })]);
  },
  async ours({ q, jobs, add, work }) {
    await jobs.configure(q, { retention: { done: { count: 0 } } });
    work();
    for (let n = 0; n < 20; n++) await jobs.result(q, (await add("same")).id);
  },
});

row("`prune(q, state)`", {
  effects: ["same", "cleaning", "same"],
  async theirs({ queue, add, work, idle, effects }) {
    work();
    for (let n = 0; n < 2; n++) await add("same").then(idle);
    effects.push("cleaning");
    await queue.clean(0, 0, "completed");
    await add("same");
  },
  async ours({ q, jobs, add, work, idle, effects }) {
    work();
    for (let n = 0; n < 2; n++) await add("same").then(idle);
    effects.push("cleaning");
    await jobs.prune(q, "done");
    await add("same");
  },
});

row("negate yours", {
  effects: ["p0", "p1", "p5"],
  async theirs({ add, work }) {
    for (const priority of [5, 0, 1]) await add(`p${priority}`, { priority });
    work();
  },
  async ours({ add, work }) {
    for (const priority of [5, 0, 1]) await add(`p${priority}`, { priority: -priority });
    work();
  },
});

row("`onDone(result, job)`", {
  effects: ["good", "good: sent", "bad", "bad: Error: refused"],
  async theirs({ add, work, effects }) {
    const note = (job, outcome) => effects.push(`${job.id}: ${outcome}`);
    work(refuseBad).on("completed", note).on("failed", note);
    for (const id of ["good", "bad"]) await add(id).then(() => until(id, () => effects.at(-1)?.startsWith(`${id}:`)));
  },
  async ours({ add, work, effects }) {
    const note = (outcome, job) => effects.push(`${job.id}: ${outcome}`);
    work(refuseBad, { onDone: note, onError: note });
    for (const id of ["good", "bad"])
      await add(id, { attempts: 1 }).then(() => until(id, () => effects.at(-1)?.startsWith(`${id}:`)));
  },
});

row('`retryAll(q, "failed")`', {
  effects: ["bad", "bad"],
  async theirs({ queue, add, work, idle }) {
    work(() => fail(new bullmq.UnrecoverableError("refused")));
    await add("bad", { attempts: 5 }).then(idle);
    await queue.retryJobs();
  },
  async ours({ q, jobs, add, work, idle }) {
    work(() => fail(new PermanentError("refused")));
    await add("bad", { attempts: 6 }).then(idle);
    await jobs.retryAll(q, "failed");
  },
});

row("`isPaused` in the queue's entry of `queues()`", {
  effects: [true, "held"],
  async theirs({ queue, add, work, effects }) {
    await queue.pause();
    work();
    await add("held");
    effects.push(await queue.isPaused());
    await queue.resume();
  },
  async ours({ q, jobs, add, work, effects }) {
    await jobs.pause(q);
    work();
    await add("held");
    effects.push((await jobs.queues()).find(({ name }) => name === q).isPaused);
    await jobs.resume(q);
  },
});

const refused = (call: Promise<unknown>) => call.then(assert.unreachable, ({ code }) => assert.match(code, /^Invalid/));

row("Write a step such as `0/5` as `*/5`", {
  effects: [23],
  async theirs({ queue, effects }) {
    await queue.upsertJobScheduler("s", { pattern: "0/5 8 * * *", tz: "Asia/Tokyo" });
    effects.push(new Date((await queue.getJobScheduler("s")).next).getUTCHours());
    await queue.removeJobScheduler("s");
  },
  async ours({ q, jobs, effects }) {
    const schedule = (cron) => jobs.schedule("s", { queue: q, cron, timeZone: "Asia/Tokyo" });
    await refused(schedule("0/5 8 * * *"));
    effects.push(new Date((await schedule("*/5 8 * * *")).nextAt).getUTCHours());
  },
});

class Order {
  placed = new Date(0);
}

row("`JSON.parse(JSON.stringify(data))`", {
  effects: [{ placed: "1970-01-01T00:00:00.000Z" }],
  theirs: ({ queue, work }) => work() && queue.add("name", new Order()),
  async ours({ q, jobs, work }) {
    await refused(jobs.add(q, new Order()));
    await jobs.add(q, JSON.parse(JSON.stringify(new Order())));
    work();
  },
});

row("To run a job at a date, even a past one, pass `at` instead", {
  effects: ["late"],
  theirs: ({ add, work }) => work() && add("late", { delay: -1000 }),
  async ours({ add, work }) {
    await refused(add("late", { delayMs: -1000 }));
    await add("late", { at: Date.now() - 1000 });
    work();
  },
});

test.run();
