import {
  connectJobs,
  type DurableJob,
  type EndedJob,
  type Job,
  type JobClient,
  type JobHandler,
  type JobRun,
  type JobWorker,
  type RunningJob,
  type WorkOptions,
} from "viewstamp/jobs";
import { compiles, type Same, yes } from "./support.ts";

compiles("each queue has its own data and result", async () => {
  const jobs = await connectJobs<{ mail: { to: string }; sweep: undefined }, { mail: number }>({ cluster: "a:1" });
  const { id } = await jobs.add("mail", { to: "ann" });
  const [sent, swept] = [await jobs.result("mail", id), await jobs.result("sweep", id)];
  yes<Same<typeof sent, number>>();
  yes<Same<typeof swept, unknown>>();
  const job = await jobs.get("mail", id);
  yes<Same<NonNullable<typeof job>["data"], { to: string } | undefined>>();
  jobs.work("mail", async ({ data }) => {
    yes<Same<typeof data, { to: string }>>();
    return data.to.length;
  });
  await jobs.schedule("nightly", { queue: "sweep", cron: "0 3 * * *" });
  // @ts-expect-error: there is no such queue
  await jobs.add("male", { to: "ann" });
  // @ts-expect-error: the address is a string
  await jobs.add("mail", { to: 1 });
  // @ts-expect-error: the result is a number
  jobs.work("mail", () => "sent");
  // @ts-expect-error: this queue's jobs need data
  await jobs.schedule("digest", { queue: "mail", everyMs: 1000 });
});

compiles("setSchedules checks each entry against its queue", async () => {
  const jobs = await connectJobs<{ mail: { to: string }; sweep: undefined }>({ cluster: "a:1" });
  const deleted = await jobs.setSchedules("sweep", { nightly: { cron: "0 3 * * *", overlap: "skip" } });
  yes<Same<typeof deleted, string[]>>();
  await jobs.setSchedules("mail", { digest: { everyMs: 1000, data: { to: "ann" } } }, { timeoutMs: 1 });
  // @ts-expect-error: this queue's jobs need data
  await jobs.setSchedules("mail", { digest: { everyMs: 1000 } });
  // @ts-expect-error: the first argument names the queue
  await jobs.setSchedules("sweep", { nightly: { everyMs: 1000, queue: "sweep" } });
  const untyped: JobClient = await connectJobs({ cluster: "a:1" });
  await untyped.setSchedules("any", { one: { everyMs: 1000 }, other: { everyMs: 1000, data: 1 } });
});

compiles("without declared queues, any name and data are accepted", async () => {
  const jobs = await connectJobs({ cluster: "a:1" });
  await jobs.add("anything", 1);
  jobs.work("anything", ({ data }) => data.any.member);
});

compiles("steps keep their types, and `close` still fits a listener", async () => {
  const jobs = await connectJobs<{ mail: string }>({ cluster: "a:1" });
  const worker = jobs.work("mail", async ({ step, waitFor }) => {
    const [charge, answer] = [await step("charge", async () => Math.PI), await waitFor<string>("answer")];
    yes<Same<typeof charge, number>>();
    yes<Same<typeof answer, string | undefined>>();
  });
  await Promise.resolve("SIGTERM").then(worker.close);
  await jobs.addMany("mail", [{ data: "ann", priority: 1 }]);
  // @ts-expect-error: the data is a string
  await jobs.addMany("mail", [{ data: 1 }]);
});

compiles("a unit test written for 0.3.0 builds its own job and worker", async () => {
  const { signal } = new AbortController();
  const job: Job<string> = { id: "1", data: "ann", key: undefined, attempt: 1, token: 1n, slot: undefined, signal };
  const handler: JobHandler<string, number> = ({ data }) => data.length;
  const options: WorkOptions<string> = { onError() {} };
  const worker: JobWorker = { async close() {}, async [Symbol.asyncDispose]() {} };
  await handler(job);
  options.onError?.(new Error(), job);
  await worker.close();
  const jobs = await connectJobs<{ mail: string }, { mail: number }>({ cluster: "a:1" });
  jobs.work("mail", handler, options);
  jobs.work("mail", (running: RunningJob<string>) => running.step("count", () => handler(running)));
});

compiles("an undo gets its call's result, and only a step with a time limit gets a signal", async () => {
  const jobs = await connectJobs<{ mail: string }, { mail: number }>({ cluster: "a:1" });
  const separate = (job: DurableJob<string>) => job.version("tax", 2);
  const released = (job: JobRun<string>) => job.step("optional", (limit?: number) => limit ?? 1);
  jobs.work(
    "mail",
    async (job) => {
      const key = await job.step("a", async () => job.idempotencyKey, { undo: (text) => text.toUpperCase() });
      const timed = await job.step("b", async ({ signal }) => ({ ok: signal.aborted }), {
        timeLimitMs: 1,
        undo: ({ ok }, { signal }) => ok && signal.reason,
      });
      yes<Same<[typeof key, typeof timed], [string, { ok: boolean }]>>();
      await job.child("c", "mail", "ann", { undo: (count) => count.toFixed() });
      await job.step("optional", (limit?: number) => limit, { attempts: 2 });
      // @ts-expect-error: without a time limit there is no argument
      await job.step("d", ({ signal }) => signal);
      // @ts-expect-error: the result is a number
      await job.step("e", () => 1, { undo: (text: string) => text });
      return (await job.version("pricing", 2)) + (await released(job)) + (await separate(job));
    },
    { onError: (_, job) => job?.isLastAttempt },
  );
});

compiles("tags, steps' results and the jobs of onEnd have types", async () => {
  const jobs = await connectJobs<{ mail: string; ended: EndedJob }>({ cluster: "a:1" });
  await jobs.configure("mail", { onEnd: "ended" });
  await jobs.add("mail", "ann", { tags: ["a"] });
  // @ts-expect-error: tags are a list
  await jobs.list("mail", { tags: "a", awaits: "approval" });
  const draft = await jobs.stepResult<string>("mail", "1", "draft");
  yes<Same<typeof draft, string | undefined>>();
  jobs.work("ended", ({ data: { state } }) => yes<Same<typeof state, "done" | "failed" | "cancelled">>());
});

compiles("onDone gets the queue's result and data", async () => {
  const jobs = await connectJobs<{ mail: string }, { mail: number }>({ cluster: "a:1" });
  jobs.work("mail", () => 1, {
    async onDone(result, { data }) {
      yes<Same<[typeof result, typeof data], [number, string]>>();
    },
  });
  // @ts-expect-error: the result is a number
  jobs.work("mail", () => 1, { onDone: (text: string) => text });
});

compiles("a stream step gives the values of its source", async () => {
  const jobs = await connectJobs<{ chat: string }>({ cluster: "a:1" });
  jobs.work("chat", async (job) => {
    const texts = await job.stream("a", async function* ({ signal }) {
      yield `${signal.aborted}`;
    });
    const bytes = await job.stream("b", async () => [new Uint8Array(1)], { undo: ([one]) => one?.byteLength });
    yes<Same<[typeof texts, typeof bytes], [string[], Uint8Array<ArrayBuffer>[]]>>();
    // @ts-expect-error: a number is no iterable
    await job.stream("c", () => 1);
    // @ts-expect-error a text is one value
    await job.stream("d", async () => "text");
  });
  for await (const { values } of jobs.read<string>("chat", "7")) yes<Same<typeof values, readonly string[]>>();
  // @ts-expect-error: there is no such queue
  jobs.read("mail", "7");
});
