// From feature level 6, users' handlers get the cluster's clock and randomness, lose no change to a row, and report
// what they wrote. Before that level they run as their entries were written.
import { inspect, isDeepStrictEqual, types } from "node:util";
import { deserialize, serialize } from "node:v8";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, Host, hostAt } from "./support.ts";

const DATE = 1_900_000_000_000;
const globals = () => [Date, Date.now, Date.prototype.constructor, Math.random, structuredClone, JSON.stringify];
/** Read before any handler has run, so that a replacement that an earlier test has leaked is no part of it. */
const GLOBALS_AT_LOAD = globals();
const tables = () => ({ rows: new Table([0, 1, 2].map((key) => [key, { list: [] }])), log: new Table() });
const box = (handler, more = {}) =>
  defineMachine({
    name: "box",
    version: 1,
    init: tables,
    commands: { run: command(v.any(), handler) },
    queries: { read: query(v.any(), handler), state: query(v.any(), (state) => state) },
    ...more,
  });
const dated = (machine, level?) => Object.assign(hostAt(machine, level), { now: 1000, calendarOffset: DATE - 1000 });
const versions = (version, level) => [
  { name: "box", version },
  { name: "~system", version: level },
];

/** Runs functions as commands of one machine. */
function runner(init, level?) {
  let next = (_state, _ctx) => {};
  const host = dated(
    box((state, _input, ctx) => next(state, ctx), { init }),
    level,
  );
  const run = (code) => {
    next = code;
    return host.run("box", "run");
  };
  return { host, run };
}

// biome-ignore lint/complexity/useDateNow: each way to read the clock is under test
const clocks = () => [Date.now(), new Date().getTime(), new (class extends Date {})().getTime(), Date.parse(Date())];
const ownSnapshot = { init: Object, snapshot: () => [1].values(), restore: () => ({ chunk() {}, finish: Object }) };

for (const [what, more] of Object.entries({
  tables: {},
  "a plain state": { init: Object },
  "a snapshot of its own": ownSnapshot,
}))
  test(`with ${what}, commands and queries read the cluster's date`, () => {
    const host = dated(box(clocks, more));
    assert.equal([host.value("box", "run"), host.ask("box", "read")].flat(), Array(8).fill(DATE));
  });

test("schemas, ticks, session ends and migrations get the same values on every replica", () => {
  const stamp = () => [Date.now(), Math.random()];
  const first = box(Object, {
    init: () => ({ stamps: [stamp()] }),
    commands: { run: command(v.optional(v.any(), stamp), (state, input) => void state.stamps.push(input)) },
    deadline: () => (Date.now() === DATE ? 0 : undefined),
    tick: (state) => void state.stamps.push(stamp()),
    sessionEnded: (state) => void state.stamps.push(stamp()),
  });
  const migrate = ({ stamps }) => ({ stamps: [...stamps, stamp()] });
  const [one, other] = [1, 2].map(() => {
    const host = dated(defineMachine({ ...first, version: 2, previous: first, migrate }));
    host.machine.begin(versions(1, 6));
    host.value("box", "run");
    host.tick();
    host.endSession("1.1");
    assert.ok(host.machine.upgrade(versions(2, 6), host.context()));
    return host.ask("box", "state").stamps;
  });
  assert.equal(one, other);
  assert.equal(
    one.map(([date]) => date),
    [0, DATE, DATE, DATE, DATE],
  );
  assert.is(new Set(one.map(([, random]) => random)).size, 5);
});

test("Math.random leaves the stream of ctx.random alone", () => {
  const [quiet, noisy] = [0, 3].map((draws) =>
    dated(box((_state, _input, ctx) => [Array.from({ length: draws }, Math.random), ctx.random()])).value("box", "run"),
  );
  assert.is(noisy[1], quiet[1]);
  assert.is(new Set(noisy.flat()).size, 4);
});

