// Nondeterminism that replicas in one process would hide, because they share it.
import { randomUUID } from "node:crypto";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";

const outside = suite("a machine with something outside of its state");

outside("that is only written by commands and read by queries is found", async () => {
  const prices = new Map<string, number>();
  const machine = defineMachine({
    name: "prices",
    version: 1,
    init: () => ({}),
    commands: { set: command(v.number(), (_, price) => void prices.set("bolt", price)) },
    queries: { get: query(v.string(), (_, name) => prices.get(name)) },
  });
  const { failure } = await simulate({
    machine,
    seeds: 5,
    workload: async ({ client, round }) => {
      await client.set(round);
      await client.get("bolt");
    },
  });
  assert.is(failure?.rule, 10);
  const says = /^query get\("bolt"\) of machine "prices" returned \d+ for an empty state, but earlier returned \d+: /;
  assert.match(failure?.text ?? "", says);
});

outside("does not count where queries go by the time, or refuse", async () => {
  const machine = defineMachine({
    name: "newest",
    version: 1,
    init: () => ({ all: [] as number[] }),
    commands: { add: command(v.number(), ({ all }, one) => void all.push(one)) },
    queries: { newest: query(v.undefined(), ({ all }, _, ctx) => [all.at(-1)?.toFixed(), ctx.now]) },
  });
  const report = await simulate({
    machine,
    seeds: 5,
    workload: async ({ client, round }) => {
      await client.add(round);
      await client.newest();
    },
  });
  assert.ok(report.ok, report.text);
});

outside("that is a clock or chance of the runtime's own is told what to use instead", async () => {
  const machine = defineMachine({
    name: "tickets",
    version: 1,
    init: () => ({ last: "" }),
    commands: { next: command(v.undefined(), (state) => void (state.last = randomUUID())) },
  });
  const { failure } = await simulate({ machine, seeds: 5, workload: ({ client }) => client.next() });
  // On Deno it is the runtime's own `crypto` that is called, and found at once.
  assert.match(failure?.text ?? "", /machine "tickets".* use (ctx\.now and )?ctx\.random\(\)/);
});

interface TemporalNow {
  readonly Now: Readonly<Record<string, () => { toString(): string }>>;
}
const { Temporal } = globalThis as { Temporal?: TemporalNow };

// Where it is not there yet, no machine can read it. Its clock is the cluster's, but its default time zone is not.
for (const read of Temporal === undefined ? [] : ["plainDateISO", "timeZoneId", "zonedDateTimeISO"]) {
  outside(`that is the time zone of Temporal.Now.${read}() is caught in the act`, async () => {
    const machine = defineMachine({
      name: "diary",
      version: 1,
      init: () => ({ last: "" }),
      commands: { write: command(v.undefined(), (state) => void (state.last = String(Temporal?.Now[read]?.()))) },
    });
    const { failure } = await simulate({ machine, seeds: 1, workload: ({ client }) => client.write() });
    assert.is(failure?.rule, 10);
    assert.match(failure?.text ?? "", "Temporal.Now.timeZoneId()");
  });
}

if (Temporal !== undefined) {
  outside("a workload that reads Temporal has the time of the run", async () => {
    const seen: string[] = [];
    const machine = defineMachine({ name: "none", version: 1, init: () => ({}), commands: {} });
    const workload = (): void => void seen.push(...Object.values(clocksNow()).map(String));
    const clocksNow = (): unknown[] =>
      ["instant", "plainDateISO", "plainTimeISO", "plainDateTimeISO"].map((read) => Temporal.Now[read]?.());
    for (let run = 0; run < 2; run++) await simulate({ machine, seeds: 1, workload });
    assert.equal(seen.slice(0, seen.length / 2), seen.slice(seen.length / 2));
    assert.match(seen[0] ?? "", /^2025-06-15T/);
  });
}

outside.run();

const ticking = suite("a machine's deadline");

ticking("that tick does not move on is found", async () => {
  const machine = defineMachine({
    name: "alarm",
    version: 1,
    init: () => ({ due: 50, rings: 0 }),
    commands: { look: command(v.undefined(), ({ rings }) => rings) },
    deadline: ({ due }) => due,
    tick: (state) => void state.rings++,
  });
  const { failure } = await simulate({ machine, seeds: 5, workload: ({ client }) => client.look() });
  assert.is(failure?.rule, 15);
  assert.match(failure?.text ?? "", /^after 300 ticks the deadline is still 50, which has passed: tick must advance/);
});

ticking("may stay for a while, when there is much to do by then", async () => {
  const machine = defineMachine({
    name: "jobs",
    version: 1,
    init: () => ({ open: 30, done: 0 }),
    commands: { look: command(v.undefined(), ({ done }) => done) },
    deadline: ({ open }) => (open > 0 ? 50 : undefined),
    tick: (state) => {
      state.open--;
      state.done++;
    },
  });
  const check = ({ state }: { state: { done: number } }): boolean => state.done === 30;
  const report = await simulate({ machine, seeds: 5, workload: ({ client }) => client.look(), check });
  assert.ok(report.ok, report.text);
});

ticking.run();
