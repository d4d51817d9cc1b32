// What goes wrong with an index has a clear outcome, and changes nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { listTables, readRows } from "../../../src/kernel/client/admin/tables.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { tableDigests } from "../../harness/table-digests.ts";
import { drain, type Host, hostAt, throwsCode } from "./support.ts";

const bySeller = (lot) => [lot.seller];
const lotsOf = (count: number) => Array.from({ length: count }, (_, id) => [id, { seller: `s${id % 3}` }] as const);

/** The next command or query runs this. */
let act: (state) => unknown;

function shop(indexes, rows = 3) {
  return defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ lots: new Table(lotsOf(rows)), old: new Table() }),
    indexes,
    commands: { act: command(v.undefined(), (state) => act(state)) },
    queries: { look: query(v.undefined(), (state) => act(state)) },
  });
}

const next = (previous, indexes, more = {}) =>
  defineMachine({ ...previous, version: previous.version + 1, previous, indexes, ...more });

function run(host: Host, action: typeof act) {
  act = action;
  return host.run("shop", "act");
}

const keysBy = (host: Host, index, parts?) =>
  run(host, ({ lots }) => [...lots.by(index, parts)].map(([id]) => id)).value;
const lastFault = (host: Host) => host.faults.at(-1).error.message;

/** A host that runs version 1, and the versions to which it can switch. */
function before(machine, hooks?, level?: number) {
  const host = hostAt(machine, level, hooks);
  const to = host.machine.versions;
  host.machine.begin(to.map((one) => (one.name === "shop" ? { ...one, version: 1 } : one)));
  return { host, to };
}

