// The law: no command of a user's machine, and no `sessionEnded`, runs between a deadline and its tick.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, dateOf, defineMachine } from "../../../../mod.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { decodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import { SYSTEM_MACHINE } from "../../../../src/kernel/protocol/machine-versions.ts";
import { systemOfServices } from "../../../../src/services/assembly/system.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { fc, WITH_ERROR } from "../../../harness/properties.ts";
import { sample } from "../../../harness/seeds.ts";
import { CoreCluster } from "../core-cluster.ts";
import { open, replies } from "../kit.ts";

/** Each step reports how many timers are open, as does each end of a session since the last step. */
function timers(name, { byDate = false, tick = undefined, endsSessions = false } = {}) {
  const clock = (ctx) => (byDate ? dateOf(ctx) : ctx.now);
  function step(state, ms, ctx) {
    const seen = { name, seqno: ctx.viewstamp.seqno, now: clock(ctx), open: state.due.length, ms };
    if (ms > 0) state.due.push(clock(ctx) + ms);
    return seen;
  }
  return defineMachine({
    name,
    version: 1,
    calendar: byDate,
    init: () => ({ due: [], ends: [] }),
    commands: {
      set: command(v.number(), (state, ms, ctx) => [...state.ends.splice(0), step(state, ms, ctx)]),
      setAt: command(v.number(), (state, time) => void state.due.push(time)),
    },
    ...(endsSessions && { sessionEnded: (state, _session, ctx) => void state.ends.push(step(state, 2, ctx)) }),
    [byDate ? "calendarDeadline" : "deadline"]: ({ due }) => (due.length === 0 ? undefined : Math.min(...due)),
    tick: tick ?? ((state, ctx) => void (state.due = state.due.filter((time) => time > clock(ctx)))),
  });
}

const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ count: 0 }),
  commands: { add: command(v.undefined(), (state) => ++state.count) },
});

const overHttp = (body) => encodeCall(SYSTEM_MACHINE, "gateway", { type: "call", subject: "", body });

function stage(machines) {
  const all = [systemOfServices(), kv, counter, ...machines];
  const world = new CoreCluster([..."abc"], {}, 7, {}, () => replicated(all));
  world.until("a serves", () => world.node("a").core.acceptsRequests);
  world.run(200);
  const session = open(world, "a");
  const { log } = world.node("a").core;
  let number = 0;
  return {
    world,
    send: (body) =>
      world.client("a", { type: "request", session, number: ++number, acknowledgedThrough: 0, skip: false, body }),
    values() {
      world.until("all are answered", () => replies(world, "a").length === number);
      return replies(world, "a").map(({ body }) => decodeReply(body).value);
    },
    /** The entries that `run` causes and that are ticks before a command. */
    ticksIn(run) {
      const from = log.end + 1;
      run();
      const entries = Array.from({ length: log.end + 1 - from }, (_, index) => log.entry(from + index));
      return entries.filter(({ kind, body }) => kind === "tick" && body.length > 0 && decodeValue(body).except);
    },
  };
}

const NAMES = ["byTime", "byDate", "ending"];
const action = fc.oneof(
  { weight: 6, arbitrary: fc.record({ name: fc.constantFrom(...NAMES), ms: fc.nat(12), isHttp: fc.boolean() }) },
  { weight: 4, arbitrary: fc.record({ waitMs: fc.constantFrom(0.3, 1, 2, 3, 5, 9) }) },
  { weight: 1, arbitrary: fc.constant({ endsSession: true }) },
);

test("each handler sees exactly the timers that a plain list has open, with at most one tick a millisecond", () => {
  const machines = [timers("byTime"), timers("byDate", { byDate: true }), timers("ending", { endsSessions: true })];
  const run = (actions, writeMs) => {
    const { world, send, values, ticksIn } = stage(machines);
    const spare = actions.filter(({ endsSession }) => endsSession).map(() => open(world, "a"));
    world.writeMs = writeMs;
    const ticks = ticksIn(() => {
      for (const { name, ms, isHttp, waitMs, endsSession } of [...actions, { name: "ending", ms: 0 }]) {
        if (endsSession) world.client("a", { type: "end", xid: 2, session: spare.pop() });
        else if (waitMs) world.run(waitMs);
        else send(isHttp ? overHttp(encodeCall(name, "set", ms)) : encodeCall(name, "set", ms));
      }
    });
    const due = { byTime: [], byDate: [], ending: [] };
    for (const { name, now, open, ms, seqno } of values().flat()) {
      assert.is(open, due[name].filter((time) => time > now).length, `${name} at entry ${seqno}`);
      if (ms > 0) due[name].push(now + ms);
    }
    assert.is(new Set(ticks.map(({ time }) => time)).size, ticks.length);
  };
  const actions = fc.array(action, { minLength: 20, maxLength: 60 });
  return fc.assert(fc.property(actions, fc.constantFrom(0.2, 2, 8), run), { numRuns: sample(12, 40), ...WITH_ERROR });
});

/** Sends a call each millisecond, while earlier ones are in flight. */
function stream({ world, send, ticksIn }, body) {
  return ticksIn(() => {
    for (let sent = 0; sent < 20; sent++) {
      send(body);
      world.run(1);
    }
  });
}

test("commands of other machines cause no tick, and a tick before a command leaves those machines out", () => {
  const cluster = stage([timers("timers")]);
  const put = encodeCall("kv", "put", { key: "a", value: 1 });
  for (const body of [put, overHttp(put), encodeCall("counter", "add", undefined)])
    assert.is(stream(cluster, body).length, 0);
  const [{ body }] = stream(cluster, encodeCall("timers", "set", 0));
  assert.equal(new Set(decodeValue(body).except), new Set([SYSTEM_MACHINE, "counter", "kv"]));
});

test("a caller that awaits each reply causes no tick before the deadline", () => {
  const { send, values, ticksIn } = stage([timers("timers")]);
  const ticks = ticksIn(() => {
    for (let sent = 0; sent < 10; sent++) {
      send(encodeCall("timers", "set", 60_000));
      values();
    }
  });
  assert.is(ticks.length, 0);
});

test("commands wait for no tick that throws or leaves its deadline in the past", () => {
  const fail = () => assert.unreachable("a bug in tick");
  for (const tick of [fail, () => {}]) {
    const cluster = stage([timers("timers", { tick })]);
    cluster.send(encodeCall("timers", "set", 1));
    cluster.world.run(60);
    assert.is(stream(cluster, encodeCall("timers", "set", 0)).length, 0);
  }
});

test("a command that sets a deadline in the past is followed by a tick, also after earlier ticks", () => {
  const { world, send, values } = stage([timers("timers")]);
  for (let round = 0; round < 3; round++) {
    send(encodeCall("timers", "setAt", 0));
    values();
    send(encodeCall("timers", "set", 0));
    assert.is(values().at(-1)[0].open, 0);
    world.run(1);
  }
});

test("job.call reaches the machine that it calls, and a commit none", () => {
  const { ticking } = replicated([systemOfServices(), kv, timers("timers"), timers("ending", { endsSessions: true })]);
  const body = encodeCall("timers", "set", 1);
  assert.equal(ticking.reachedBy(encodeCall(SYSTEM_MACHINE, "call", { step: { queue: "q" }, body })), ["timers"]);
  assert.equal(ticking.reachedBy(encodeCall(SYSTEM_MACHINE, "commit", {})), []);
  assert.equal(ticking.reachedBy(new Uint8Array([255])), []);
});

test.run();