test("a clock fails no command in a cluster without a date, and a loop that waits for it ends", () => {
  assert.is(hostAt(box(() => Date.now())).run("box", "run").type, "ok");
  const wait = () => {
    const end = Date.now() + 5;
    while (Date.now() < end);
    return end;
  };
  assert.is(dated(box(wait)).value("box", "run"), DATE + 5);
});

test("a live query that reads the clock is known to depend on time", () => {
  for (const [handler, reads] of [
    [() => Date.now(), 1],
    [() => new Date(5), 0],
  ]) {
    let count = 0;
    hostAt(box(handler)).machine.query(encodeCall("box", "read", 0), 0, undefined, undefined, () => count++);
    assert.is(count, reads);
  }
});

test("level 5, and a check that is turned off, keep the host's clock and randomness", () => {
  const real = [Date, Math.random];
  const handler = () => [Date === real[0], Math.random === real[1]];
  assert.equal(dated(box(handler), 5).value("box", "run"), [true, true]);
  assert.equal(dated(box(handler, { checks: { clock: false } })).value("box", "run"), [true, false]);
  assert.equal(dated(box(handler, { checks: { randomness: false } })).value("box", "run"), [false, true]);
});

test("every global is restored before a fault is reported, and one that a handler keeps gives real values", () => {
  let [kept, inListener] = [[], []];
  const failing = () => {
    kept = globals();
    throw new Error("a bug");
  };
  hostAt(box(failing, { init: Object }), 6, { trace: () => (inListener = globals()) }).run("box", "run");
  for (const restored of [inListener, globals()])
    for (const [at, real] of GLOBALS_AT_LOAD.entries()) assert.is(restored[at], real);
  const start = Date.now();
  assert.ok(new kept[0]().getTime() >= start && kept[1]() >= start);
});

test("dates keep their class", () => {
  const tests = [
    (date) => date instanceof Date && new Date(5).getTime() === 5 && new Date(2000, 1).getMonth() === 1,
    (date) => date.constructor === Date && new Date().constructor === Date && Date.name === "Date",
    (date) => inspect(date) === date.toISOString() && Date.UTC(1970) === 0,
    (date) => new date.constructor(5).getTime() === 5,
    (date) => Object.assign(date, { constructor: 1 }).constructor === 1,
  ];
  for (const holds of tests) assert.is(dated(box((_, date) => holds(date))).value("box", "run", new Date(1)), true);
});

test("openTest has the same rules, on its own clock", async () => {
  const handler = (state, fails) => {
    state.at = Date.now();
    if (fails) throw new MachineError("NO");
  };
  await using app = await openTest({ now: DATE, machines: [box(handler, { init: Object })] });
  await app.machines.box.run(false);
  await app.advance(5);
  assert.is(await app.machines.box.run(true).catch(({ code }) => code), "NO");
  await app.machines.box.read(false);
  assert.equal(await app.machines.box.state(), { at: DATE });
});

test("a generated command fails exactly if a table would lose a change that a Map keeps", () => {
  const perform = ({ rows }, steps) => {
    const held = new Map();
    for (const [action, key] of steps) {
      if (!held.has(key)) held.set(key, key % 2 ? rows.get(key) : [...rows].find(([one]) => one === key)?.[1]);
      if (action === "set" && !rows.has(key)) held.set(key, { list: [] });
      if (action === "change") held.get(key)?.list.push(key);
      else if (action !== "read") rows[action](key, held.get(key));
    }
    return [0, 1, 2, 3].map((key) => rows.get(key));
  };
  const random = new SeededRandom(1);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  const actions = ["read", "change", "change", "change", "set", "set", "set", "delete", "clear"];
  let losses = 0;
  const rounds = sample(54, 400);
  for (let round = 0; round < rounds; round++) {
    const steps = Array.from({ length: 1 + (round % 9) }, () => [pick(actions), pick([0, 1, 2, 3])]);
    const copied = hostAt(box(perform), 5).value("box", "run", steps);
    assert.equal(hostAt(box(perform, { checks: { rows: false } })).value("box", "run", steps), copied);
    const isLost = JSON.stringify(copied) !== JSON.stringify(perform({ rows: new Map(tables().rows) }, steps));
    const host = hostAt(box(perform));
    assert.equal(host.run("box", "run", steps).value, isLost ? undefined : copied, JSON.stringify(steps));
    if (isLost) assert.match(host.faults[0].error.message, "call rows.set(key, row)");
    losses += Number(isLost);
  }
  assert.ok(losses > rounds / 8 && losses < (rounds * 7) / 8);
});

