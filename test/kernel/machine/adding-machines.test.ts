// A machine that a program has and the cluster does not run yet, and the upgrade that adds it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../../src/kernel/machine/definitions/definition.ts";
import type { MachineFault } from "../../../src/kernel/machine/definitions/parts.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { decodeUpgrade, encodeUpgrade } from "../../../src/kernel/protocol/codec/upgrade-body.ts";
import type { ReplicatedMachine } from "../../../src/kernel/protocol/machine.ts";
import {
  featureLevel,
  hasFeature,
  isOlder,
  NEWEST_FEATURE_LEVEL,
  newestCommon,
  versionsText,
} from "../../../src/kernel/protocol/machine-versions.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { drain, throwsCode } from "./support.ts";

type Count = { count: number };

function counter(name: string, parts: object = {}): AnyMachine {
  return defineMachine({
    name,
    version: 1,
    init: (): Count => ({ count: 0 }),
    commands: { bump: command(v.number(), (state: Count, by) => (state.count += by), { names: () => ["count"] }) },
    queries: { count: query(v.null(), (state: Count) => state.count) },
    ...parts,
  });
}

const old = counter("old");
const added = counter("added", {
  deadline: () => 5,
  tick: () => {},
  sessionEnded: (state: Count) => void (state.count += 100),
});
const BEFORE = [{ name: "old", version: 1 }];
const AFTER = [{ name: "added", version: 1 }, ...BEFORE];
const context = { now: 0, viewstamp: { vid: 1, seqno: 1 } };

function begun(machines: AnyMachine[], faults: MachineFault[] = []) {
  const machine = replicated(machines, { trace: (fault) => faults.push(fault) });
  machine.begin(BEFORE);
  return machine;
}

const bump = (machine: ReplicatedMachine, name: string) =>
  decodeReply(machine.apply(encodeCall(name, "bump", 1), "1.1", context).reply);

function restore(into: ReplicatedMachine, from: ReplicatedMachine) {
  const restoration = into.restore();
  for (const chunk of drain(from.snapshot())) restoration.chunk(chunk);
  restoration.finish();
}

function dryRun(machine: ReplicatedMachine) {
  const steps = machine.dryRunMigration();
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

test("until it is added, a machine changes no reply, deadline or snapshot", () => {
  const [without, having] = [begun([old]), begun([old, added])];
  const text = 'the cluster runs no machine "added"';
  for (const machine of [without, having]) {
    assert.equal(bump(machine, "added"), { type: "failed", code: "UnknownCommand", text });
    assert.equal(decodeReply(machine.query(encodeCall("added", "count", null), 0)), bump(machine, "added"));
    assert.equal(machine.versions, BEFORE);
    assert.is(machine.nextDeadline(), undefined);
  }
  assert.equal(drain(having.snapshot()), drain(without.snapshot()));
});

test("the upgrade starts it from init and keeps the other states", () => {
  const machine = begun([old, added]);
  bump(machine, "old");
  bump(machine, "added");
  machine.endSession("1.1", false, context);
  assert.ok(dryRun(machine));
  assert.ok(machine.upgrade(AFTER));
  assert.equal(machine.versions, AFTER);
  assert.equal(bump(machine, "added"), { type: "ok", value: 1 });
  assert.equal(bump(machine, "old"), { type: "ok", value: 2 });
  assert.is(machine.nextDeadline(), 5);
});

test("a call needs the rights of the machine that may be added before it runs", () => {
  const { needs } = begun([old, added]).access("command", encodeCall("added", "bump", 1));
  assert.equal(needs, [{ machine: "added", mode: "write", name: "count", isPrefix: false }]);
});

test("a snapshot decides which machines run", () => {
  const [source, copy] = [begun([old, added]), replicated([old, added])];
  restore(copy, source);
  assert.equal(copy.versions, BEFORE);
  source.upgrade(AFTER);
  bump(source, "added");
  restore(copy, source);
  assert.equal(bump(copy, "added"), { type: "ok", value: 2 });
  throwsCode(() => restore(begun([old]), source), "WrongMachine");
});

test("an init that fails at the switch adds nothing and undoes the migrations of that entry", () => {
  let inits = 0;
  const failing = counter("added", { init: () => (inits++ === 0 ? { count: 0 } : undefined) });
  const newer = counter("old", {
    version: 2,
    previous: old,
    migrate: (state: Count) => Object.assign(state, { count: 50 }),
  });
  const faults: MachineFault[] = [];
  const machine = begun([newer, failing], faults);
  assert.not.ok(machine.upgrade([AFTER[0]!, { name: "old", version: 2 }]));
  assert.equal(
    faults.map(({ machine, where }) => [machine, where]),
    [["added", "init"]],
  );
  assert.equal(machine.versions, BEFORE);
  assert.equal(bump(machine, "old"), { type: "ok", value: 1 });
  assert.not.ok(dryRun(machine));
});

test("the dry run finds a machine whose first state cannot be restored", () => {
  const broken = counter("added", { snapshot: () => [].values(), restore: () => ({ chunk() {}, finish() {} }) });
  assert.not.ok(dryRun(begun([old, broken])));
});

test("programs have in common what all of them have, and losing a machine is going back", () => {
  const able = (...names: string[]) => names.map((name) => ({ name, versions: [1] }));
  assert.equal(newestCommon([able("added", "old"), able("old"), able("old", "other")]), BEFORE);
  assert.equal(newestCommon([able("added", "old"), able("added", "old", "other")]), AFTER);
  assert.is(newestCommon([able("added"), able("old")]), undefined);
  assert.ok(isOlder(BEFORE, AFTER));
  assert.not.ok(isOlder(AFTER, BEFORE));
});

test("the system machine is added like any other, and is not enough in common for a cluster", () => {
  const machine = begun([...withSystem(old)]);
  assert.is(featureLevel(machine.versions), 0);
  assert.ok(machine.upgrade(newestCommon([machine.build.supported])!));
  assert.is(featureLevel(machine.versions), NEWEST_FEATURE_LEVEL);
  assert.is(versionsText(machine.versions), '"old" version 1');
  assert.is(newestCommon([machine.build.supported, replicated(withSystem(added)).build.supported]), undefined);
  throwsCode(() => restore(begun([old]), machine), "WrongMachine", /feature level/);
  throwsCode(() => counter("~system"), "InvalidOptions");
});

test("a feature waits for the level that introduces it", () => {
  const machine = replicated(withSystem(old));
  machine.begin(newestCommon([machine.build.supported, replicated(withSystem(old, 1)).build.supported])!);
  assert.not.ok(hasFeature(machine.versions, "calendarTime"));
  assert.ok(machine.upgrade(newestCommon([machine.build.supported])!));
  assert.ok(hasFeature(machine.versions, "calendarTime"));
});

test("the entry says which machine it adds", () => {
  assert.equal(decodeUpgrade(encodeUpgrade({ from: BEFORE, to: AFTER })), { from: BEFORE, to: AFTER });
});

test.run();
