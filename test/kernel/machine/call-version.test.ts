// Without `lowestVersion`, a cluster accepts a call exactly if neither it nor the state was changed since the running
// version.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { outcomeOf } from "../../../src/kernel/client/session/outcome.ts";
import { versionedInput } from "../../../src/kernel/machine/definitions/call-version.ts";
import { chainOf } from "../../../src/kernel/machine/definitions/chain.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { fc } from "../../harness/properties.ts";
import { Host, throwsCode } from "./support.ts";

const newCall = (name) => (name === "q" ? query : command)(v.unknown(), () => {});
const fields = {
  name: "m",
  version: 1,
  init: () => ({ migrations: 0 }),
  commands: { a: newCall("a"), b: newCall("b") },
};
const first = defineMachine({ ...fields, queries: { q: newCall("q") } });
const migrate = ({ migrations }) => ({ migrations: migrations + 1 });
const next = (previous, changes) => defineMachine({ ...previous, version: previous.version + 1, previous, ...changes });

test("generated chains of spreads lower only unchanged calls, and run each given migrate once", async () => {
  const step = fc.record({ changed: fc.subarray(["a", "b", "q"]), migrates: fc.boolean(), lowers: fc.boolean() });
  const law = (steps) => {
    let machine = first;
    let expected = { a: 1, b: 1, q: 1 };
    for (const { changed, migrates, lowers } of steps) {
      const [commands, queries] = [{ ...machine.commands }, { ...machine.queries }];
      for (const name of changed) {
        (name === "q" ? queries : commands)[name] = newCall(name);
        expected[name] = machine.version + 1;
      }
      if (migrates) for (const name of "abq") expected[name] = machine.version + 1;
      if (lowers) expected = { a: 1, b: 1, q: 1 };
      const client = { lowestVersion: (_, input) => ({ version: 1, input }) };
      machine = next(machine, { commands, queries, ...(migrates && { migrate }), ...(lowers && { client }) });
      for (const name of "abq") assert.equal(versionedInput(machine, name, 7), { version: expected[name], input: 7 });
    }
    const state = chainOf(machine)
      .slice(1)
      .reduce((old, version) => version.migrate(old), first.init());
    assert.is(state.migrations, steps.filter(({ migrates }) => migrates).length);
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 5 }), law));
});

test("however generated spreads delete versions, data misses or repeats no migrate, or the spread is refused", async () => {
  const step = fc.record({ migrates: fc.boolean(), link: fc.constantFrom("named", "cut", "inherited", "none") });
  const law = (steps) => {
    let machine = first;
    const written: number[] = [];
    for (const { migrates, link } of steps) {
      const version = machine.version + 1;
      const alone = { previous: undefined, migrate: undefined };
      const cut = defineMachine({ ...machine, ...alone });
      const previous = { named: machine, cut, inherited: machine.previous }[link];
      const own = migrates && { migrate: (ran) => [...ran, version] };
      const define = () => next(machine, previous ? { previous, ...own } : alone);
      if (previous && previous.version < machine.version) {
        throwsCode(define, "InvalidOptions", /inherits its previous.*Set previous to the version before/);
        continue;
      }
      if (migrates) written.push(version);
      machine = define();
      const chain = chainOf(machine);
      for (const [at, stored] of chain.entries()) {
        const before = written.filter((one) => one <= stored.version);
        const ran = chain.slice(at + 1).reduce((old, one) => one.migrate(old), before);
        assert.equal(ran, written);
      }
    }
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 6 }), law), { seed: 1, numRuns: 1000 });
});

test("a gap in the numbers and an extension of a built-in machine are accepted", () => {
  assert.is(next(next(first), { version: 9 }).version, 9);
  for (const one of builtInMachines) assert.is(next(one).version, one.version + 1);
});

test("a migrate that is borrowed from another machine runs", () => {
  const other = next(defineMachine({ ...first, name: "other" }), { migrate });
  assert.equal(next(next(first), { migrate: other.migrate }).migrate({ migrations: 0 }), { migrations: 1 });
});

test("a return to older code neither repeats its migrate nor lowers the restored call", () => {
  const second = next(first, { migrate, client: { lowestVersion: (_, input) => ({ version: 1, input }) } });
  const third = next(second, { commands: { ...second.commands, a: newCall("a") } });
  const fourth = defineMachine({ ...second, version: 4, previous: third });
  assert.equal(fourth.migrate({ migrations: 1 }), { migrations: 1 });
  assert.equal([versionedInput(fourth, "a").version, versionedInput(fourth, "b").version], [4, 1]);
});

test("without a spread, migrate is required, and reused parts apply as they are", () => {
  throwsCode(() => defineMachine({ ...fields, version: 2, previous: first }), "InvalidOptions", /previous and migrate/);
  const client = { lowestVersion: () => ({ version: 1, input: "converted" }) };
  const second = defineMachine({ ...fields, version: 2, previous: first, migrate, client });
  const third = { ...fields, version: 3, previous: second, migrate: second.migrate };
  assert.equal(defineMachine(third).migrate({ migrations: 1 }), { migrations: 2 });
  assert.equal(versionedInput(defineMachine(third), "a", 7), { version: 3, input: 7 });
  assert.is(versionedInput(defineMachine({ ...third, client, commands: { a: newCall("a") } }), "a").version, 1);
});

test("a shared call is lowered only past a migrate that just returns its argument", () => {
  const versionWith = (source) => {
    const { migrate } = new Function(`return { ${source} }`)();
    return versionedInput(defineMachine({ ...fields, version: 2, previous: first, migrate }), "a").version;
  };
  for (const source of ["(state) => state", "$=>$", "(s    ) => {\n return s;\n}", "function keep(s){return s}"])
    assert.is(versionWith(`migrate: ${source}`), 1, source);
  assert.is(versionWith("migrate(old) { return old; }"), 1);
  for (const body of ["({ n: 100 * s.n })", "{ s.n *= 100; return s; }", "(cents(s), s)", "s.s", "ss", "cents(s)"])
    assert.is(versionWith(`migrate: (s) => ${body}`), 2, body);
});

test("the refusal names lowestVersion only if a user's definition does not cover the running version", () => {
  const host = new Host([first, kv]);
  const send = (machine, called) => () =>
    outcomeOf("call", host.runBytes(encodeCall(machine, "a", 1, 9)), true, undefined, CLIENT_SERVICES, called);
  throwsCode(send("m", { name: "m", version: 9 }), "WrongMachine", /needs version 9.*If version 1 may.*lowestVersion/);
  throwsCode(send("kv", { name: "kv", version: 9 }), "WrongMachine", /needs version 9.*what blocks it$/);
  for (const called of [{ name: "m", version: 9, since: 1 }, { name: "~system", version: 9 }, undefined])
    throwsCode(send("m", called), "WrongMachine", /needs version 9.*what blocks it$/);
});

test.run();
