// The law of the quota: only a command whose quota the primary has checked raises what jobs must keep, and a failed job
// keeps its data. Arguments: the number of runs, and the first seed.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { Journal } from "../../src/services/jobs/machine/journal/journal.ts";
import { ERROR_DROPPED } from "../../src/services/jobs/machine/limits.ts";
import { sample } from "../harness/seeds.ts";
import { act } from "../services/jobs/generated-calls.ts";
import { done, failed, type Loose, Replica } from "../services/jobs/support.ts";
import { jobsVersion } from "../services/jobs/versions.ts";
import { begin, beginWithEnds, jobsOf, meetFate } from "./generated-fates.ts";

const [RUNS = sample(1, 2), FIRST = 1] = process.argv.slice(2).map(Number).filter(Boolean);
const [A, queue] = ["1.1", "q"];
const WORKER = { host: "h", level: 4 };
const { account } = new Replica().machine.snapshot;

const countsOf = (state) => ({ ...account.count(state), ...account.figures(state) });

function dropAll(replica: Replica): void {
  while (replica.state.droppableBytes > 0) replica.drop(0);
}

function keptBytes({ state }: Replica): number {
  const { backlogBytes, idBytes, rateBytes } = account.figures(state);
  return backlogBytes + idBytes + rateBytes;
}

/** A copy whose workers have left, and that has given up all it can. */
function atRest(replica: Replica): Replica & { kept: number } {
  const copy = replica.restored();
  deepStrictEqual(countsOf(copy.state), countsOf(replica.state));
  for (const [session] of [...copy.state.sessions]) copy.endSession(session, false);
  const promised = keptBytes(copy);
  dropAll(copy);
  assert.ok(keptBytes(copy) <= promised, `dropping leaves ${keptBytes(copy)} bytes, and not ${promised}`);
  for (const { id, state, data } of jobsOf(copy)) assert.ok(state !== "failed" || data !== undefined, id);
  return Object.assign(copy, { kept: promised });
}

/** The memory that the machine limits by itself in a shortage, and that the law therefore leaves out. */
function selfLimitedBytes(replica: Replica): Map<string, number> {
  const parts = new Map<string, number>();
  for (const [key, { starts }] of replica.state.groups) parts.set(key, 80 * Math.max(0, starts.length - 1));
  for (const job of jobsOf(replica)) {
    const { steps = [], awaits } = job.extras;
    // Only the workers of version 2 record waits like this.
    parts.set(`${job.queue} ${job.id}`, 400 * steps.length + (awaits === undefined ? 0 : 200));
    const journal = new Journal(replica.state, job);
    for (const [index, { name, kind, state, error }] of [...journal.heads()].entries())
      if (kind === "history" || (kind === "child" && state !== "open"))
        parts.set(
          `${job.queue} ${job.id} ${name} ${index}`,
          1.13 * encodeValue([journal.value(index), error]).length + (kind === "history" ? 100 + 7 * name.length : 0),
        );
  }
  return parts;
}

function checkLaw(seed: number, step: (replica: Replica, seed: number) => unknown, prepare?: typeof begin): void {
  const replica: Loose = new Replica();
  // The records of an old cluster are longer.
  replica.state.lastOrder = seed % 2 === 0 ? 2 ** 34 : 0;
  prepare?.(replica);
  replica.state.shortage = { freeBytes: 1e9, reserveBytes: 1e9, shareBytes: 1e9, maxBegunBytes: 1e9 };
  let calls: [name: string, input: Loose][] = [];
  const run = replica.run.bind(replica);
  let setAside = 0;
  replica.run = (name, input, session) => {
    calls.push([name, input]);
    setAside += replica.machine.commands[name].setsAside?.(replica.state, input)?.bytes ?? 0;
    return run(name, input, session);
  };
  const isChecked = ([name, input]: (typeof calls)[0]): boolean => {
    // `stage` may add only what it has set aside.
    if (name === "stage") return false;
    const { grows = true } = replica.machine.commands[name];
    return typeof grows === "function" ? grows(input) : grows;
  };
  let before = atRest(replica);
  for (let at = 1000 * seed; at < 1000 * seed + 300; at++) {
    [calls, setAside] = [[], 0];
    const cancelled = jobsOf(replica).filter(({ state }) => state === "cancelled");
    step(replica, at);
    const after = atRest(replica);
    const [old, parts] = [before, after].map(selfLimitedBytes);
    const allowed = [...parts].reduce((sum, [key, bytes]) => sum + Math.max(0, bytes - (old.get(key) ?? 0)), 0);
    // The retry of a cancelled job takes back memory that it still had.
    const isRevived = cancelled.some((job) => (replica.state.job(job.queue, job.id) ?? job).state !== "cancelled");
    const growth = after.kept - before.kept - setAside;
    if (!calls.some(isChecked) && !isRevived)
      assert.ok(growth <= allowed, `step ${at}: ${calls.map(([name]) => name)} adds ${growth} bytes, not ${allowed}`);
    before = after;
  }
  deepStrictEqual(replica.restored().snapshot(), replica.snapshot());
}

