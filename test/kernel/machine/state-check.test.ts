// The law of the `state` check: a state draws a warning exactly if a snapshot would not bring it back as it is.
import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { KEEPS_ALL, markerOf, StoredReader } from "../../../src/kernel/protocol/codec/stored.ts";
import { encodeValue, MAX_HOLES, readValue, STATE_DEPTH } from "../../../src/kernel/protocol/codec/values.ts";
import { MachineChecks } from "../../../src/kernel/replica/checks/machine-checks.ts";
import { flawsOf, MAX_EXAMINED_VALUES } from "../../../src/kernel/replica/checks/state-flaws.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, Host } from "./support.ts";

const withGetter = (object = {}, get = () => 3) => Object.defineProperty(object, "free", { get, enumerable: true });
const nested = (levels) => (levels === 0 ? 1 : [nested(levels - 1)]);
const pathsOf = (state) => [...flawsOf(state)].map((flaw) => flaw.split(" ")[0]);
const hall = (init, change = (_state) => {}, more = {}) =>
  defineMachine({ name: "hall", version: 1, init, commands: { run: command(v.any(), change) }, ...more });

/** Everything that a handler could observe of a value. */
function described(value) {
  if (Object(value) !== value || value instanceof Date) return String(value);
  if (Array.isArray(value))
    return [value.constructor.name, value.length, Object.keys(value), Object.values(value).map(described)];
  if ([Map, Set, Uint8Array].some((type) => value instanceof type))
    return [value.constructor.name, ...[...value].map(described)];
  return Reflect.ownKeys(value).map((key) => {
    const field = Object.getOwnPropertyDescriptor(value, key);
    return [String(key), field.enumerable, "value" in field && described(field.value)];
  });
}

function survives(state, levels = STATE_DEPTH): boolean {
  try {
    const reader = new StoredReader(encodeValue(state, levels, markerOf(KEEPS_ALL)));
    const copy = readValue(reader, levels);
    return JSON.stringify(described(copy)) === JSON.stringify(described(state));
  } catch {
    return false;
  }
}

async function warningsOfTest(machine): Promise<string[]> {
  const [{ error }, warnings] = [console, []];
  console.error = (text) => warnings.push(text);
  try {
    await using app = await openTest({ machines: [machine] });
    await app.machines.hall.run();
  } finally {
    console.error = error;
  }
  return warnings;
}

test("a generated state has a flaw exactly if it does not survive the codec", () => {
  const plain = [
    null,
    undefined,
    1,
    "a",
    2n,
    new Date(0),
    new Uint8Array(2),
    Object.create(null),
    Object.freeze({ a: 1 }),
  ];
  const odd = [
    ...[withGetter(), { set a(_) {} }, Object.defineProperty({}, "a", { value: 1 }), { [Symbol("a")]: 1 }],
    ...[() => {}, Symbol("a"), /a/, new (class extends Map {})(), new Float64Array(1), 1n << 70_000n],
    ...[[new Table()], Object.create({ a: 1 }), nested(STATE_DEPTH - 2), nested(STATE_DEPTH - 3)],
    ...[
      Buffer.from("ab"),
      /a/.exec("a"),
      new (class Digest extends Uint8Array {})(2),
      new (class Stack extends Array {})(),
    ],
  ];
  const outcomes = new Set();
  for (let seed = 1; seed <= sample(300, 2000); seed++) {
    const random = new Random(seed);
    const value = (depth) => {
      if (depth === 0 || random.chance(0.3)) return random.pick(random.chance(0.15) ? odd : plain);
      const [a, b] = [value(depth - 1), value(depth - 1)];
      return random.pick([[a, b], { a, b }, new Map([[a, b]]), new Set([a, b])]);
    };
    const state = { field: value(3) };
    assert.is(pathsOf({ ...state, rows: new Table() }).length === 0, survives(state), `seed ${seed}`);
    assert.is(pathsOf(state).length === 0, survives(state, 2 * STATE_DEPTH), `seed ${seed}, without tables`);
    outcomes.add(survives(state));
  }
  assert.is(outcomes.size, 2);
  for (const list of [new Array(MAX_HOLES), new Array(MAX_HOLES + 1), new Array(2 ** 32 - 1)])
    assert.equal([pathsOf({ list }), survives({ list })], [[], true]);
  assert.equal(pathsOf({ list: Object.assign([], { 4000000000: /a/ }) }), ["state.list[4000000000]"]);
});

