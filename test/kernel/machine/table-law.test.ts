// The law: a machine with tables behaves like one that copies its whole state before each step, and keeps the copy only
// if the step succeeds. A snapshot shows the state at its start, whatever runs while it is read.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { Table } from "../../../src/kernel/machine/tables/table.ts";
import { MAX_FIELD_BYTES } from "../../../src/kernel/machine/tables/table-state.ts";
import { MachineError } from "../../../src/kernel/protocol/errors.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, Host, SESSION, sameBytes } from "./support.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SEEDS"] ?? sample(1, 6));
const KEYS = 1500;
const MAX_REPLY_BYTES = 1 << 20;

/** Each maps numbers to keys in the same order, and back. */
const KINDS = {
  texts: { key: (n: number) => `é${String(n).padStart(5, "0")}`, rank: (key: Any) => Number(key.slice(1)) },
  numbers: { key: (n: number) => (n - 20) / 2, rank: (key: Any) => key * 2 + 20 },
  bigints: { key: (n: number) => BigInt(n) << 60n, rank: (key: Any) => Number(key >> 60n) },
  pairs: { key: (n: number) => [n >> 3, `${n & 7}`], rank: (key: Any) => key[0] * 8 + Number(key[1]) },
};
type Name = keyof typeof KINDS;
const NAMES = Object.keys(KINDS) as Name[];
// biome-ignore lint/suspicious/noExplicitAny: one program runs on tables and on their reference
type Any = any;

class Reference {
  readonly kind: (typeof KINDS)[Name];
  rows: Map<number, unknown>;
  constructor(name: Name, source?: Reference) {
    this.kind = KINDS[name];
    this.rows = new Map(source?.rows);
  }
  get size() {
    return this.rows.size;
  }
  get = (key: unknown) => clone(this.rows.get(this.kind.rank(key)));
  has = (key: unknown) => this.rows.has(this.kind.rank(key));
  set = (key: unknown, row: unknown) => this.rows.set(this.kind.rank(key), clone(row));
  delete = (key: unknown) => this.rows.delete(this.kind.rank(key));
  clear = () => this.rows.clear();
  entries = (from?: unknown) => this.walk(from === undefined ? 0 : this.kind.rank(from), 1);
  reversed = (from: unknown) => this.walk(this.kind.rank(from), -1);
  snapshot = () => [...this.entries()];
  *walk(from: number, by: number) {
    for (let n = from; n >= 0 && n < KEYS; n += by)
      if (this.rows.has(n)) yield [this.kind.key(n), clone(this.rows.get(n))];
  }
}

const clone = (value: unknown): Any => (typeof value === "object" ? structuredClone(value) : value);

function rowOf(n: number): unknown {
  if (n % 16 > 1) return [n, undefined, `\ud800ÿ${n}`, null, -0, "row".repeat(20)][n % 6];
  return { n, at: new Date(n), bytes: new Uint8Array(n % 700).fill(n), map: new Map([[n, new Set([1n])]]) };
}

function scribble(value: Any): void {
  if (Array.isArray(value)) value[0] = -1;
  if (!(value?.map instanceof Map)) return;
  value.n++;
  value.at.setTime(1);
  value.bytes.fill(1);
  value.map.clear();
}

/** Runs generated operations, and returns what they read. */
function operate(state: Any, seed: number, create: (name: Name, source?: Any) => unknown): unknown[] {
  const random = new SeededRandom(seed);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const seen: unknown[] = [];
  const name = NAMES[below(NAMES.length)]!;
  const range = below(2) === 0 ? 6 : KEYS;
  const key = () => KINDS[name].key(below(range));
  const write = () => {
    const [at, row] = [key(), rowOf(below(5000))];
    if (below(4) === 0) seen.push(state[name].delete(at));
    else state[name].set(at, row);
    [at, row].forEach(scribble);
  };
  const scan = (entries: Iterable<Any>, limit: number, deleted: number) => {
    let count = 0;
    for (const entry of entries) {
      seen.push(entry.map(clone));
      if (random.next() < deleted) state[name].delete(entry[0]);
      else if (below(3) === 0) write();
      entry.forEach(scribble);
      if (++count > limit) break;
    }
  };
  const rare = [
    () => state[name].clear(),
    () => (state[name] = create(name)),
    () => (state[name] = create(name, state[name])),
    () => scan(state[name].entries(), KEYS, 1),
    () => scan(state[name].snapshot(), 20, 0.5),
  ];
  const operations = [
    write,
    write,
    () => Array.from({ length: below(range / 3) }, write),
    () => seen.push(state[name].get(key()), state[name].has(key()), state[name].size),
    () => scribble(state[name].get(key())),
    () => scan(state[name].entries(key()), below(40), 0.3),
    () => scan(state[name].reversed(key()), below(40), 0.3),
    () => seen.push(state.count++, state.nested.list.push(below(9)), Object.keys(state)),
    () => (below(2) === 0 ? delete state[`f${below(3)}`] : (state[`f${below(3)}`] = null)),
    () => rare[below(2 * rare.length)]?.(),
  ];
  for (let left = below(8); left >= 0; left--) operations[below(operations.length)]!();
  return seen;
}

