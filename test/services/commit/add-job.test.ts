// `ctx.addJob` in users' machines.

import { Buffer } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, Table, ViewstampError } from "../../../mod.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { simulate } from "../../../src/entry/simulator.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { ReplicatedState } from "../../../src/kernel/rsm/state/state.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { SteppedMachines } from "./support.ts";

/** Runs `step` in each command, and in a tick every second. */
function machineOf(step, more = {}) {
  const run = (_state, _input, ctx) => step(ctx);
  return defineMachine({
    name: "m",
    version: 1,
    queues: ["q"],
    init: () => ({ dueAt: 0 }),
    commands: { run: command(v.any(), run), shrink: command(v.any(), run, { grows: false }) },
    deadline: (state) => state.dueAt,
    tick(state, ctx) {
      step(ctx);
      state.dueAt = ctx.now + 1000;
    },
    ...more,
  });
}

const waiting = (machines) => machines.ask("viewstampJobs", "counts", "q").waiting;

test("a command or tick that fails adds none of its jobs", () => {
  const refuse = () => {
    throw new MachineError("NO");
  };
  for (const [rest, code, level] of [
    [refuse, "NO"],
    [async () => {}, "MachineFailed"],
    [(ctx) => ctx.addJob("undeclared", 1), "MachineFailed"],
    [(ctx) => ctx.addJob("q", 1, { attempts: 0 }), "MachineFailed"],
    [(ctx) => ctx.addJob("q", () => {}), "MachineFailed"],
    [(ctx) => ctx.addJob("q", new Uint8Array(140_000)), "DataTooLarge"],
    [(ctx) => Array.from({ length: 50 }, () => ctx.addJob("q", new Uint8Array(100_000))), "TooManyJobs", 3],
  ]) {
    const step = (ctx) => ctx.addJob("q", 1) ?? rest(ctx);
    const machines = new SteppedMachines([machineOf(step, { tick: (_state, ctx) => step(ctx) })], level);
    assert.is(machines.run("m", "run", 0), code);
    machines.tick();
    assert.is(waiting(machines), 0);
  }
});

test("an error that a handler catches has the text of earlier releases, because it can enter the state", () => {
  const key = "a\u200e\x7f";
  const throwOwn = () => {
    throw new ViewstampError("InvalidInput", key);
  };
  for (const [add, text] of [
    [(ctx) => ctx.addJob("q", { [key]: () => {} }), `value.data["${key}"] cannot be encoded`],
    [(ctx) => ctx.addJob("q", 1, { [key]: 1 }), `input of addJob at ["${key}"]`],
    [throwOwn, key],
  ]) {
    const step = (ctx) => {
      try {
        add(ctx);
      } catch (error) {
        return error.message;
      }
    };
    assert.match(new SteppedMachines([machineOf(step)]).run("m", "run", 0), text);
    assert.is(new ViewstampError("InvalidInput", key).message, "a\\u200e\\u007f");
  }
});

test("two machines that add in one tick get distinct ids", () => {
  const step = ({ addJob }) => addJob("q", 1);
  const machines = new SteppedMachines([machineOf(step), machineOf(step, { name: "z" })]);
  machines.tick();
  assert.is(waiting(machines), 2);
});

test("at feature level 3, a full backlog holds back ticks and commands that pass the quota, until it shrinks", () => {
  const machines = new SteppedMachines([machineOf((ctx) => ctx.addJob("q", new Uint8Array(128_000)))], 3);
  for (; machines.now < 100_000; machines.now += 1000) machines.tick();
  const full = waiting(machines);
  assert.ok(full > 50 && full <= 66, `${full}`);
  assert.is(machines.machine.nextDeadline(machines.calendarOffset), undefined);
  assert.match(machines.machine.report(machines.now, machines.calendarOffset).problem, "start more workers");
  assert.is(machines.run("m", "shrink", 0), "BacklogFull");
  assert.is(machines.run("m", "run", 0), undefined);
  machines.run("viewstampJobs", "cancelAll", { queue: "q", state: "waiting" });
  machines.tick();
  assert.is(waiting(machines), 1);
});

test("a tick adds any number of jobs and the next still runs, while commands keep their bounds", () => {
  const step = (ctx) => {
    for (let n = 0; n < 100; n++) ctx.addJob("q", new Uint8Array(100_000), { delayMs: 1e9 });
  };
  const machines = new SteppedMachines([machineOf(step)]);
  for (; machines.now < 2000; machines.now += 1000) machines.tick();
  assert.is(machines.ask("viewstampJobs", "counts", "q").delayed, 200);
  assert.is(machines.run("m", "run", 0), "TooManyJobs");
  assert.is(machines.run("m", "shrink", 0), "BacklogFull");
});

test("at takes a valid Date from feature level 4", () => {
  const machinesOf = (at, level) =>
    new SteppedMachines([machineOf((ctx) => ctx.addJob("q", 1, { id: "j", at }))], level);
  assert.is(machinesOf(new Date(2e12), 3).run("m", "run", 0), "MachineFailed");
  assert.is(machinesOf(new Date(Number.NaN), 4).run("m", "run", 0), "MachineFailed");
  const machines = machinesOf(new Date(2e12), 4);
  machines.run("m", "run", 0);
  assert.is(machines.ask("viewstampJobs", "get", { queue: "q", id: "j" }).at, 2e12);
});

