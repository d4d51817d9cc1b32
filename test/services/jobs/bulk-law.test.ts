// A bulk call acts only on jobs that matched when it began, and on all that have stayed in their state since. Generated
// calls run between its batches, and the reference reads every job's state after each.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { changeSelected } from "../../../src/services/jobs/client/bulk.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { seedsOf } from "./runs.ts";
import { done, failed, type Loose, Replica } from "./support.ts";

const WORKER = { host: "h", level: 4 };
const CALLS = [
  ...["waiting", "delayed", "blocked", "running"].map((state) => ["cancelAll", state]),
  ...["failed", "cancelled"].map((state) => ["retryAll", state]),
];

const callOn = (replica: Replica, name: string, input: unknown) =>
  replica[name in replica.machine.queries ? "ask" : "run"](name, input);

async function check(seed: number): Promise<void> {
  const random = new Random(seed);
  const pick = <Item>(...items: Item[]): Item => random.pick(items);
  let replica = new Replica();
  const running: Loose[] = [];
  const all = (): Loose[] => replica.ask("list", { queue: "q", limit: 1024 }).jobs;
  const run = (name: string, input: object) => replica.run(name, { queue: "q", ...input });
  const anyId = () => pick(...all()).id;
  const add = () =>
    run("add", {
      group: pick("a", "b"),
      key: pick(undefined, pick(..."klmnop")),
      delayMs: pick(0, 0, 500, 9000),
      tags: pick(["t"], ["t", "u"], ["u"]),
    });
  const take = () => running.push(...replica.work("1.1", 2, [], WORKER).jobs);
  const report = (job = running.shift()) => {
    const next = pick(undefined, { type: "handBack" }, { type: "fail" }, { type: "fail" });
    if (job)
      replica.work("1.1", 0, [pick<object>(done(job), { ...failed(job), next }, { ...failed(job), next })], WORKER);
  };
  const moves = [
    ...[add, add, take, report, report],
    () => run("reschedule", { id: anyId(), delayMs: pick(0, 100, 20_000) }),
    () => run(pick("cancel", "retry"), { id: anyId() }),
    () => replica.advance(pick(50, 400)),
  ];
  run("configure", { failedHoldsKey: pick(true, false) });
  for (let count = 0; count < 25; count++) add();
  for (let count = 0; count < 60; count++) pick<() => unknown>(take, ...moves)();

  const [command, state] = CALLS[seed % CALLS.length];
  const filter: Loose = pick<object>({}, { group: "a" }, { tags: ["t"] });
  const matching = () =>
    all().filter(
      (job) =>
        job.state === state && (filter.group ?? job.group) === job.group && (!filter.tags || job.tags.includes("t")),
    );
  // A cancelled job cannot be retried before its handler has ended.
  const isHeld = ({ id }) => state === "cancelled" && replica.state.job("q", id).holder !== undefined;
  const owed = new Set(matching().flatMap((job) => (isHeld(job) ? [] : [job.id])));
  let acted = 0;
  const send = async (name: string, input: Loose) => {
    if (name === "counts") return replica.ask(name, input);
    const before = new Map(all().map((job) => [job.id, job.state]));
    const reply = replica.run(name, { ...input, limit: pick(1, 2) });
    for (const job of all()) {
      const was = before.get(job.id);
      if (was === job.state || (command === "cancelAll" ? job.state !== "cancelled" : was !== state)) continue;
      assert.ok(owed.delete(job.id), `${command} ${state} has changed ${job.id}, which was ${was}`);
      acted++;
    }
    for (let count = pick(0, 1, 4); count > 0 && reply.next !== undefined; count--) {
      pick<() => unknown>(...moves)();
      const still = new Set(matching().map(({ id }) => id));
      for (const id of owed) if (!still.has(id)) owed.delete(id);
    }
    if (random.chance(0.2)) replica = replica.restored();
    return reply;
  };
  let [changed, after]: [number, string | undefined] = [0, undefined];
  do {
    const part = await changeSelected(send, command as never, { queue: "q", state, ...filter, after }, () =>
      random.chance(0.3),
    );
    [changed, after] = [changed + part.changed, part.next];
  } while (after !== undefined);
  assert.equal([changed, [...owed]], [acted, []]);
}

test("cancelAll and retryAll change exactly the jobs that have matched throughout", async () => {
  for (const seed of seedsOf(12, 36))
    await check(seed).catch((error) => Promise.reject(Object.assign(error, { message: `${seed}: ${error.message}` })));
});

