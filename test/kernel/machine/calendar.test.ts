// A machine with a calendar, through the public API. The protocol's cases are in test/kernel/rsm/calendar.test.ts.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, dateOf, defineMachine, query, startCluster } from "../../../mod.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { sample } from "../../harness/seeds.ts";

const alarms = defineMachine({
  name: "alarms",
  version: 1,
  calendar: true,
  init: () => ({ byDate: undefined as number | undefined, byTime: undefined as number | undefined, rang: 0 }),
  commands: {
    set: command(v.number(), (state, inMs, ctx) => {
      state.byDate ??= dateOf(ctx) + inMs;
      state.byTime ??= ctx.now + 2 * inMs;
      return dateOf(ctx);
    }),
  },
  queries: {
    rang: query(v.undefined(), (state) => state.rang),
    isPast: query(v.number(), (_state, date, ctx) => dateOf(ctx) >= date),
  },
  deadline: (state) => state.byTime,
  calendarDeadline: (state) => state.byDate,
  tick(state, ctx) {
    state.rang++;
    if ((state.byDate ?? Infinity) <= dateOf(ctx)) state.byDate = undefined;
    else state.byTime = undefined;
  },
});

test("the first command has the real date, both deadlines tick, and a live query follows the date", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: alarms, ...PATIENT_NODE });
  const client = await cluster.connect(PATIENT_CLIENT);
  const before = Date.now();
  const date = await client.set(50);
  assert.ok(date > before - 2000 && date < Date.now() + 2000, `${date - before}`);
  for await (const rang of client.rang.live()) if (rang === 2) break;
  for await (const isPast of client.isPast.live(Date.now() + 100)) if (isPast) break;
});

test("simulate runs it through faults of nodes and clocks", async () => {
  const { ok, text } = await simulate({
    machine: alarms,
    faults: ["wall clock set", "kill"],
    firstSeed: 1,
    seeds: sample(1, 2),
    workload: async ({ client }) => void (await client.isPast(await client.set(100))),
  });
  assert.ok(ok, text);
});

test.run();
