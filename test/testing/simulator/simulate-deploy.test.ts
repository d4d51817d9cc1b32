// `simulate` deploys an edit with the option `from`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";

const shopOf = (version, price, init = () => ({ orders: new Table() })) =>
  defineMachine({
    ...{ name: "shop", version, since: 1, init },
    commands: {
      order: command(v.string(), (state: object, id, ctx) => Object(state).orders.set(id, price(ctx)).get(id)),
    },
  });

const from = shopOf(1, () => 10);

function deployed(machine, prices = new Set(), old = from) {
  return simulate({
    ...{ machine, from: old, seeds: 2, nodes: 3, clients: 2, faults: ["kill"] },
    workload: ({ client, number, round }) => Object(client).order(`${number} ${round}`),
    check: ({ state, calls }) =>
      calls.every(
        (call) =>
          call.outcome !== "done" || (prices.add(call.reply) && Object(state).orders.get(call.input) === call.reply),
      ),
  });
}

test("clients work before and after the switch, and the report asks for a branch only if the edit lacks one", async () => {
  for (const branches of [false, true]) {
    const prices = new Set();
    const report = await deployed(
      shopOf(2, ({ version }) => (branches && version < 2 ? 10 : 12)),
      prices,
    );
    assert.ok(report.ok, report.text);
    assert.equal([...prices], [10, 12]);
    assert.is(report.text.includes("branch on ctx.version"), !branches);
  }
});

test("a switch that is blocked fails the seed with its reason", async () => {
  const renamed = shopOf(
    2,
    () => 10,
    () => ({ orders: new Table(), more: new Table() }),
  );
  const report = await simulate({ machine: shopOf(3, () => 10), from: renamed, seeds: 1, workload: () => {} });
  assert.match(report.text, 'lacks the stored table "more"');
});

test("a renamed table fails the seed with its reason", async () => {
  const renamed = shopOf(
    2,
    () => 10,
    () => ({ sales: new Table() }),
  );
  const report = await simulate({ machine: shopOf(3, () => 10), from: renamed, seeds: 1, workload: () => {} });
  assert.match(report.text, 'lacks the stored table "sales"');
});

const indexed = (version, orders, row: unknown = 10) =>
  defineMachine({ ...shopOf(version, () => row), since: 1, indexes: { orders } });
const byPrice = (price) => [price];

test("an edit may add, change or remove an index", async () => {
  for (const [before, after] of [
    [{}, { byPrice }],
    [{ byPrice }, { byPrice: (price) => [-price] }],
    [{ byPrice }, {}],
  ]) {
    const report = await deployed(indexed(2, after), new Set(), indexed(1, before));
    assert.ok(report.ok, report.text);
  }
});

test("a new index that fails for an old row fails the seed", async () => {
  const report = await deployed(indexed(2, { byCents: ({ cents }) => [cents] }, { cents: 1000 }));
  assert.match(report.text, /"orders.byCents" .* fails for a stored row/);
});

test("from must be an older definition that the edited one can run", async () => {
  const unrelated = defineMachine({ ...from, version: 2 });
  for (const [machine, old, text] of [
    [from, from, "same version"],
    [unrelated, from, "since: 1"],
    [from, {}, "older definition"],
  ]) {
    const error = await simulate({ machine, from: old, workload: () => {} } as never).catch((thrown) => thrown);
    assert.is(error.code, "InvalidOptions");
    assert.match(error.message, text as string);
  }
});

test.run();
