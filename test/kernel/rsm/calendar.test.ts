// Calendar time on the bare core, with wall clocks that the tests set.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { dateOf } from "../../../src/kernel/machine/definitions/calendar.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { decodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { CORE_DEFAULTS } from "../../../src/kernel/protocol/options.ts";
import { correctionOf } from "../../../src/kernel/rsm/calendar/agreement.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { CoreCluster, EPOCH } from "./core-cluster.ts";
import { answer, open } from "./kit.ts";

const HOUR = 3_600_000;

const plain = defineMachine({
  name: "alarm",
  version: 1,
  checks: { clock: false },
  init: () => ({ due: undefined as number | undefined, rang: [] as number[] }),
  commands: { time: command(v.undefined(), (_state, _input, { now, date }) => ({ now, date })) },
});

const alarm = defineMachine({
  name: "alarm",
  version: 2,
  previous: plain,
  migrate: (state) => state,
  calendar: true,
  init: plain.init,
  commands: {
    ...plain.commands,
    set: command(v.number(), (state, due) => void (state.due = due)),
  },
  queries: {
    date: query(v.undefined(), (_state, _input, ctx) => dateOf(ctx)),
    rang: query(v.undefined(), (state) => state.rang),
  },
  calendarDeadline: (state) => state.due,
  tick(state, ctx) {
    state.rang.push(dateOf(ctx));
    state.due = undefined;
  },
});

function cluster({ ids = "abc", skews = {}, options = {}, machine = alarm, level = 2 } = {}) {
  const build = { machine, level };
  const world = new CoreCluster([...ids], options, undefined, {}, () =>
    replicated(withSystem(build.machine, build.level)),
  );
  Object.assign(world.wallSkews, skews);
  const primary = () => [...ids].find((id) => world.node(id).up && world.node(id).core.acceptsRequests) as string;
  const serves = () => world.until("a primary serves", () => primary() !== undefined, 10_000);
  serves();
  const session = open(world, primary(), 600_000);
  let number = 0;
  const outcomeOf = (body: Uint8Array) => {
    const reply = decodeReply(body);
    return reply.type === "ok" ? reply.value : reply.code;
  };
  const ask = (name: string) => {
    world.client(primary(), {
      type: "query",
      xid: 9,
      consistency: "linearizable",
      body: encodeCall("alarm", name, undefined),
    });
    world.run(10);
    return outcomeOf(answer(world, primary(), "answer").body);
  };
  return {
    world,
    build,
    primary,
    serves,
    ask,
    run(name: string, input?: unknown) {
      const body = encodeCall("alarm", name, input);
      world.client(primary(), {
        type: "request",
        session,
        number: ++number,
        acknowledgedThrough: 0,
        skip: false,
        body,
      });
      world.run(15);
      return outcomeOf(answer(world, primary(), "reply").body);
    },
    /** The calendar's error, in whole seconds. */
    errorS: () => Math.round((ask("date") - EPOCH - world.now) / 1000) + 0,
    status: () => world.node(primary()).core.status(),
    restartAll() {
      for (const id of ids) {
        world.kill(id);
        world.restart(id);
        world.run(3000);
      }
    },
  };
}

test("the first call of a new cluster sees the date, and a quiet cluster logs no further offset", () => {
  const { world, errorS, status } = cluster();
  assert.is(errorS(), 0);
  const { end } = world.node("a").core.log;
  world.run(20_000);
  assert.equal([world.node("a").core.log.end, status().notes], [end, undefined]);
  assert.is(new Set([..."abc"].map((id) => world.node(id).core.state.calendarOffset)).size, 1);
});

for (const wrong of "ac")
  for (const skew of [HOUR, -HOUR])
    test(`a clock on ${wrong} that is off by ${skew} ms changes nothing, and is a note`, () => {
      const { world, errorS, status } = cluster({ skews: { [wrong]: skew } });
      assert.is(errorS(), 0);
      const { calendarOffset } = world.node("a").core.state;
      world.wallSkews[wrong] = 2 * skew;
      world.run(5000);
      assert.is(world.node("a").core.state.calendarOffset, calendarOffset);
      const note = `the wall clock of ${wrong} is 7200 s ${skew > 0 ? "ahead of" : "behind"} the cluster's calendar`;
      assert.equal([status().notes, status().trouble], [[note], ""]);
    });

test("a majority moves the date forward and back against the primary's clock, and ctx.now stays", () => {
  const { world, errorS, run } = cluster();
  for (const skew of [HOUR, -HOUR]) {
    Object.assign(world.wallSkews, { b: skew, c: skew });
    world.run(2000);
    assert.is(errorS(), skew / 1000);
  }
  assert.ok(run("time").now < 5000);
});

test("a single node trusts itself", () => {
  const { world, errorS } = cluster({ ids: "a", skews: { a: HOUR } });
  assert.is(errorS(), 3600);
  world.wallSkews["a"] = 0;
  world.run(50);
  assert.is(errorS(), 0);
});

