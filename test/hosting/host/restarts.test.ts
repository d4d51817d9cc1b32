// A single node that is closed and opened again with other code.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { verified } from "../../../src/cli/commands/log.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { closeAll, clusterOf, newDirectory, opened } from "./support.ts";

onPacedClock(test);
test.after.each(closeAll);

/** `add` has no reply, so nothing shows that a replay with another `factor` differs. */
const tally = (factor, more = {}) =>
  defineMachine({
    name: "tally",
    version: 1,
    init: () => ({ sum: 0 }),
    commands: { add: command(v.number(), (state, by) => void (state.sum += factor * by)) },
    queries: { sum: query(v.undefined(), (state) => state.sum) },
    ...more,
  });
const second = (migrate = ({ sum }) => ({ sum: 100 * sum })) => tally(1, { version: 2, previous: tally(1), migrate });

async function usedDirectory() {
  const data = newDirectory();
  await (await opened({ data, machines: [tally(1)] })).machines.tally.add(1);
  await closeAll();
  return data;
}

async function entriesToReplay(data) {
  const { end, snapshot } = (await verified(data, () => {})).summary;
  return end.seqno - (snapshot?.at.seqno ?? 0);
}

test("after a clean close, an edited handler applies only to later commands", async () => {
  const [data, random] = [newDirectory(), new SeededRandom(1)];
  let expected = 0;
  for (let factor = 1; factor <= 12; factor++) {
    const snapshotEveryEntries = 16 + Math.floor(8 * random.next());
    const app = await opened({ data, machines: [tally(factor)], snapshotEveryEntries });
    assert.is(await app.machines.tally.sum(), expected);
    const count = Math.floor(30 * random.next());
    await Promise.all(Array.from({ length: count }, () => app.machines.tally.add(1)));
    expected += factor * count;
    await closeAll();
    assert.is(await entriesToReplay(data), 0);
  }
});

test("a close leaves nothing to replay while another client keeps writing", async () => {
  const data = newDirectory();
  const app = await opened({ data, machines: [tally(1)], listen: 0 });
  const other = await opened({ cluster: app.node.url, machines: [tally(1)] });
  await other.machines.tally.add(1);
  const write = () => other.machines.tally.add(1).then(write, () => {});
  for (let writers = 0; writers < 20; writers++) void write();
  await app.close({ graceMs: 0 });
  assert.is(await entriesToReplay(data), 0);
});

test("a state that cannot be saved is reported and replayed, and a state that has diverged is not saved", async () => {
  const commands = { add: command(v.number(), (state, sum) => void Object.assign(state, { sum, odd: () => {} })) };
  // Only a machine that saves itself can store a function.
  const saving = {
    snapshot: (state) => [{ ...state }].values(),
    restore: () => {
      const state = {};
      return { chunk: (saved) => void Object.assign(state, saved), finish: () => state };
    },
  };
  const options = { data: newDirectory(), machines: [tally(1, { ...saving, commands })] };
  const app = await opened(options);
  await app.machines.tally.add(7);
  await closeAll();
  assert.is(app.events.filter(({ text }) => /could not be saved before stopping/.test(text)).length, 1);
  const edited = opened({
    ...options,
    machines: [tally(1, { ...saving, commands: { add: command(v.number(), () => 1) } })],
  });
  await rejection(edited, "Diverged");
  assert.is(await (await opened(options)).machines.tally.sum(), 7);
});

const firstCalls = {
  command: ({ machines }) => machines.tally.add(0).then(() => machines.tally.sum()),
  query: ({ machines }) => machines.tally.sum(),
  "local query": ({ machines }) => machines.tally.sum(undefined, { consistency: "local" }),
  "HTTP call": ({ node }) =>
    fetch(`${node.url.replace("ws", "http")}/v1/machines/tally/sum?version=2`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
    }).then((reply) => reply.json()),
};
for (const [kind, call] of Object.entries(firstCalls))
  test(`the first ${kind} waits for the upgrade`, async () => {
    assert.is(await call(await opened({ data: await usedDirectory(), machines: [second()], listen: 0 })), 100);
  });

for (const [kind, call] of Object.entries(firstCalls).slice(0, 3))
  test(`the first ${kind} waits for the upgrade even if the old version may execute it`, async () => {
    const previous = tally(1);
    const client = { lowestVersion: (_, input) => ({ version: 1, input }) };
    const migrate = ({ sum }) => ({ sum: 100 * sum });
    const spread = defineMachine({ ...previous, version: 2, previous, migrate, client });
    assert.is(await call(await opened({ data: await usedDirectory(), machines: [spread] })), 100);
  });

test("an instance that is two versions ahead makes its unchanged calls before and after the switch", async () => {
  const v1 = tally(1);
  const v2 = defineMachine({ ...v1, version: 2, previous: v1 });
  const commands = { ...v2.commands, addTwice: tally(2).commands.add };
  const v3 = defineMachine({ ...v2, version: 3, previous: v2, commands });
  const [cluster, data] = [await clusterOf("a", "b"), { a: newDirectory(), b: newDirectory() }];
  const start = (id, machine) => opened({ cluster, id, data: data[id], machines: [machine] });
  const [{ machines }, old] = await Promise.all([start("a", v3), start("b", v1)]);
  await machines.tally.add(1);
  assert.is(await machines.tally.sum(), 1);
  assert.match((await rejection(machines.tally.addTwice(1), "WrongMachine")).message, "lowestVersion");
  await old.close({ graceMs: 0 });
  const upgraded = await start("b", v3);
  await until("the switch", () => upgraded.events.some(({ event }) => event === "upgraded"));
  await machines.tally.addTwice(1);
  assert.is(await machines.tally.sum(), 3);
});

test("the first call of an added machine waits for it", async () => {
  const app = await opened({ data: await usedDirectory(), machines: [tally(1), tally(1, { name: "added" })] });
  assert.is(await app.machines.added.sum(), 0);
});

test("a call does not wait for a migration that has failed", async () => {
  const app = await opened({ data: await usedDirectory(), machines: [second(() => assert.unreachable())] });
  await rejection(app.machines.tally.add(1), "WrongMachine");
  await rejection(firstCalls["local query"](app), "WrongMachine");
});

test("in a cluster, a call waits only if every member has the new build", async () => {
  const cluster = await clusterOf("a", "b");
  const data = { a: await usedDirectory(), b: newDirectory() };
  const start = (id, machine) => opened({ cluster, id, data: data[id], machines: [machine] });
  await Promise.all([start("a", tally(1)), start("b", tally(1))]).then(([a]) => a.machines.tally.add(1));
  await closeAll();
  const [a, old] = await Promise.all([start("a", second()), start("b", tally(1))]);
  await rejection(a.machines.tally.sum(), "WrongMachine");
  await old.close({ graceMs: 0 });
  assert.is(await (await start("b", second())).machines.tally.sum(), 200);
});

test.run();
