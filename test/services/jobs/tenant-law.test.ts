// A job starts exactly if no pause, limit or earlier job of its key holds it, and says which one does. Generated calls
// run on the machine and on a plain list of jobs.
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { changeAll } from "../../../src/services/jobs/client/bulk.ts";
import { listJobs } from "../../../src/services/jobs/client/managing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { seedsOf } from "./runs.ts";
import { done, failed, type Loose, Replica } from "./support.ts";

const GROUPS = ["a", "b", "c"];
const KEYS = ["k", "l"];
const PER_MS = 1000;
/** The machine may count a start for a sixteenth longer than its window. */
const LONGEST_WINDOW_MS = (PER_MS * 17) / 16;
const WORKER = { host: "h", level: 4 };

class Reference {
  /** The jobs of a key are in the order in which they run. */
  jobs: Loose[] = [];
  limits: Loose = {};
  paused = new Set<string>();
  starts: [group: string, at: number][] = [];
  finished = { done: 0, failed: 0, cancelled: 0 };
  date = 0;

  firstOfKey({ key }) {
    const hasKey = (job) => ["pending", "running"].includes(job.state) || job.holdsKey;
    return key && this.jobs.find((job) => job.key === key && hasKey(job));
  }

  stateOf(job): string {
    if (job.state !== "pending") return job.state;
    if (job.key && this.firstOfKey(job) !== job) return "blocked";
    return job.dueAt > this.date ? "delayed" : "waiting";
  }

  count(group: string, state: string): number {
    return this.jobs.filter((job) => job.group === group && job.state === state).length;
  }

  heldBy(job, windowMs: number) {
    const { group, key } = job;
    if (this.stateOf(job) === "blocked") return { key, id: this.firstOfKey(job).id };
    if (this.stateOf(job) !== "waiting" || group === undefined) return undefined;
    if (this.paused.has(group)) return "groupPaused";
    const starts = this.starts.filter(([other, at]) => other === group && at + windowMs > this.date).length;
    if (starts >= (this.limits.groupRate?.limit ?? Infinity)) return "groupRate";
    return this.count(group, "running") >= (this.limits.groupConcurrency ?? Infinity) ? "groupConcurrency" : undefined;
  }

  policyOf(job) {
    const of = (name: string, usual: number) => job[name] ?? this.limits[name] ?? usual;
    const max = job.maxBackoffMs ?? Math.max(this.limits.maxBackoffMs ?? Infinity, job.backoffMs ?? 0);
    const longestMs = Math.min(max, of("backoffMs", 1000) * 2 ** (job.attempt - 1));
    const attempts = job.state === "running" ? job.limit : of("attempts", 3);
    return { attempts, longestMs, shortestMs: longestMs * (1 - of("jitter", 0)) };
  }

  finish(job, state: string): void {
    Object.assign(job, { state, holdsKey: state === "failed" && job.key && this.limits.failedHoldsKey });
    this.finished[state]++;
  }

  retry(job): void {
    if (!job.holdsKey) this.jobs = [...this.jobs.filter((other) => other !== job), job];
    Object.assign(job, { state: "pending", attempt: 0, dueAt: 0, holdsKey: false });
  }
}

