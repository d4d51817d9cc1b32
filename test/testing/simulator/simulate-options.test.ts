// The options of `simulate`: what is refused.

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { faultKinds } from "../../../src/testing/simulator/simulate-options.ts";

const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ count: 0 }),
  commands: { add: command(v.number(), (state, by) => (state.count += by)) },
});

test("bad options are refused", async () => {
  const options = { machine: counter, workload: () => {} };
  const refused: readonly (readonly [object | null, string])[] = [
    [null, "takes an object of options"],
    [{ ...options, seed: 1 }, 'no option "seed"'],
    [{ workload: () => {} }, "either machine or machines"],
    [{ ...options, machines: [kv] }, "either machine or machines"],
    [{ ...options, machine: {} }, "created with defineMachine"],
    [{ ...options, machine: [counter] }, "machine must be a single machine"],
    [{ machines: counter, workload: () => {} }, "machines must be an array"],
    [{ machines: [], workload: () => {} }, "at least one machine"],
    [{ machine: counter }, "workload must be a function"],
    [{ ...options, check: true }, "check must be a function"],
    [{ ...options, notes: [] }, "notes must be a function"],
    [{ ...options, signal: {} }, "signal must be an AbortSignal"],
    [{ ...options, seeds: 0 }, "seeds must be a whole number"],
    [{ ...options, rounds: null }, "rounds must be a whole number"],
    [{ ...options, firstSeed: -1 }, "firstSeed must be a whole number"],
    [{ ...options, nodes: 8 }, "nodes must be a whole number from 1 to 7"],
    [{ ...options, clients: 1.5 }, "clients must be a whole number"],
    [{ ...options, rounds: "9" }, "rounds must be a whole number"],
    [{ ...options, faults: ["rain"] }, 'unknown fault "rain"; choose from: kill'],
    [{ ...options, faults: "kill" }, "faults must be an array"],
    [{ ...options, nodes: 2, faults: ["kill", "bit rot"] }, '"bit rot" needs at least three nodes'],
  ];
  for (const [given, text] of refused) {
    try {
      await simulate(given as never);
      assert.unreachable(text);
    } catch (error) {
      assert.instance(error, ViewstampError, text);
      assert.is((error as ViewstampError).code, "InvalidOptions");
      assert.match((error as Error).message, text);
    }
  }
});

test("the reference names exactly the faults that can be requested", () => {
  const page = readFileSync(new URL("../../../docs/internals/invariants.md", import.meta.url), "utf8");
  const table = page.slice(page.indexOf("## The simulator's faults"), page.indexOf("## The simulator's rules"));
  const named = [...table.matchAll(/`"([^"`]+)"`/g)].map(([, kind]) => kind);
  assert.equal(named.sort(), [...faultKinds].sort());
});

test.run();
