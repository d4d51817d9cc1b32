// From feature level 7, a stored value reads back as it was stored, also through a snapshot, or its command fails.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table, VersionedMap } from "../../../mod.ts";
import { GraphRestoration } from "../../../src/kernel/machine/plain/graph-restoration.ts";
import { drain, hostAt } from "./support.ts";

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

  if ("snapshot" in parts) continue;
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
  for (const bytes of [[], [0xda, 2, 1], [0xda, 1, 0xdd, 5], [0xda, 0, 0xda, 0], [0xd8, 1, 1, 1], [0xda, 1, 0xb0]])
    assert.throws(
      (restoration = new GraphRestoration()) => [restoration.chunk(Uint8Array.from(bytes)), restoration.finish()],
      ({ code }) => code === "BadMessage",
      `${bytes}`,
    );
});

test.run();
