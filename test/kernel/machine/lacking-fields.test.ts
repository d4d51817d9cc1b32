// In a definition with `since`, a handler that computes with a field that an old object lacks stores nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { drain, type Host, hostAt, SESSION } from "./support.ts";

// biome-ignore lint/suspicious/noExplicitAny: the rows differ from case to case
type Any = any;

/** Where the object lives: how to make the state, and how to replace the object with the result of `change`. */
const HOMES: Record<string, [init: (it: Any) => object, update: (state: Any, change: (it: Any) => Any) => unknown]> = {
  "a table": [(it) => ({ lots: new Table([["a", it]]) }), ({ lots }, change) => lots.set("a", change(lots.get("a")))],
  "a table of long rows": [
    (it) => ({ lots: new Table([["a", { bytes: new Uint8Array(600), it }]]) }),
    ({ lots }, change) => lots.set("a", { ...lots.get("a"), it: change(lots.get("a").it) }),
  ],
  "a field beside a table": [
    (it) => ({ others: new Table(), lots: new Map([["a", it]]) }),
    ({ lots }, change) => lots.set("a", change(lots.get("a"))),
  ],
  "a Map": [(it) => new Map([["a", it]]), (lots, change) => lots.set("a", change(lots.get("a")))],
  "a record": [(it) => ({ lots: { a: it } }), ({ lots }, change) => (lots.a = change(lots.a))],
  "an array": [(it) => ({ lots: [1, it] }), ({ lots }, change) => (lots[1] = change(lots[1]))],
  "a replaced array": [(it) => ({ lots: [it] }), (state, change) => (state.lots = state.lots.map(change))],
};

const changing = (change: (it: Any) => unknown) => (it: Any) => {
  change(it);
  return it;
};

function edited(home: string, it: () => object, change: (it: Any) => Any, more: object = {}): Any {
  const [init, update] = HOMES[home];
  const run = (state: object) => void update(state, change);
  return defineMachine({
    ...{ name: "box", version: 2, since: 1, init: () => init(it()), deadline: () => 0, tick: run, sessionEnded: run },
    commands: { run: command(v.any(), run) },
    queries: { none: query(v.any(), () => 0) },
    ...more,
  } as never);
}

const bytesOf = (host: Host) => drain(host.machine.snapshot()).join();

const MISTAKES: [field: string, it: () => object, change: (it: Any) => Any][] = [
  ["bids", () => ({ price: 1 }), changing((it) => it.price++ + it.bids++)],
  ["bids", () => ({ price: 1 }), (it) => ({ ...it, bids: it.bids + 1 })],
  ["bids", () => ({ price: 1, bids: undefined }), changing((it) => it.bids++)],
  ["valueOf", () => ({}), (it) => ({ ...it, valueOf: it.valueOf + 1 - 1 })],
  ["stats.bids", () => ({ stats: {} }), changing((it) => it.stats.bids++)],
  ["stats.bids", () => ({ stats: {} }), ({ stats }) => ({ stats: { bids: stats.bids + 1 } })],
  ["lines[1].bids", () => ({ lines: [{ bids: 0 }, {}] }), changing((it) => it.lines.map((line) => line.bids++))],
  ["byUser.ada.bids", () => ({ byUser: new Map([["ada", {}]]) }), changing((it) => it.byUser.get("ada").bids++)],
  ["endsAt", () => ({}), (it) => ({ ...it, endsAt: new Date(+it.endsAt + 1000) })],
  ["endsAt", () => ({}), changing((it) => (it.endsAt = new Date(it.endsAt)))],
];

