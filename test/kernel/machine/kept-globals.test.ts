// A function that a library has kept gives the cluster's values in a handler from level 7, and real ones elsewhere.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { wrapKeptGlobals } from "../../../src/kernel/machine/handlers/captured-globals.ts";
import { condition, needing } from "../../harness/needs.ts";
import { hostAt } from "./support.ts";

const DATE = 4_000_000_000_000;
const { random } = Math;
const { now } = Date;

function hostOf(handler, level?, checks = {}) {
  const calls = { commands: { run: command(v.any(), handler) }, queries: { read: query(v.any(), handler) } };
  const host = hostAt(defineMachine({ name: "game", version: 1, init: Object, checks, ...calls }), level);
  return Object.assign(host, { calendarOffset: DATE - host.now });
}

/** Whether the kept clock is the cluster's, and whether two replicas draw the same number. */
function replication(level?, checks?, way = (host) => host.value("game", "run")) {
  const [one, other] = [1, 2].map(() => way(hostOf(() => [now(), random()], level, checks)));
  return [one[0] === DATE, one[1] === other[1]];
}

test("a command gets the cluster's values, and a query its date", () => {
  assert.equal(replication(), [true, true]);
  assert.equal(
    replication(undefined, {}, (host) => host.ask("game", "read")),
    [true, false],
  );
});

test("level 6, and a check that is turned off, keep the real values", () => {
  assert.equal(replication(6), [false, false]);
  assert.equal(replication(7, { clock: false }), [false, true]);
  assert.equal(replication(7, { randomness: false }), [true, false]);
});

const { Temporal } = globalThis;
const testTemporal = needing(test, condition("Temporal", Temporal !== undefined));

testTemporal("Temporal.Now gives the cluster's date in a handler from level 7, and the real one elsewhere", () => {
  const { Now } = Temporal;
  const zoned = Temporal.Instant.fromEpochMilliseconds(DATE).toZonedDateTimeISO("Asia/Tokyo");
  const expected = [zoned.toInstant(), zoned, zoned.toPlainDate(), zoned.toPlainTime(), zoned.toPlainDateTime()];
  const clocks = ["instant", "zonedDateTimeISO", "plainDateISO", "plainTimeISO", "plainDateTimeISO"];
  let kept = Now;
  const host = hostOf(() => {
    kept = Temporal.Now;
    return [...clocks.map((clock) => `${kept[clock]("Asia/Tokyo")}`), kept.zonedDateTimeISO().timeZoneId];
  });
  for (const seen of [host.value("game", "run"), host.ask("game", "read")])
    assert.equal(seen, [...expected.map(String), Now.timeZoneId()]);
  assert.is(Temporal.Now, Now);
  const isReal = (now = Temporal.Now) => now.instant().epochMilliseconds < DATE;
  assert.ok(isReal(kept));
  assert.is(hostOf(() => isReal(), 6).value("game", "run"), true);
  assert.is(hostOf(() => isReal(), 7, { clock: false }).value("game", "run"), true);
});

testTemporal("a frozen Temporal stays real, as under node --frozen-intrinsics", () => {
  const Now = Object.freeze(Object.create(null, Object.getOwnPropertyDescriptors(Temporal.Now)));
  Reflect.set(globalThis, "Temporal", Object.freeze({ Now, Instant: Temporal.Instant }));
  try {
    const host = hostOf(() => [Date.now(), globalThis.Temporal.Now === Now]);
    assert.equal(host.value("game", "run"), [DATE, true]);
  } finally {
    Reflect.set(globalThis, "Temporal", Temporal);
  }
});

test("the values are real again after a handler that throws", () => {
  const draws = [1, 2].map(() => {
    hostOf(() => undefined.field).run("game", "run");
    return random();
  });
  assert.ok(draws[0] !== draws[1] && now() < DATE);
});

test("a library that draws on one node alone shifts neither Math.random nor ctx.random", () => {
  const [quiet, noisy] = [0, 3].map((draws) =>
    hostOf((_state, _input, ctx) => [Array.from({ length: draws }, random), Math.random(), ctx.random()]).value(
      "game",
      "run",
    ),
  );
  assert.equal(noisy.slice(1), quiet.slice(1));
  assert.is(new Set(noisy.flat()).size, 5);
});

test("fake timers rule outside a handler, and leave the wrapper in place", () => {
  const real = Date;
  globalThis.Date = class extends real {
    static now = () => 6;
  };
  try {
    assert.equal(hostOf(() => [now(), Date.now(), Date.parse(Date())]).value("game", "run"), [DATE, DATE, DATE]);
    assert.is(Date.now(), 6);
  } finally {
    globalThis.Date = real;
  }
  assert.is(Date.now, now);
});

test("a stub that came first keeps its value and its methods, and nothing is wrapped twice", () => {
  const stub = Object.assign(() => 0.5, { restore: () => (Math.random = random) });
  Math.random = stub;
  wrapKeptGlobals();
  const drawn = Math.random();
  Math.random.restore();
  wrapKeptGlobals();
  assert.is(drawn, 0.5);
  assert.ok(Math.random === random && Date.now === now);
});

test("a test runner's mock that came first stays in its place", () => {
  // That of `node:test` is a proxy, which lists no key of its own.
  const mocked = new Proxy(() => 0.5, { get: (target, key) => (key === "mock" ? {} : Reflect.get(target, key)) });
  Math.random = mocked;
  wrapKeptGlobals();
  const found = Math.random;
  Math.random = random;
  assert.is(found, mocked);
});

test("the wrappers are ordinary functions whose properties can be removed, as the lockdown of SES requires", () => {
  for (const wrapper of [random, now]) {
    assert.is(Object.getPrototypeOf(wrapper), Function.prototype);
    for (const key of Reflect.ownKeys(wrapper)) assert.ok(Object.getOwnPropertyDescriptor(wrapper, key)?.configurable);
  }
});

test.run();