async function check(seed: number): Promise<void> {
  const random = new Random(seed);
  const pick = <Item>(...items: Item[]): Item => random.pick(items);
  const maybe = (...items: unknown[]) => pick(undefined, pick(...items));
  const model = new Reference();
  let replica = new Replica();
  let added = 0;
  const run = (name: string, input: object) => replica.run(name, { queue: "q", ...input });
  const get = ({ id }) => replica.ask("get", { queue: "q", id });
  const send = async (name: string, input: Loose) =>
    replica[name in replica.machine.queries ? "ask" : "run"](name, input);
  const jobIn = (...states: string[]) => pick(undefined, ...model.jobs.filter(({ state }) => states.includes(state)));
  const selection = (...states: Loose[]): [Loose, Loose[]] => {
    const [group, key, state] = [pick(...GROUPS), pick(...KEYS), pick(...states)];
    const filter = pick<object>({ group }, { key }, { group, key }, {});
    const isWanted = (job) =>
      model.stateOf(job) === state && Object.entries(filter).every(([at, is]) => job[at] === is);
    return [{ queue: "q", state, ...filter }, model.jobs.filter(isWanted)];
  };

  function add() {
    const own = maybe(
      { attempts: pick(1, 2) },
      { backoffMs: pick(700, 1700) },
      { maxBackoffMs: 150 },
      { jitter: 1 },
    ) as object;
    const job: Loose = { id: `${added++}`, group: maybe(...GROUPS) ?? maybe("a"), key: maybe(...KEYS), ...own };
    const waiting = model.jobs.filter(
      ({ group, state, parent }) => group === job.group && state === "pending" && !parent,
    );
    if (job.group && waiting.length >= (model.limits.groupMaxWaiting ?? Infinity))
      return assert.throws(
        () => run("add", job),
        ({ code }) => code === "QueueFull",
      );
    run("add", job);
    model.jobs.push({ ...job, state: "pending", attempt: 0, dueAt: 0 });
  }
  function take() {
    const wanted = pick(1, 2, 99);
    const { jobs } = replica.work("1.1", wanted, [], WORKER);
    for (const { id, token, isLast = false } of jobs) {
      const job = model.jobs.find((one) => one.id === id);
      assert.equal([model.stateOf(job), model.heldBy(job, PER_MS)], ["waiting", undefined], `${id} has started`);
      const limit = Math.max(model.policyOf(job).attempts, job.attempt + 1);
      Object.assign(job, { state: "running", attempt: job.attempt + 1, token, limit });
      assert.is(isLast, job.attempt >= job.limit);
      if (model.limits.groupRate) model.starts.push([job.group, model.date]);
    }
    const left = model.jobs.filter((job) => model.stateOf(job) === "waiting" && !model.heldBy(job, LONGEST_WINDOW_MS));
    if (jobs.length < wanted) assert.equal(left, []);
  }
  function report(job = jobIn("running")) {
    if (job === undefined) return;
    const isDone = random.chance(0.35);
    replica.work("1.1", 0, [isDone ? done(job) : failed(job)], WORKER);
    const { attempts, shortestMs, longestMs } = model.policyOf(job);
    if (isDone || job.attempt >= attempts) return model.finish(job, isDone ? "done" : "failed");
    Object.assign(job, { state: "pending", dueAt: get(job).at });
    const ms = job.dueAt - model.date;
    assert.ok(ms >= shortestMs && ms <= longestMs, `a backoff of ${ms} ms, not ${shortestMs} to ${longestMs}`);
  }
  function postpone(job = jobIn("running")) {
    if (job === undefined) return;
    const ms = pick(0, 0, 30);
    replica.work("1.1", 0, [{ ...failed(job), next: { type: "retry", ms } }], WORKER);
    const { shortestMs, longestMs } = model.policyOf({ ...job, attempt: 1 });
    Object.assign(job, { state: "pending", attempt: job.attempt - 1, dueAt: get(job).at });
    const waited = job.dueAt - model.date;
    assert.ok(
      waited >= (ms || Math.max(1000, shortestMs)) && waited <= (ms || Math.max(1000, longestMs)),
      `${waited} ms`,
    );
  }
  function addChild(parent = jobIn("running")) {
    if (parent === undefined) return;
    const job: Loose = { id: `${added++}`, ...pick<object>({}, {}, { group: undefined }, { group: pick(...GROUPS) }) };
    const records = [{ kind: "child", name: job.id, job: { queue: "q", ...job } }];
    run("journal", { id: parent.id, token: parent.token, from: 0, records });
    model.jobs.push({ group: parent.group, ...job, parent, state: "pending", attempt: 0, dueAt: 0 });
    assert.is(get(job).group, model.jobs.at(-1).group);
  }
  function configure() {
    const changes: Loose = pick<object>(
      { groupRate: pick(null, { limit: pick(1, 2, 4), perMs: PER_MS }) },
      { groupMaxWaiting: pick(null, 2, 6) },
      { groupConcurrency: pick(null, 1, 2) },
      { failedHoldsKey: pick(true, true, true, false, null) },
      { attempts: pick(null, 1, 1, 4), backoffMs: pick(null, 100) },
      { maxBackoffMs: pick(null, 250), jitter: pick(null, 0.5) },
    );
    run("configure", changes);
    Object.assign(model.limits, changes);
    if (!model.limits.groupRate) model.starts = [];
    if (!model.limits.failedHoldsKey) for (const job of model.jobs) job.holdsKey = false;
  }
  function pause(group = pick(...GROUPS)) {
    const pauses = random.chance(0.35);
    assert.is(run(pauses ? "pauseGroup" : "resumeGroup", { group }), model.paused.has(group) !== pauses);
    model.paused[pauses ? "add" : "delete"](group);
  }
  function retry(job = jobIn("failed", "cancelled")) {
    if (job && run("retry", { id: job.id })) model.retry(job);
  }
  function remove(job = jobIn("failed")) {
    if (job && run("remove", { id: job.id })) model.jobs = model.jobs.filter((other) => other !== job);
  }
  async function list() {
    const [input, jobs] = selection("waiting", "delayed", "blocked", "running", "failed", "cancelled", "done");
    const ids = (some) => some.map(({ id }) => id).sort();
    assert.equal(ids((await listJobs(send, input)).jobs), ids(jobs));
  }
  async function retryAll() {
    const [input, jobs] = selection("failed", "cancelled");
    const inOrder = replica.ask("list", input).jobs.map(({ id }) => jobs.find((job) => job.id === id));
    assert.is(await changeAll(send, "retryAll", input), jobs.length);
    for (const job of inOrder) model.retry(job);
  }
  async function cancelAll() {
    const [input, jobs] = selection("waiting", "delayed", "blocked");
    assert.is(await changeAll(send, "cancelAll", input), jobs.length);
    for (const job of jobs) model.finish(job, "cancelled");
  }
  const wait = () => replica.advance(pick(10, 200, 900));
  const restore = () => void (replica = replica.restored());
  const watched = () => model.jobs.map(({ id }) => [id, replica.ask("watch", { queue: "q", id })] as const);

  replica.work("1.1", 0, [], WORKER);
  const usual = [add, take, report, configure];
  // Cancels and retries reach a job's children, which the laws of steps cover.
  const controls = seed % 3 === 2 ? [addChild, addChild, addChild] : [retry, remove, retryAll, cancelAll];
  const actions = [...usual, ...usual, ...usual, ...controls, report, postpone, pause, list, wait, wait];
  for (let step = 0, before = new Map(); step < 150; step++) {
    const { seqno } = replica;
    model.date = replica.date;
    await (random.chance(0.02) ? restore : pick<() => unknown>(...actions))();
    replica.advance(0);
    model.date = replica.date;
    for (const job of model.jobs) {
      const { state, attempts, host, heldBy } = get(job);
      const expected = [model.stateOf(job), model.policyOf(job).attempts, job.state === "running" ? "h" : undefined];
      assert.equal([state, attempts, host], expected);
      const reasons = [PER_MS, LONGEST_WINDOW_MS].map((ms) => model.heldBy(job, ms));
      assert.ok(
        reasons.some((one) => isDeepStrictEqual(one, heldBy)),
        `${job.id} is held by ${heldBy}`,
      );
    }
    const names = replica.machine.changedNames(replica.state, seqno);
    const now = new Map(watched());
    for (const [id, shown] of now)
      assert.ok(isDeepStrictEqual(shown, before.get(id)) || (names?.includes(`q\0${id}`) ?? true), `${id} is stale`);
    before = now;
    assert.equal(replica.ask("queue", "q").finished, model.finished);
    const running = model.jobs.filter(({ state }) => state === "running").length;
    assert.equal(replica.ask("workers", { queue: "q" }).items, [{ name: "1.1/1", session: "1.1", host: "h", running }]);
  }
  replica.advance(3 * PER_MS);
  assert.is(replica.state.groups.size, model.paused.size, "an idle group has no row");
}

