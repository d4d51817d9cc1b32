// From feature level 7, a stored value reads back as it was stored, also through a snapshot, or its command fails.
// From level 8, that includes the empty slots of arrays.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table, VersionedMap } from "../../../mod.ts";
import { GraphRestoration } from "../../../src/kernel/machine/plain/graph-restoration.ts";
import { decodeStored } from "../../../src/kernel/protocol/codec/stored.ts";
import { decodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { drain, hostAt, throwsCode } from "./support.ts";

/** Runs functions as commands, on a replica that restarts on demand. */
function replicaOf(parts, level?) {
  let code = (_state) => {};
  const commands = { run: command(v.any(), (state) => code(state)) };
  const machine = defineMachine({ name: "m", version: 1, commands, ...parts });
  return {
    host: hostAt(machine, level),
    run(next) {
      code = next;
      return this.host.run("m", "run");
    },
    restart() {
      this.host = hostAt(machine).restore(drain(this.host.machine.snapshot()));
    },
  };
}

const inField = { store: (state, value) => void (state.value = value), load: (state) => state.value };
const PLACES = {
  "a plain state": { parts: { init: () => ({}) }, ...inField },
  "a field beside tables": { parts: { init: () => ({ rows: new Table() }) }, ...inField },
  "a row": {
    parts: { init: () => ({ rows: new Table() }) },
    store: ({ rows }, value) => void rows.set(1, value),
    load: ({ rows }) => rows.get(1),
  },
  "a state with its own snapshot": {
    parts: {
      init: () => new VersionedMap(),
      snapshot: (state) => state.snapshot(),
      restore: (state = new VersionedMap()) => ({ chunk: (slice) => void state.set(...slice), finish: () => state }),
    },
    store: (state, value) => void state.set(1, value),
    load: (state) => state.get(1),
  },
};

const kinds = () => ({ words: Object.create(null), hashes: [Buffer.from("ab"), Buffer.alloc(600), Uint8Array.of(1)] });
const seenIn = ({ words, hashes }) => [
  ["constructor" in words, "__proto__" in words, hashes[0].toString("hex")],
  hashes.map(Buffer.isBuffer),
];
const LAST_INDEX = 2 ** 32 - 2;
/** The farthest index that a command can give to an empty array. */
const FAR_INDEX = 2 ** 20;
/** The varuints of the greatest length of an array, and of the next number. */
const LONGEST = [0xff, 0xff, 0xff, 0xff, 0x0f];
const TOO_LONG = [0x80, 0x80, 0x80, 0x80, 0x10];
const seatsAt = (...indexes) => Object.assign([], Object.fromEntries(indexes.map((at) => [at, { cents: 900 }])));
const slotsOf = (array) => [array.length, Object.keys(array).map(Number)];
const LOSING = [
  () => /a/.exec("a"),
  () => Object.assign(new Map(), { total: 1 }),
  () => new (class extends Array {})(),
  () => new (class extends Uint8Array {})(1),
];

for (const [place, { parts, store, load }] of Object.entries(PLACES)) {
  test(`an object without a prototype and a Buffer keep their kinds in ${place}`, () => {
    const replica = replicaOf(parts);
    replica.run((state) => store(state, kinds()));
    const read = () => replica.run((state) => seenIn(load(state))).value;
    assert.equal(read(), seenIn(kinds()));
    replica.restart();
    assert.equal(read(), seenIn(kinds()));
  });

  test(`empty slots stay empty in ${place}, also after a failed command`, () => {
    const lists = () => [seatsAt(0, 17), seatsAt(3, 70_000, FAR_INDEX), new Array(3), [undefined].concat(new Array(1))];
    const replica = replicaOf(parts);
    replica.run((state) => store(state, lists()));
    const read = () => replica.run((state) => structuredClone(load(state)).map(slotsOf)).value;
    assert.equal(read(), lists().map(slotsOf));
    replica.run((state) => store(state, [seatsAt(1)]).missing.field);
    assert.equal(read(), lists().map(slotsOf));
    replica.restart();
    assert.equal(read(), lists().map(slotsOf));
    drain(replica.host.machine.memory.measure());
    assert.ok(replica.host.machine.memory.bytes() < 20_000);
    const digester = replica.host.machine.build.digester();
    for (const chunk of drain(replica.host.machine.snapshot())) digester.chunk(chunk);
    assert.ok(digester.finish().some(({ name }) => name === "m"));
  });

  test(`empty slots that were stored in ${place} before level 8 hold undefined`, () => {
    const replica = replicaOf(parts, 7);
    replica.run((state) => store(state, seatsAt(0, 2)));
    replica.restart();
    const read = () => replica.run((state) => slotsOf(load(state))).value;
    assert.equal(read(), [3, [0, 1, 2]]);
    assert.ok(replica.host.machine.upgrade(replicaOf(parts).host.machine.versions));
    assert.equal(read(), [3, [0, 1, 2]]);
    replica.run((state) => store(state, seatsAt(0, 2)));
    assert.equal(read(), [3, [0, 2]]);
  });

  if ("snapshot" in parts) continue;
  test(`an index that would make each later loop hang fails the command in ${place}`, () => {
    const replica = replicaOf(parts);
    replica.run((state) => store(state, seatsAt(0)));
    const book = (at) => replica.run((state) => store(state, Object.assign(load(state), { [at]: 1 }))).type;
    const storeNew = (at) => replica.run((state) => store(state, seatsAt(at))).type;
    assert.equal([book(4e9), book(FAR_INDEX + 2), storeNew(4e9), storeNew(FAR_INDEX + 1)], Array(4).fill("failed"));
    assert.equal(replica.run((state) => slotsOf(load(state))).value, [1, [0]]);
    assert.equal([book(FAR_INDEX + 1), book(2 * FAR_INDEX)], ["ok", "failed"]);
  });

  // At level 7, such an array is too large for the fields beside tables.
  if (place !== "a field beside tables")
    test(`an array that has gathered many empty slots in ${place} is returned as at level 7`, () => {
      for (const level of [7, 8]) {
        const replica = replicaOf(parts, level);
        replica.run((state) => store(state, []));
        for (const at of [35_000, 70_000])
          replica.run((state) => store(state, Object.assign(load(state), { [at]: 1 })));
        assert.is(replica.run(load).value.length, 70_001);
      }
    });

  test(`a value that would lose a part fails the command in ${place}, from level 7`, () => {
    const outcomes = (level) =>
      LOSING.map((make) => replicaOf(parts, level).run((state) => store(state, [make()])).type);
    assert.equal([new Set(outcomes(7)), new Set(outcomes(6))], [new Set(["failed"]), new Set(["ok"])]);
  });
}

test("init and migrate keep the kinds, also of the state itself", () => {
  for (const more of [() => ({}), () => ({ rows: new Table([[1, kinds()]]) })]) {
    const init = () => Object.assign(Object.create(null), kinds(), more());
    const previous = defineMachine({ name: "m", version: 1, init, commands: {} });
    const replica = replicaOf({ version: 2, previous, init, migrate: (old) => old });
    const at = (version) => replica.host.machine.versions.map((one) => (one.name === "m" ? { ...one, version } : one));
    replica.host.machine.begin(at(1));
    assert.ok(replica.host.machine.upgrade(at(2)));
    replica.restart();
    const { value } = replica.run((state) => ["toString" in state, seenIn(state), seenIn(state.rows?.get(1) ?? state)]);
    assert.equal(value, [false, seenIn(kinds()), seenIn(kinds())]);
  }
});

test("init and migrate keep empty slots", () => {
  for (const more of [() => ({}), () => ({ rows: new Table([[1, { seats: seatsAt(5, FAR_INDEX) }]]) })]) {
    const init = () => ({ seats: seatsAt(5, FAR_INDEX), ...more() });
    const previous = defineMachine({ name: "m", version: 1, init, commands: {} });
    const replica = replicaOf({ version: 2, previous, init, migrate: (old) => old });
    const at = (version) => replica.host.machine.versions.map((one) => (one.name === "m" ? { ...one, version } : one));
    replica.host.machine.begin(at(1));
    assert.ok(replica.host.machine.upgrade(at(2)));
    replica.restart();
    const { value } = replica.run((state) => [state, state.rows?.get(1) ?? state].map(({ seats }) => slotsOf(seats)));
    assert.equal(value, Array(2).fill([FAR_INDEX + 1, [5, FAR_INDEX]]));
  }
});

test("the methods of a plain state's array jump over a gap of billions, and a failed command is undone", () => {
  const FAR = 4_000_000_000;
  const work = ({ seats }) => {
    seats[FAR] = { cents: 100 };
    const seen = [
      seats.reduce((sum, { cents }) => sum + cents, 0),
      seats.reduceRight((indexes, _seat, at) => indexes.concat(at), []),
      seats.filter(({ cents }) => cents < 900).length,
      seats.flatMap((_seat, at) => at),
      [seats.some(({ cents }) => cents === 0), seats.every(({ cents }) => cents > 0)],
      [seats.indexOf(seats[FAR]), seats.lastIndexOf(seats[17]), seats.includes(0)],
      ...[seats.map(({ cents }) => cents), seats.slice(1)].map(slotsOf),
    ];
    seats.forEach((seat) => void seat.cents++);
    seats.unshift(seats.shift(), 1);
    seen.push(slotsOf(seats.splice(2, FAR - 10)), slotsOf(seats));
    seats.length = FAR_INDEX;
    return [...seen, slotsOf(seats.sort(() => 0))];
  };
  const replica = replicaOf({ init: () => ({ seats: Object.assign(seatsAt(0, 17, 3e9), { length: FAR }) }) });
  const read = () => replica.run(({ seats }) => [slotsOf(seats), seats[17]]).value;
  replica.run((state) => work(state).missing.field);
  assert.equal(read(), [[FAR, [0, 17, 3e9]], { cents: 900 }]);
  assert.equal(replica.run(work).value, [
    2800,
    [FAR, 3e9, 17, 0],
    1,
    [0, 17, 3e9, FAR],
    [false, true],
    [FAR, 17, false],
    [FAR + 1, [0, 17, 3e9, FAR]],
    [FAR, [16, 3e9 - 1, FAR - 1]],
    [FAR - 10, [16, 3e9 - 1]],
    [12, [0, 1, 11]],
    [FAR_INDEX, [0, 1, 2]],
  ]);
});

test("short gaps add up beyond the bound as they did at level 7, and the quota counts that", () => {
  const replica = replicaOf({ init: () => [] });
  for (let n = 1; n <= 32; n++) assert.is(replica.run((list) => void (list[n * 65_536] = n)).type, "ok");
  drain(replica.host.machine.memory.measure());
  assert.ok(replica.host.machine.memory.bytes() > 8 * FAR_INDEX);
});

const HEALTHY = {
  "fills a ring buffer": (list, n) => [(list[n % 4] = n), list.length, list.filter(Boolean)],
  "reuses deleted slots": (list, n) => [n % 3 || delete list[0], (list[list.findIndex((item) => !item)] = n)],
  "returns its array": (list, n) => Object.assign(list, { [3 * n]: n }),
  "serializes and spreads": (list, n) => [JSON.stringify(Object.assign(list, { [2 * n]: n })), [...list]],
  "stores undefined on purpose": (list) => [list.fill(undefined).push(undefined), Object.keys(list)],
};

for (const [what, work] of Object.entries(HEALTHY))
  test(`a program that ${what} gives the same results at levels 7 and 8`, () => {
    for (const { parts, store, load } of Object.values(PLACES)) {
      const [before, after] = [7, 8].map((level) => {
        const replica = replicaOf(parts, level);
        replica.run((state) => store(state, new Array(8)));
        return [1, 2, 3, 4, 5, 6].map((n) => {
          const { type, value } = replica.run((state, list = load(state)) => [work(list, n), store(state, list)]);
          assert.is(type, "ok");
          return value;
        });
      });
      assert.equal(after, before);
    }
  });

test("a push onto the longest array fails, and changes nothing", () => {
  const replica = replicaOf({ init: () => seatsAt(0, LAST_INDEX) });
  for (const name of ["push", "unshift"]) assert.is(replica.run((seats) => seats[name](1)).type, "failed");
  assert.equal(replica.run(slotsOf).value, [LAST_INDEX + 1, [0, LAST_INDEX]]);
});

test("the digest of the writes tells an empty slot from undefined, and one index from another", () => {
  const changes = [
    (list) => delete list[0],
    (list) => (list[0] = undefined),
    ...[[undefined], new Array(1), new Array(2), seatsAt(1, 3), seatsAt(2, 3)].map((item) => (list) => list.push(item)),
  ];
  const digests = changes.map((change) => {
    const replica = replicaOf({ init: () => [1] });
    replica.run((list) => void change(list));
    return replica.host.writes[0];
  });
  assert.is(new Set(digests).size, changes.length);
});

test("a row's item that is deleted and not stored fails the command, though it was undefined", () => {
  const replica = replicaOf({ init: () => ({ rows: new Table([[1, [undefined]]]) }) });
  assert.is(replica.run(({ rows }) => delete rows.get(1)[0]).type, "failed");
});

test("a history may share a sparse array with a row that is stored later", () => {
  const replica = replicaOf({ init: () => ({ rows: new Table([[1, { seats: seatsAt(FAR_INDEX) }]]) }) });
  const { type } = replica.run(({ rows }) => {
    const row = rows.get(1);
    if (!rows.has(2)) rows.set(2, { before: row.seats, other: seatsAt(5, 70_000) });
    row.seats[1] = 1;
    rows.set(1, row);
  });
  assert.is(type, "ok");
});

test("an operator's listing shows an array with empty slots by its indexes", () => {
  const { host } = replicaOf({ init: () => ({ rows: new Table([[1, [seatsAt(FAR_INDEX)]]]) }) });
  const { entries } = host.ask("~system", "rows", { machine: "m", table: "rows" });
  assert.equal(decodeValue(entries[0].row), [{ [FAR_INDEX]: { cents: 900 } }]);
});

test("stored bytes with an impossible length or index are refused, and a message has no empty slots", () => {
  const nested = Array(200).fill([2, 1, 0, 0xd2]).flat();
  for (const bytes of [[1, 1, 0, 1], [2, 1, 2, 1], [3, 2, 1, 1, 1, 1], [...TOO_LONG, 0], [...LONGEST, 0x7f], nested])
    throwsCode(() => decodeStored(Uint8Array.of(0xd2, ...bytes)), "BadMessage");
  assert.equal(slotsOf(decodeStored(Uint8Array.of(0xd2, ...LONGEST, 1, 7, 1))), [LAST_INDEX + 1, [7]]);
  throwsCode(() => decodeValue(Uint8Array.of(0xd2, 2, 0)), "BadMessage");
  throwsCode(() => new GraphRestoration(false).chunk(Uint8Array.of(0xde, 2, 0)), "BadMessage");
});

test("users who hold each other as friends are saved, whether one command stores them or many", () => {
  const USERS = 20_000;
  const befriend = (users, id) => {
    const user = { id, friends: new Set(id === 0 ? [] : [users.get(id - 1)]) };
    users.get(id - 1)?.friends.add(user);
    users.set(id, user);
  };
  const replica = replicaOf({ init: () => ({ users: new Map() }) });
  for (let id = 0; id < 200; id++) replica.run(({ users }) => befriend(users, id));
  replica.run(({ users }) => {
    for (let id = 200; id < USERS; id++) befriend(users, id);
  });
  replica.restart();
  const { value } = replica.run(({ users }) => {
    let last = users.get(0);
    while (last.id < USERS - 1) last = [...last.friends].at(-1);
    last.isLast = true;
    return users.get(USERS - 1).isLast;
  });
  assert.is(value, true);
});

test("bytes and dates that a handler has kept do not lead into the state in a later call", () => {
  const replica = replicaOf({ init: () => ({ bytes: new Uint8Array(1), at: new Date(0) }) });
  const kept = {};
  replica.run((state) => void Object.assign(kept, state));
  replica.run(() => void [kept.bytes.fill(9), kept.at.setTime(9)]);
  replica.run(({ bytes }) => void [kept.bytes.fill(8), bytes.length]);
  assert.equal(replica.run(({ bytes, at }) => [bytes[0], at.getTime()]).value, [0, 0]);
});

test("native code finds the bytes of a map as the handler has changed them, and afterwards as they are stored", () => {
  const STEPS = [
    (map, key) => map.get(key)?.fill(map.get(key)[0] + 1),
    (map) => [...map.values()].map((bytes) => bytes[0]++),
    (map, key) => map.set(key, Uint8Array.of(key)),
    (map, key) => map.has(0) && map.set(key, map.get(0)).get(0)[0]++,
    (map, key) => map.delete(key),
  ];
  const native = (map) => [...Map.prototype.entries.call(map)].map(([key, bytes]) => [key, bytes[0]]);
  for (let seed = 1; seed <= 40; seed++) {
    let drawn = seed;
    const below = (count) => (drawn = (drawn * 48_271) % 2_147_483_647) % count;
    let expected = new Map([0, 1, 2].map((key) => [key, Uint8Array.of(0)]));
    const replica = replicaOf({ init: () => structuredClone(expected) });
    for (let call = 0; call < 5; call++) {
      const steps = [0, 1, 2].map(() => [STEPS[below(STEPS.length)], below(4)] as const);
      const isRefused = below(3) === 0;
      const seen: unknown[] = [];
      const work = (map) => {
        // Two keys may hold the same bytes, and a mirror learns of each by a read.
        for (const [step, key] of steps) seen.push([step(map, key), [...map], native(map)][2]);
        return map;
      };
      const changed = work(structuredClone(expected));
      replica.run((map) => void (work(map) && isRefused && map.missing.field));
      assert.equal(seen.slice(steps.length), seen.slice(0, steps.length), `seed ${seed}`);
      if (!isRefused) expected = changed;
      assert.equal(replica.run(native).value, native(expected), `seed ${seed}`);
    }
  }
});

test("the dry run makes the facades in steps, so that the switch to feature level 7 need not", () => {
  const { machine } = replicaOf({ init: () => Array.from({ length: 5000 }, () => new Set()) }, 6).host;
  assert.ok(drain(machine.dryRunMigration()).length > 50);
  assert.equal(machine.plainStateOf("m").root.base.filter((guard) => guard.makeShown()).length, 0);
});

test("a load at feature level 6 leaves the facades to the dry run", () => {
  const [untried, tried] = [false, true].map((hasDryRun) => {
    const replica = replicaOf(
      { init: () => Array.from({ length: 100 }, (_, at) => (at % 2 ? new Set() : new Map())) },
      6,
    );
    replica.restart();
    const { machine } = replica.host;
    if (hasDryRun) drain(machine.dryRunMigration());
    return machine.plainStateOf("m").root.base.filter((guard) => guard.makeShown()).length;
  });
  assert.equal([untried, tried], [100, 0]);
});

test("a state of feature level 6 that counts more than the quota gets its facades only once it has shrunk", () => {
  const init = () => Array.from({ length: 1000 }, () => new Set());
  const commands = { shrink: command(v.any(), (sets) => void sets.splice(100)) };
  const missing = [false, true].map((shrinks) => {
    const host = hostAt(defineMachine({ name: "m", version: 1, init, commands }), 6, { maxStateBytes: 300_000 });
    const { machine } = host;
    drain(machine.dryRunMigration());
    if (shrinks) host.value("m", "shrink");
    for (let count = 0; count < 2; count++) drain(machine.memory.measure());
    return machine.plainStateOf("m").root.base.filter((guard) => guard.makeShown()).length;
  });
  assert.equal(missing, [1000, 0]);
});

test("at feature level 6, handlers leave as many facades of nested collections as they found", () => {
  const init = () => ({ sets: Array.from({ length: 100 }, () => new Set([1])) });
  const count = ({ sets }) => sets.filter((set, at) => set.has(1) && set === sets[at]).length;
  const calls = { commands: { run: command(v.any(), count) }, queries: { read: query(v.any(), count) } };
  const host = hostAt(defineMachine({ name: "m", version: 1, init, ...calls }), 6);
  const missing = [1, 2].map(() => {
    assert.equal([host.value("m", "run"), host.ask("m", "read")], [100, 100]);
    return host.machine.plainStateOf("m").root.base.sets.base.filter((guard) => guard.makeShown()).length;
  });
  assert.equal(missing, [100, 0]);
});

test("while a plain state of feature level 6 exceeds the quota, only a switch that moves it into tables goes ahead", () => {
  const init = () => Array.from({ length: 1000 }, () => new Set());
  const commands = { shrink: command(v.any(), (sets) => void sets.splice(100)) };
  const first = defineMachine({ name: "m", version: 1, init, commands });
  const faults: string[] = [];
  const hooks = { maxStateBytes: 300_000, trace: ({ error }) => faults.push(error) };
  const passes = ({ machine }) => {
    for (const steps = machine.dryRunMigration(); ;) {
      const { done, value } = steps.next();
      if (done) return value;
    }
  };
  const host = hostAt(first, 6, hooks);
  assert.is(passes(host), false);
  assert.match(faults.pop(), /its state would take \d+ KiB, and the quota is 293 KiB, so the switch waits/);

  const withVersion2 = (parts) =>
    hostAt(defineMachine({ ...first, version: 2, previous: first, ...parts }), 6, hooks).restore(
      drain(host.machine.snapshot()),
    );
  assert.is(passes(withVersion2({})), false);
  assert.match(faults.pop(), "so the switch waits");
  const migrate = (sets) => ({ sets: new Table(sets.entries()) });
  assert.is(passes(withVersion2({ init: () => migrate([]), migrate })), true);
  assert.is(passes(hostAt(first, 7, hooks)), true);
  host.value("m", "shrink");
  assert.equal([passes(host), faults], [true, []]);
});

test("a selector that remembers its results by the identity of its argument gives no stale one", () => {
  const PARTS = [(state) => state, ({ list }) => list, ({ list }) => list[0], ({ map }) => map.get(1)];
  const NESTED = [({ list }) => list[0].set];
  for (const level of [6, 7])
    for (const partOf of level === 6 ? [...PARTS, ...NESTED] : PARTS) {
      const replica = replicaOf({ init: () => ({ list: [{ set: new Set() }], map: new Map([[1, {}]]) }) }, level);
      const seen = new WeakSet();
      const isNew = (state) => [!seen.has(partOf(state)), seen.add(partOf(state)).has(partOf(state))];
      for (let call = 0; call < 3; call++) assert.equal(replica.run(isNew).value, [true, true], `${level} ${partOf}`);
    }
});

test("the switch to feature level 7 mirrors each collection, wherever it lies", () => {
  const init = () => {
    const shared = new Set<unknown>([1]);
    const state = { list: [{ shared }], map: new Map([[new Set([2]), new Map([[3, 4]])]]), empty: new Set() };
    shared.add(new Set([5])).add(state);
    return state;
  };
  const sizes = ({ list: [{ shared }], map, empty }) =>
    [shared, [...shared][1], map, ...[...map][0], empty].map((one) =>
      Reflect.get(Object.getPrototypeOf(one), "size", one),
    );
  const members = ({ map }) => [...Set.prototype.values.call([...map.keys()][0])];
  const replica = replicaOf({ init });
  const { machine } = replica.host;
  const newest = machine.versions;
  machine.begin(replicaOf({ init }, 6).host.machine.versions);
  assert.ok(machine.upgrade(newest));
  assert.equal(replica.run((state) => [sizes(state), members(state)]).value, [sizes(init()), [2]]);
});

test("a refused delete keeps the order of a large map", () => {
  const replica = replicaOf({ init: () => new Map(Array.from({ length: 5000 }, (_, at) => [at, at])) });
  replica.run((map) => map.delete(0).missing.field);
  assert.equal(replica.run((map) => [map.keys().next().value, Map.prototype.get.call(map, 0)]).value, [0, 0]);
});

test("a snapshot of a graph that is cut short or leads nowhere is refused", () => {
  const holey = [
    [2, 2, 0, 1, 1, 1],
    [3, 1, 3, 1],
    [3, 2, 1, 1, 1, 1],
    [3, 1, 0x81, 0x30, 1],
    [3, 1, 1],
    [...TOO_LONG, 0],
  ];
  const full = [[], [0xda, 2, 1], [0xda, 1, 0xdd, 5], [0xda, 0, 0xda, 0], [0xd8, 1, 1, 1], [0xda, 1, 0xb0]];
  for (const bytes of [...full, ...holey.map((rest) => [0xde, ...rest]), [0xde, ...LONGEST, 0xfe, ...LONGEST.slice(1)]])
    assert.throws(
      (restoration = new GraphRestoration(true)) => [restoration.chunk(Uint8Array.from(bytes)), restoration.finish()],
      ({ code }) => code === "BadMessage",
      `${bytes}`,
    );
});

test.run();