test("without agreement the offset stays", () => {
  const { world, errorS, status } = cluster();
  Object.assign(world.wallSkews, { a: HOUR, b: 2 * HOUR, c: 3 * HOUR });
  world.run(5000);
  assert.is(errorS(), 0);
  assert.match(status().notes?.[0] ?? "", /no majority .* the calendar is not corrected/);
});

test("nodes that are down are not taken for clocks that disagree", () => {
  const { world, primary } = cluster();
  const survivor = primary();
  for (const id of "abc") if (id !== survivor) world.kill(id);
  for (let steps = 0; steps < 100; steps++) {
    world.run(100);
    assert.is(world.node(survivor).core.status().notes, undefined);
  }
});

test("calls are refused until a first offset is logged", () => {
  const { world, ask, run, errorS, status } = cluster({ skews: { b: HOUR, c: -HOUR } });
  assert.equal([run("set", 1), ask("date")], ["CalendarNotReady", "CalendarNotReady"]);
  world.run(2000);
  assert.match(status().notes?.[0] ?? "", /must wait; synchronize/);
  world.wallSkews["b"] = 0;
  world.run(2000);
  assert.equal([errorS(), ask("rang")], [0, []]);
});

test("older clients can decode the refusal", () => {
  const { world, run } = cluster({ skews: { b: HOUR, c: -HOUR } });
  run("time");
  const [type, code] = decodeValue(answer(world, "a", "reply").body) as unknown[];
  assert.equal([type, code], [2, 3], "a failure with the code of WrongMachine");
});

test("after an outage of all nodes, the first query and the overdue tick see the right date", () => {
  const { world, run, ask, serves, errorS } = cluster();
  run("set", EPOCH + world.now + HOUR / 2);
  for (const id of "abc") world.kill(id);
  world.run(HOUR);
  const restartedAt = EPOCH + world.now;
  // The clocks answer later than the logs do.

  let firstAskedAt: number | undefined;
  world.drop = (_from, _to, { type }) => type === "askClock" && world.now < (firstAskedAt ??= world.now) + 150;
  for (const id of "abc") world.restart(id);
  serves();
  assert.is(errorS(), 0);
  world.run(50);
  const [rang, ...more] = ask("rang");
  assert.equal([rang > restartedAt, more], [true, []]);
});

test("an activation waits at most suspectMs for clocks, and not for a node that is down", () => {
  const failoverMs = (prepare: (world: CoreCluster) => void): number => {
    const { world, serves } = cluster();
    prepare(world);
    const from = world.now;
    world.kill("a");
    serves();
    return world.now - from;
  };
  const usual = failoverMs(() => {});
  const silent = failoverMs((world) => (world.drop = (_from, _to, { type }) => type === "clock"));
  assert.ok(
    silent > usual + CORE_DEFAULTS.suspectMs / 2 && silent <= usual + CORE_DEFAULTS.suspectMs + 25,
    `${silent}`,
  );
  assert.ok(failoverMs((world) => (world.wallSkews["c"] = HOUR)) <= usual + 25);
});

test("a calendar deadline is met when the date reaches it, also through a correction", () => {
  const { world, run, ask } = cluster();
  const due = EPOCH + world.now + 3000;
  run("set", due);
  world.run(2900);
  assert.equal(ask("rang"), []);
  world.run(200);
  const [rang] = ask("rang");
  assert.ok(rang >= due && rang < due + 50);
  run("set", due + HOUR);
  Object.assign(world.wallSkews, { b: HOUR, c: HOUR });
  world.run(2000);
  assert.is(ask("rang").length, 2);
});

test("a snapshot carries the offset", () => {
  const { world, run } = cluster({ options: { snapshotEveryBytes: 1024 } });
  world.kill("c");
  world.run(2000);
  for (let count = 0; count < 120; count++) run("time");
  assert.ok(world.node("a").core.log.base.seqno > 10);
  world.restart("c");
  world.until("c has the snapshot", () => world.node("c").core.applied > 10, 10_000);
  assert.is(world.node("c").core.state.calendarOffset, world.node("a").core.state.calendarOffset);
});

test("a primary reports `active` only when the view's first correction is executed and it accepts requests", () => {
  const world = new CoreCluster([..."abc"], {}, undefined, {}, () => replicated(withSystem(alarm, 2)));
  const reports = [];
  const { core, happened } = world.node("a");
  happened.push = ({ event }) => (event === "active" ? reports.push(core.status().active) : 0);
  world.run(2000);
  assert.type(core.state.calendarOffset, "number");
  assert.equal(reports, [true]);
});

