// The law of listings: their pages have every job with the tags and the awaited message, each once. And `stepResult`
// gives a whole result, or says that it was dropped.
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { test } from "../../harness/virtual-time.ts";
import { begin, jobsOf, meetFate, QUEUES } from "../../memory/generated-fates.ts";
import { seedsOf } from "./runs.ts";
import { ids, type Loose, Replica } from "./support.ts";

const codeOf = (promise: Promise<unknown>) => promise.catch(({ code }) => code);

async function allPages(list: (after?: string) => Loose): Promise<string[]> {
  const found: string[] = [];
  let after: string | undefined;
  do {
    const page = await list(after);
    found.push(...ids(page));
    after = page.next;
  } while (after !== undefined);
  return found.sort();
}

for (const seed of seedsOf(1, 3)) {
  test(`a job is found by the tags that it was given, whatever becomes of it, seed ${seed}`, async () => {
    const random = new Random(seed);
    const given = new Map<string, string[]>();
    let replica: Loose = new Replica();
    let matches = 0;
    begin(replica);
    for (let at = 1000 * seed; at < 1000 * seed + 400; at++) {
      if (random.chance(0.05)) replica = replica.restored();
      const current = replica;
      current.run = (name, input, session) => {
        const reply = Replica.prototype.run.call(current, name, input, session);
        if (name === "add" && (reply.added || input.debounce))
          given.set(`${input.queue} ${reply.id}`, input.tags ?? []);
        const [{ name: call, job } = {} as Loose] = input.records ?? [];
        const child = job && reply.records.findLast((record) => record.name === call)?.child;
        if (child) given.set(`${child.queue} ${child.id}`, job.tags ?? []);
        return reply;
      };
      meetFate(current, at);
      const [queue, tags] = [random.pick(QUEUES), random.pick([["a"], ["b"], ["b", "a"]])];
      const input = { queue, tags, limit: random.pick([1, 3, 100]), newestFirst: random.chance(0.5) };
      const has = (job) => job.queue === queue && tags.every((tag) => given.get(`${queue} ${job.id}`)!.includes(tag));
      const expected = ids({ jobs: jobsOf(current).filter(has) }).sort();
      assert.equal(await allPages((after) => current.ask("list", { ...input, after })), expected, `step ${at}`);
      matches += expected.length;
    }
    assert.ok(matches > 0);
  });

  test(`a job is found by each message that its handler still awaits, seed ${seed}`, async () => {
    const random = new Random(seed);
    const names = ["approval 1", "approval 2", "answer", "payment"];
    await using app = await openTest();
    const work = () =>
      app.jobs.work("q", async (job) => {
        if (job.data.lost) await Promise.race([job.waitFor(job.data.lost), job.sleep("patience", 10)]);
        await Promise.all(job.data.wanted.map((name) => job.waitFor(name)));
      });
    let worker = work();
    const awaited = new Map<string, Set<string>>();
    for (let n = 0; n < 40; n++) {
      const action = random.pick(["add", "add", "send", "send", "send", "cancel", "deploy"]);
      const id = random.pick([...awaited.keys(), undefined]);
      if (action === "add" || id === undefined) {
        const wanted = names.filter(() => random.chance(0.5));
        const lost = random.pick([...names.filter((name) => !wanted.includes(name)), undefined]);
        awaited.set((await app.jobs.add("q", { wanted, lost })).id, new Set(wanted));
      } else if (action === "send") {
        const name = random.pick(names);
        await app.jobs.send("q", id, name, true);
        awaited.get(id)!.delete(name);
      } else if (action === "cancel") {
        await app.jobs.cancel("q", id);
        awaited.delete(id);
      } else await worker.close();
      if (action !== "deploy" || id === undefined) await app.advance(100);
      for (const awaits of ["", "a", "approval", "approval 2", "payment", "patience"]) {
        const expected = [...awaited].filter(([, open]) => [...open].some((name) => name.startsWith(awaits)));
        const found = await allPages((after) => app.jobs.list("q", { awaits, after, limit: 2 }));
        assert.equal(found, expected.map(([id]) => id).sort(), `${awaits} after ${action}`);
      }
      if (action === "deploy" && id !== undefined) worker = work();
    }
  });
}

test("a job that awaits many messages is found by the last", async () => {
  await using app = await openTest();
  app.jobs.work("q", (job) => Promise.all(Array.from({ length: 40 }, (_, n) => job.waitFor(`vote ${n}.`))));
  await app.jobs.add("q", null, { id: "j" });
  await app.drain();
  await app.jobs.send("q", "j", "vote 7.");
  await app.drain();
  assert.equal(ids(await app.jobs.list("q", { awaits: "vote 39." })), ["j"]);
  assert.equal(ids(await app.jobs.list("q", { awaits: "vote 7." })), []);
});

