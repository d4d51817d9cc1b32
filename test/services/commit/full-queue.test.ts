// The law: a tick waits if, and only if, it has tried to add a job to a full queue, or has not caught the error
// of a full group. No job is lost or added twice.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table, VersionedMap } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { SteppedMachines } from "./support.ts";

const STATES = {
  tables: { init: () => ({ due: new Table() }) },
  plain: { init: () => ({ due: new Map() }) },
  own: {
    init: () => ({ due: new VersionedMap() }),
    snapshot: ({ due }) => due.snapshot(),
    restore() {
      const due = new VersionedMap();
      return { chunk: (entry) => void due.set(...entry), finish: () => ({ due }) };
    },
  },
};

/** Each item is due at a time, and may then add a job. */
function planner(kind = "tables", add = (ctx, { queue, id, group }) => ctx.addJob(queue, id, { group })) {
  return defineMachine({
    name: "planner",
    version: 1,
    queues: ["mail", "sms"],
    ...STATES[kind],
    commands: { plan: command(v.any(), ({ due }, item) => void due.set(item.id, item)) },
    queries: { left: query(v.any(), ({ due }) => [...due].map(([id]) => id).sort((a, b) => a - b)) },
    deadline: ({ due }) => Math.min(...[...due].map(([, { at }]) => at)),
    tick({ due }, ctx) {
      for (const [id, item] of [...due]) {
        if (item.at > ctx.now) continue;
        due.delete(id);
        if (item.queue !== undefined) add(ctx, item);
      }
    },
  });
}

/** Appends ticks as a primary does. */
function cluster(machine, level?) {
  const machines = new SteppedMachines([machine], level);
  const { calendarOffset } = machines;
  const counts = { ticks: 0 };
  const catchUp = () => {
    for (; machines.machine.nextDeadline(calendarOffset) <= machines.now; counts.ticks++) machines.tick();
  };
  const run = (machine, name, input) => {
    machines.run(machine, name, input);
    catchUp();
  };
  const jobs = (name, input) => run("viewstampJobs", name, input);
  return {
    machines,
    counts,
    jobs,
    fill(queue) {
      jobs("configure", { queue, maxWaiting: 1 });
      jobs("add", { queue });
    },
    plan: (item) => run("planner", "plan", item),
    advance(ms) {
      machines.now += ms;
      catchUp();
    },
    left: () => machines.ask("planner", "left", 0),
    waiting: (queue) => machines.ask("viewstampJobs", "counts", queue).waiting,
    need: () => machines.machine.ticking.needOf("planner", machines.now, calendarOffset),
  };
}

test("generated plans match a reference that undoes each tick with a job for a full queue", () => {
  for (let run = 0; run < sample(20, 400); run++) {
    const random = new Random(SEED * 1000 + run);
    const { machines, jobs, plan, advance, left, waiting } = cluster(planner(random.pick(["tables", "plain"])));
    const counts = { mail: 0, sms: 0 };
    const planned = new Map();
    for (const queue of ["mail", "sms"]) jobs("configure", { queue, maxWaiting: 2 });
    const settle = () => {
      const due = [...planned.values()].filter(({ at }) => at <= machines.now);
      if (due.some(({ queue }) => counts[queue] >= 2)) return true;
      for (const { id, queue } of due) if (planned.delete(id) && queue !== undefined) counts[queue]++;
      return false;
    };
    for (let turn = 0; turn < 60; turn++) {
      const queue = random.pick(["mail", "sms", undefined]);
      if (random.chance(0.7)) {
        const item = { id: random.integer(0, 5), at: machines.now + random.pick([45_000, 165_000]), queue };
        planned.set(item.id, item);
        plan(item);
      } else if (queue !== undefined) {
        counts[queue] = 0;
        jobs("cancelAll", { queue, state: "waiting" });
        settle();
      }
      // No item becomes due during the longest delay of a retry.
      advance(30_000);
      settle();
      advance(30_000);
      const waits = settle();
      const seen = [
        left(),
        waiting("mail"),
        waiting("sms"),
        /start more workers/.test(machines.machine.report(machines.now, machines.calendarOffset).problem),
      ];
      const expected = [[...planned.keys()].sort((a, b) => a - b), counts.mail, counts.sms, waits];
      assert.equal(seen, expected, `run ${run}, turn ${turn}`);
    }
  }
});

