// The longest log entry of each costly call of the jobs machine, its ticks included, at one size and at ten times that.
// The figures are milliseconds of CPU. Arguments: the version of the machine, and a part of a call's name.
import { viewstampJobs } from "../../src/entry/jobs.ts";
import { done, failed, type Loose, Replica } from "../jobs/support.ts";
import { jobsVersion } from "../jobs/versions.ts";

const machine: Loose = jobsVersion(Number(process.argv[2] ?? viewstampJobs.version));
const A = "1.1";
const WORKER = { host: "h", level: 3 };
const FIRST = { queue: "q", id: "0" };
const times = (length: number, make) => Array.from({ length }, (_, n) => make(n));
const inBatches = (items, use) =>
  times(Math.ceil(items.length / 500), (n) => use(items.slice(500 * n, 500 * n + 500), 500 * n));

function add(replica, count: number) {
  const jobs = times(count, (n) => ({ id: `${n}`, attempts: 1 }));
  inBatches(jobs, (part) => replica.run("addMany", { queue: "q", jobs: part }));
  return jobs.map(({ id }) => id);
}

/** Running jobs with this many records each. */
function begin(replica, count: number, records: number, record) {
  add(replica, count);
  const { jobs } = replica.work(A, count, [], WORKER);
  for (const { id, token } of jobs)
    inBatches(
      times(records, (n) => ({ name: `${n}`, ...record })),
      (part, from) => replica.run("journal", { queue: "q", id, token, from, records: part }),
    );
  return jobs;
}

const CHILD = { kind: "child", job: { queue: "c" } };
const STEP = { kind: "step", value: 1 };

function cancelled(replica, parents: number, children: number) {
  begin(replica, parents, children, CHILD);
  replica.run("cancelAll", { queue: "q", state: "running" });
  replica.endSession(A);
  replica.advance(0);
}

const withSteps = (replica, n: number) =>
  replica.work(
    A,
    0,
    begin(replica, 50 * n, 400, STEP).map((job) => failed(job)),
    WORKER,
  );
const follow = (replica, n: number) =>
  inBatches(add(replica, 5000 * n), (ids) => replica.run("follow", { queue: "q", ids }));
const takeAll = (replica, count: number) =>
  inBatches(add(replica, count), (_, worker) => replica.work(A, 500, [], { ...WORKER, worker }).jobs);

/** How the state is prepared for a scale of 1 or 10, and the call. */
const CALLS: Record<string, Loose[]> = {
  "cancel, 900 children": [(r, n) => begin(r, 1, 900 * n, CHILD), (r) => r.run("cancel", FIRST)],
  "retry, 900 children": [(r, n) => cancelled(r, 1, 900 * n), (r) => r.run("retry", FIRST)],
  "cancelAll, 10 parents of 200": [
    (r, n) => begin(r, 10 * n, 200, CHILD),
    (r) => r.run("cancelAll", { queue: "q", state: "running" }),
  ],
  "retryAll, 10 parents of 200": [
    (r, n) => cancelled(r, 10 * n, 200),
    (r) => r.run("retryAll", { queue: "q", state: "cancelled" }),
  ],
  "prune, 50 jobs of 400 steps": [withSteps, (r) => r.run("prune", { queue: "q", state: "failed" })],
  "expiry of the same": [withSteps, (r) => (r.date += 15 * 86_400_000)],
  "drop of the same": [withSteps, (r) => machine.snapshot.account.drop(r.state, 0)],
  "get, 1,000 steps": [(r, n) => begin(r, 1, 1000 * n, STEP), (r) => r.ask("get", FIRST)],
  "work, 10 done with 400 large steps": [
    (r, n) => begin(r, 10 * n, 400, { ...STEP, value: "x".repeat(600) }),
    (r, jobs) => r.work(A, 0, jobs.map(done), WORKER),
  ],
  "work, 10 with 400 due sleeps": [
    (r, n) => begin(r, 10 * n, 400, { kind: "sleep", waitMs: 0 }) && r.endSession(A, false),
    (r) => r.work(A, 1000, [], WORKER),
  ],
  "work, after a retention of 3,000 is lowered": [
    (r, n) => {
      r.run("configure", { queue: "q", retention: { done: { count: 1e6 } } });
      const [first, ...others] = takeAll(r, 3000 * n);
      for (const [at, jobs] of others.entries()) r.work(A, 0, jobs.map(done), { worker: 500 * (at + 1) });
      r.run("configure", { queue: "q", retention: { done: { count: 1 } } });
      return first;
    },
    (r, jobs) => r.work(A, 0, jobs.map(done), { worker: 0 }),
  ],
  "session end, 5,000 awaited results": [follow, (r) => r.endSession(A)],
  "session end, 1,000 running jobs": [(r, n) => takeAll(r, 1000 * n), (r) => r.endSession(A)],
};

function longestEntryMs([prepare, call]: Loose[], scale: number): number {
  const replica = new Replica(machine);
  const prepared = prepare(replica, scale);
  let longest = 0;
  const timed = (entry) => {
    const start = process.cpuUsage();
    entry();
    const { user, system } = process.cpuUsage(start);
    longest = Math.max(longest, (user + system) / 1000);
  };
  replica.machine = { ...machine, tick: (state, ctx) => timed(() => machine.tick(state, ctx)) };
  timed(() => call(replica, prepared));
  replica.advance(0);
  return Math.round(longest);
}

for (const [name, call] of Object.entries(CALLS))
  if (name.includes(process.argv[3] ?? ""))
    console.log(name.padEnd(46), ...[1, 10].map((scale) => `${longestEntryMs(call, scale)} ms`.padStart(9)));
