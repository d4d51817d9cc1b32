// The laws: `prefix` and `between` give exactly the entries that a filter of the table gives, also in reverse. `by`
// gives what sorting the table by parts and key gives, after any commands, failures, restores and upgrades. And what a
// replica computes does not depend on how far it had built an index before the switch. A loop over `by`
// that writes visits the rows that matched at its start, in that order, as they are at their turn and if they still match.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { runningHandler } from "../../../src/kernel/machine/handlers/running-handler.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { tableDigests } from "../../harness/table-digests.ts";
import { drain, type Host, hostAt, sameBytes } from "./support.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SEEDS"] ?? sample(1, 12));
const PARTS = [-1n, 2n, Number.NEGATIVE_INFINITY, 0, 1.5, "", "a", "é"];

function order(a, b): number {
  if (!Array.isArray(a)) return typeof a === typeof b ? Number(a > b) - Number(a < b) : typeof a < typeof b ? -1 : 1;
  const at = a.findIndex((part, index) => index < b.length && order(part, b[index]) !== 0);
  return at < 0 ? a.length - b.length : order(a[at], b[at]);
}

const begins = (whole, parts) => order(whole.slice(0, parts.length), parts) === 0;

function* several(row, key) {
  for (const part of row.parts) yield [part];
  if (row.n % 2 === 0) yield row.parts;
  if (row.n % 7 === 0) yield [key].flat();
}

/** The distinct parts under which an index lists a row. */
function partsOf(index, key, row) {
  const result = index(structuredClone(row), structuredClone(key));
  const all = index === several ? [...result] : result === undefined ? [] : [result];
  return all.filter((parts, at) => all.findIndex((other) => order(other, parts) === 0) === at);
}

/** Looks at its rows again for each entry that it yields, so it sees what the loop has changed. */
class Reference {
  rows: [key: unknown, row: unknown][];
  constructor(source?: Reference) {
    this.rows = source?.rows ?? [];
  }
  set(key, row) {
    this.delete(key);
    this.rows = [...this.rows, [key, structuredClone(row)]];
  }
  delete(key) {
    this.rows = this.rows.filter(([other]) => order(other, key) !== 0);
  }
  clear() {
    this.rows = [];
  }
  entries = () => this.rows.toSorted(([a], [b]) => order(a, b));
  prefix = (parts, options) => this.#walk((key) => (begins(key, parts) ? key : undefined), options);
  between = (from, to, options) =>
    this.#walk((key) => (order(from, key) <= 0 && order(key, to) <= 0 ? key : undefined), options);
  *by(index, parts = [], { reverse = false, after = undefined, through = undefined, from = undefined } = {}) {
    const placeOf = (own, key) => {
      if (!begins(own, parts)) return undefined;
      const isSkipped = from !== undefined && !begins(own, from) && order(own, from) < 0 !== reverse;
      return isSkipped ? undefined : [own, key];
    };
    const placesOf = ([key, row]) => partsOf(index, key, row).map((own) => placeOf(own, key));
    const start = after && [after.slice(0, -1), after.at(-1)];
    const end = through && [through.slice(0, -1), through.at(-1)];
    const follows = (place, other) => (reverse ? -1 : 1) * order(place, other) > 0;
    const matches = (place) =>
      place !== undefined && (!start || follows(place, start)) && !(end && follows(place, end));
    const places = this.rows.flatMap(placesOf).filter(matches);
    for (const [own, key] of places.sort((a, b) => (reverse ? order(b, a) : order(a, b)))) {
      const entry = this.rows.find(([other]) => order(other, key) === 0);
      const now = entry === undefined ? [] : placesOf(entry).filter(matches);
      if (index !== several && now.length > 0) yield entry;
      if (index === several && now.some(([other]) => order(other, own) === 0)) yield [...entry, own];
    }
  }
  *#walk(placeOf, { reverse = false, after = undefined, through = undefined } = {}) {
    const sign = reverse ? -1 : 1;
    for (let last = after; ;) {
      let next: { place: unknown; key: unknown; row: unknown } | undefined;
      for (const [key, row] of this.rows) {
        const place = placeOf(key, row);
        if (place === undefined || (last !== undefined && sign * order(place, last) <= 0)) continue;
        if (next === undefined || sign * order(place, next.place) < 0) next = { place, key, row };
      }
      if (next === undefined || (through !== undefined && sign * order(next.place, through) > 0)) return;
      last = next.place;
      yield [next.key, next.row];
    }
  }
}

