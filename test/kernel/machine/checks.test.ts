// A node warns once of a field that a state lacks, and of an unknown name in `checks`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { MachineChecks } from "../../../src/kernel/replica/checks/machine-checks.ts";
import { drain, Host, hostAt, throwsCode } from "./support.ts";

const init = () => ({ rows: new Table([0, 1, 2].map((key) => [key, { list: [] }])), log: new Table() });
const box = (handler, more = {}) =>
  defineMachine({ name: "box", version: 1, init, commands: { run: command(v.any(), handler) }, ...more });

function checked(machine) {
  const warnings = [];
  const host = new Host(new MachineChecks((text) => warnings.push(text)).of(machine));
  return { host, warnings, run: (input?) => host.run("box", "run", input) };
}

test("checks must be true or false, and an unknown name draws one warning", () => {
  for (const checks of [false, { clock: 0 }]) throwsCode(() => box(Object, { checks }), "InvalidOptions", /checks/);
  assert.equal(checked(box(Object, { checks: { clocks: false, randomness: false } })).warnings, [
    'checks of machine "box" has the unknown name "clocks"; did you mean "clock"?',
  ]);
});

const withCounters = () => ({ ...init(), sold: 0, held: 0, dueAt: undefined });

test("a restore names the fields that the stored state lacks, and does not add them", () => {
  const stored = drain(new Host(box(() => {})).machine.snapshot());
  for (const fields of [true, false]) {
    const { host, run, warnings } = checked(
      box((state) => "sold" in state, { init: withCounters, checks: { fields } }),
    );
    host.restore(stored).restore(stored);
    assert.equal([run().value, host.machine.report().problem, warnings.length], [false, undefined, Number(fields)]);
    if (fields) assert.match(warnings[0], 'has "sold", "held", which the stored state lacks');
  }
});

test("a result of migrate that lacks a field fails the dry run, and the switch from feature level 9", () => {
  const previous = box(() => {});
  const switches = (level, more) => {
    const host = hostAt(
      box(() => {}, { version: 2, previous, init: withCounters, ...more }),
      level,
    );
    const at = (version) => [
      { name: "box", version },
      { name: "~system", version: level },
    ];
    host.machine.begin(at(1));
    const steps = host.machine.dryRunMigration();
    let step = steps.next();
    while (!step.done) step = steps.next();
    return [step.value, host.machine.upgrade(at(2)), host.faults[0]?.error.message];
  };
  const migrate = (old) => ({ ...old, held: 0 });
  const text = 'migrate of version 2 must return the field "sold", as its init does';
  assert.equal(switches(9, { migrate }), [false, false, text]);
  assert.equal(switches(8, { migrate }), [false, true, text]);
  assert.equal(switches(9, { migrate, checks: { fields: false } }), [true, true, undefined]);
  assert.equal(switches(9, { migrate: (old) => ({ ...migrate(old), sold: 0 }) }), [true, true, undefined]);
});

test("the error for a returned iterator says to spread it", () => {
  for (const handler of [({ rows }) => rows.values(), ({ rows }) => ({ keys: rows.keys() })]) {
    const host = new Host(box(handler));
    assert.is(host.run("box", "run").code, "MachineFailed");
    assert.match(host.faults[0].error.message, "spread it, as in [...table.values()]");
  }
});

test.run();
