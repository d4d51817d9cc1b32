// A simulated cluster gives stores, and runs no command between a deadline and its tick.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { SEED, sample } from "../../harness/seeds.ts";

const door = defineMachine({
  name: "door",
  version: 1,
  init: () => ({ closesAt: undefined, knocks: 0, lateKnocks: 0 }),
  commands: {
    knock: command(v.number(), (state, ms, ctx) => {
      if (state.closesAt <= ctx.now) state.lateKnocks++;
      state.closesAt ??= ctx.now + ms;
      return ++state.knocks;
    }),
  },
  queries: { knocks: query(v.undefined(), (state) => state.knocks) },
  deadline: (state) => state.closesAt,
  tick: (state) => void (state.closesAt = undefined),
});

test("through faults, a store reaches each write of its client, and no knock is late", async () => {
  const { ok, text } = await simulate({
    machine: door,
    firstSeed: SEED,
    seeds: sample(1, 3),
    workload: async ({ client, random }) => {
      const knocks = await client.knock(random.integer(1, 30));
      const { promise, resolve } = Promise.withResolvers();
      const unsubscribe = client.knocks.store().subscribe(({ value }) => value >= knocks && resolve());
      await promise.finally(unsubscribe);
    },
    check: ({ state }) => state.knocks > 0 && state.lateKnocks === 0,
  });
  assert.ok(ok, text);
});

test.run();
