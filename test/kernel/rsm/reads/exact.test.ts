// Which live queries of a machine with tables run again, which share a run, and what they may cost.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import { KeyRanges } from "../../../../src/kernel/machine/read-sets/key-ranges.ts";
import { Table } from "../../../../src/kernel/machine/tables/table.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { SEED } from "../../../harness/seeds.ts";
import { Primary } from "./primary.ts";

const bySeller = ({ seller }) => [seller];

/** Commands and queries name a function of the test by its place in `code`. */
function auction(options = {}) {
  const code = [];
  const call = (state, at, ctx) => code[at](state, ctx);
  const lots = () => new Table([10, 20, 30].map((id) => [id, { seller: `s${id}`, price: 0 }]));
  const definition = defineMachine({
    name: "m",
    version: 1,
    init: () => ({ lots: lots(), bids: new Table(), notes: new Table(), lastId: 0, title: "" }),
    commands: { run: command(v.number(), (state, at) => void call(state, at, undefined)) },
    queries: { read: query(v.number(), call) },
    indexes: { lots: { bySeller } },
  });
  const primary = new Primary(definition, options);
  const placeOf = (run) => (code.includes(run) ? code.indexOf(run) : code.push(run) - 1);
  const write = (run) => primary.execute("run", placeOf(run));
  return {
    primary,
    write,
    watch: (run, own = {}) => primary.watch("read", placeOf(run), own),
    runsAfter(run) {
      primary.settle(1000);
      primary.runs = 0;
      write(run);
      primary.settle(1000);
      return primary.runs;
    },
  };
}

const lot =
  (id, seller = `s${id}`) =>
  (state) =>
    state.lots.set(id, { seller, price: 1 });
const bid = (key) => (state) => state.bids.set(key, 1);
const failed = (run) => (state) => [run(state), null.fails];

const CASES = {
  "a key": [({ lots }) => lots.get(20), [lot(10), lot(21), failed(lot(20)), (state) => state.lastId++], lot(20)],
  "a missing key": [({ lots }) => lots.has(25), [lot(20), ({ lots }) => lots.delete(25)], lot(25)],
  "a key that is an array": [({ bids }) => bids.get(["a", 1]), [bid(["a", 2]), bid(["a"])], bid(["a", 1])],
  "an empty range": [({ bids }) => bids.prefix(["b"]).toArray(), [bid(["a", 1]), bid(["c"])], bid(["b", 7])],
  "a range": [({ lots }) => lots.between(15, 25).toArray(), [lot(14), lot(26), lot(30)], lot(25)],
  "the first rows": [({ lots }) => lots.keys().take(2).toArray(), [lot(21), lot(30)], lot(5)],
  "the last rows": [({ lots }) => lots.reversed().take(2).toArray(), [lot(19), lot(10)], lot(99)],
  "a page": [({ lots }) => lots.between(0, 99, { after: 10 }).next().value, [lot(10), lot(21)], lot(11)],
  "a page with an end": [
    ({ lots }) => lots.between(0, 99, { after: 10, through: 25 }).toArray(),
    [lot(10), lot(26), lot(30), lot(100)],
    lot(25),
  ],
  "a page of an index": [
    ({ lots }) => lots.by(bySeller, [], { after: ["s10", 10], through: ["s25", 25] }).toArray(),
    [lot(26, "s25"), lot(1), lot(99)],
    lot(24, "s25"),
  ],
  "an index": [({ lots }) => lots.by(bySeller, ["s20"]).toArray(), [lot(10), lot(40, "s3")], lot(40, "s20")],
  "a row of an index": [({ lots }) => lots.by(bySeller, ["s20"]).toArray(), [lot(30, "s21")], lot(20)],
  "the size": [({ lots }) => lots.size, [lot(10), bid(["a"])], lot(11)],
  "a field": [({ title }) => title, [(state) => state.lastId++, lot(10)], (state) => (state.title = "new")],
  "a whole table": [({ lots }) => [...lots], [bid(["a"]), (state) => state.lastId++], lot(99)],
  "a table that stays": [
    ({ lots }) => lots.get(10),
    [(state) => (state.notes = new Table()), bid(["a"]), ({ bids }) => bids.clear()],
    (state) => (state.lots = new Table()),
  ],
};

for (const [what, [read, others, overlapping]] of Object.entries(CASES))
  test(`a query that reads ${what} runs again only after a write to that`, () => {
    const { watch, runsAfter } = auction();
    const watcher = watch(read);
    assert.equal([...others, overlapping].map(runsAfter), [...others.map(() => 0), 1]);
    assert.is(watcher.results, 2);
  });

test("a query that reads nothing runs in the passes", () => {
  const { watch, runsAfter } = auction();
  watch(() => 1);
  assert.is(runsAfter(lot(10)), 1);
});

test("equal queries share a run while it reads nothing of its caller", () => {
  const { watch, runsAfter } = auction();
  const read = ({ title, lastId }, ctx) => [
    lastId,
    title === "rights" && ctx.mayRead("a"),
    title === "subject" && ctx.subject,
  ];
  const callers = ["ada", "bob", "eve"].flatMap((subject) =>
    ["a", "b"].map((name) => ({ subject, scope: () => [{ name, isPrefix: false }] })),
  );
  const watchers = [...callers, ...callers].map((caller) => watch(read, caller));
  const count = (state) => state.lastId++;
  const seen = (at) => watchers.slice(0, 6).map(({ value }) => value[at]);
  const titled = (title) => [(state) => (state.title = title), count].map(runsAfter);
  assert.is(runsAfter(count), 1);
  assert.equal(titled("rights"), [2, 2]);
  assert.equal(seen(1), [true, false, true, false, true, false]);
  assert.equal(titled("subject"), [6, 6]);
  assert.equal(seen(2), ["ada", "ada", "bob", "bob", "eve", "eve"]);
  assert.equal(titled(""), [1, 1]);
});

