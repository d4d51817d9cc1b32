// What stopped tenants cost the others, in the machine alone.
import { done, type Loose, Replica } from "../services/jobs/support.ts";

const GROUPS = 10_000;
const BACKLOG = 200_000;
const RUNS = 3;
const ROUNDS = 5;
const JOBS_PER_ROUND = 20_000;
const WATCHERS = 1000;
const WORKER = { host: "h", level: 4 };

const bestMs = new Map<string, number[]>();
const calls = new Map<string, number>();

function cpuMs(run: () => unknown): number {
  const began = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(began);
  return (user + system) / 1000;
}

function timed(name: string, call: () => Loose): Loose {
  const began = performance.now();
  const reply = call();
  const ms = performance.now() - began;
  const [times, at] = [bestMs.get(name) ?? [], calls.get(name) ?? 0];
  times[at] = Math.min(ms, times[at] ?? ms);
  bestMs.set(name, times);
  calls.set(name, at + 1);
  return reply;
}

function add(replica: Replica, count: number, groupOf: (index: number) => string): string[] {
  const ids: string[] = [];
  for (let from = 0; from < count; from += 500) {
    const jobs = Array.from({ length: 500 }, (_, at) => ({ data: from + at, group: groupOf(from + at) }));
    for (const { id } of timed("addMany of 500", () => replica.run("addMany", { queue: "q", jobs }))) ids.push(id);
  }
  return ids;
}

function drain(replica: Replica): number {
  let [count, jobs] = [0, []];
  do {
    const outcomes = jobs.map((job) => done(job));
    ({ jobs } = timed("work of 100", () => replica.work("1.1", 100, outcomes, WORKER)));
    count += jobs.length;
    replica.notices.length = 0;
  } while (jobs.length > 0);
  return count;
}

function settle(replica: Replica, ms: number): void {
  replica.date += ms;
  const context = () => ({ now: 0, date: replica.date, viewstamp: { vid: 1, seqno: ++replica.seqno }, notify() {} });
  while (replica.deadline <= replica.date) timed("tick", () => replica.machine.tick(replica.state, context()));
}

const rateOf = (limit: number) => ({ queue: "q", groupRate: { limit, perMs: 3_600_000 } });
// The even groups are stopped: half of them by a pause, and half by their rate.
const stopped = (index: number) => `tenant/${2 * (index % (GROUPS / 2))}`;
const free = (index: number) => `tenant/${2 * (index % (GROUPS / 2)) + 1}`;
const LIMIT = 4 * (ROUNDS + 1);

function run(): void {
  const [empty, crowded] = [new Replica(), new Replica()];
  for (const replica of [empty, crowded]) replica.run("configure", rateOf(LIMIT));
  for (let at = 0; at < GROUPS / 2; at += 2)
    timed("pause", () => crowded.run("pauseGroup", { queue: "q", group: stopped(at) }));
  add(crowded, (LIMIT * GROUPS) / 4, (index) => stopped(2 * index + 1));
  drain(crowded);
  const backlog = add(crowded, BACKLOG, stopped);

  const ratios = Array.from({ length: ROUNDS + 1 }, () => {
    const [alone, beside] = [empty, crowded].map((replica) =>
      cpuMs(() => {
        add(replica, JOBS_PER_ROUND, free);
        if (drain(replica) !== JOBS_PER_ROUND) throw new Error("a stopped group has run, or a free one has not");
      }),
    );
    return alone / beside;
  });
  const sorted = ratios
    .slice(1)
    .sort((a, b) => a - b)
    .map((ratio) => ratio.toFixed(2));
  console.log(
    `the other groups run at ${sorted[ROUNDS >> 1]} of an empty queue's rate (${sorted[0]} to ${sorted.at(-1)})`,
  );

  const watched = new Set(backlog.slice(0, WATCHERS).map((id) => `q\0${id}`));
  const { seqno } = crowded;
  add(crowded, 500, (index) => `other/${index}`);
  drain(crowded);
  const names = crowded.machine.changedNames(crowded.state, seqno) ?? watched;
  console.log(
    `500 other jobs make ${[...names].filter((name) => watched.has(name)).length} of ${watched.size} watches run`,
  );

  for (const [name, state] of [
    ["list", "waiting"],
    ["list", "done"],
    ["cancelMatching", "waiting"],
    ["retryMatching", "cancelled"],
  ]) {
    let after: string | undefined;
    do {
      const input = { queue: "q", state, group: stopped(0), after };
      after = timed(`${name} of ${state}`, () => crowded[name === "list" ? "ask" : "run"](name, input)).next;
    } while (after !== undefined);
  }
  timed("queue", () => crowded.ask("queue", "q"));
  timed("pausedGroups", () => crowded.ask("pausedGroups", { queue: "q" }));
  timed("configure", () => crowded.run("configure", rateOf(LIMIT + 1)));
  settle(crowded, 0);
  drain(crowded);
  settle(crowded, 2 * 3_600_000);
  drain(crowded);
  settle(empty, 2 * 3_600_000);
  console.log(`idle groups keep ${empty.state.groups.size + empty.state.turns.size} rows`);
}

// The calls are the same in each run. Each counts with its best time, which leaves out collections and other processes.
for (let count = 0; count < RUNS; count++) {
  calls.clear();
  run();
}
const rows = [...bestMs].map(([name, times]) => {
  times.sort((a, b) => a - b);
  const at = (part: number) => Number(times[Math.floor(part * (times.length - 1))].toFixed(1));
  return [name, { calls: times.length, "median ms": at(0.5), "99 % ms": at(0.99), "longest ms": at(1) }];
});
console.table(Object.fromEntries(rows));