const FAILURES: Record<string, (state: Any) => unknown> = {
  refusal: () => {
    throw new MachineError("NO");
  },
  bug: (state) => state.missing.field,
  promise: () => Promise.resolve(),
  badKey: (state) => state.texts.set(undefined, 1),
  badRow: (state) => state.texts.set("a", () => {}),
  badField: (state) => void (state.nested.table = new Table()),
  largeField: (state) => void (state.large = "x".repeat(MAX_FIELD_BYTES)),
  sharedTable: (state) => void (state.twin = state.texts),
  largeResult: () => new Uint8Array(MAX_REPLY_BYTES),
  badResult: (state) => state.texts,
};

const mapTables = (state: Any, map: (name: Name) => unknown): Any => ({
  ...state,
  ...Object.fromEntries(NAMES.map((name) => [name, map(name)])),
});
const empty = (create: (name: Name) => unknown) => mapTables({ count: 0, nested: { list: [] } }, create);
const dump = (state: Any) => Object.entries(mapTables(state, (name) => [...state[name].entries()]));
const newTable = (_name: Name, source?: Any) => new Table(source);
const newReference = (name: Name, source?: Reference) => new Reference(name, source);

/** Hooks have no input, so the next step is passed around the log. */
let plan: { seed: number; failure: string | undefined };

function step(state: Any, ctx?: Any): Any {
  const seen = operate(state, plan.seed, newTable);
  ctx?.notify(SESSION, seen);
  return plan.failure && FAILURES[plan.failure]!(state);
}

const machine = defineMachine({
  name: "m",
  version: 1,
  init: (): object => empty(newTable),
  commands: { step: command(v.undefined(), (state, _input, ctx) => step(state, ctx)) },
  queries: { dump: query(v.undefined(), dump), write: query(v.undefined(), (state) => step(state)) },
  sessionEnded: (state, _session, ctx) => step(state, ctx),
  deadline: (state: Any) => 0 * state.count++,
  tick: step,
});

const newHost = () => new Host(machine, { maxReplyBytes: MAX_REPLY_BYTES });
const bytesOf = (host: Host) => host.machine.memory!.counted().bytes;

for (let seed = 1; seed <= SEEDS; seed++)
  test(`generated steps match a reference that copies its state, seed ${seed}`, () => {
    const random = new SeededRandom(seed);
    const pick = <Item>(items: readonly Item[]) => items[Math.floor(random.next() * items.length)]!;
    let host = newHost();
    let state = empty(newReference);
    const snapshots = [];
    for (let at = 0; at < 250; at++) {
      const kind = pick(["command", "command", "tick", "sessionEnded", "query"] as const);
      const failures = Object.keys(FAILURES).filter((name) => kind === "command" || !name.endsWith("Result"));
      plan = { seed: seed * 1000 + at, failure: pick([undefined, undefined, pick(failures)]) };
      if (kind === "command") assert.is(host.run("m", "step").type === "ok", plan.failure === undefined);
      else if (kind === "tick") host.tick();
      else if (kind === "query") host.query("m", "write");
      else host.endSession(SESSION);

      const copy = mapTables({ ...state, nested: clone(state.nested) }, (name) => newReference(name, state[name]));
      const seen = operate(copy, plan.seed, newReference);
      const isKept = plan.failure === undefined && kind !== "query";
      if (isKept) state = copy;
      deepStrictEqual(
        host.notices.splice(0).map(({ value }) => value),
        isKept ? [seen] : [],
      );

      if (random.next() < 0.03)
        snapshots.push({
          rest: host.machine.snapshot(),
          read: [] as Uint8Array[],
          atOnce: drain(host.machine.snapshot()),
          state,
          bytes: bytesOf(host),
        });
      const open = random.next() < 0.3 ? pick(snapshots) : undefined;
      const chunk = open?.rest.next().value;
      if (chunk !== undefined) open?.read.push(chunk);
      if (random.next() < 0.01) host = newHost().restore(drain(host.machine.snapshot()));
    }
    deepStrictEqual(host.ask("m", "dump"), dump(state));
    for (const { read, rest, atOnce, state, bytes } of snapshots) {
      const restored = newHost().restore([...read, ...drain(rest)]);
      deepStrictEqual(restored.ask("m", "dump"), dump(state));
      assert.is(bytesOf(restored), bytes, "the running count equals a fresh one");
      for (const [index, chunk] of drain(restored.machine.snapshot()).entries()) sameBytes(chunk, atOnce[index]!);
    }
  });

test.run();
