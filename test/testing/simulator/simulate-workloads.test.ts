// Typical first simulations of users, correct and mistaken.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { type SimulationReport, simulate } from "../../../src/testing/simulator/simulate.ts";

const add = command(v.number(), (state: { n: number }, by) => (state.n += by));
const counter = defineMachine({ name: "counter", version: 1, init: () => ({ n: 0 }), commands: { add } });

function found({ ok, text }: SimulationReport, expected: string): void {
  assert.not(ok, "nothing was found");
  assert.match(text, expected);
}

test("views that are run to their end late, and let everybody back, are no fault", async () => {
  const workload = ({ client }: { client: { add(by: number): Promise<number> } }): Promise<number> => client.add(1);
  const { text, ok } = await simulate({
    ...{ machine: counter, workload, nodes: 5, faults: ["one-way cut"] },
    ...{ firstSeed: 277, seeds: 1 },
  });
  assert.ok(ok, text);
});

test("a local query may come to a replica that has not been upgraded yet", async () => {
  const upgraded = defineMachine({
    ...{ name: "counter", version: 2, previous: counter, migrate: (state: { n: number }) => state },
    ...{ init: () => ({ n: 0 }), commands: { add } },
    queries: { count: query(v.undefined(), (state: { n: number }) => state.n) },
  });
  const { text, ok } = await simulate({
    ...{ machine: upgraded, firstSeed: 67, seeds: 1, rounds: 200 },
    workload: ({ client }) => client.count(undefined, { consistency: "local" }),
  });
  assert.ok(ok, text);
});

test("what clients were told is noted anew for each seed", async () => {
  let seeds = 0;
  const { text, ok } = await simulate({
    ...{ machine: counter, nodes: 1, clients: 2, rounds: 3, faults: [], seeds: 3 },
    notes: () => new Set([`seed ${++seeds}`]),
    workload: async ({ client, notes }) => void notes.add(String(await client.add(1))),
    check: ({ state, notes }) => state.n === 6 && notes.size === 7,
  });
  assert.ok(ok, text);
  assert.is(seeds, 3);
  const notes = (): never => {
    throw new Error("no notes");
  };
  found(await simulate({ machine: counter, seeds: 1, notes, workload: () => {} }), "notes threw: no notes");
});

test("a signal ends it after the seed that is under way", async () => {
  const controller = new AbortController();
  let rounds = 0;
  const workload = (): void => {
    if (++rounds === 2) controller.abort(new Error("enough"));
  };
  const { signal } = controller;
  const ended = simulate({
    machine: counter,
    workload,
    signal,
    nodes: 1,
    clients: 1,
    rounds: 3,
    faults: [],
    seeds: 1000,
  });
  assert.is((await ended.catch((error: Error) => error.message)) as string, "enough");
  assert.is(rounds, 3);
});

test("a workload that polls for what never comes is told of", async () => {
  let isOver = false;
  const report = await simulate({
    ...{ machine: counter, seeds: 1, nodes: 1, clients: 1, rounds: 1, faults: [] },
    workload: async ({ client }) => {
      await client.add(1);
      while (!isOver) await Promise.resolve();
    },
  });
  isOver = true;
  found(report, "round 1 of client 1 does not end: it waits for something outside");
});

test("a workload that closes its client is told not to", async () => {
  const report = await simulate({
    ...{ machine: counter, seeds: 1, faults: [] },
    workload: async ({ client }) => {
      await client.add(1);
      await client.close();
    },
  });
  found(report, "the workload closed client");
});

test("a format of the place is found wherever it was made", async () => {
  const byName = new Intl.Collator();
  const day = new Intl.DateTimeFormat();
  const formats: Record<string, () => unknown> = {
    "Intl.Collator.compare": () => ["b", "a"].sort(byName.compare),
    "Intl.DateTimeFormat.format": () => day.format(0),
    "Intl.DateTimeFormat.formatToParts": () => day.formatToParts(0),
    "BigInt.prototype.toLocaleString": () => 1000n.toLocaleString(),
  };
  for (const [name, use] of Object.entries(formats)) {
    const machine = defineMachine({
      ...{ name: "m", version: 1, init: () => ({ n: 0 }) },
      commands: { go: command(v.undefined(), () => void use()) },
    });
    const workload = ({ client }: { client: { go(): Promise<void> } }): Promise<void> => client.go();
    found(await simulate({ machine, workload, seeds: 1 }), `calls ${name}()`);
  }
});

test("what is kept outside of the state is called that, where there is no snapshot to blame", async () => {
  let id = 0;
  const machine = defineMachine({
    ...{ name: "list", version: 1, init: () => ({ list: [] as object[] }) },
    commands: { add: command(v.number(), ({ list }, by) => void list.push({ id: ++id, by })) },
  });
  found(await simulate({ machine, workload: ({ client }) => client.add(1), seeds: 5 }), "keep all data in the state");
});

test("many things may be due at one moment", async () => {
  const machine = defineMachine({
    ...{ name: "due", version: 1, init: () => ({ open: [] as number[], done: 0 }) },
    commands: {
      put: command(v.number(), ({ open }, count, ctx) => {
        for (let index = 0; index < count; index++) open.push(ctx.now + 50);
      }),
    },
    deadline: ({ open }) => open[0],
    tick: (state) => {
      state.open.shift();
      state.done++;
    },
  });
  const { text, ok } = await simulate({
    ...{ machine, seeds: 1, rounds: 2 },
    workload: ({ client }) => client.put(150),
  });
  assert.ok(ok, text);
});

test("calls are written down as they were made, whatever becomes of their input", async () => {
  const put = command(v.object({ by: v.number() }), (state: { n: number }, { by }) => void (state.n += by));
  const machine = defineMachine({ name: "sum", version: 1, init: () => ({ n: 0 }), commands: { put } });
  const { text, ok } = await simulate({
    ...{ machine, seeds: 1, faults: [] },
    workload: async ({ client }) => {
      const input = { by: 0 };
      for (input.by = 1; input.by < 4; input.by++) await client.put(input);
    },
    check: ({ state, calls }) => calls.reduce((sum, { input }) => sum + input.by, 0) === state.n,
  });
  assert.ok(ok, text);
});

test.run();