test("a connection gets a shared result once, for the subscriptions that are kept", () => {
  const { primary, watch, runsAfter } = auction();
  const read = ({ lots }) => lots.get(10);
  const watchers = [1, 2, 3].flatMap((client) =>
    Array.from({ length: 5 }, () => watch(read, { client, keeps: client < 3 })),
  );
  primary.settle();
  primary.messages = 0;
  runsAfter(lot(10));
  assert.equal([primary.messages, watchers.every(({ value }) => value.price === 1)], [2 + 5, true]);
});

test("constant writes get rounds of pushes with pauses, and a single write gets none", () => {
  const { primary, watch, write } = auction();
  const read = ({ lastId }) => lastId;
  const count = (state) => state.lastId++;
  const watchers = Array.from({ length: 300 }, (_, client) => watch(read, { client }));
  primary.settle();
  write(count);
  primary.settle();
  assert.ok(watchers.every(({ value }) => value === 1));
  for (let ms = 0; ms < 500; ms++) {
    write(count);
    primary.settle(1);
  }
  const { results } = watchers[0];
  assert.ok(results > 5 && results < 50, `${results} results for 500 writes`);
  primary.settle(250);
  assert.ok(watchers.every(({ value }) => value === 501));
});

test("queries that every write overlaps in vain run in passes, and delay no other", () => {
  const { primary, watch, write } = auction();
  for (let n = 0; n < 200; n++) watch(({ lastId }) => lastId < 0);
  const watcher = watch(({ lastId }) => lastId);
  const count = (state) => state.lastId++;
  primary.settle();
  primary.runs = 0;
  for (let ms = 1; ms <= 200; ms++) {
    write(count);
    primary.settle(1);
    assert.is(watcher.value, ms);
  }
  assert.ok(primary.runs < 2000, `${primary.runs} runs`);
});

test("a watcher that does not ask costs no run and no message, and is soon forgotten", () => {
  const { primary, watch, write } = auction();
  const watcher = watch(({ lastId }) => lastId, { isPaused: true });
  const count = (state) => state.lastId++;
  primary.settle();
  for (let ms = 0; ms < 100; ms++) {
    write(count);
    primary.settle(1);
  }
  assert.equal([primary.runs, primary.messages], [1, 1]);
  primary.ask(watcher);
  primary.settle();
  assert.equal([watcher.value, watcher.results], [100, 2]);
  primary.settle(1500);
  assert.is(primary.table.readBytes, 0);
  assert.is(primary.table.resume(1, { xid: 99, known: "", parked: watcher.xid }), undefined);
});

test("kept subscriptions give way to new ones at the limit", () => {
  const { primary, watch } = auction({ maxSubscriptions: 2 });
  watch(({ title }) => title);
  const paused = watch(({ lastId }) => lastId, { isPaused: true });
  primary.settle();
  assert.is(primary.table.refusal({ ...paused, known: "" }), undefined);
  watch(({ lots }) => lots.size);
  assert.match(primary.table.refusal({ ...paused, known: "" }), "maxSubscriptions");
});

test("after an upgrade, subscribers with limited rights must subscribe again", () => {
  const { primary, watch } = auction();
  const read = ({ title }) => title;
  const [, waiting, parked] = [{}, { scope: () => [] }, { scope: () => [], isPaused: true }].map((own) =>
    watch(read, own),
  );
  primary.settle();
  assert.equal(
    primary.table.upgraded().map(({ xid }) => xid),
    [waiting.xid],
  );
  assert.is(primary.table.resume(1, { xid: 99, known: "", parked: parked.xid }), undefined);
});

test("read sets beyond their memory count as whole tables, and stay right", () => {
  const { primary, watch, runsAfter } = auction({ maxSubscriptions: 100 });
  const long = "x".repeat(1000);
  const watchers = Array.from({ length: 100 }, (_, n) =>
    watch(({ notes }) => Array.from({ length: 50 }, (_, at) => notes.get(`${long} ${n} ${at}`)).at(-1)),
  );
  primary.settle();
  assert.ok(primary.table.readBytes < 1.1 * 2 ** 20, `${primary.table.readBytes} bytes`);
  runsAfter(({ notes }) => [0, 99].map((n) => notes.set(`${long} ${n} 49`, n)));
  assert.equal([watchers[0].value, watchers[1].value, watchers[99].value], [0, undefined, 99]);
});

test("the tree of ranges finds what a filter finds", () => {
  const random = new Random(SEED);
  const ranges = new KeyRanges();
  const nodes = [];
  const end = () => (random.chance(0.1) ? undefined : random.integer(0, 60));
  for (let id = 0; id < 2000; id++) {
    if (nodes.length > 0 && random.chance(0.47)) ranges.remove(nodes.splice(random.integer(0, nodes.length - 1), 1)[0]);
    else nodes.push(ranges.add({ low: end(), high: end() }, id));
    const key = random.integer(0, 60);
    const expected = nodes.filter(({ low = key, high = key }) => low <= key && key <= high).map(({ item }) => item);
    assert.is(
      ranges
        .containing(key)
        .toSorted((a, b) => a - b)
        .join(),
      expected.join(),
    );
  }
});

test.run();
