// Fills a plain state with one kind of entry up to a quota, reads all of it, and runs generated handlers on it. Then it
// changes every entry in each kind of step. Prints the heap that reading and changing took, as shares of what the quota
// counts.
//
//   plain-program.ts QUOTA_BYTES LEVEL [KIND...]
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../mod.ts";
import { MAX_KEPT_HOLES } from "../../src/kernel/util/holes.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { childrenOf, isObject, operate } from "../kernel/machine/generated-handlers.ts";
import { drain, hostAt } from "../kernel/machine/support.ts";

/** How to add an entry, to replace each entry, and to delete each. */
const CONTAINERS = {
  map: {
    empty: () => new Map(),
    add: (map, id, entry) => map.set(id, entry),
    update: (map, next) => map.forEach((entry, id) => void map.set(id, next(entry, id))),
    drain: (map) => map.forEach((_entry, id) => void map.delete(id)),
  },
  array: {
    empty: () => [],
    add: (array, _id, entry) => array.push(entry),
    update(array, next) {
      for (let at = array.length - 1; at >= 0; at--) array[at] = next(array[at], at);
    },
    drain(array) {
      while (array.length > 0) array.pop();
    },
  },
  object: {
    empty: () => ({}),
    add: (object, id, entry) => (object[id] = entry),
    update: (object, next) => Object.keys(object).forEach((id) => void (object[id] = next(object[id], id))),
    drain: (object) => Object.keys(object).forEach((id) => void delete object[id]),
  },
  set: {
    empty: () => new Set(),
    add: (set, _id, entry) => set.add(entry),
    update: (set, next) => [...set].forEach((entry) => void (set.delete(entry) && set.add(next(entry, entry)))),
    drain: (set) => set.forEach((entry) => void set.delete(entry)),
  },
};

const inPlace = (change) => (entry) => [change(entry), entry][1];
const negated = (number) => -1 - number;
const append = inPlace((list) => list.push(1));
const setField = inPlace((entry) => (entry.a = 1));

/** The container, a new entry, and the entry after a change. */
const KINDS = {
  objects: ["map", () => ({}), setField],
  accounts: ["array", (id) => ({ id, cents: 100 }), inPlace((account) => (account.day = account.cents++))],
  trimmed: ["array", (id) => ({ a: id, b: 1 }), inPlace((entry) => delete entry.a)],
  lists: ["array", () => [], append],
  orders: [
    "map",
    () => ({ lines: [1, 2, 3].map((product) => [product, 1]) }),
    inPlace(({ lines }) => lines.forEach((line) => void line[1]++)),
  ],
  dictionaries: ["map", (id) => Object.assign(Object.create(null), { id }), setField],
  sets: ["map", () => new Set([{}]), inPlace((set) => set.add(1))],
  maps: ["map", () => new Map([[1, {}]]), inPlace((map) => map.set(2, map.get(1)).delete(1))],
  dates: ["map", (id) => new Date(id), inPlace((date) => date.setTime(date.getTime() + 1))],
  bytes: ["map", () => new Uint8Array(60), inPlace((bytes) => bytes[0]++)],
  buffers: ["map", () => Buffer.from("hash"), inPlace((bytes) => bytes[0]++)],
  friends: ["map", (id, entries) => ({ friend: id > 0 && entries.get(id - 1) }), setField],
  ...Object.fromEntries(Object.keys(CONTAINERS).map((name) => [`${name} of numbers`, [name, (id) => id, negated]])),
};

/** The largest gap that a command may store. Allocating it would take the whole quota for one entry. */
const FARTHEST = MAX_KEPT_HOLES;

/**
 * Before feature level 8, the gaps would be filled. `migrate` gets real arrays, on which the engine takes time or memory
 * for a far gap, so it has a change of its own.
 */
const KINDS_WITH_GAPS = {
  "near gaps": ["array", (id) => Object.assign([], { [id % 20]: 1 }), inPlace((list) => (list[20] = 1))],
  "far gaps": [
    "array",
    (id) => Object.assign([], { [[1000, 4000, FARTHEST][id % 3]]: 1 }),
    inPlace((list) => list.shift()),
    append,
  ],
  "far ends": ["array", () => [1], inPlace((list) => (list.length = FARTHEST)), append],
};

const [quotaBytes, level] = process.argv.slice(2, 4).map(Number);
const chosen = process.argv.slice(4);
const heap = () => [collectGarbage(), process.memoryUsage().heapUsed][1];

function sharesOf([name, entryOf, changed, migrated = changed]): { reading: number; changing: number } {
  const container = CONTAINERS[name];
  let code = (_state) => {};
  const parts = {
    name: "m",
    init: () => ({ entries: container.empty(), small: { a: [{}], b: new Map() } }),
    commands: { run: command(v.any(), (state) => code(state)) },
    queries: { read: query(v.any(), (state) => code(state)) },
    deadline: () => 0,
    tick: (state) => void code(state),
  };
  const previous = defineMachine({ ...parts, version: 1 });
  const migrate = (state) => [container.update(state.entries, migrated), state][1];
  const host = hostAt(defineMachine({ ...parts, version: 2, previous, migrate }), level);
  const at = (version) => host.machine.versions.map((one) => (one.name === "m" ? { ...one, version } : one));
  host.machine.begin(at(1));
  const run = (next) => [(code = next), host.value("m", "run")][1];
  let size = 0;
  const add = (count) =>
    run(({ entries }) => {
      for (; count-- > 0; size++) container.add(entries, size, entryOf(size, entries));
    });
  const counted = () => [drain(host.machine.memory.measure()), host.machine.memory.bytes()][1];
  const before = heap();
  add(1000);
  for (let left = quotaBytes / counted() - 1; left >= 1; left--) add(1000);
  const bytes = counted();
  const share = () => (heap() - before) / bytes;

  const read = (value, levels) => {
    if (levels > 0 && isObject(value)) for (const child of childrenOf(value)) read(child, levels - 1);
  };
  const reading = run(({ entries }) => {
    for (const entry of entries.values?.() ?? Object.values(entries)) read(entry, 3);
    return share();
  });
  for (let seed = 1; seed <= 20; seed++) run(({ small }) => void operate(small, seed));
  run((state) => delete state.small);

  let changing = 0;
  const changeAll = ({ entries }) => {
    container.update(entries, changed);
    changing = Math.max(changing, share());
  };
  const digest = host.machine.stateDigest();
  code = changeAll;
  host.ask("m", "read");
  code = (state) => changeAll(state).missing.field;
  assert.is(host.run("m", "run").type, "failed");
  assert.is(host.machine.stateDigest(), digest);
  host.faults.length = 0;
  code = changeAll;
  host.tick();
  // A friend needs the earlier entries, and the engine allocates the gaps of a handler's own arrays.
  if (entryOf.length < 2 && migrated === changed)
    run(({ entries }) => container.update(entries, (_entry, id) => entryOf(Number(id))));
  assert.ok(host.machine.upgrade(at(2), host.context()));
  run(({ entries }) => void container.drain(entries));
  assert.equal(host.faults, []);
  return { reading, changing };
}

const kinds = Object.entries({ ...KINDS, ...(level >= 8 && KINDS_WITH_GAPS) });
for (const [kind, parts] of kinds.filter(([kind]) => chosen.length === 0 || chosen.includes(kind)))
  console.log(JSON.stringify({ kind, ...sharesOf(parts) }));
