// The jobs and schedules of the fixtures: how a release writes them, and what the current code must make of them.
import * as assert from "uvu/assert";
import type { JobClient } from "../../src/entry/jobs.ts";

const DAY_MS = 86_400_000;
const DATA = { text: "grüße 🔒", bytes: Uint8Array.of(0, 255), map: new Map([[1n, new Date(5)]]) };
/** Each job's id, and its state. */
const STATES = {
  blocked: "blocked",
  cancelled: "cancelled",
  delayed: "delayed",
  done: "done",
  failed: "failed",
  retrying: "delayed",
  running: "running",
  waiting: "waiting",
};

/** Leaves a job in every state, and a schedule of each kind. The worker's only slot stays taken. */
export async function writeJobs(jobs: JobClient, queue: string): Promise<void> {
  const add = (id: keyof typeof STATES, options = {}) => jobs.add(queue, DATA, { id, ...options });
  await add("done");
  await add("failed", { attempts: 1 });
  await add("retrying", { attempts: 5, backoffMs: 3_600_000 });
  await add("running", { key: "k" });
  await new Promise<void>((running) => {
    const handler = ({ id, data }) => {
      if (id === "running") return new Promise(() => running());
      // A real stack would put the paths of the checkout into the fixture.
      if (id !== "done")
        throw Object.assign(new Error(`${id} on purpose`), { stack: "    at handler (worker.js:1:1)" });
      return data;
    };
    jobs.work(queue, handler, { concurrency: 1, onError: () => {} });
  });
  await add("blocked", { key: "k" });
  await add("waiting");
  await add("delayed", { delayMs: DAY_MS });
  await add("cancelled");
  await jobs.cancel(queue, "cancelled");
  await jobs.schedule(`${queue}/cron`, {
    queue,
    cron: "0 3 1 7 *",
    timeZone: "Europe/Berlin",
    data: DATA,
    missed: "skip",
  });
  await jobs.schedule(`${queue}/every`, {
    queue,
    everyMs: 100 * DAY_MS,
    data: DATA,
    key: "s",
    attempts: 7,
    backoffMs: 9,
  });
}

/** The jobs and schedules, as JSON can hold them. Their data and results are checked here. */
export async function readJobs(jobs: JobClient, queues: readonly string[]): Promise<object[]> {
  const rows = await jobs.schedules();
  for (const queue of queues)
    for (const [id, state] of Object.entries(STATES)) {
      const job = await jobs.get(queue, id);
      assert.equal([id, job.state, job.result], [id, state, id === "done" ? DATA : undefined]);
      rows.push(job);
    }
  for (const { data } of rows) assert.equal(data, DATA);
  return rows.map(({ data, result, ...row }) => row);
}

/** The stored jobs go on: an id prevents a second run, a key blocks, and a failed job can be retried. */
export async function finishJobs(jobs: JobClient, queue: string): Promise<void> {
  await jobs.add(queue, null, { id: "done" });
  assert.is((await jobs.get(queue, "done")).state, "done");
  await using _worker = jobs.work(queue, ({ data }) => data);
  assert.is(await jobs.retry(queue, "failed"), true);
  for (const id of ["done", "waiting", "failed"]) assert.equal(await jobs.result(queue, id), DATA);
  assert.is((await jobs.get(queue, "blocked")).state, "blocked");
}

const LIMITS = { concurrency: 5, groupConcurrency: 4, maxWaiting: 100, rate: { limit: 100, perMs: 1000 } };
const SUSPENDED = ["sleeping", "awaiting", "timing out"];

/** The handler of the suspended jobs, both under the release and under the current code. */
const suspending = (charge: () => unknown) => async (job) => {
  const charged = await job.step("charge", charge);
  if (job.id === "sleeping") await job.sleep("pause", DAY_MS);
  const answer = await job.waitFor("answer", job.id === "timing out" ? { timeoutMs: DAY_MS } : {});
  return [charged, answer, await job.step("ship", () => "shipped")];
};

/**
 * From 0.4.0 on. Leaves a job asleep with an unread message, two that wait for one, and one that a commit has finished.
 */
export async function writeSuspendedJobs(jobs: JobClient, queue: string): Promise<void> {
  await jobs.configure(queue, LIMITS);
  for (const id of SUSPENDED) await jobs.add(queue, null, { id, priority: 3, group: "g", timeLimitMs: 60_000 });
  await jobs.add(queue, null, { id: "committed" });
  const commit = async (job) => void (await job.commit({ writes: [{ key: queue, value: "committed" }], result: 1 }));
  await using _worker = jobs.work(queue, (job) => (job.id === "committed" ? commit : suspending(() => DATA))(job));
  await jobs.result(queue, "committed");
  while ((await jobs.counts(queue)).delayed < SUSPENDED.length);
  await jobs.send(queue, "sleeping", "answer", "early");
}

/** More than a day later, the jobs go on from where they were, and their recorded step does not run again. */
export async function finishSuspendedJobs(jobs: JobClient, queue: string): Promise<void> {
  assert.equal(await jobs.configure(queue, {}), LIMITS);
  await using _worker = jobs.work(
    queue,
    suspending(() => "charged twice"),
  );
  assert.is(await jobs.send(queue, "awaiting", "answer", "late"), true);
  assert.equal(
    await Promise.all(SUSPENDED.map((id) => jobs.result(queue, id))),
    ["early", "late", undefined].map((answer) => [DATA, answer, "shipped"]),
  );
}

