// The rejection of an asynchronous check in a schema ends no process that runs a node.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { mayMakePromise } from "../../../src/kernel/machine/checks/asynchronous-input.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { condition, needing } from "../../harness/needs.ts";
import { bundleFolder } from "../../harness/program.ts";

const HAS_HOOK = !("bun" in process.versions) && "promiseHooks" in process.getBuiltinModule("node:v8");
const HOOK = condition("a hook for promises, which Bun and Deno before 2.9.5 lack", HAS_HOOK);
const PROGRAM = join(import.meta.dirname, "rejecting-program.ts");
const REFUSED = ["narrow", "refine", "refine3", "check", "transform", "fallback"].map((kind) => `${kind} InvalidInput`);

for (const [what, given] of Object.entries({
  "a cluster whose client does not check": () => [],
  "a handle whose node has a thread": () => [join(bundleFolder(), "data")],
}))
  needing(test, HOOK)(`${what} refuses the input, except for a raw check, and goes on`, () => {
    const args = [...("deno" in process.versions ? ["run", "-A"] : []), PROGRAM, ...given()];
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
    assert.equal([status, stdout.trim()], [0, [...REFUSED, "rawCheck ran"].join()], `${stdout}${stderr}`);
  });

for (const [what, v8] of Object.entries({
  "no node:v8": undefined,
  "no promiseHooks": {},
  "promiseHooks that throw": { promiseHooks: { onInit: () => assert.unreachable("not implemented") } },
}))
  test(`a schema with a function of the user's works on a runtime with ${what}`, async () => {
    const echo = command(v.pipe(v.string(), v.check(Boolean)), (_, text) => text);
    const machine = defineMachine({ name: "m", version: 1, init: () => ({}), commands: { echo } });
    await using app = await openTest({ machines: [machine] });
    const real = process.getBuiltinModule;
    process.getBuiltinModule = (name) => (name === "node:v8" ? v8 : real(name));
    try {
      assert.is(await app.machines.m.echo("a"), "a");
      assert.is(await app.machines.m.echo("").catch(({ code }) => code), "InvalidInput");
    } finally {
      process.getBuiltinModule = real;
    }
  });

test("a schema without a function of the user's needs no hook, and neither does a borrowed one", () => {
  const plain = v.object({
    name: v.pipe(v.string(), v.email()),
    count: v.optional(v.pipe(v.number(), v.integer()), 1),
  });
  const checked = v.pipe(v.string(), v.check(Boolean));
  const own = { plain: command(plain, () => {}), checked: command(checked, () => {}) };
  const { commands } = defineMachine({ ...kv, version: 3, previous: kv, commands: { ...kv.commands, ...own } });
  replicated(defineMachine({ name: "m", version: 1, init: () => ({}), commands }));
  assert.equal(
    Object.keys(commands).filter((name) => mayMakePromise(commands[name].schema)),
    ["checked"],
  );
});

test.run();
