// A command fails exactly if it changes a row and does not store it, however much it reads before and in between.
import { inspect, isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { hostAt } from "./support.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? sample(18, 200));
const SET_TIME = Date.prototype.setTime;

const newRow = () => ({
  n: 0,
  list: [{ n: 0 }],
  map: new Map([["a", { n: 0, bytes: new Uint8Array(1) }]]),
  set: new Set([0]),
  at: new Date(0),
  dates: new Set([new Date(0)]),
  bytes: new Uint8Array(2),
  words: Object.assign(Object.create(null), { n: 0 }),
});

const bulk = new Table([[0, ["x".repeat(2 << 20)]]]);
/** Once puts all later rows behind traps. Three times is more than level 6 remembers. */
const readMuch = (state) => void state.bulk.get(0);
const init = () => ({ rows: new Table([0, 1, 2].map((key) => [key, newRow()])), log: new Table(), bulk });

const shop = (handler, more = {}) =>
  defineMachine({ name: "shop", version: 1, init, commands: { run: command(v.any(), handler) }, ...more });
const outcome = (handler, level?, more?) => hostAt(shop(handler, more), level).run("shop", "run");

/** Each takes a part of a row now, and returns a function that changes it for good. */
const CHANGES = {
  field: (row) => () => row.n++,
  newField: (row) => () => Object.defineProperty(row, `x${Object.keys(row).length}`, { value: 1, enumerable: true }),
  push:
    ({ list }) =>
    () =>
      list.push({}),
  item:
    ({ list: [item] }) =>
    () =>
      item.n++,
  mapEntry:
    ({ map }) =>
    () =>
      map.set(map.size, 0),
  mapValue: ({ map }) =>
    (
      (value) => () =>
        value.n++
    )([...map.values()][0]),
  mapBytes: ({ map }) =>
    (
      (bytes) => () =>
        bytes[0]++
    )(map.get("a").bytes),
  word:
    ({ words }) =>
    () =>
      words.n++,
  member:
    ({ set }) =>
    () =>
      set.add(set.size),
  date:
    ({ at }) =>
    () =>
      at.setUTCSeconds(at.getUTCSeconds() + 1),
  dateMember:
    ({ dates: [at] }) =>
    () =>
      at.setTime(at.getTime() + 1),
  bytes:
    ({ bytes }) =>
    () =>
      bytes[0]++,
  buffer:
    ({ bytes }) =>
    () =>
      new Uint8Array(bytes.buffer, bytes.byteOffset)[1]++,
};

test("a generated command fails exactly if a table would lose a change that a Map keeps", () => {
  const perform = (state, steps) => {
    const { rows } = state;
    const held = new Map();
    const hold = (key, row) => held.set(key, { row, changes: row && Object.values(CHANGES).map((take) => take(row)) });
    for (const [action, key, change] of steps) {
      if (action === "readMuch") readMuch(state);
      if (!held.has(key)) hold(key, key % 2 ? rows.get(key) : [...rows].find(([one]) => one === key)?.[1]);
      if (action === "set" && !rows.has(key)) hold(key, newRow());
      if (action === "change") held.get(key).changes?.[change]();
      else if (action !== "readMuch") rows[action](key, held.get(key).row);
    }
    return structuredClone([0, 1, 2, 3].map((key) => rows.get(key)));
  };
  const random = new SeededRandom(Number(process.env["SEED"] ?? 1));
  const below = (count) => Math.floor(random.next() * count);
  const actions = ["readMuch", "readMuch", "change", "change", "change", "set", "set", "set", "delete", "clear"];
  let losses = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const step = () => [actions[below(actions.length)], below(4), below(Object.keys(CHANGES).length)];
    const steps = Array.from({ length: 1 + (round % 9) }, step);
    const copied = hostAt(shop(perform, { checks: { rows: false } })).value("shop", "run", steps);
    const isLost = !isDeepStrictEqual(copied, perform({ rows: new Map(init().rows), bulk: new Map() }, steps));
    const host = hostAt(shop(perform));
    const { value } = host.run("shop", "run", steps);
    assert.ok(isDeepStrictEqual(value, isLost ? undefined : copied), JSON.stringify(steps));
    if (isLost) assert.match(host.faults[0].error.message, "call rows.set(key, row)");
    losses += Number(isLost);
  }
  assert.ok(losses > ROUNDS / 8 && losses < (ROUNDS * 7) / 8);
});

test("a late change to any part fails from level 7, and replays as dropped at level 6", () => {
  const changes = Object.entries({ deleted: (row) => () => delete row.n, ...CHANGES });
  for (const [name, take] of changes.slice(0, sample(4, changes.length)))
    for (const isTrapped of [false, true]) {
      const late = (state) => {
        if (isTrapped) readMuch(state);
        const change = take(state.rows.get(0));
        for (let count = 0; count < 3; count++) readMuch(state);
        change();
      };
      assert.equal([outcome(late, 6).type, outcome(late).type], ["ok", "failed"], name);
    }
});

test("a change after set is found however much was read, also in an object that the handler made", () => {
  for (const made of [(row) => row, (row) => ({ ...row }), (row) => Object.assign(row, { own: { n: 0 } })])
    for (const [isTrapped, readsBeforeSet] of [0, 1, 2, 3].map((bits) => [bits & 1, bits & 2])) {
      const handler = (state) => {
        if (isTrapped) readMuch(state);
        const row = made(state.rows.get(0));
        const part = row.own ?? row;
        for (let count = 0; readsBeforeSet && count < 3; count++) readMuch(state);
        state.rows.set(0, row);
        for (let count = 0; count < 3; count++) readMuch(state);
        part.n++;
      };
      assert.equal([outcome(handler, 6).type, outcome(handler).type], ["ok", "failed"]);
    }
});