const parentIn = (queue: string) => async (job) => {
  const child = (id: string) => job.child(id, `${queue}/children`, null, { id, attempts: 1 });
  return [await child("done"), await child("failed").catch(({ code }) => code), await child("awaiting")];
};

/** From 0.5.0 on. Leaves a parent with a child that is done, one that has failed, and one that waits for a message. */
export async function writeParent(jobs: JobClient, queue: string): Promise<void> {
  const child = (job) => {
    if (job.id === "failed") throw Object.assign(new Error("on purpose"), { stack: "    at child (worker.js:1:1)" });
    return job.id === "done" ? DATA : job.waitFor("answer");
  };
  await using _parents = jobs.work(queue, parentIn(queue));
  await using _children = jobs.work(`${queue}/children`, child, { onError: () => {} });
  await jobs.add(queue, null, { id: "parent" });
  for (const name of [`${queue}/children`, queue]) while ((await jobs.counts(name)).delayed === 0);
}

export async function finishParent(jobs: JobClient, queue: string): Promise<void> {
  await using _parents = jobs.work(queue, parentIn(queue));
  await using _children = jobs.work(`${queue}/children`, (job) => job.waitFor("answer"));
  assert.is(await jobs.send(`${queue}/children`, "awaiting", "answer", "late"), true);
  assert.equal(await jobs.result(queue, "parent"), [DATA, "JobFailed", "late"]);
}

const failure = () => Object.assign(new Error("on purpose"), { stack: "    at saga (worker.js:1:1)" });

const sagaWith = (undo: (id: string, result: string) => unknown) => async (job) => {
  const options = { undo: (result) => undo(job.id, result), undoBackoffMs: 3_600_000 };
  for (const name of ["charge", "reserve", "pack"])
    await job.step(name, () => name, { ...options, undoAttempts: job.id === "stuck" ? 1 : 5 });
  if (job.id !== "awaiting") throw failure();
  await job.waitFor("answer");
};

/**
 * From 0.6.0 on. Leaves a saga that waits, one that is undone, one between two tries of an undo, and one whose undo
 * failed.
 */
export async function writeSagas(jobs: JobClient, queue: string): Promise<void> {
  const undo = (id, result) => (id !== "undone" && result === "reserve" ? Promise.reject(failure()) : undefined);
  await using _worker = jobs.work(queue, sagaWith(undo), { onError: () => {} });
  for (const id of ["awaiting", "undoing", "undone", "stuck"]) await jobs.add(queue, null, { id, attempts: 1 });
  for (const id of ["undone", "stuck"]) await jobs.result(queue, id).catch(() => {});
  while ((await jobs.counts(queue)).delayed < 2);
}

/** More than an hour later, each undo that is still owed runs once, newest first. */
export async function finishSagas(jobs: JobClient, queue: string): Promise<void> {
  const undone = { awaiting: [], undoing: [], undone: [], stuck: [] };
  const saga = sagaWith((id, result) => void undone[id].push(result));
  assert.match((await jobs.get(queue, "stuck")).error, 'not undone: "reserve"');
  await using _worker = jobs.work(queue, saga, { onError: () => {} });
  await jobs.cancel(queue, "awaiting");
  assert.is(await jobs.retry(queue, "stuck"), true);
  const codes = await Promise.all(Object.keys(undone).map((id) => jobs.result(queue, id).catch(({ code }) => code)));
  assert.equal(codes, ["JobCancelled", "JobFailed", "JobFailed", "JobFailed"]);
  assert.equal(undone, {
    awaiting: ["pack", "reserve", "charge"],
    undoing: ["reserve", "charge"],
    undone: [],
    stuck: ["reserve"],
  });
}

const nestedSagaWith = (undo: (result: string) => unknown) => async (job) => {
  if (job.id !== "nested") await job.step("mail", () => "sent");
  await job.step("book", () => job.step("seat", () => "7"), { undo });
  if (job.id !== "left") await job.waitFor("answer");
  throw failure();
};

/** From 0.7.0 on. Leaves a saga that failed after a step without an undo, and one that waits after a nested step. */
export async function writeNestedSagas(jobs: JobClient, queue: string): Promise<void> {
  await using _worker = jobs.work(
    queue,
    nestedSagaWith(() => {}),
    { onError: () => {} },
  );
  for (const id of ["left", "nested"]) await jobs.add(queue, null, { id, attempts: 1 });
  await jobs.result(queue, "left").catch(() => {});
  while ((await jobs.counts(queue)).delayed === 0);
}

/** The nested step is undone with its outer step, so `retryAll` may repeat that job, and only that one. */
export async function finishNestedSagas(jobs: JobClient, queue: string): Promise<void> {
  const undone = [];
  const worker = jobs.work(
    queue,
    nestedSagaWith((seat) => void undone.push(seat)),
    { onError: () => {} },
  );
  await jobs.send(queue, "nested", "answer", null);
  await jobs.result(queue, "nested").catch(() => {});
  await worker.close();
  assert.equal(undone, ["7"]);
  assert.is(await jobs.retryAll(queue, "failed"), 1);
  assert.is((await jobs.get(queue, "nested")).state, "waiting");
  assert.is((await jobs.get(queue, "left")).state, "failed");
}