test("the check names each flaw's path, and calls no getter", () => {
  const get = () => assert.unreachable("a getter was called");
  const rooms = new Map([["a\nb", [0, withGetter({}, get)]]]);
  const state = withGetter({ rooms, list: Object.defineProperty([], 0, { get }), set: new Set([1, /a/]) }, get);
  assert.equal(pathsOf(state), ["state.free", "state.list[0]", "state.set[1]", 'state.rooms["a\\nb"][1].free']);
  assert.ok(pathsOf({ ["k".repeat(9999)]: withGetter() })[0].length < 300);
});

test("tables and another realm's built-ins are accepted, and that realm's getter is reported", () => {
  const foreign = runInNewContext("({ a: [new Map([[1, {}]]), new Set([1]), new Date(0), new Uint8Array(1)] })");
  assert.equal(pathsOf({ rows: new Table([[1, {}]]), foreign }), []);
  assert.equal(pathsOf(runInNewContext("new Map([[1, { get a() {} }]])")), ["state[1].a"]);
});

test("the work is bounded, and a large collection does not hide a field beside it", () => {
  let looks = 0;
  const getOwnPropertyDescriptor = (on, key) => ++looks && Reflect.getOwnPropertyDescriptor(on, key);
  const list = new Proxy(new Array(3 * MAX_EXAMINED_VALUES).fill(0), { getOwnPropertyDescriptor });
  assert.equal(pathsOf(withGetter({ list, again: list, run() {} })), ["state.free", "state.run"]);
  assert.ok(looks <= MAX_EXAMINED_VALUES);
});

test("openTest warns once of a flaw from init", async () => {
  for (const [machine, text] of [
    [hall(withGetter), /after init, .* machine "hall" .*state\.free is a getter.*checks: \{ state: false \}/],
    [hall(() => withGetter({ rows: new Table() })), /after init, .*state\.free is a getter/],
  ]) {
    const warnings = await warningsOfTest(machine);
    assert.is(warnings.length, 1);
    assert.match(warnings[0], text);
  }
});

test("a machine that has its own snapshot or turns the check off draws no warning", async () => {
  const own = { snapshot: () => [1].values(), restore: () => ({ chunk() {}, finish: withGetter }) };
  for (const more of [own, { checks: { state: false } }])
    assert.equal(await warningsOfTest(hall(withGetter, undefined, more)), []);
});

test("a date that fake timers have made can be stored after they are removed", async () => {
  class FakeDate extends Date {}
  assert.equal(await warningsOfTest(hall(Object, (state) => void Object.assign(state, { at: new FakeDate(0) }))), []);
});

test("the dry run of migrate warns of a getter, and the upgrade goes ahead", () => {
  const warnings = [];
  const machine = hall(Object, undefined, { version: 2, previous: hall(Object), migrate: () => withGetter() });
  const host = new Host(new MachineChecks((text) => warnings.push(text)).of(machine));
  host.machine.begin([{ name: "hall", version: 1 }]);
  drain(host.machine.dryRunMigration());
  assert.match(warnings[0], /^after migrate, the state of version 2 .*state\.free is a getter/);
  assert.ok(host.machine.upgrade([{ name: "hall", version: 2 }]));
  assert.is(warnings.length, 1);
});

test("a subclass of bytes is reported by its name, and a hidden symbol, as on a module's namespace, is not", async () => {
  assert.equal(
    [...flawsOf({ head: new (class Digest extends Uint8Array {})(2), hash: Buffer.from("ab") })],
    ["state.head is an instance of Digest, and comes back as a plain Uint8Array"],
  );
  const source = "data:text/javascript,export const maxSeats = 5;";
  const table = Object.defineProperty({ port: 1 }, Symbol("type"), { value: Symbol("table") });
  const settings = await import(source);
  // Bun gives a namespace a prototype of its own, so there the codec refuses it, and the law demands a report.
  // It must keep refusing: a command that failed for this reason has to fail again when a later release replays it.
  const isRefused = "bun" in process.versions;
  if (isRefused) assert.throws(() => encodeValue(settings), /an instance of a class/);
  assert.equal(pathsOf({ settings, table }), isRefused ? ["state.settings"] : []);
});

test.run();
