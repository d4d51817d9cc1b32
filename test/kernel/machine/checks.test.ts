// A node warns once of a field that a state lacks, and of an unknown name in `checks`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { MachineChecks } from "../../../src/kernel/replica/checks/machine-checks.ts";
import { drain, Host, throwsCode } from "./support.ts";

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
    assert.equal([run().value, host.machine.problem(), warnings.length], [false, undefined, Number(fields)]);
    if (fields) assert.match(warnings[0], 'has "sold", "held", which the stored state lacks');
  }
});

test("the dry run of migrate already names a forgotten field", () => {
  const migrate = (old) => ({ ...old, held: 0 });
  const { host, warnings } = checked(
    box(() => {}, { version: 2, previous: box(() => {}), init: withCounters, migrate }),
  );
  host.machine.begin([{ name: "box", version: 1 }]);
  drain(host.machine.dryRunMigration());
  assert.match(warnings.join("\n"), /"sold", which the result of migrate lacks/);
  assert.ok(host.machine.upgrade([{ name: "box", version: 2 }]));
  assert.is(warnings.length, 1);
});

test("the error for a returned iterator says to spread it", () => {
  for (const handler of [({ rows }) => rows.values(), ({ rows }) => ({ keys: rows.keys() })]) {
    const host = new Host(box(handler));
    assert.is(host.run("box", "run").code, "MachineFailed");
    assert.match(host.faults[0].error.message, "spread it, as in [...table.values()]");
  }
});

test.run();
