// The law of the checks: a machine gives the same results with and without them, and each mistake draws one warning.
import nodeCrypto, { randomBytes, randomUUID } from "node:crypto";
import dns, { lookup } from "node:dns";
import http, { get } from "node:http";
import https, { request } from "node:https";
import os, { hostname } from "node:os";
import process, * as named from "node:process";
import timers, { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../mod.ts";
import { openTest } from "../../src/entry/testing.ts";
import { CHECKED_RUNS, MachineChecks } from "../../src/replica/checks/machine-checks.ts";
import { globalSources } from "../../src/replica/checks/sources.ts";
import { FULLY_SPIED_RUNS } from "../../src/replica/checks/spies.ts";
import { SeededRandom } from "../../src/util/random.ts";
import { drain, Host, throwsCode } from "./support.ts";

const init = () => ({ rows: new Table([0, 1, 2].map((key) => [key, { list: [] }])), log: new Table() });
const box = (handler, more = {}) =>
  defineMachine({ name: "box", version: 1, init, commands: { run: command(v.any(), handler) }, ...more });

function checked(machine) {
  const warnings = [];
  const host = new Host(new MachineChecks((text) => warnings.push(text)).of(machine));
  return { host, warnings, run: (input?) => host.run("box", "run", input) };
}

function warningsOf(handler, more?) {
  const { run, warnings } = checked(box(handler, more));
  for (const _ of [1, 2]) assert.is(run().type, "ok");
  return warnings;
}

const impure = [
  ["Date.now()", () => Date.now()],
  ["new Date()", () => new Date()],
  [
    "new Date()",
    ({ log }) => {
      const row = {
        // Not Date.parse.
        at: new Date().toISOString(),
      };
      log.set(1, row);
    },
  ],
  ["new Date()", () => [new Date(5), new Date()]],
  ["new Date()", () => new Date().toISOString().slice(0, 10)],
  ["Date()", () => Date()],
  ["performance.now()", () => performance.now()],
  ["process.hrtime.bigint()", () => process.hrtime.bigint()],
  ["Math.random()", () => Math.random()],
  ["crypto.randomUUID()", () => crypto.randomUUID()],
  ["crypto.getRandomValues()", () => crypto.getRandomValues(new Uint8Array(4))],
  ["crypto.randomInt()", () => nodeCrypto.randomInt(9)],
];
for (const [name, handler] of impure)
  test(`${name} draws one warning`, () => {
    const [warning, ...others] = warningsOf(handler);
    assert.match(warning, `command "run" of machine "box" called ${name}`);
    assert.match(warning, /use ctx\.(now|random)/);
    assert.equal(others, []);
  });

test("a named import of node:crypto is observed except on Bun, as the manual says", () => {
  const isObserved = !("Bun" in globalThis);
  for (const handler of [() => randomUUID(), () => randomBytes(4)])
    assert.is(warningsOf(handler).length, Number(isObserved));
});

test("a warning gives the line of the call", () => {
  assert.match(warningsOf(() => 1 + Math.random())[0], /\(at .*checks\.test\.[\w.]+:\d+/);
});

test("queries, schemas and hooks are checked, even a deadline that was idle for long", () => {
  const clock = () => void Date.now();
  const { host, run, warnings } = checked(
    box(clock, {
      init: () => ({ at: Date.now(), isDue: false }),
      commands: {
        run: command(
          v.optional(v.number(), () => Math.random()),
          (state) => (state.isDue = true),
        ),
      },
      queries: { peek: query(v.any(), clock) },
      deadline: ({ isDue }) => (isDue ? (clock() ?? 0) : undefined),
      tick: clock,
      sessionEnded: clock,
      notices: () => [clock()],
    }),
  );
  for (let idle = 0; idle < 2 * CHECKED_RUNS; idle++) host.tick();
  run();
  host.ask("box", "peek");
  host.tick();
  host.endSession("1.1");
  host.outstanding("1.1");
  assert.equal(
    warnings.map((text) => text.split(" of machine")[0]),
    ["init", 'the schema of command "run"', 'query "peek"', "deadline", "tick", "sessionEnded", "notices"],
  );
});

test("every global is restored, also after a throw and before the listener runs", () => {
  const places = [...globalSources(), { on: globalThis, key: "Date" }, { on: Date.prototype, key: "constructor" }];
  const globals = () => [
    randomUUID,
    nodeCrypto.randomInt,
    ...places.map(({ on, key }) => Object.getOwnPropertyDescriptor(on, key)),
  ];
  const before = globals();
  let inListener = [];
  const checks = new MachineChecks(() => {
    inListener = globals();
    throw new Error("the listener fails");
  });
  const refusing = box(() => {
    throw new MachineError("NO", Date.now() > 0);
  });
  assert.equal(new Host(checks.of(refusing)).run("box", "run"), { type: "refused", code: "NO", data: true });
  assert.equal([inListener, globals()], [before, before]);
});

test("a mock of a built-in module never reaches its named imports", () => {
  const imports = () => [sleep, hostname, randomUUID, get, request, lookup, named.hrtime, named.uptime, named.nextTick];
  const before = imports();
  const modules = { setTimeout: timers, hostname: os, randomUUID: nodeCrypto, get: http, request: https, lookup: dns };
  for (const [key, on] of Object.entries({ ...modules, hrtime: process, uptime: process, nextTick: process })) {
    const real = on[key];
    on[key] = () => {};
    try {
      assert.is(warningsOf(() => Math.random()).length, 1);
    } finally {
      on[key] = real;
    }
    assert.equal(imports(), before, key);
  }
});

test("a long test bounds the costly spies across opens, and still finds a late mistake", () => {
  const { uptime } = process;
  const machine = box((_, isLate) => (isLate ? Date.now() + Math.random() : process.uptime !== uptime));
  for (let runs = 0; runs <= FULLY_SPIED_RUNS; runs++) assert.is(checked(machine).run().value, runs < FULLY_SPIED_RUNS);
  const { run, warnings } = checked(machine);
  run(true);
  assert.is(warnings.length, 2);
});

test("dates keep their class, however code tests for it", () => {
  const cloners = new Set([Date]);
  const tests = [
    (date) => date instanceof Date && new Date(5).getTime() === 5,
    (date) => date.constructor === Date,
    (date) => Date === date.constructor,
    () => cloners.has(Date),
    (date) => ({}).constructor !== Date && cloners.has(date.constructor),
    (date) => inspect(date) === date.toISOString(),
    (date) => (date ? new Date(5) : new Date()).getTime() === 5,
    (date) => date instanceof Date && cloners.has(date.constructor),
    () => cloners.has(new Date(5).constructor),
    (date) => new date.constructor(5).getTime() === 5,
    (date) => Object.assign(date, { constructor: 1 }).constructor === 1,
    () =>
      new (class extends Date {
        isOwn = () => this.getTime() === 5;
      })(5).isOwn(),
  ];
  for (const holds of tests) {
    const { run, warnings } = checked(box((_, date) => holds(date)));
    assert.equal([run(new Date(1)).value, warnings], [true, []], String(holds));
  }
});

test("a node checks only the first runs, and openTest checks all", async () => {
  const { now } = Date;
  const machine = box(() => Date.now !== now);
  const { run } = checked(machine);
  await using app = await openTest({ machines: [machine] });
  for (let runs = 0; runs < CHECKED_RUNS + 2; runs++)
    assert.equal([run().value, await app.machines.box.run()], [runs < CHECKED_RUNS, true]);
});

test("each check can be turned off by itself", () => {
  const handler = ({ rows }) => rows.get(0).list.push(Date.now(), Math.random());
  const all = ["clock", "randomness", "rows"];
  for (const off of all) {
    const named = warningsOf(handler, { checks: { [off]: false } }).map((text) => /checks: \{ (\w+)/.exec(text)[1]);
    assert.equal(
      named,
      all.filter((one) => one !== off),
    );
  }
  for (const checks of [false, { clock: 0 }]) throwsCode(() => box(handler, { checks }), "InvalidOptions", /checks/);
});

test("an unknown name in checks draws one warning, and the known ones still apply", () => {
  assert.equal(
    warningsOf(() => Math.random(), { checks: { clocks: false, randomness: false } }),
    ['checks of machine "box" has the unknown name "clocks"; did you mean "clock"?'],
  );
});

test("generated handlers are warned exactly if a table loses a change that a Map keeps", () => {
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
  for (let round = 0; round < 400; round++) {
    const steps = Array.from({ length: 1 + (round % 9) }, () => [pick(actions), pick([0, 1, 2, 3])]);
    const { run, warnings } = checked(box(perform));
    const { value } = run(steps);
    assert.equal(value, new Host(box(perform)).value("box", "run", steps));
    const isLost = JSON.stringify(value) !== JSON.stringify(perform({ rows: new Map(init().rows) }, steps));
    assert.is(warnings.length, Number(isLost), JSON.stringify(steps));
    losses += warnings.length;
  }
  assert.ok(losses > 50 && losses < 350);
});

test("a changed row that is stored as a copy, or elsewhere, draws no warning", () => {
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
  for (const handler of handlers) assert.equal(warningsOf(handler), []);
});

const withCounters = () => ({ ...init(), sold: 0, held: 0, dueAt: undefined });

test("a restore names the fields that the stored state lacks, and does not add them", () => {
  const stored = drain(new Host(box(() => {})).machine.snapshot());
  for (const fields of [true, false]) {
    const { host, run, warnings } = checked(
      box((state) => "sold" in state, { init: withCounters, checks: { fields } }),
    );
    host.restore(stored).restore(stored);
    assert.equal([run().value, host.machine.problem(), warnings.length], [false, undefined, Number(fields)]);
    if (fields) assert.match(warnings[0], 'has "sold", "held", which the stored state lacks');
  }
});

test("the dry run of migrate already names a forgotten field and a lost change", () => {
  const migrate = (old) => {
    for (const row of old.rows.values()) row.price = 1;
    return { ...old, held: 0 };
  };
  const { host, warnings } = checked(
    box(() => {}, { version: 2, previous: box(() => {}), init: withCounters, migrate }),
  );
  host.machine.begin([{ name: "box", version: 1 }]);
  drain(host.machine.dryRunMigration());
  assert.match(warnings.join("\n"), /^migrate .* table "rows".*\n.*"sold", which the result of migrate lacks/);
  assert.ok(host.machine.upgrade([{ name: "box", version: 2 }]));
  assert.is(warnings.length, 2);
});

test("the error for a returned iterator says to spread it", () => {
  for (const handler of [({ rows }) => rows.values(), ({ rows }) => ({ keys: rows.keys() })]) {
    const host = new Host(box(handler));
    assert.is(host.run("box", "run").code, "MachineFailed");
    assert.match(host.faults[0].error.message, "spread it, as in [...table.values()]");
  }
});

test.run();