test("a cluster without such a machine, or below feature level 2, polls no clock and logs no offset", () => {
  for (const setup of [{ machine: plain }, { level: 1 }]) {
    const { world, run } = cluster(setup);
    world.run(3000);
    assert.not(world.sent.some(({ message }) => message.type === "askClock"));
    assert.is(world.node("a").core.state.calendarOffset, undefined);
    if (setup.level === 1) assert.is(run("time"), "CalendarNotReady");
    else assert.is(run("time").date, undefined);
  }
});

const stamps = defineMachine({
  name: "alarm",
  version: 1,
  init: () => ({ createdAt: Date.now() }),
  commands: { stamp: command(v.undefined(), () => Date.now()) },
  queries: {
    date: query(v.undefined(), () => Date.now()),
    createdAt: query(v.undefined(), (state) => state.createdAt),
  },
});

for (const [clocks, skews] of Object.entries({ agree: {}, disagree: { a: HOUR, c: -HOUR } })) {
  test(`Date.now() gives the date in init, in the first calls and after an outage, if the clocks ${clocks}`, () => {
    const { world, run, ask, serves, errorS } = cluster({ machine: stamps, level: 6, skews });
    const isRight = (date) => Math.abs(date - EPOCH - world.now) < 500;
    assert.equal([isRight(run("stamp")), errorS(), isRight(ask("createdAt"))], [true, 0, true]);
    const createdAt = ask("createdAt");
    for (const id of "abc") world.kill(id);
    world.run(60_000);
    for (const id of "abc") world.restart(id);
    serves();
    assert.equal([errorS(), isRight(run("stamp")), ask("createdAt")], [0, true, createdAt]);
  });

  test(`Date.now() gives the date from the switch on, and after a snapshot, if the clocks ${clocks}`, () => {
    const options = { snapshotEveryBytes: 1024 };
    const { world, build, run, errorS, restartAll } = cluster({ machine: stamps, level: 5, skews, options });
    build.level = 6;
    restartAll();
    assert.ok(Math.abs(errorS()) <= (clocks === "agree" ? 0 : 3600));
    world.kill("c");
    world.run(2000);
    for (let count = 0; count < 120; count++) run("stamp");
    world.restart("c");
    world.run(3000);
    const [a, c] = [..."ac"].map((id) => world.node(id).core.state.query(encodeCall("alarm", "date", undefined), 0));
    assert.equal(c, a);
  });

  for (const level of [1, 5])
    test(`a migrate that comes with the switch from level ${level} gets the date, if the clocks ${clocks}`, () => {
      const { world, build, ask, status, restartAll } = cluster({ machine: stamps, level, skews });
      const machine = defineMachine({ ...stamps, version: 2, previous: stamps, migrate: stamps.init });
      Object.assign(build, { machine, level: 6 });
      restartAll();
      assert.is(status().machines[0]?.version, 2);
      assert.ok(Math.abs(ask("createdAt") - EPOCH - world.now) < HOUR + 10_000);
    });
}

test("a guessed date does not count as the calendar's", () => {
  const skews = { b: HOUR, c: -HOUR };
  const machine = defineMachine({ ...stamps, calendar: true });
  assert.is(cluster({ machine, level: 6, skews }).run("stamp"), "CalendarNotReady");
});

test("a running machine is upgraded to a calendar version only once the date is known", () => {
  const { world, build, run, errorS, status, restartAll } = cluster({
    machine: plain,
    level: 1,
    skews: { b: HOUR, c: -HOUR },
  });
  Object.assign(build, { machine: alarm, level: 2 });
  restartAll();
  assert.equal([status().machines[0]?.version, run("time").date], [1, undefined]);
  world.wallSkews["b"] = 0;
  world.run(3000);
  assert.equal([status().machines[0]?.version, errorS()], [2, 0]);
});

test("a correction goes only as far as a whole majority supports, and then rests", () => {
  const exact = (...all: number[]) => all.map((ms) => ({ ms, errorMs: 0 }));
  assert.is(correctionOf(exact(5000, 6500), 2, 0), 5000);
  assert.is(correctionOf(exact(-5000, -6500), 2, 0), -5000);
  assert.is(correctionOf(exact(0, 1900, -1900), 2, 0), undefined);
  assert.is(correctionOf(exact(5000, 6500), 2, 5000), undefined);
  assert.is(correctionOf(exact(5000, 8000), 2, 0), undefined);
  assert.is(correctionOf([...exact(300), { ms: 300, errorMs: 250 }], 2, 0), undefined);
});

test("a definition is checked, and dateOf names what is missing", () => {
  const define = (parts: object) => () =>
    defineMachine({ name: "m", version: 1, init: () => ({}), commands: {}, ...parts });
  assert.throws(define({ calendar: "yes" }), /must be true or false/);
  assert.throws(define({ calendarDeadline: () => 1, tick() {} }), /needs calendar: true/);
  assert.throws(define({ calendar: true, calendarDeadline: () => 1 }), /only one of calendarDeadline and tick/);
  assert.throws(() => dateOf({ now: 1 }), /add calendar: true/);
});

test.run();
