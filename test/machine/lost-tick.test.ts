// A new version that lacks the `tick` of the one before draws a warning, unless its definition shows that this is
// meant.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { MachineChecks } from "../../src/replica/checks/machine-checks.ts";

const plain = { name: "holds", version: 1, init: () => ({}), commands: { hold: command(v.number(), () => {}) } };
const hooks = { deadline: () => undefined, tick() {} };
const v1 = defineMachine({ ...plain, ...hooks });
const after = (previous, more = {}) =>
  defineMachine({ ...plain, version: previous.version + 1, previous, migrate: (old) => old, ...more });

function warningsOf(machine) {
  const warnings = [];
  const checks = new MachineChecks((text) => warnings.push(text));
  for (const _ of [1, 2]) checks.of(machine);
  return warnings;
}

for (const [what, machine] of Object.entries({
  "repeats the hooks": after(v1, hooks),
  "spreads the previous one": defineMachine({ ...v1, version: 2, previous: v1 }),
  "says tick: undefined": after(v1, { tick: undefined }),
  "retires the machine": after(v1, { commands: {} }),
  "follows one without a tick": after(defineMachine(plain)),
  "follows the one that dropped it": after(after(v1)),
  "is built in": kv,
}))
  test(`a version that ${what} draws no warning`, () => assert.equal(warningsOf(machine), []));

test("a version that reuses only the calls draws one warning", () => {
  const warnings = warningsOf(after(v1, { commands: { ...v1.commands } }));
  assert.is(warnings.length, 1);
  assert.match(warnings[0], /^version 2 of machine "holds" lacks the tick of version 1.*tick: undefined/);
});

test.run();