const addMany = (replica: Replica, count: number, job = (_: number): object => ({})) =>
  replica.run("addMany", { queue: "q", jobs: Array.from({ length: count }, (_, at) => job(at)) });

test("cancelAll finds a delayed job that was brought forward behind its cursor", async () => {
  const replica = new Replica();
  addMany(replica, 1024, () => ({ delayMs: 5000 }));
  replica.add("late", { delayMs: 9000 });
  const send = async (name: string, input: unknown) => {
    const reply = callOn(replica, name, input);
    replica.run("reschedule", { queue: "q", id: "late", delayMs: 1 });
    return reply;
  };
  assert.is((await changeSelected(send, "cancelAll", { queue: "q", state: "delayed" })).changed, 1025);
});

for (const filter of [{}, { group: "acme" }])
  for (const limit of [1, 1024])
    test(`cancelAll lets no parent escape by its child's cancel: ${JSON.stringify(filter)}, ${limit} a batch`, async () => {
      const replica = new Replica();
      addMany(replica, 3, () => ({ group: "acme" }));
      for (const record of [{ job: { queue: "q" } }, { job: { queue: "q" } }, { kind: "sleep", waitMs: 5000 }])
        for (const { id, token } of replica.work("1.1", 3, [], WORKER).jobs) {
          replica.run("journal", {
            queue: "q",
            id,
            token,
            from: 0,
            records: [{ kind: "child", name: "a", ...record }],
          });
          const next = { type: "suspend", seen: 1, isUnsure: false };
          replica.work("1.1", 0, [{ id, token, ok: false, next }], WORKER);
        }
      assert.is(replica.ask("counts", "q").delayed, 9);
      const send = async (name: string, input: Loose) => callOn(replica, name, { ...input, limit });
      const { changed } = await changeSelected(send, "cancelAll", { queue: "q", state: "delayed", ...filter });
      assert.equal([changed, replica.ask("counts", "q").cancelled], [9, 9]);
    });

test("a cancel by awaited message spares a job that gets its message between two batches", async () => {
  const replica = new Replica();
  addMany(replica, 3, (at) => ({ id: `${at}` }));
  for (const { id, token } of replica.work("1.1", 3, [], WORKER).jobs) {
    replica.run("journal", { queue: "q", id, token, from: 0, records: [{ kind: "wait", name: "approval" }] });
    const next = { type: "suspend", seen: 1, awaits: "approval", isUnsure: false };
    replica.work("1.1", 0, [{ id, token, ok: false, next }], WORKER);
  }
  const send = async (name: string, input: Loose) => {
    const reply = callOn(replica, name, { ...input, limit: 1 });
    replica.run("send", { queue: "q", id: "1", name: "approval", value: true });
    return reply;
  };
  const cancel = async (state: "delayed" | "waiting", awaits: string) =>
    (await changeSelected(send, "cancelAll", { queue: "q", state, awaits })).changed;
  assert.equal([await cancel("delayed", "appro"), await cancel("waiting", "appro")], [2, 0]);
  assert.is(replica.ask("get", { queue: "q", id: "1" }).state, "waiting");
});

test("prune keeps the jobs that end while it runs", async () => {
  const replica = new Replica();
  const cancelSome = (count: number) => {
    addMany(replica, count);
    replica.run("cancelAll", { queue: "q", state: "waiting" });
  };
  for (const count of [1000, 1000]) cancelSome(count);
  const send = async (name: string, input: unknown) => {
    const reply = callOn(replica, name, input);
    cancelSome(5);
    return reply;
  };
  assert.is((await changeSelected(send, "prune", { queue: "q", state: "cancelled" })).changed, 2000);
  assert.is(replica.ask("counts", "q").cancelled, 10);
});

test("a cancel that its caller has abandoned stops marking jobs", () => {
  const replica = new Replica();
  addMany(replica, 4, () => ({ key: "k" }));
  replica.add("other");
  replica.run("cancelMatching", { queue: "q", state: "waiting", limit: 1 });
  assert.is(replica.state.openCancels.size, 1);
  replica.advance(601_000);
  const { jobs } = replica.work("1.1", 9);
  assert.equal(
    [replica.state.openCancels.size, ...jobs.map(({ id }) => replica.state.job("q", id).extras.enteredAt)],
    [0, undefined, undefined],
  );
});

test.run();
