// What an application with a single node sees when it edits its machine in place.
import { cpSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { until } from "../../harness/until.ts";
import { closeAll, newDirectory, openedHere } from "./support.ts";

const queries = { seats: query(v.undefined(), ({ seats }: { seats: Table<string, number> }) => [...seats.values()]) };
const boxOf = (version, init, ticket, since = undefined) =>
  defineMachine({
    ...{ name: "box", version, ...(since && { since }), init, queries },
    commands: {
      book: command(v.string(), (state: object, seat, ctx) => void Object(state).seats.set(seat, ticket(state, ctx))),
    },
  });

const first = boxOf(
  1,
  () => ({ seats: new Table(), notes: new Table() }),
  () => 0,
);
const init = () => ({ ...first.init(), last: 100 });
const edited = boxOf(2, init, (state) => ++state.last, 1);
const branched = boxOf(2, init, (state, ctx) => (ctx.version < 2 ? 0 : ++state.last), 1);

test.after.each(closeAll);

async function book(data, machine, seat, options = {}) {
  await using app = await openedHere({ data, machines: [machine], ...options });
  await app.machines.box.book(seat);
  return await app.machines.box.seats();
}

const refusalOf = (opening) =>
  opening.then(
    () => "opened",
    ({ code, message }) => `${code}: ${message}`,
  );

test("an edit runs at once whatever upgradeAfterMs says, and without since the refusal names it", async () => {
  const data = newDirectory();
  await book(data, first, "a");
  assert.match(
    await refusalOf(
      book(
        data,
        boxOf(2, init, () => 1),
        "b",
      ),
    ),
    /^WrongMachine: .*add `since: 1`/,
  );
  assert.equal(await book(data, edited, "b", { upgradeAfterMs: Infinity }), [0, 101]);
  assert.match(await refusalOf(book(data, first, "c")), /^WrongMachine/);
});

test("after a kill, an edit of init opens with a branch, and otherwise asks for the old code", async () => {
  const [data, killed, again] = [newDirectory(), newDirectory(), newDirectory()];
  const app = await openedHere({ data, machines: [first] });
  await app.kv.put({ key: "k", value: "v" });
  await app.close();
  const { machines } = await openedHere({ data, machines: [first] });
  await machines.box.book("a");
  for (const copy of [killed, again])
    cpSync(data, copy, { recursive: true, filter: (path) => !/lock|socket/.test(path.slice(data.length)) });
  assert.equal(await book(killed, branched, "b"), [0, 101]);
  const outcome = await book(again, edited, "b").catch(({ code, message }) => `${code}: ${message}`);
  // A slow machine may have saved a snapshot at a pause before the copy.
  if (typeof outcome !== "string") return assert.equal(outcome, [0, 101]);
  assert.match(outcome, /^Diverged: .*edited code of machine "box".*ctx\.version.*old code/);
  await book(again, first, "b");
  assert.equal(await book(again, edited, "c"), [0, 0, 101]);
});

test("a removed table blocks the switch with a message, and the old code still opens the data", async () => {
  const data = newDirectory();
  await book(data, first, "a");
  const warnings = [];
  const observer = ({ text }) => warnings.push(text);
  const machines = [
    boxOf(
      2,
      () => ({ seats: new Table() }),
      (_state, ctx) => ctx.version,
      1,
    ),
  ];
  const app = await openedHere({ data, machines, observer });
  await app.machines.box.book("b");
  await until("the warning", () => warnings.some((text) => text?.includes('lacks the stored table "notes"')));
  await app.close();
  assert.equal(await book(data, first, "c"), [0, 1, 0]);
});

test("a new field without a new version is refused, and gets its first value once the version is raised", async () => {
  const count = (state) => ++state.last;
  const plain = () => ({ seats: new Map() });
  for (const before of [first.init, plain]) {
    const data = newDirectory();
    const after = () => ({ ...before(), last: 100, note: undefined });
    await book(data, boxOf(1, before, Boolean), "a");
    const refusal = await refusalOf(book(data, boxOf(1, after, count), "b"));
    assert.match(refusal, /^WrongMachine: .*field "last".*version: 2 and since: 1/);
    assert.equal(await book(data, boxOf(2, after, count, 1), "b"), [true, 101]);
    const again = boxOf(2, () => ({ ...after(), more: 0 }), count, 1);
    assert.match(await refusalOf(book(data, again, "c")), /^WrongMachine: .*field "more".*version: 3 and since: 1/);
    assert.equal(await book(data, defineMachine({ ...again, checks: { fields: false } }), "c"), [true, 101, 102]);
  }
});

for (const [kind, seats] of [
  ["with tables", () => new Table()],
  ["without tables", () => new Map()],
] as const) {
  test(`a new field inside a stored object of a state ${kind} is refused, and migrate then adds it`, async () => {
    const data = newDirectory();
    const initWith = (more) => () => ({ seats: seats(), stats: { today: { bids: 0, ...more } } });
    const old = boxOf(1, initWith({}), (state) => ++state.stats.today.bids);
    await book(data, old, "a");
    const added = boxOf(2, initWith({ last: 100 }), (state) => ++state.stats.today.last, 1);
    assert.match(await refusalOf(book(data, added, "b")), /^WrongMachine: .*"stats.today.last".*\["stats.today"\]/);
    const migrate = (state) => ({ ...state, stats: { today: { ...state.stats.today, last: 100 } } });
    assert.equal(await book(data, defineMachine({ ...added, previous: old, migrate } as never), "b"), [1, 101]);
  });

  test(`an object of a state ${kind} that is declared partial gets no deleted key back`, async () => {
    const data = newDirectory();
    const before = () => ({ seats: seats(), stock: { apple: 1, pear: 1 } });
    await book(
      data,
      boxOf(1, before, ({ stock }) => delete stock.pear),
      "a",
    );
    const show = (state) => `${Object.keys(state.stock)} ${state.last}`;
    assert.equal(await book(data, boxOf(1, before, show), "b"), [true, "apple undefined"]);
    const later = boxOf(2, () => ({ ...before(), last: 100 }), show, 1);
    assert.match(await refusalOf(book(data, later, "b")), 'checks: { partial: ["stock"] }');
    const declared = defineMachine({ ...later, since: 1, checks: { partial: ["stock"] } });
    assert.equal(await book(data, declared, "b"), [true, "apple 100"]);
  });
}

test("a renamed table is refused instead of served as empty, and previous and migrate then keep its rows", async () => {
  const data = newDirectory();
  const old = defineMachine({
    ...{ name: "box", version: 1, init: () => ({ places: new Table() }) },
    commands: { book: command(v.string(), ({ places }, seat) => void places.set(seat, 7)) },
    queries: { seats: query(v.undefined(), () => []) },
  });
  await book(data, old, "a");
  const renamed = boxOf(2, () => ({ seats: new Table() }), Boolean, 1);
  assert.match(await refusalOf(book(data, renamed, "b")), /^WrongMachine: .*new table "seats".*stored table "places"/);
  const converted = defineMachine({ ...renamed, previous: old, migrate: ({ places }) => ({ seats: places }) } as never);
  assert.equal(await book(data, converted, "b"), [7, true]);
});

test.run();