test("the machine agrees with a plain list of jobs", async () => {
  for (const seed of seedsOf(6, 18))
    await check(seed).catch((error) => Promise.reject(Object.assign(error, { message: `${seed}: ${error.message}` })));
});

test("retention spares a job that holds its key, and begins when the queue lets go", () => {
  const replica = new Replica();
  replica.run("configure", { queue: "q", failedHoldsKey: true, attempts: 1, retention: { failed: { count: 1 } } });
  for (const [id, key] of [["first", "k"], ["second", "k"], ["x"], ["y"]]) replica.add(id, { key });
  replica.work(
    "1.1",
    0,
    replica.work("1.1", 9).jobs.map((job) => failed(job)),
  );
  const states = () => ["first", "second", "x", "y"].map((id) => replica.stateOf(id));
  assert.equal(states(), ["failed", "blocked", undefined, "failed"]);
  replica.advance(100 * 86_400_000);
  replica.run("configure", { queue: "q", failedHoldsKey: false });
  replica.advance(13 * 86_400_000);
  assert.equal(states(), ["failed", "waiting", undefined, undefined]);
  replica.advance(86_400_000);
  assert.is(replica.stateOf("first"), undefined);
});

test("a new rate reaches any number of groups before a job starts", () => {
  const replica = new Replica();
  const setRate = (limit: number) => replica.run("configure", { queue: "q", groupRate: { limit, perMs: 60_000 } });
  const addToEach = () =>
    replica.run("addMany", { queue: "q", jobs: Array.from({ length: 600 }, (_, at) => ({ group: `${at}` })) });
  const take = (session: string) => [1, 2, 3].flatMap(() => replica.work(session, 200).jobs).length;
  setRate(2);
  addToEach();
  assert.is(take("1.1"), 600);
  addToEach();
  setRate(1);
  assert.is(take("2.1"), 0);
  replica.advance(0);
  assert.is(take("2.1"), 0);
  setRate(2);
  replica.advance(0);
  assert.is(take("2.1"), 600);
});

test.run();