for (let seed = FIRST; seed < FIRST + RUNS; seed++) {
  test(`only checked commands raise what jobs keep, with steps and undos, seed ${seed}`, () =>
    checkLaw(seed, meetFate, begin));
  test(`only checked commands raise what jobs keep, with onEnd, seed ${seed}`, () =>
    checkLaw(seed, meetFate, beginWithEnds));
  test(`only checked commands raise what jobs keep, with the calls of version 2, seed ${seed}`, () =>
    checkLaw(seed, act));
}

function upgraded(replica: Replica, version: number): Replica {
  replica.machine = jobsVersion(version);
  replica.state = replica.machine.migrate(replica.state);
  return replica;
}

function failAll(replica: Replica, error: string): void {
  for (let jobs = []; ;) {
    const outcomes = jobs.map((job) => failed(job, error));
    ({ jobs } = replica.work(A, 100, outcomes, WORKER));
    if (jobs.length === 0) return;
  }
}

const SHAPES = {
  "no data": () => ({}),
  "small data": (n) => ({ data: { user: n } }),
  "an id": (n) => ({ data: { user: n }, id: `order/${n}` }),
  "an id, a key and a group": (n) => ({ data: { user: n }, id: `order/${n}`, key: `user/${n}`, group: `t${n % 9}` }),
  "a key": (n) => ({ data: { user: n }, key: `${n}` }),
  "a kilobyte": () => ({ data: "x".repeat(1000) }),
  "15 kilobytes": () => ({ data: "x".repeat(15_500) }),
};

for (const [shape, jobOf] of Object.entries(SHAPES))
  test(`at most a fifth fewer jobs with ${shape} fit than in version 6, and their failure takes no more`, () => {
    const [old, replica] = [6, 7].map((version) => {
      const one = Object.assign(new Replica(jobsVersion(version)), { seqno: 100_000 });
      for (let n = 0; n < 300; n++) one.run("add", { queue, attempts: 1, ...jobOf(n) });
      return one;
    });
    const paid = keptBytes(replica);
    if (process.env.VIEWSTAMP_FIGURES) console.log(shape, keptBytes(old) / 300, paid / 300, keptBytes(old) / paid);
    assert.ok(keptBytes(old) / paid >= 0.8, `${keptBytes(old) / paid}`);
    failAll(replica, "e".repeat(1000));
    assert.is(replica.ask("counts", queue).failed, 300);
    dropAll(replica);
    assert.ok(keptBytes(replica) <= paid);
    while (replica.run("retryAll", { queue, state: "failed" }) > 0);
    assert.is(replica.ask("counts", queue).waiting, 300);
    assert.ok(keptBytes(replica) <= paid);
  });

test("a failed job gives up the end of its error, then all of it, and never its data", () => {
  const replica = new Replica();
  replica.add("j", { data: "precious", attempts: 1 });
  failAll(replica, "e".repeat(1000));
  for (const error of ["e".repeat(100), ERROR_DROPPED]) {
    replica.drop(replica.state.droppableBytes - 1);
    const job = replica.ask("get", { queue, id: "j" });
    assert.equal([job.error, job.data, job.isDropped], [error, "precious", undefined]);
  }
  assert.ok(replica.run("retry", { queue, id: "j" }));
  const [job] = replica.work(A, 1, [], WORKER).jobs;
  replica.work(A, 0, [done(job, job.data)], WORKER);
  assert.is(replica.ask("get", { queue, id: "j" }).result, "precious");
});

test("only the failures from before version 6 give up their data", () => {
  const replica = new Replica(jobsVersion(5));
  const addAndFail = (count: number, data: string) => {
    for (let n = 0; n < count; n++) replica.run("add", { queue, data, attempts: 1 });
    failAll(replica, "boom");
  };
  addAndFail(1200, "5".repeat(200));
  upgraded(replica, 6);
  addAndFail(3, "6".repeat(200));
  upgraded(replica, 7);
  addAndFail(2, "7".repeat(200));
  const copy = replica.restored();
  copy.advance(0);
  dropAll(copy);
  assert.is(copy.ask("counts", queue).failed, 1205);
  const kept = jobsOf(copy).flatMap(({ id }) => copy.ask("get", { queue, id }).data?.[0] ?? []);
  assert.is(kept.sort().join(""), "66677");
});

for (let seed = FIRST; seed < FIRST + RUNS; seed++)
  test(`the jobs of version 6 keep their charge at the switch, and go on, seed ${seed}`, () => {
    const replica = new Replica(jobsVersion(6));
    begin(replica);
    for (let at = 0; at < 200; at++) meetFate(replica, 1000 * seed + at);
    const before = countsOf(replica.state);
    const after = countsOf(upgraded(replica, 7).state);
    // Version 6 does not report what its running jobs add.
    deepStrictEqual({ ...after, work: { ...after.work, running: undefined } }, before);
    const twin = replica.restored();
    for (let at = 200; at < 400; at++) for (const one of [replica, twin]) meetFate(one, 1000 * seed + at);
    deepStrictEqual(countsOf(twin.state), countsOf(replica.state));
    deepStrictEqual(twin.snapshot(), replica.snapshot());
  });

test.run();
