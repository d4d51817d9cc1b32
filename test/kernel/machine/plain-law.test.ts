// The law: a machine without tables behaves like one that copies its whole state before each step, and keeps the copy
// only if the step succeeds. A replica that restarts from a snapshot agrees with one that does not.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { MachineError } from "../../../src/kernel/protocol/errors.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { sample } from "../../harness/seeds.ts";
import { type Any, childrenOf, described, isObject, operate } from "./generated-handlers.ts";
import { drain, type Host, hostAt, SESSION } from "./support.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SEEDS"] ?? sample(4, 40));
const FIRST_SEED = Number(process.env["VIEWSTAMP_FIRST_SEED"] ?? 1);
const MAX_REPLY_BYTES = 1 << 20;

/** A copy that keeps aliases, kinds and empty slots. */
function cloned(value: Any, copies = new Map()): Any {
  if (!isObject(value) || copies.has(value)) return copies.get(value) ?? value;
  const copy: Any = Buffer.isBuffer(value)
    ? Buffer.from(value)
    : value instanceof Date || value instanceof Uint8Array
      ? structuredClone(value)
      : Symbol.iterator in value
        ? new value.constructor()
        : Object.create(Object.getPrototypeOf(value));
  copies.set(value, copy);
  const children = childrenOf(value).map((child) => cloned(child, copies));
  if (Array.isArray(copy)) {
    copy.length = value.length;
    for (const [at, index] of Object.keys(value).entries()) copy[index] = children[at];
  } else if (copy instanceof Set) for (const member of children) copy.add(member);
  else
    for (let at = 0; at < children.length; at += 2) {
      const [key, child] = [children[at], children[at + 1]];
      if (copy instanceof Map) copy.set(key, child);
      else Object.defineProperty(copy, key, { value: child, writable: true, enumerable: true, configurable: true });
    }
  return copy;
}

/** What native code finds in each collection of a state. */
function nativeView(state: Any): unknown[] {
  const objects = new Set([state]);
  const brief = (value: Any) => (isObject(value) ? childrenOf(value).length : value);
  const view = [];
  for (const object of objects) {
    for (const child of childrenOf(object)) if (isObject(child)) objects.add(child);
    for (const type of [Map, Set])
      if (object instanceof type) view.push([...type.prototype.entries.call(object)].flat().map(brief));
  }
  return view;
}

const FAILURES: Record<string, (state: Any) => unknown> = {
  refusal: () => {
    throw new MachineError("NO");
  },
  bug: (state) => state.missing.field,
  promise: () => Promise.resolve(),
  function: (state) => void (state.odd = [{ run() {} }]),
  instance: (state) => void (state.odd = /a/),
  namedField: (state) => void (state.odd = [/a/.exec("a")]),
  subclass: (state) => void (state.odd = new (class extends Array {})()),
  getter: (state) =>
    void (state.odd = {
      get a() {
        return 1;
      },
    }),
  property: (state) => void (state.odd = Object.defineProperty(state, "odd", { enumerable: false })),
  largeResult: () => new Uint8Array(MAX_REPLY_BYTES),
  badResult: () => () => {},
};

const init = (): Any => ({
  a: [3, { a: 1 }, 2],
  b: new Map([
    ["a", { b: [] }],
    ["b", 1],
    ["c", 2],
  ]),
  c: new Set([1, 2]),
  7: Object.assign([], { 1: {}, 40: 1 }),
  2: Array.from({ length: 300 }, (_, at) => at),
});

/** Hooks have no input, so the next step is passed around the log. */
let plan: { seed: number; failure: string | undefined };
let kept: Any[] = [];

function step(state: Any, ctx?: Any): Any {
  kept = [];
  const seen = operate(state, plan.seed, kept);
  ctx?.notify(SESSION, seen);
  return plan.failure === undefined ? (ctx ? undefined : seen) : FAILURES[plan.failure]!(state);
}

/** Nothing that a handler has kept leads into the state. */
function scribble(): void {
  for (const object of kept) {
    try {
      if (object instanceof Date) object.setTime(99);
      else if (object instanceof Map || object instanceof Set) object.clear();
      else Reflect.set(object, 0, 99);
    } catch (error) {
      assert.match((error as Error).message, "after its handler had returned");
    }
  }
}

const scribbling =
  <Result>(result: Result) =>
  (state: Any): Result => {
    operate(state, plan.seed + 1);
    return result;
  };

const machine = defineMachine({
  name: "m",
  version: 1,
  init,
  commands: { step: command(v.undefined(), (state, _input, ctx) => step(state, ctx)) },
  queries: {
    dump: query(v.undefined(), (state) => described(state)),
    native: query(v.undefined(), nativeView),
    read: query(v.undefined(), (state) => step(state)),
  },
  sessionEnded: (state, _session, ctx) => step(state, ctx),
  deadline: scribbling(0),
  notices: scribbling([]),
  gauges: scribbling([]),
  changedNames: scribbling([]),
  tick: step,
});

const newHost = () => hostAt(machine, undefined, { maxReplyBytes: MAX_REPLY_BYTES });
const KINDS = {
  command: (host: Host) => assert.is(host.run("m", "step").type === "ok", plan.failure === undefined),
  tick: (host: Host) => host.tick(),
  sessionEnded: (host: Host) => host.endSession(SESSION),
  query: (host: Host) => host.query("m", "read"),
  readers: (host: Host) => [
    host.outstanding(SESSION),
    host.machine.report(0).gauges,
    host.machine.changedNames("m", -1),
  ],
};

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  test(`generated steps match a reference that copies its state, seed ${seed}`, () => {
    const random = new Random(seed);
    const steady = newHost();
    let restarting = newHost();
    let state = init();
    const snapshots = [];
    for (let at = 0; at < 40; at++) {
      const kind = random.pick(["command", "command", "command", "tick", "sessionEnded", "query", "readers"] as const);
      const failures = Object.keys(FAILURES).filter((name) => kind === "command" || !name.endsWith("Result"));
      plan = { seed: seed * 1000 + 2 * at, failure: random.chance(0.3) ? random.pick(failures) : undefined };
      const copy = cloned(state);
      const seen = operate(copy, plan.seed);
      const isKept = plan.failure === undefined && kind !== "query" && kind !== "readers";
      if (isKept) state = cloned(copy);

      for (const host of [steady, restarting]) {
        const result = KINDS[kind](host);
        scribble();
        if (kind === "query" && plan.failure === undefined) deepStrictEqual(result, { type: "ok", value: seen });
        const notices = host.notices.splice(0).map(({ value }) => value);
        deepStrictEqual(notices, isKept ? [seen] : [], `${kind} ${at}`);
        assert.is(host.ask("m", "dump"), described(state));
        deepStrictEqual(host.ask("m", "native"), nativeView(state));
      }
      assert.equal(restarting.writes.splice(0), steady.writes.splice(0), "the replicas report the same writes");
      if (random.chance(0.1)) snapshots.push({ chunks: steady.machine.snapshot(), state });
      if (random.chance(0.3)) restarting = newHost().restore(drain(restarting.machine.snapshot()));
    }
    for (const { chunks, state } of snapshots)
      assert.is(newHost().restore(drain(chunks)).ask("m", "dump"), described(state));
  });

test.run();