test("a change to the last of many rows is found, also in a tick, a session's end and a migration", () => {
  const init = () => ({
    rows: new Table(Array.from({ length: 5000 }, (_, key) => [[key], { text: "x".repeat(600) }])),
  });
  const change = (state) => {
    [...state.rows.values()].at(-1).text = "y".repeat(600);
    return state;
  };
  const hook = (state) => void change(state);
  const first = box(hook, { init, deadline: () => 0, tick: hook, sessionEnded: hook });
  const host = hostAt(defineMachine({ ...first, version: 2, previous: first, migrate: change }));
  host.machine.begin(versions(1, 6));
  host.run("box", "run");
  host.tick();
  host.endSession("1.1");
  assert.not(host.machine.upgrade(versions(2, 6)));
  assert.equal(
    host.faults.map(({ where }) => where),
    ["run", "tick", "sessionEnded", "migrate"],
  );
  assert.is(host.query("box", "read").type, "ok");
});

test("a command that walks a large table fails exactly if it loses a change to an early row", () => {
  const entries = Array.from({ length: 80 }, (_, key) => [key, { text: "x".repeat(50_000) }]);
  const init = () => ({ rows: new Table(entries), log: new Table() });
  const endings = {
    nothing: () => {},
    set: ({ rows }, row) => rows.set(1, { ...row }),
    delete: ({ rows }) => rows.delete(1),
    clear: ({ rows }) => rows.clear(),
    move: ({ log }, row) => log.set(7, row),
    "set another": ({ rows }) => rows.set(2, {}),
  };
  for (const [name, end] of Object.entries(endings))
    for (const endsAt of [1, 79, 15, 30, 45].slice(0, sample(2, 5))) {
      const walk = (state) => {
        let changed: object | undefined;
        for (const [key, row] of state.rows) {
          if (key === 1) changed = Object.assign(row, { n: 1 });
          if (key === endsAt) end(state, changed);
        }
      };
      const expected = name === "nothing" || name === "set another" ? "failed" : "ok";
      assert.is(hostAt(box(walk, { init })).run("box", "run").type, expected, `${name} at ${endsAt}`);
    }
});

test("a changed row may be stored as a copy, or elsewhere", () => {
  const handlers = [
    ({ rows }) => void rows.set(0, { ...Object.assign(rows.get(0), { n: 1 }) }),
    ({ rows, log }) => void log.set(7, Object.assign(rows.get(0), { n: 1 })),
    ({ rows, log }) => {
      const row = rows.get(0);
      log.set(log.size, { before: row });
      row.list.push(1);
      rows.set(0, row);
    },
  ];
  for (const handler of handlers) assert.is(hostAt(box(handler)).run("box", "run").type, "ok");
});

test("a new row may hold parts of a row that is changed and stored afterwards, but loses no change of its own", () => {
  const entries = [
    (row) => ({ before: row }),
    (row) => ({ ...row }),
    (row) => [{ lists: [row.list] }],
    (row) => ({ lists: new Map([["first", row.list]]) }),
  ];
  for (const entryOf of entries)
    for (const mistake of ["none", "the entry changes", "the row is not stored", "the row is stored too early"]) {
      const host = hostAt(
        box(({ rows, log }) => {
          const row = rows.get(0);
          const entry = entryOf(row);
          if (mistake === "the row is stored too early") rows.set(0, row);
          if (!log.has("id")) log.set("id", entry);
          row.list.push(1);
          if (mistake === "the entry changes") entry[0] = 1;
          if (mistake === "none" || mistake === "the entry changes") rows.set(0, row);
        }),
      );
      assert.is(host.run("box", "run").type, mistake === "none" ? "ok" : "failed", `${entryOf}: ${mistake}`);
    }
});