test("a row that is itself a list, a collection, a date or bytes is watched too", () => {
  const cases = [
    [[2, 1], (row) => row.sort()],
    [new Map([[1, 1]]), (row) => row.clear()],
    [new Set([1]), (row) => row.delete(1)],
    [new Date(0), (row) => row.setTime(1)],
    [new Uint8Array(1), (row) => row.fill(1)],
  ];
  for (const [stored, change] of cases)
    for (const stores of [false, true]) {
      const handler = (state) => {
        readMuch(state);
        const row = state.rows.get(0);
        change(row);
        if (stores) state.rows.set(0, row);
      };
      const more = { init: () => ({ rows: new Table([[0, stored]]), bulk }) };
      assert.is(outcome(handler, undefined, more).type, stores ? "ok" : "failed", `${change}`);
    }
});

test("one lost change among many changed rows is found", () => {
  const rows = new Table(Array.from({ length: 300 }, (_, key) => [key, { n: 0, text: "x".repeat(50_000) }]));
  for (const forgotten of [undefined, 0, 40, 299]) {
    const handler = (state) => {
      const all = [...state.rows];
      for (const [, row] of all) row.n++;
      // Reading lets the check release the changed copies.
      for (const [key, row] of all) if (state.rows.get(key) && key !== forgotten) state.rows.set(key, row);
    };
    assert.is(outcome(handler, undefined, { init: () => ({ rows }) }).type, forgotten === undefined ? "ok" : "failed");
  }
});

const HEALTHY = {
  "changes a structuredClone": ({ rows }) => {
    const copy = structuredClone({ row: rows.get(0) }).row;
    for (const take of Object.values(CHANGES)) take(copy)();
    return copy;
  },
  "prints and serializes": ({ rows }) => [
    // Node labels a proxy as `Proxy(…)`.
    inspect(rows.get(0), { depth: 9 }).replace(/^Proxy\((.*)\)$/s, "$1"),
    JSON.stringify(rows.get(0)),
  ],
  compares: ({ rows }) => [rows.get(1), newRow(), {}].map((other) => isDeepStrictEqual(rows.get(0), other)),
  freezes: ({ rows }) => {
    const row = Object.freeze(rows.get(0));
    return [row, Object.freeze(row.list)[0] === row.list[0], Object.isFrozen(row)];
  },
  "puts its own object into a row": ({ rows }) => {
    const [row, own] = [rows.get(0), {}];
    row.list.unshift(own);
    row.list.reverse();
    return [row.list.indexOf(own), rows.set(0, row).get(0)];
  },
  "stores the kinds that it has read": ({ rows }) => {
    rows.set(0, { ...rows.get(0), text: Buffer.from("a") });
    rows.set(1, { ...rows.get(0) });
    const { words, text } = rows.get(1);
    return [Object.getPrototypeOf(words), `${text}`];
  },
  "derives an object from a row": ({ rows }) => {
    const derived = Object.assign(Object.create(rows.get(0)), { n: 1 });
    return [derived.n, Object.getPrototypeOf(derived).n];
  },
  "stores its own proxy of a row": ({ rows, log }) => {
    const redacted = (row) => new Proxy(row, { get: (_, key) => (key === "n" ? "hidden" : row[key]) });
    log.set(1, redacted(rows.get(0)));
    log.set(2, { row: redacted(rows.get(0)) });
    return [log.get(1).n, log.get(2).row.n];
  },
  "takes a change back": ({ rows }) => {
    const { list } = rows.get(0);
    list.push(1);
    return list.pop();
  },
  "moves a changed row": ({ rows, log }) => void log.set(7, Object.assign(rows.get(0), { n: 1 })),
  "stores a changed spread": ({ rows }) => {
    const next = { ...rows.get(0) };
    next.list.push(1);
    return rows.set(0, next).get(0);
  },
  "keeps a history": ({ rows, log }) => {
    const row = rows.get(0);
    if (!log.has(1)) log.set(1, { before: row, list: row.list });
    row.list.push(1);
    return [rows.set(0, row).get(0), log.get(1)];
  },
  "reuses one object for many rows": ({ log }) => {
    const row = { n: 0 };
    for (; row.n < 3;) if (!log.has(++row.n)) log.set(row.n, row);
    return [...log];
  },
  "keeps a row in a field": (state) => {
    state.last = state.rows.get(0);
  },
};

for (const [what, handler] of Object.entries(HEALTHY))
  test(`a command that ${what} gives the same result with and without traps`, () => {
    const expected = outcome(handler, undefined, { checks: { rows: false } });
    assert.is(expected.type, "ok");
    for (const before of [() => {}, readMuch])
      assert.equal(
        outcome((state) => [before(state), handler(state)][1]),
        expected,
      );
  });

test("the setters of dates are real again after a handler", () => {
  outcome((state) => [readMuch(state), state.rows.get(0).at.missing.field]);
  assert.is(Date.prototype.setTime, SET_TIME);
});

test("a migration moves no traps into a state without tables", () => {
  const ownSnapshot = { snapshot: () => [].values(), restore: () => ({ chunk() {}, finish: Object }) };
  for (const more of [{}, ownSnapshot]) {
    const migrate = (old) => [readMuch(old), { rows: new Map(old.rows) }][1];
    const clone = ({ rows }) => structuredClone(rows.get(0));
    const previous = shop(clone);
    const host = hostAt(shop(clone, { version: 2, previous, init: () => ({ rows: new Map() }), migrate, ...more }));
    const versions = (version) => [
      { name: "shop", version },
      { name: "~system", version: 7 },
    ];
    host.machine.begin(versions(1));
    assert.ok(host.machine.upgrade(versions(2), host.context()));
    assert.equal(host.value("shop", "run"), structuredClone(newRow()));
  }
});

test.run();
