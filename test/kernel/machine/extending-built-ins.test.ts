// A user's machine that borrows from a built-in one keeps the parts that it was written for.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { builtIn } from "../../../src/kernel/machine/definitions/built-in.ts";
import { chainOf } from "../../../src/kernel/machine/definitions/chain.ts";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { throwsCode } from "./support.ts";

const own = command(v.null(), () => 0);

/** Defines a machine from all parts of `from`, one command of its own, and `fields`. */
function borrowing(from, fields: object) {
  const { kind, name, version, previous, migrate, ...parts } = from;
  const upgrade = "previous" in fields && { migrate: (state: object) => state };
  return defineMachine({ ...parts, name, commands: { ...from.commands, own }, ...upgrade, ...fields });
}

/** Everything that a machine could have borrowed. */
function partsOf({ name, version, previous, migrate, commands: { own: _, ...commands }, ...parts }) {
  return Object.entries({ ...parts, ...commands, ...parts.queries, queries: undefined });
}

function sameParts(actual, expected): void {
  const [got, wanted] = [actual, expected].map((machine) => new Map(partsOf(machine)));
  assert.equal([...got.keys()].sort(), [...wanted.keys()].sort());
  for (const [name, part] of wanted) assert.is(got.get(name), part, name);
}

for (const machine of [kv, locks]) {
  const [version1, version2] = chainOf(machine);

  test(`a user's version 2 of ${machine.name}, and its successor, build on version 1`, () => {
    const second = borrowing(machine, { version: 2, previous: machine });
    assert.is(second.previous, version1);
    assert.is(second.commands.own, own);
    sameParts(second, version1);
    sameParts(borrowing(machine, { version: 3, previous: second }), version1);
    throwsCode(() => borrowing(machine, { version: 1, previous: machine }), "InvalidOptions", /is not older/);
  });

  test(`the machines that 0.2.0 accepted keep the parts of ${machine.name} version 2`, () => {
    sameParts(borrowing(machine, { version: 3, previous: machine }), version2);
    sameParts(borrowing(machine, { version: 2, previous: machine.previous }), version2);
    sameParts(borrowing(machine, { name: "other", version: 1 }), version2);
  });
}

test("kv and locks keep their versions, from which users' machines may compute their own", () => {
  assert.equal([kv.version, locks.version], [2, 2]);
});

test("until feature level 5, compareAndSet refuses a TTL as it was released", () => {
  const send = (level, ttlMs) => {
    const { input, version } = kv.client.lowestVersion("compareAndSet", { key: "a", version: 0, value: "x", ttlMs });
    const context = { now: 0, viewstamp: { vid: 1, seqno: 2 } };
    const call = encodeCall("kv", "compareAndSet", input, version);
    const body = replicated(withSystem(kv, level)).apply(call, "1.1", context).reply;
    const reply = decodeReply(body);
    return reply.code ?? reply.value.done;
  };
  assert.equal([send(4, 5), send(4, undefined), send(5, 5)], ["InvalidInput", true, true]);
});

test("a later version of a built-in machine changes none of them", () => {
  const release = (version: number, previous?: object) =>
    defineMachine({
      name: "store",
      version,
      ...(previous && { previous, migrate: (state: object) => state }),
      init: () => ({}),
      commands: { put: command(v.null(), () => version), [`since${version}`]: command(v.null(), () => version) },
      ...(version > 1 && { sessionEnded: () => {} }),
      snapshot: () => [version].values(),
      restore: () => ({ chunk: () => {}, finish: () => ({}) }),
    });
  const first = release(1);
  const second = release(2, first);
  const third = builtIn(release(3, second), 2);
  const expectedOf = (machine) => ({ ...machine, commands: { put: machine.commands.put } });
  for (const [fields, base] of [
    [{ version: 2, previous: third }, first],
    [{ version: 3, previous: third }, second],
    [{ version: 9, previous: third }, second],
    [{ name: "other", version: 1 }, second],
  ]) {
    const machine = borrowing(third, fields);
    sameParts(machine, expectedOf(base));
    assert.is(machine.previous, "previous" in fields ? base : undefined);
  }
});

test.run();