const FUNCTIONS = [
  (row) => row.parts,
  // It may change its copy.
  (row) => row.parts.reverse(),
  (row) => (row.n % 3 === 0 ? undefined : [row.n % 5, `${row.n % 2}`]),
  () => [],
  (row, key) => [row.n % 2, ...[key].flat().reverse()],
  several,
];
const NAMES = ["numbers", "arrays"];

class Dice {
  readonly #random: SeededRandom;
  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }
  below = (limit: number) => Math.floor(this.#random.next() * limit);
  pick = (items) => items[this.below(items.length)];
  parts = (most = 2) => Array.from({ length: this.below(most + 1) }, () => this.pick(PARTS));
  key = (name: string) => (name === "numbers" ? this.below(150) : this.parts(3));
  row = () => ({ n: this.below(30), parts: this.parts(), text: this.below(9) === 0 ? "x".repeat(600) : "" });
}

/** Runs generated operations, and returns what they read. */
function operate(state, seed: number, indexes, create): unknown[] {
  const dice = new Dice(seed);
  const { below, pick, parts, row } = dice;
  const name = pick(NAMES);
  const key = () => dice.key(name);
  const seen: unknown[] = [];
  // These tables mix shapes and get bounds of any shape. `table-bounds.test.ts` has the law of the refusals.
  runningHandler().takesAnyBound = true;
  const write = (table = state[name], at = key()) => (below(4) === 0 ? table.delete(at) : table.set(at, row()));
  const cursors = (cursor) =>
    pick([{ after: cursor() }, { through: cursor() }, { after: cursor(), through: cursor() }]);
  const options = (cursor) => pick([undefined, {}, { reverse: true }, { ...cursors(cursor), reverse: below(2) === 0 }]);
  const entry = () => [...parts(), key()];
  const read = (table, scan) => {
    const writes = below(3) === 0;
    for (const entry of scan.take(below(25))) {
      seen.push(entry);
      if (writes) write(table, pick([entry[0], key()]));
    }
  };
  const by = (table, index) => {
    const how = pick([options(entry), { from: parts(), through: pick([undefined, entry()]), reverse: below(2) === 0 }]);
    if (index !== undefined) read(table, table.by(index, pick([undefined, parts(1), parts()]), how));
  };
  const byDeclared = () => by(state[name], pick(Object.values(indexes[name])));
  /** Two scans take turns, while rows are moved, added and deleted, and further scans are nested or abandoned. */
  const rewrite = (table, functions) => {
    if (functions.length === 0) return;
    const begin = () => table.by(pick(functions), pick([[], [], parts(1)]), pick([options(entry), { from: parts(1) }]));
    const scans = [begin(), begin()];
    const keys = [key(), ...[...table.entries()].map(([one]) => one)];
    for (let left = below(20); left > 0; left--) {
      const entry = pick(scans).next().value;
      seen.push(entry ?? "done");
      for (let writes = below(4); writes > 0; writes--) write(table, pick([entry?.[0] ?? key(), pick(keys), key()]));
      if (below(8) === 0) by(table, pick(functions));
      if (below(8) === 0) seen.push(begin().next().value ?? "none");
      if (below(150) === 0) table.clear();
    }
  };
  const rare = [
    () => state[name].clear(),
    () => (state[name] = create()),
    () => (state[name] = create(state[name])),
    () => {
      const copy = create(state[name]);
      write(copy);
      by(copy, pick(FUNCTIONS));
    },
  ];
  const operations = [
    () => write(),
    () => Array.from({ length: below(40) }, () => write()),
    () => read(state[name], state[name].between(key(), key(), options(key))),
    () => name === "arrays" && read(state[name], state[name].prefix(parts(), options(key))),
    byDeclared,
    byDeclared,
    () =>
      below(3) === 0 ? rewrite(create(state[name]), FUNCTIONS) : rewrite(state[name], Object.values(indexes[name])),
    () => rare[pick([below(30), 2, 3])]?.(),
  ];
  for (let left = below(5); left >= 0; left--) pick(operations)();
  runningHandler().takesAnyBound = false;
  return seen;
}

const stateWith = (create) => Object.fromEntries(NAMES.map((name) => [name, create(name)]));
const newTable = (source?) => new Table(source);
const newReference = (source?) => new Reference(source);

/** What a `migrate` does to each table. */
const MIGRATIONS = [
  (table) => table,
  (table) => table,
  (table, name) => void table.set(new Dice(1).key(name), new Dice(1).row()) ?? table,
  (table, _name, create) => {
    const rewritten = create();
    for (const [key, row] of table.entries()) rewritten.set(key, { ...row, n: row.n + 1 });
    return rewritten;
  },
];