function outcomeOf(steps: Iterator<number, boolean>): boolean {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

const MISTAKES: [(lot) => unknown, RegExp][] = [
  [(lot) => lot.missing.field, /./],
  [(lot) => lot.seller, /must return an array of parts.* not a string/],
  [() => null, /not null/],
  [() => [["a"]].values(), /not an iterator \(write a function\*\)/],
  [() => Promise.reject(new Error("late")), /not a promise/],
  [(lot) => [lot.missing], /a part must be a string, a number or a bigint, not undefined/],
  [() => new Array(1), /not undefined/],
  [() => [Number.NaN], /not NaN/],
  [() => [true], /not true/],
  [() => [["a"]], /not an array/],
  [() => [new Date(5)], /a Date \(use its getTime/],
  [() => [Date.now()], /reads the clock/],
  [() => [new Date().getUTCDay()], /reads the clock/],
  [() => [Math.random()], /reads a random number/],
];

test("a failing function fails the write, the dry run and a switch below level 9, and names the index and the row", () => {
  for (const [mistake, text] of MISTAKES) {
    const risky = (lot) => (lot.seller === "eve" ? mistake(lot) : []);
    const indexes = { lots: { bySeller, risky } };
    const isReported = (host: Host) => {
      assert.match(lastFault(host), /^the index "risky" failed for the row 1: /);
      assert.match(lastFault(host), text);
    };
    const write = ({ lots }) => void lots.set(1, { seller: "eve" });

    const host = hostAt(shop(indexes));
    const digests = tableDigests(host.machine);
    assert.is(run(host, write).code, "MachineFailed");
    isReported(host);
    assert.is(run(host, (state) => assert.throws(() => write(state), /risky/)).type, "ok");
    const replace = (state) => write({ lots: (state.lots = new Table(state.lots)) });
    assert.is(run(host, replace).code, "MachineFailed");
    isReported(host);
    assert.equal(tableDigests(host.machine), digests);

    const { host: old, to } = before(next(shop(undefined), indexes), undefined, 8);
    run(old, write);
    const bytes = old.machine.memory.counted().bytes;
    assert.is(outcomeOf(old.machine.dryRunMigration()), false);
    isReported(old);
    assert.is(old.machine.memory.counted().bytes, bytes);
    assert.is(old.machine.upgrade(to, old.context()), false);
    isReported(old);
    assert.is(run(old, ({ lots }) => lots.delete(1)).value, true);
    assert.is(old.machine.upgrade(to, old.context()), true);
    assert.equal(keysBy(old, bySeller), [0, 2]);
  }
});

test("from level 9, a failing row stops the dry run, but only makes the index unreadable at a switch", () => {
  const byLength = (lot) => [lot.seller.length];
  for (const isPrepared of [false, true]) {
    const { host, to } = before(next(shop(undefined), { lots: { byLength } }));
    run(host, ({ lots }) => void lots.set(9, {}));
    assert.is(outcomeOf(host.machine.dryRunMigration()), false);
    if (isPrepared) assert.ok(outcomeOf(host.machine.draftIndexes(to)));
    assert.ok(host.machine.upgrade(to, host.context()));
    assert.match(host.machine.report().problem, /"lots.byLength" .* fails for a stored row/);
    run(host, ({ lots }) => lots.delete(9));
    assert.equal(keysBy(host, byLength), [0, 1, 2]);
  }
});

test("a generator may give 1,000 distinct entries for a row, each an array of parts", () => {
  function* byNumber({ count, repeats = 1, stray }) {
    for (let at = 0; at < count * repeats; at++) yield [at % count];
    if (stray !== undefined) yield stray;
  }
  const host = hostAt(shop({ old: { byNumber } }));
  const entriesAfter = (row) =>
    run(host, ({ old }) => [...old.set(1, row).by(byNumber)].length).value ?? lastFault(host);
  assert.is(entriesAfter({ count: 1000, repeats: 5 }), 1000);
  for (const count of [1001, Infinity]) assert.match(entriesAfter({ count }), /at most 1000 entries/);
  assert.match(entriesAfter({ count: 1, stray: "red" }), /must yield arrays of parts, not a string/);
  assert.is(entriesAfter({ count: 0 }), 0);
});

test("each function gets its own copy of a row, and a second parameter keeps its default", () => {
  const [first, second] = [0, 1].map(() => (row, step = 1) => [(row.n += step)]);
  const host = hostAt(shop({ old: { first, second } }));
  const action = ({ old }) => {
    for (const key of [10, 20, 10]) old.set(key, { n: old.size });
    return [first, second].map((index) => [1, 2, 3].map((n) => [...old.by(index, [n])].length).join());
  };
  assert.equal(run(host, action).value, ["0,1,1", "0,1,1"]);
});

test("a row that fails after the dry run withdraws the node's support, unless migrate removes it", () => {
  const byLength = (lot) => [lot.seller.length];
  const migrate = (state) => void state.lots.delete(9) ?? state;
  for (const more of [{}, { migrate }]) {
    const { host } = before(next(shop(undefined), { lots: { byLength } }, more));
    assert.ok(outcomeOf(host.machine.dryRunMigration()));
    assert.is(host.machine.draftIndexes(), undefined);
    run(host, ({ lots }) => void lots.set(9, {}));
    assert.ok(outcomeOf(host.machine.draftIndexes()));
    assert.is(outcomeOf(host.machine.draftIndexes()), "migrate" in more);
  }
});

test("only new functions and written rows are indexed, and a restore calls each function once for each row", () => {
  let calls = 0;
  const counting = () => (lot) => [++calls && lot.seller];
  const counted = (work: () => unknown) => {
    calls = 0;
    work();
    return calls;
  };
  const [kept, added] = [counting(), counting()];
  const renamed = { migrate: ({ lots, old }) => ({ lots: old, old: lots }) };
  const machine = next(
    next(shop({ lots: { kept } }, 2000), { lots: { kept } }),
    { old: { same: kept, added } },
    renamed,
  );
  const { host, to } = before(machine);
  const bytes = () => host.machine.memory.counted().bytes;
  const withoutDraft = bytes();
  assert.is(
    counted(() => drain(host.machine.dryRunMigration())),
    2000,
  );
  const withDraft = bytes();
  assert.ok(withDraft > withoutDraft + 2000 * 100, "the quota counts a draft");
  run(host, ({ lots }) => void lots.set(7, { seller: "s0" }));
  assert.is(
    counted(() => drain(host.machine.draftIndexes(to))),
    2,
  );
  assert.is(
    counted(() => assert.ok(host.machine.upgrade(to, host.context()))),
    0,
  );
  assert.is(bytes(), withDraft);
  const restored = hostAt(machine);
  assert.is(
    counted(() => restored.restore(drain(host.machine.snapshot()))),
    2 * 2000,
  );
  assert.is(run(restored, ({ old }) => [...old.by(added, ["s0"])].length).value, 668);
});

test("a new index that would exceed the quota stops the dry run, but a kept one does not", () => {
  const passes = (first) =>
    outcomeOf(
      before(next(shop(first, 500), { lots: { bySeller } }), { maxStateBytes: 60_000 }).host.machine.dryRunMigration(),
    );
  assert.equal([passes(undefined), passes({ lots: { bySeller } })], [false, true]);
});

test("a table that moves to another field gets that field's indexes", () => {
  const backwards = (lot) => [-Number(lot.seller[1])];
  const host = hostAt(shop({ lots: { bySeller }, old: { backwards } }));
  run(host, (state) => void Object.assign(state, { old: state.lots, lots: new Table() }));
  assert.equal(run(host, ({ old }) => [...old.by(backwards)].map(([id]) => id)).value, [2, 1, 0]);
  assert.is(run(host, ({ old }) => void old.by(bySeller)).code, "MachineFailed");
  assert.match(lastFault(host), /no index with the function "bySeller"/);
});

test("below level 9, an index that was added without a new version is reported, and the switch builds it", () => {
  let calls = 0;
  const edited = (lot) => [++calls && lot.seller.toUpperCase()];
  for (const first of [undefined, { lots: {} }]) {
    const snapshot = drain(hostAt(shop(first), 8).machine.snapshot());
    const added = shop({ lots: { bySeller: edited } });
    for (const host of [hostAt(added), hostAt(next(added, added.indexes), 8)]) {
      const to = host.machine.versions;
      host.restore(snapshot);
      assert.match(host.machine.report().problem, /declares the index "lots.bySeller".* level 9, or a new version/);
      assert.is(run(host, ({ lots }) => void lots.by(edited)).code, "MachineFailed");
      if (first !== undefined) drain(host.machine.draftIndexes(to));
      calls = 0;
      assert.ok(host.machine.upgrade(to, host.context()));
      assert.is(calls, first === undefined ? 3 : 0);
      assert.equal([keysBy(host, edited, ["S1"]), host.machine.report().problem], [[1], undefined]);
    }
  }
});

test("a loop that moves or copies the rows of an index meets each once", () => {
  const byPrice = (lot) => [lot.price];
  for (const step of [5, -5]) {
    const action = ({ old }) => {
      for (const [id, price] of [10, 20, 95].entries()) old.set(id, { price });
      for (const [id, { price }] of old.by(byPrice, [], { reverse: step < 0 }).take(50))
        old.set(id, { price: price + step }).set(id + 3, { price: price + 2 * step });
      return [...old.values()].map(({ price }) => price);
    };
    const prices = [step, 2 * step].flatMap((change) => [10 + change, 20 + change, 95 + change]);
    assert.equal(run(hostAt(shop({ old: { byPrice } })), action).value, prices);
    assert.equal(action({ old: new Table() }), prices);
  }
});

test("bad declarations and arguments are refused", () => {
  for (const indexes of [[bySeller], { lots: [bySeller] }, { lots: bySeller }, { lots: { a: "seller" } }])
    throwsCode(() => shop(indexes), "InvalidOptions", /as in \{ lots: \{ bySeller \} \}/);
  throwsCode(() => shop({ lots: { a: bySeller, b: bySeller } }), "InvalidOptions", /one function twice/);
  throwsCode(() => hostAt(shop({ lost: { bySeller } })), "InvalidOptions", /a Table in "lost"/);
  throwsCode(() => hostAt(shop({ lots: { bad: () => 1 } })), "InvalidOptions", /"bad" failed for the row 0/);
  const lots = new Table(lotsOf(3));
  const scans = [
    () => lots.prefix([1]),
    () => lots.prefix(1),
    () => lots.between(1),
    () => lots.between(1, "2"),
    () => lots.between(1, 2, true),
    () => lots.between(1, 2, { reversed: true }),
    () => lots.between(1, 2, { reverse: 1 }),
    () => lots.between(1, 2, { after: "1" }),
    () => lots.by("bySeller"),
    () => lots.by(bySeller, "s1"),
    () => lots.by(bySeller, [undefined]),
    () => lots.by(bySeller, [], { after: 1 }),
    () => lots.by(bySeller, [], { after: ["s1", 1], from: ["s1"] }),
  ];
  for (const scan of scans)
    assert.throws(
      () => [...scan()],
      (error) => error instanceof TypeError,
      `${scan}`,
    );
});

test("operators see an index as a table, and page through it", async () => {
  const host = hostAt(shop({ lots: { bySeller } }, 330));
  const ask = async (machine, name, input) => host.ask(machine, name, input);
  const tables = await listTables(ask);
  assert.equal(
    tables.map(({ table, rows }) => `${table} ${rows}`),
    ["lots 330", "lots.bySeller 330", "old 0"],
  );
  const first = await readRows(ask, tables[1], { from: '["s2"]' });
  const second = await readRows(ask, tables[1], { from: '["s2"]', after: first.next });
  const rows = [...first.rows, ...second.rows].map(({ key, row }) => key + row);
  assert.equal(
    rows,
    Array.from({ length: 110 }, (_, at) => `[["s2"],${3 * at + 2}]{"seller":"s2"}`),
  );
  for (const from of ["7", "[null]", "[[], {}]"])
    assert.is(
      host.query("~system", "rows", { machine: "shop", table: "lots.bySeller", from: JSON.parse(from) }).code,
      "InvalidInput",
    );
});

const byClose = (lot) => (lot.isOpen ? [lot.closesAt] : undefined);
const unindexed = defineMachine({
  name: "auction",
  version: 1,
  init: () => ({ lots: new Table(), closed: 0 }),
  commands: {
    list: command(v.tuple([v.number(), v.number()]), ({ lots }, [id, ms], ctx) => {
      lots.set(id, { closesAt: ctx.now + ms, isOpen: true });
    }),
  },
  queries: { open: query(v.undefined(), ({ lots }) => [...lots].flatMap(([id, lot]) => (lot.isOpen ? id : []))) },
});
const auction = next(
  unindexed,
  { lots: { byClose } },
  {
    deadline: ({ lots }) => lots.by(byClose).next().value?.[1].closesAt,
    tick: (state, ctx) => {
      for (const [id, lot] of state.lots.by(byClose)) {
        if (lot.closesAt > ctx.now) break;
        state.lots.set(id, { ...lot, isOpen: false });
        state.closed++;
      }
    },
  },
);

test("an index by time keeps many deadlines", async () => {
  await using app = await openTest({ machines: [auction] });
  for (const [id, ms] of [300, 100, 200, 100].entries()) await app.machines.auction.list([id, ms]);
  for (const open of [[0, 2], [0], []]) {
    await app.advance(100);
    assert.equal(await app.machines.auction.open(), open);
  }
});

test("the simulator upgrades to a version with an index, and its check can read it", async () => {
  let closed = 0;
  const report = await simulate({
    machine: auction,
    seeds: Number(process.env["VIEWSTAMP_SEEDS"] ?? 1),
    rounds: 15,
    workload: ({ client, random }) => client.list([random.integer(1, 30), random.integer(1, 500)]),
    check: ({ state }) => {
      closed += state.closed;
      assert.is([...state.lots.by(byClose)].length, [...state.lots.values()].filter((lot) => lot.isOpen).length);
    },
  });
  assert.ok(report.ok, report.text);
  assert.ok(closed > 0);
});

test.run();