test("reversed begins at a prefix's last row, and replays older entries from before its first row", () => {
  const keys = [["a", 1], ["b"], ["b", 1], ["b", "z"], ["b", "z", 1n], ["c", 1]];
  const init = () => ({ rows: new Table(keys.map((key, at) => [key, at])) });
  const first = ({ rows }) =>
    [[], ["b"], ["b", 1], ["b", "z"], ["bb"], [""]].map((from) => [...rows.reversed(from)][0]?.[1]);
  const expected = [5, 4, 2, 4, 4, undefined];
  assert.equal([first(init()), hostAt(box(first, { init })).value("box", "run")], [expected, expected]);
  for (const handler of [first, () => first(init())])
    assert.equal(hostAt(box(handler, { init }), 5).value("box", "run"), [undefined, 1, 2, 3, 4, undefined]);
});

test("at level 5 a plain state keeps half a command, and from the switch it does not", () => {
  const { host, run } = runner(() => ({ n: 0 }));
  const half = (state) => {
    state.n++;
    throw new MachineError("NO", state);
  };
  host.machine.begin(versions(1, 5));
  run(half);
  assert.ok(host.machine.upgrade(versions(1, 6)));
  assert.equal([run(half).data, host.ask("box", "state")], [{ n: 2 }, { n: 1 }]);
});

test("at the switch, a replica that has aliases agrees with one that has restarted without them", () => {
  const [steady, restarted] = [runner(Object), runner(Object)];
  steady.host.machine.begin(versions(1, 5));
  steady.run((state) => void (state.a = state.b = { n: 0 }));
  restarted.host.restore(drain(steady.host.machine.snapshot()));
  for (const { host, run } of [steady, restarted]) {
    assert.ok(host.machine.upgrade(versions(1, 6)));
    run((state) => state.a.n++);
    assert.equal(host.ask("box", "state"), { a: { n: 1 }, b: { n: 0 } });
  }
});

test("an instance of a class from before the switch stays usable", () => {
  const { host, run } = runner(Object);
  host.machine.begin(versions(1, 5));
  run((state) => void Object.assign(state, Object.freeze({ pattern: /a/, list: Object.freeze([]) })));
  assert.ok(host.machine.upgrade(versions(1, 6)));
  assert.is(run((state) => state.list.push(state.pattern.test("a"))).value, 1);
});

test("the state shares nothing with the objects of init, and a failed migration keeps its aliases", () => {
  const shared = Object.freeze({ n: 0 });
  const first = box((state) => [++state.a.n, state.b.n], { init: () => ({ a: shared, b: shared }) });
  const migrate = (old) => old.a.n++ + old.missing.field;
  const host = hostAt(defineMachine({ ...first, version: 2, previous: first, migrate }));
  host.machine.begin(versions(1, 6));
  assert.not(host.machine.upgrade(versions(2, 6)));
  assert.equal(host.value("box", "run"), [1, 1]);
});

test("a state that contains itself is measured", () => {
  const { host, run } = runner(() => ({ text: "x".repeat(5000) }));
  run((state) => void (state.self = state));
  drain(host.machine.memory.measure());
  assert.ok(host.machine.memory.bytes() > 5000 && host.machine.memory.bytes() < 10_000);
});

test("a proxy prints, serializes and clones as the data that it stands for", () => {
  const init = () => ({ list: [{ n: 1 }], map: new Map([[1, new Set([2])]]), at: new Date(0) });
  const show = (state) => {
    state.list[0].n++;
    state.map.set(2, 3);
    return [
      inspect(state, { depth: 9 }),
      JSON.stringify(state),
      structuredClone([
        new (class {
          held = state;
        })(),
      ]),
    ];
  };
  assert.equal(runner(init).run(show).value, show(init()));
});