function generatedVersions({ below, pick }: Dice) {
  const versions = [];
  for (let version = 1; version <= 6; version++) {
    const some = () => FUNCTIONS.flatMap((index) => (below(2) === 0 ? [] : [[pick("abcd"), index]]));
    const indexes = stateWith(() => Object.fromEntries(some()));
    const ways = stateWith(() => pick(MIGRATIONS));
    const migrate = (state, create = newTable) => stateWith((name) => ways[name](state[name], name, create));
    const machine = defineMachine({
      name: "m",
      version,
      indexes,
      init: () => stateWith(() => new Table()),
      commands: {
        step: command(v.any(), (state, { seed, fails }) => {
          const seen = operate(state, seed, indexes, newTable);
          if (fails) throw new MachineError("NO");
          return seen;
        }),
      },
      queries: { all: query(v.undefined(), (state) => everyIndex(state, indexes)) },
      ...(version > 1 && { previous: versions.at(-1).machine, migrate: (state) => migrate(state) }),
    });
    versions.push({ machine, indexes, migrate });
  }
  return versions;
}

const everyIndex = (state, indexes) =>
  NAMES.flatMap((name) => Object.values(indexes[name]).map((index) => [...state[name].by(index)]));

const sortedByEveryIndex = (state, indexes) =>
  NAMES.flatMap((name) =>
    Object.values(indexes[name]).map((index) =>
      state[name].rows
        .flatMap((entry) => partsOf(index, ...entry).map((parts) => ({ entry, parts })))
        .sort((a, b) => order([a.parts, a.entry[0]], [b.parts, b.entry[0]]))
        .map(({ entry, parts }) => (index === several ? [...entry, parts] : entry)),
    ),
  );

for (let seed = 1; seed <= SEEDS; seed++)
  test(`scans and indexes match a reference that sorts, seed ${seed}`, () => {
    const dice = new Dice(seed);
    const { below } = dice;
    const versions = generatedVersions(dice);
    const newHost = () => hostAt(versions.at(-1).machine, undefined, { maxReplyBytes: 1 << 22 });
    // The first replica builds nothing ahead, and never restarts.
    const plain = newHost();
    let busy = newHost();
    const listOf = (version) => plain.machine.versions.map((one) => (one.name === "m" ? { ...one, version } : one));
    let version = 1;
    for (const host of [plain, busy]) host.machine.begin(listOf(version));
    let state = stateWith(() => new Reference());
    let drafting: Iterator<number, boolean> | undefined;
    const abandon = () => (drafting = void drafting?.return?.());

    for (let at = 0; at < 150; at++) {
      const { indexes } = versions[version - 1];
      const input = { seed: seed * 1000 + at, fails: below(4) === 0 };
      const changed = stateWith((name) => new Reference(state[name]));
      const seen = operate(changed, input.seed, indexes, newReference);
      if (!input.fails) state = changed;
      for (const host of [plain, busy]) {
        const reply = host.run("m", "step", input);
        if (input.fails) assert.is(reply.type, "refused");
        else deepStrictEqual(reply, { type: "ok", value: seen });
      }
      assert.equal(busy.writes.splice(0), plain.writes.splice(0));

      drafting ??= below(5) === 0 ? busy.machine.dryRunMigration() : busy.machine.draftIndexes();
      for (let left = below(4); left > 0 && drafting !== undefined; left--) {
        const step = drafting.next();
        if (step.done) drafting = void assert.is(step.value, true);
      }
      if (below(20) === 0) {
        abandon();
        busy = newHost().restore(drain(dice.pick([plain, busy]).machine.snapshot()));
      }
      if (below(25) === 0 && version < versions.length) {
        const next = Math.min(versions.length, version + 1 + below(2));
        abandon();
        const preparation = below(2) === 0 ? busy.machine.draftIndexes(listOf(next)) : undefined;
        if (preparation !== undefined) drain(preparation);
        for (const host of [plain, busy]) assert.ok(host.machine.upgrade(listOf(next), host.context()));
        for (; version < next; version++) state = versions[version].migrate(state, newReference);
        assert.is(busy.machine.stateDigest(), plain.machine.stateDigest());
      }
      if (at % 15 === 14)
        deepStrictEqual(busy.ask("m", "all"), sortedByEveryIndex(state, versions[version - 1].indexes));
    }

    assert.equal([...plain.faults, ...busy.faults], []);
    const chunks = drain(plain.machine.snapshot());
    for (const [at, chunk] of drain(busy.machine.snapshot()).entries()) sameBytes(chunk, chunks[at]!);
    const figures = ({ machine }: Host) => [machine.memory.counted().bytes, tableDigests(machine)];
    assert.equal(figures(newHost().restore(chunks)), figures(plain), "running counts equal fresh ones");
  });

test.run();