const HEALTHY: Record<string, [it: () => object, change: (it: Any) => Any]> = {
  "a default": [() => ({}), (it) => ({ ...it, bids: (it.bids ?? 0) + 1 })],
  "an average that becomes NaN": [() => ({ mean: 1 }), changing((it) => (it.mean = 0 / 0))],
  "NaN in place of null": [() => ({ mean: null }), (it) => ({ ...it, mean: Number.NaN })],
  "a NaN that stays": [() => ({ best: Number.NaN, at: new Date(Number.NaN) }), (it) => ({ ...it, seen: true })],
  "a new object with NaN": [() => ({}), changing((it) => (it.stats = { mean: Number.NaN }))],
  "gaps in a series": [() => ({ series: [1] }), changing((it) => it.series.push(Number.NaN, { value: Number.NaN }))],
  "a new entry of a Map": [() => ({ means: new Map() }), changing((it) => it.means.set("ada", Number.NaN))],
  "a ring of mixed events": [
    () => ({ ring: [{ user: "ada" }, { user: "bob" }] }),
    changing(({ ring }) => ring.push({ value: Number.NaN }) && ring.shift()),
  ],
};

for (const home of Object.keys(HOMES)) {
  test(`a command or hook that computes with a field that an object in ${home} lacks changes nothing`, () => {
    for (const [field, it, change] of MISTAKES) {
      const host = hostAt(edited(home, it, change));
      const before = bytesOf(host);
      assert.is(host.run("box", "run").code, "MachineFailed", String(change));
      assert.is(bytesOf(host), before);
      host.tick();
      host.endSession(SESSION);
      assert.equal(host.writes, []);
      assert.equal(
        host.faults.map(({ where }) => where),
        ["run", "tick", "sessionEnded"],
      );
      const { message } = host.faults[0].error as Error;
      assert.match(message, `.${field}, and would get`);
      assert.match(message, home.startsWith("a table") ? 'a row of table "lots" lacks' : "lacks the field state");
      assert.match(message, /\?\? .*migrate/);
    }
  });

  test(`healthy programs store NaN in ${home}`, () => {
    for (const [name, [it, change]] of Object.entries(HEALTHY)) {
      const host = hostAt(edited(home, it, change));
      assert.equal([host.run("box", "run").type, host.run("box", "run").type], ["ok", "ok"], name);
    }
  });

  test(`the check of ${home} needs since, feature level 9 and the check fields, and holds before the switch`, () => {
    const [, it, change] = MISTAKES[1];
    const outcome = (host: Host) => host.run("box", "run").type;
    const original = edited(home, it, change, { version: 1, since: undefined });
    assert.is(outcome(hostAt(original)), "ok");
    assert.is(outcome(hostAt(edited(home, it, change), 8)), "ok");
    assert.is(outcome(hostAt(edited(home, it, change, { checks: { fields: false } }))), "ok");
    assert.is(outcome(hostAt(edited(home, it, change)).restore(drain(hostAt(original).machine.snapshot()))), "failed");
  });
}

const run = (init: () => object, handler: (state: Any) => unknown) =>
  hostAt(
    defineMachine({
      ...{ name: "box", version: 2, since: 1, init },
      commands: { run: command(v.any(), (state) => void handler(state)) },
    }),
  ).run("box", "run").type;

test("a new row, a top-level field and a table outside the state may get NaN", () => {
  const withTable = () => ({ lots: new Table([["a", {}]]), mean: undefined });
  const handlers = [
    ({ lots }) => lots.set("b", { mean: Number.NaN }),
    ({ lots }) => new Table(lots).set("a", { mean: Number.NaN }),
    (state) => (state.mean = Number.NaN),
  ];
  for (const handler of handlers) assert.is(run(withTable, handler), "ok", String(handler));
  assert.is(
    run(() => ({ mean: undefined }), handlers[2]),
    "ok",
  );
});

test("a plain state may move an object with NaN, and store one that contains itself", () => {
  const init = () => ({ a: {}, b: { mean: Number.NaN }, ring: { next: { next: {} } }, last: 0 });
  const handler = (state) => {
    [state.a, state.b, state.last] = [state.b, state.a, Number.NaN];
    const ring = { next: {} };
    state.ring = Object.assign(ring, { next: ring });
  };
  assert.is(run(init, handler), "ok");
});

test.run();
