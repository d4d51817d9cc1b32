// The law of `onEnd`: each end of a job adds exactly one job, in room that was held for it.
import { deepStrictEqual } from "node:assert";
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { MAX_QUEUES } from "../../../src/services/jobs/machine/limits.ts";
import { decode } from "../../../src/services/jobs/machine/state/encoded.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { test } from "../../harness/virtual-time.ts";
import { begin, jobsOf, meetFate, QUEUES } from "../../memory/generated-fates.ts";
import { seedsOf } from "./runs.ts";
import { failed, type Loose, Replica } from "./support.ts";

const { account } = new Replica().machine.snapshot;
const TARGETS = ["ends", "more ends €"];

const endsOf = (replica: Replica, queue: string): number =>
  Object.values<number>(replica.ask("queue", queue).finished).reduce((sum, count) => sum + count);

for (const seed of seedsOf(1, 3))
  test(`each end adds one job that describes it, through lost workers, retries and restores, seed ${seed}`, () => {
    const random = new Random(seed);
    const onEnd = new Map<string, string | null>();
    const seen = new Set<string>();
    let replica = new Replica();
    begin(replica);
    for (let at = 1000 * seed; at < 1000 * seed + 600; at++) {
      if (onEnd.size === 0 || random.chance(0.04)) {
        const [queue, target] = [random.pick(QUEUES), random.pick([...TARGETS, ...TARGETS, null])];
        replica.run("configure", { queue, onEnd: target });
        onEnd.set(queue, target);
      }
      if (random.chance(0.03)) {
        const copy = replica.restored();
        for (const read of [account.count, account.figures]) deepStrictEqual(read(copy.state), read(replica.state));
        replica = copy;
      }
      const { state } = replica;
      const before = QUEUES.map((queue) => endsOf(replica, queue));
      const written: Loose[] = [];
      state.writeJob = (job) => written.push(job) && Object.getPrototypeOf(state).writeJob.call(state, job);
      meetFate(replica, at);
      const added = jobsOf(replica).filter(({ queue, id }) => TARGETS.includes(queue) && !seen.has(id) && seen.add(id));
      for (const [index, queue] of QUEUES.entries()) {
        const own = added.filter(({ data }) => (decode(data) as Loose).queue === queue);
        assert.is(own.length, onEnd.get(queue) ? endsOf(replica, queue) - before[index] : 0, `step ${at}`);
        for (const job of own) {
          const { id, state, error = "", group } = decode(job.data) as Loose;
          const isIt = (row) =>
            row.queue === queue && row.id === id && row.state === state && row.extras.group === group;
          assert.ok(written.some((row) => isIt(row) && (row.error ?? "").startsWith(error) && !row.error === !error));
          assert.equal([job.queue, job.state], [onEnd.get(queue), "waiting"]);
        }
      }
    }
    assert.ok(seen.size > 0);
  });

for (const letter of ["x", "€", "\ud800", "\u{1f600}"])
  for (const length of [1, 128])
    test(`the room held is enough for texts of ${length} × ${JSON.stringify(letter)}`, () => {
      const replica = new Replica();
      replica.state.lastOrder = 2 ** 50;
      const text = letter.repeat(length);
      const [queue, onEnd] = [text, `${text.slice(0, 254)}2`];
      replica.run("add", { queue, id: text + text, group: text, attempts: 1 });
      replica.run("configure", { queue, onEnd });
      const held = replica.state.ledger.endRoomOf(queue);
      const [job] = replica.work("1.1", 1, [], { queue }).jobs;
      replica.work("1.1", 0, [failed(job, letter.repeat(500))], { queue });
      assert.is(replica.ask("counts", onEnd).waiting, 1);
      assert.ok(replica.state.ledger.of(onEnd).backlogBytes <= held);
      assert.is(replica.state.ledger.of(queue).backlogBytes, 0);
    });

test("a queue that onEnd names counts towards the limit on queues, and a refusal changes nothing", () => {
  const replica = new Replica();
  for (let n = 1; n < MAX_QUEUES; n++) replica.run("pause", `q${n}`);
  assert.throws(
    () => replica.run("configure", { queue: "q", onEnd: "ends" }),
    ({ code }) => code === "TooManyQueues",
  );
  assert.is(replica.state.queues.size, MAX_QUEUES - 1);
  replica.run("configure", { queue: "q1", onEnd: "ends" });
  assert.is(replica.ask("queue", "ends").name, "ends");
  replica.run("configure", { queue: "q1", onEnd: null });
  assert.is(replica.ask("queue", "ends"), undefined);
});

test("done, failed, cancelled and retried jobs each add one, despite maxWaiting, and those add none", async () => {
  await using app = await openTest();
  const { jobs } = app;
  await jobs.add("q", "ok", { id: "earlier", group: "acme" });
  await jobs.configure("q", { onEnd: "ended" });
  await jobs.configure("ended", { maxWaiting: 0, onEnd: "q" });
  await jobs.add("q", "no", { id: "bad" });
  await jobs.add("q", "ok", { id: "queued", delayMs: 1000 });
  await jobs.cancel("q", "queued");
  const ends: unknown[] = [];
  jobs.work("ended", ({ data }) => void ends.push(data));
  const handler = ({ data }) => {
    if (data === "no") throw new PermanentError("é".repeat(300));
  };
  jobs.work("q", handler, { onError() {} });
  await app.drain();
  await jobs.retry("q", "queued");
  await app.drain();
  const { error } = (await jobs.get("q", "bad"))!;
  const start = Buffer.from(error!).subarray(0, 200).toString().replace("\ufffd", "");
  assert.equal(ends, [
    { queue: "q", id: "queued", state: "cancelled" },
    { queue: "q", id: "earlier", state: "done", group: "acme" },
    { queue: "q", id: "bad", state: "failed", error: start },
    { queue: "q", id: "queued", state: "done" },
  ]);
  assert.is((await jobs.list("q")).jobs.length, 3);
});

test("a saga ends once, after its undos", async () => {
  await using app = await openTest();
  const events: string[] = [];
  await app.jobs.configure("q", { onEnd: "ended" });
  app.jobs.work("ended", ({ data }) => void events.push(data.state));
  app.jobs.work("q", async (job) => {
    await job.step("book", () => 1, { undo: () => void events.push("undone") });
    await job.waitFor("never");
  });
  await app.jobs.add("q", null, { id: "j" });
  await app.drain();
  await app.jobs.cancel("q", "j");
  await app.drain();
  assert.equal(events, ["undone", "cancelled"]);
});

test("onEnd must name another queue", async () => {
  await using app = await openTest();
  for (const onEnd of ["q", "", "a\0", 1, {}] as Loose[])
    assert.is(await app.jobs.configure("q", { onEnd, concurrency: 1 }).catch(({ code }) => code), "InvalidInput");
  assert.equal(await app.jobs.queues(), []);
});

test.run();