test("JSON.stringify uses the toJSON that an application has given to maps and sets", () => {
  const init = () => ({ user: { tags: new Set(["a"]), scores: new Map([["b", { seen: new Set([new Date(0)]) }]]) } });
  const show = ({ user }) => {
    const before = JSON.stringify(user);
    user.scores.get("b").seen.add(1);
    return [before, JSON.stringify([user]), JSON.stringify({ user })];
  };
  function toJSON(this: Iterable<unknown>, key: string) {
    return [key, ...this];
  }
  const prototypes = [Map.prototype, Set.prototype];
  for (const one of prototypes) Object.defineProperty(one, "toJSON", { value: toJSON, configurable: true });
  try {
    for (const level of [6, 7]) assert.equal(runner(init, level).run(show).value, show(init()));
  } finally {
    for (const one of prototypes) Reflect.deleteProperty(one, "toJSON");
  }
});

test("from feature level 7, an object that inherits from a part of the state keeps its own fields", () => {
  const overlay = ({ defaults }) => {
    Object.create(defaults).colour = "red";
    return defaults.colour;
  };
  const init = () => ({ defaults: { colour: "blue" } });
  assert.equal([runner(init).run(overlay).value, runner(init, 6).run(overlay).value], ["blue", "red"]);
});

test("a collection is one for code that asks the engine, as Lodash does, and no serializer finds it empty", () => {
  const user = (tag) => ({ tags: new Set([tag]), scores: new Map([[tag, { n: 1 }]]) });
  const init = () => ({ ...user("a"), a: user("a"), b: user("b") });
  const ask = ({ a, b, tags, scores }) => [
    [types.isSet(tags), types.isSet(a.tags), types.isMap(scores), types.isMap(a.scores), Object.keys(scores)],
    [b, user("a")].map((other) => isDeepStrictEqual(a, other)),
    isDeepStrictEqual(new Set(["a"]), tags),
    deserialize(serialize(tags)),
  ];
  const { run } = runner(init);
  assert.equal([run(ask).value, run(ask).value], [ask(init()), ask(init())]);
  assert.is.not(run(({ a, b }) => isDeepStrictEqual(a, b)).value, true);
  assert.is(runner(init, 6).run(({ tags }) => serialize(tags)).code, "MachineFailed");
  for (const misuse of [({ scores }) => serialize(scores), ({ scores }) => void (scores.total = 1)])
    assert.is(run(misuse).code, "MachineFailed");
});

test("a reducer may freeze the next state deeply, as Immer does, and the next command may change it", () => {
  const frozen = (value) => {
    if (Object(value) === value) Object.values(Object.freeze(value)).forEach(frozen);
    return value;
  };
  const { host, run } = runner(() => ({ doc: { n: 0, list: [{ tags: new Set([1]) }] } }));
  // Node labels a frozen proxy as `Proxy(…)`.
  const printed = (value) => inspect(value, { depth: 9 }).replace(/Proxy|[()]/g, "");
  const reduce = (state) => printed((state.doc = frozen({ ...state.doc, n: state.doc.n + 1 })).list);
  assert.equal([run(reduce).value, run(reduce).value], Array(2).fill(printed([{ tags: new Set([1]) }])));
  assert.is(run((state) => frozen(state).doc.list.push(2)).code, "MachineFailed");
  run((state) => state.doc.list.push(3));
  assert.equal(host.ask("box", "state"), { doc: { n: 2, list: [{ tags: new Set([1]) }, 3] } });
});

test("a deep freeze that follows hidden fields of a collection ends, and does not reach the state itself", () => {
  for (const seen of [undefined, new Set()]) {
    const freeze = (value) => {
      if (Object(value) !== value || seen?.has(value)) return;
      seen?.add(value);
      for (const key of Reflect.ownKeys(value)) freeze(value[key]);
      Object.freeze(value);
    };
    const { host, run } = runner(() => ({ map: new Map(), set: new Set(), n: 0 }));
    assert.is(run((state) => freeze([state.map, state.set])).type, "ok");
    assert.is(run((state) => void state.map.set(++state.n, state.set.add(1).size)).type, "ok");
    assert.equal(host.ask("box", "state"), { map: new Map([[1, 1]]), set: new Set([1]), n: 1 });
  }
});