test("a tick that adds no job to the full queue runs before the next command, but waits at level 8", () => {
  for (const kind of Object.keys(STATES))
    for (const level of [8, 9]) {
      const { machines, fill, plan, advance, left, need } = cluster(planner(kind), level);
      fill("mail");
      plan({ id: 1, at: 10 });
      plan({ id: 2, at: 10, queue: "sms" });
      machines.now = 10;
      assert.is(need(), level === 8 ? "exempt" : "due");
      advance(0);
      assert.equal(left(), level === 8 ? [1, 2] : [], `${kind} at level ${level}`);
    }
});

test("a waiting tick is tried once, refuses no command, and is undone although it catches the error", () => {
  const catching = (ctx, { queue }) => {
    try {
      ctx.addJob(queue, 0);
    } catch {}
  };
  const { machines, counts, jobs, fill, plan, advance, left, need, waiting } = cluster(planner("tables", catching));
  fill("mail");
  plan({ id: 1, at: 0, queue: "mail" });
  advance(86_400_000);
  assert.equal([counts.ticks, left(), need()], [1, [1], "exempt"]);
  assert.equal(machines.machine.ticking.backingOff(machines.now, machines.calendarOffset), ["planner"]);
  assert.is(machines.run("planner", "plan", { id: 2, at: 1e9 }), undefined);
  jobs("cancelAll", { queue: "mail", state: "waiting" });
  assert.equal(
    [left(), waiting("mail"), machines.machine.report(machines.now, machines.calendarOffset).problem],
    [[2], 1, undefined],
  );
});

test("a tick waits for a full group, and no other group's does", () => {
  const { jobs, plan, left } = cluster(planner());
  jobs("configure", { queue: "mail", groupMaxWaiting: 1 });
  for (const [id, group] of ["ada", "bob", "ada"].entries()) plan({ id, at: 0, queue: "mail", group });
  assert.equal(left(), [2]);
  jobs("cancelAll", { queue: "mail", state: "waiting" });
  assert.equal(left(), []);
});

test("a tick that catches the error of a full group goes on, as at level 8, unless the queue is full too", () => {
  for (const kind of ["tables", "plain"])
    for (const level of [8, 9]) {
      const codes = [];
      const skipping = (ctx, { queue, id, group }) => {
        try {
          ctx.addJob(queue, id, { group });
        } catch (error) {
          codes.push(error.code);
        }
      };
      const { jobs, plan, advance, left, need, waiting } = cluster(planner(kind, skipping), level);
      jobs("configure", { queue: "mail", maxWaiting: 2, groupMaxWaiting: 1 });
      jobs("add", { queue: "mail", group: "ada" });
      for (const [id, group] of ["ada", "bob"].entries()) plan({ id, at: 10, queue: "mail", group });
      advance(10);
      assert.equal([left(), waiting("mail"), codes], [[], 2, ["QueueFull"]], `${kind} at level ${level}`);
      plan({ id: 2, at: 0, queue: "mail", group: "ada" });
      assert.equal([left(), need()], [[2], "exempt"]);
      jobs("cancelAll", { queue: "mail", state: "waiting" });
      assert.equal([left(), waiting("mail")], [[], 1]);
    }
});

test("with an own snapshot, one tick passes the limit, and the next waits even while other machines tick", async () => {
  const clock = defineMachine({
    name: "clock",
    version: 1,
    init: () => ({ at: 0 }),
    commands: {},
    deadline: ({ at }) => at,
    tick: (state) => void (state.at += 7),
  });
  await using app = await openTest({ machines: [planner("own"), clock] });
  await app.jobs.configure("mail", { maxWaiting: 1 });
  for (const id of [1, 2, 3, 4]) await app.machines.planner.plan({ id, at: 10 * id, queue: "mail" });
  await app.advance(100);
  assert.equal([await app.machines.planner.left(0), (await app.jobs.counts("mail")).waiting], [[3, 4], 2]);
  const sent = [];
  app.jobs.work("mail", ({ data }) => void sent.push(data));
  await app.advance(100);
  assert.equal(sent, [1, 2, 3, 4]);
});

test.run();