test("maxWaiting stops a tick before it runs, and no step halfway through its jobs", () => {
  let handled = 0;
  const step = (ctx) => {
    for (const data of [1, 2, 3]) {
      ctx.addJob("q", data);
      handled++;
    }
  };
  const machines = new SteppedMachines([machineOf(step)]);
  machines.run("viewstampJobs", "configure", { queue: "q", maxWaiting: 2 });
  for (; machines.now < 3000; machines.now += 1000) machines.tick();
  assert.is(machines.run("m", "run", 0), "QueueFull");
  assert.equal([handled, waiting(machines)], [3, 3]);
  assert.match(machines.machine.report(machines.now, machines.calendarOffset).problem, "start more workers");
  machines.run("viewstampJobs", "configure", { queue: "q", maxWaiting: 4 });
  machines.tick();
  assert.equal([handled, waiting(machines)], [6, 6]);
});

test("queues beside an extension of the jobs machine are refused at the start", () => {
  const { kind: _, ...parts } = viewstampJobs;
  const extension = defineMachine({ ...parts, version: 2, previous: viewstampJobs, migrate: (state) => state });
  assert.throws(() => new SteppedMachines([machineOf(() => {}), extension]), /not an extension/);
});

test("replicas whose ticks add different jobs have different hashes", () => {
  const hashOf = (data) => {
    const state = new ReplicatedState(new SteppedMachines([machineOf((ctx) => ctx.addJob("q", data))]).machine);
    state.apply({ kind: "tick", vid: 1, seqno: 1, time: 0, body: encodeValue(1e12) });
    state.apply({ kind: "tick", vid: 1, seqno: 2, time: 0, body: new Uint8Array() });
    return state.hash;
  };
  assert.is(hashOf(1), hashOf(1));
  assert.is.not(hashOf(1), hashOf(2));
});

test("workers of openTest get each job's data as it was at the call", async () => {
  const step = (ctx) => {
    const data = { n: 1 };
    ctx.addJob("q", data);
    data.n = 2;
  };
  await using app = await openTest({ machines: [machineOf(step)] });
  const seen: number[] = [];
  app.jobs.work("q", ({ data }) => void seen.push(data.n));
  await app.machines.m.run(0);
  await app.advance(2500);
  assert.equal(seen, [1, 1, 1, 1]);
});

test("simulate runs a machine that adds jobs, and reports jobs that differ", async () => {
  const run = (data) =>
    simulate({
      machine: machineOf((ctx) => ctx.addJob("q", data()), { deadline: undefined, tick: undefined }),
      firstSeed: 1,
      rounds: 3,
      seeds: 1,
      workload: ({ client }) => client.run(0),
    });
  const report = await run(() => 1);
  assert.ok(report.ok, report.text);
  let outside = 0;
  assert.match((await run(() => outside++)).text, "the job");
});

test("invalid queues are refused in the definition", () => {
  for (const more of [{ queues: "q" }, { queues: [""] }, { calendar: false }])
    assert.throws(
      () => machineOf(() => {}, more),
      ({ code }) => code === "InvalidOptions",
    );
});

/** Plain data with both kinds of bytes, the same for each seed. */
function dataOf(seed: number) {
  const random = new Random(seed);
  const part = (depth: number): unknown => {
    const parts = () => Array.from({ length: random.integer(0, 3) }, () => part(depth + 1));
    const leaves = [() => Buffer.from("hi"), () => Uint8Array.of(1), () => new Date(5), () => "text"];
    const containers = [
      parts,
      () => new Set(parts()),
      () => new Map(parts().map((item, index) => [index, item])),
      () => Object.fromEntries(parts().map((item, index) => [index % 2 ? 9 - index : `f${index}`, item])),
    ];
    return random.pick(depth === 0 ? containers : depth < 3 ? [...leaves, ...containers] : leaves)();
  };
  return [part(0), part(1)];
}

test("a worker gets the data of addJob as it gets that of jobs.add, wherever the machine has it from", async () => {
  const seeds = Array.from({ length: 30 }, (_, seed) => seed);
  const make = (name: string, init, keep, read) =>
    defineMachine({
      name,
      version: 1,
      queues: ["q"],
      init,
      commands: {
        keep: command(v.number(), (state, seed) => void keep(state, seed, dataOf(seed))),
        send: command(v.number(), (state, seed, ctx) => ctx.addJob("q", read(state, seed), { id: `${seed} ${name}` })),
      },
    });
  const [set, get] = [(state, seed, data) => state.all.set(seed, data), (state, seed) => state.all.get(seed)];
  const machines = [
    make(
      "fresh",
      () => ({ all: new Map() }),
      set,
      (_, seed) => dataOf(seed),
    ),
    make("plain", () => ({ all: new Map() }), set, get),
    make("rows", () => ({ all: new Table() }), set, get),
  ];
  await using app = await openTest({ machines });
  const equal: string[] = [];
  app.jobs.work(
    "q",
    ({ id, data }) => void (isDeepStrictEqual(data, dataOf(Number.parseInt(id, 10))) && equal.push(id)),
  );
  for (const seed of seeds) {
    await app.jobs.add("q", dataOf(seed), { id: `${seed} client` });
    for (const { name } of machines) for (const call of ["keep", "send"]) await app.machines[name][call](seed);
  }
  await app.drain();
  const all = seeds.flatMap((seed) => ["client", "fresh", "plain", "rows"].map((name) => `${seed} ${name}`));
  assert.equal(equal.sort(), all.sort());
});

test("commands and ticks mark a Buffer from feature level 8", () => {
  for (const level of [7, 8]) {
    const machines = new SteppedMachines(
      [machineOf((ctx) => ctx.addJob("q", Buffer.from("hi"))), viewstampJobs],
      level,
    );
    machines.run("m", "run", 0);
    machines.tick();
    const marks = machines.ask("viewstampJobs", "list", { queue: "q" }).jobs.map(({ buffers }) => buffers);
    assert.equal(marks, Array(2).fill(level === 8 ? "1" : undefined));
  }
});

test.run();