test("a result that is a part of the state shows its handler's changes", () => {
  const steps = {
    read: () => {},
    field: ({ list }) => list[0].inner.n++,
    date: ({ list }) => list[0].at.setTime(1),
    item: ({ list }) => list.push({}),
  };
  const results = [(state) => state, ({ list }) => list, ({ list }) => [...list], ({ list }) => list[0]];
  const init = () => ({ list: [{ inner: { n: 0 }, at: new Date(0) }] });
  for (const step of Object.values(steps))
    for (const result of results) {
      const handler = (state) => [step(state), result(state)][1];
      const calls = { commands: { act: command(v.any(), handler) }, queries: { look: query(v.any(), handler) } };
      const host = hostAt(defineMachine({ name: "m", version: 1, init, ...calls }));
      assert.equal([host.ask("m", "look"), host.value("m", "act")], [handler(init()), handler(init())]);
    }
});

test("a build whose machine extends a built-in one has the same digest as a build without it", () => {
  const own = box(Object, { init: () => ({ n: 1 }) });
  const extended = defineMachine({ ...kv, version: 3, previous: kv });
  const [without, withIt] = [kv, extended].map((store) => new Host(withSystem([own, store])).machine);
  withIt.begin(without.versions);
  assert.is(withIt.stateDigest(), without.stateDigest());
});

test("a long array is cut and put back whole", () => {
  const list = Array.from({ length: 200_000 }, (_, at) => at);
  const { run } = runner(() => ({ list }));
  run((state) => state.list.splice(5, 150_000, {}).missing.field);
  assert.is(run((state) => state.list.length === list.length && state.list.every((n, at) => n === at)).value, true);
});

test("commands that leave different states report different writes, whatever they read", () => {
  const plain = () => ({
    a: { n: 0 },
    b: { n: 0 },
    list: [1, 1, 2],
    map: new Map([[1, 1]]),
    set: new Set(),
    at: new Date(0),
    bytes: new Uint8Array(2),
  });
  const changes = [
    () => {},
    ...["a", "b"].flatMap((key) => [
      (state) => state[key].n++,
      (state) => (state.c = state[key]),
      (state) => delete state[key],
    ]),
    ...[1, "1", null, undefined, [], {}, [1], [[1]], { 1: 1 }, new Set([1]), new Date(1), new Uint8Array(1)].flatMap(
      (value) => [
        (state) => (state.c = value),
        (state) => state.list.push(value),
        (state) => state.map.set(2, value),
        (state) => state.set.add(value),
      ],
    ),
    ...[0, 2].map((at) => (state) => state.list.splice(at, 1)),
    (state) => state.map.set(2, 0).set(3, 0),
    (state) => state.map.set(3, 0).set(2, 0),
    (state) => state.map.clear(),
    (state) => state.at.setTime(1),
    (state) => state.bytes[1]++,
  ];
  const ofTables = [() => {}, ({ log }) => log.set(1, 1), ({ log }) => log.set(1, 2), (state) => (state.n = 1)];
  for (const [init, codes] of [
    [plain, changes],
    [tables, ofTables],
  ]) {
    const [quiet, logging] = [() => {}, (state) => inspect(state, { depth: 9 })].map((log) =>
      codes.map((code) => {
        const { host, run } = runner(init);
        run((state) => void [log(state), code(state), log(state)]);
        return host.writes[0];
      }),
    );
    assert.equal([new Set(quiet).size, logging], [codes.length, quiet]);
  }
});

test("the digest of the state covers what init returned, from level 6", () => {
  const digests = (level) =>
    [1, 2].map((n) => hostAt(box(Object, { init: () => ({ n }) }), level).machine.stateDigest());
  assert.equal([new Set(digests(6)).size, digests(5)], [2, [undefined, undefined]]);
  assert.is(new Host(box(Object)).machine.stateDigest(), undefined);
});

test.run();