test("a listing goes on past the jobs that one query looks at", async () => {
  await using app = await openTest();
  const jobs = Array.from({ length: 3000 }, (_, n) => ({ data: n, id: `${n}`, tags: n % 1499 ? [] : ["rare"] }));
  await app.jobs.addMany("q", jobs);
  const page = await app.jobs.list("q", { tags: ["rare"] });
  assert.equal([ids(page), page.next], [["0", "1499", "2998"], undefined]);
});

test("tags come from add, commits, schedules, children and the last call of a debounce, as they were then", async () => {
  await using app = await openTest();
  const tags = ["a"];
  const added = app.jobs.add("q", "add", { tags });
  tags[0] = "changed";
  await added;
  await app.commit({ jobs: [{ queue: "q", data: "commit", tags: ["a"] }] });
  await app.jobs.schedule("s", { queue: "q", data: "schedule", everyMs: 1e9, tags: ["a"] });
  await app.jobs.runSchedule("s");
  for (const tag of ["b", "a"]) await app.jobs.add("q", "debounce", { tags: [tag], debounce: { id: "d", ms: 0 } });
  app.jobs.work("p", (job) =>
    Promise.all([job.child("1", "q", "child", { tags: ["a"] }), job.child("2", "q", "plain")]),
  );
  await app.jobs.add("p", null, { tags: ["a"] });
  await app.drain();
  const { jobs } = await app.jobs.list("q", { tags: ["a"] });
  assert.equal(jobs.map(({ data }) => data).sort(), ["add", "child", "commit", "debounce", "schedule"]);
  assert.equal([jobs[0].tags, (await app.jobs.schedules())[0].tags], [["a"], ["a"]]);
});

test("bad tags are refused, and a missing filter selects nothing", async () => {
  await using app = await openTest();
  for (const tags of ["a", [""], [1], [undefined], ["x".repeat(129)], Array(11).fill("a"), null] as Loose[]) {
    assert.is(await codeOf(app.jobs.add("q", 1, { tags })), "InvalidInput", `${tags}`);
    assert.is(await codeOf(app.jobs.list("q", { tags })), "InvalidInput", `${tags}`);
  }
  assert.is(await codeOf(app.jobs.list("q", { tags: [] })), "InvalidInput");
  for (const options of [{ tags: undefined }, { awaits: undefined }])
    assert.is(await codeOf(app.jobs.list("q", options)), "InvalidOptions");
  assert.equal(await app.jobs.queues(), []);
});

test("stepResult gives a whole result until the job is done, and then says that it was dropped", async () => {
  await using app = await openTest();
  const values = { small: 1, draft: "a".repeat(100_000), bytes: Buffer.alloc(600, 1), nothing: undefined };
  app.jobs.work("child", () => "c".repeat(600));
  app.jobs.work("q", async (job) => {
    for (const [name, value] of Object.entries(values)) await job.step(name, () => value);
    await job.step("broken", () => Promise.reject(new Error("no"))).catch(() => {});
    await job.child("child", "child", null);
    await job.waitFor("first");
    await job.waitFor("approval");
  });
  const read = (name: string, id = "j") => codeOf(app.jobs.stepResult("q", id, name));
  await app.jobs.add("q", null, { id: "j" });
  await app.jobs.send("q", "j", "first", { by: "ada" });
  assert.is(await read("small"), undefined);
  await app.drain();
  const others = { child: "c".repeat(600), first: { by: "ada" }, broken: undefined, approval: undefined };
  for (const [name, value] of Object.entries({ ...values, ...others })) assert.equal(await read(name), value, name);
  assert.ok(Buffer.isBuffer(await read("bytes")));
  assert.equal([await read("small", "other"), await read("")], ["JobNotFound", "InvalidInput"]);
  await app.jobs.send("q", "j", "approval");
  await app.drain();
  assert.equal([await read("small"), await read("draft"), await read("unknown")], [1, "JobDataDropped", undefined]);
});

test("a job that has given up its steps keeps its tags, and says that its results were dropped", () => {
  const replica = new Replica();
  const level = { host: "h", level: 4 };
  replica.add("j", { tags: ["a"], data: "x".repeat(900) });
  const [{ token }] = replica.work("1.1", 1, [], level).jobs;
  replica.run("journal", { queue: "q", id: "j", token, from: 0, records: [{ kind: "step", name: "s", value: 1 }] });
  replica.work("1.1", 0, [{ id: "j", token, ok: true }], level);
  replica.drop(0);
  const [job] = replica.ask("list", { queue: "q", tags: ["a"] }).jobs;
  assert.equal([job.isDropped, job.tags], [true, ["a"]]);
  assert.throws(
    () => replica.ask("readStep", { queue: "q", id: "j", name: "s" }),
    ({ code }) => code === "StepDropped",
  );
});

test.run();
