// The rejection of an asynchronous check in a schema ends no process that runs a node.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { mayMakePromise } from "../../../src/kernel/machine/asynchronous-input.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { condition, needing } from "../../harness/needs.ts";
import { bundleFolder } from "../../harness/program.ts";

const HOOK = condition("a hook for promises, which Bun lacks", !("bun" in process.versions));
const from = (path: string) => JSON.stringify(new URL(`../../../${path}`, import.meta.url));

const MACHINE = `
  import { type } from "arktype";
  import * as v from "valibot";
  import * as z from "zod";
  import * as z3 from "zod/v3";
  import { command, defineMachine, query } from ${from("mod.ts")};

  const rejects = async () => { throw new Error("rejected at once"); };
  const later = async () => { await 0; throw new Error("rejected later"); };
  export const schemas = [rejects, later].flatMap((check) => [
    type("string").narrow(check),
    z.string().refine(check),
    z3.string().refine(check),
    v.pipe(v.string(), v.check(() => check())),
    v.pipe(v.string(), v.transform(() => [check(), check()])),
    v.fallback(v.number(), check),
    v.pipe(v.string(), v.rawCheck(check)),
  ]);
  export function formsOf(all) {
    const calls = (kind, define) => Object.fromEntries(all.map((one, at) => [kind + at, define(one, () => "ran")]));
    const [commands, queries] = [calls("c", command), calls("q", query)];
    return defineMachine({ name: "forms", version: 1, init: () => ({}), commands, queries });
  }
  export const forms = formsOf(schemas);
`;

const CALLS = `
  const outcomes = new Set();
  for (const kind of "cq")
    for (const at of schemas.keys()) outcomes.add(at % 7 + " " + await client[kind + at]("x").catch(({ code }) => code));
  console.log([...outcomes].join());
`;

const PROGRAMS = {
  "a cluster whose client does not check": `
    await using cluster = await startCluster({ nodes: 3, machine: forms, ...PATIENT_NODE });
    const client = await cluster.connect({ ...PATIENT_CLIENT, machine: formsOf(schemas.map(() => v.any())) });
    ${CALLS}`,
  "a handle whose node has a thread": `
    const machinesUrl = new URL("machine.mjs", import.meta.url);
    await using app = await open({ data: import.meta.dirname + "/data", machines: [forms], machinesUrl, timeoutMs: 300_000 });
    const client = app.machines.forms;
    ${CALLS}`,
};

for (const [what, program] of Object.entries(PROGRAMS))
  needing(test, HOOK)(`${what} refuses the input, except for a raw check, and goes on`, () => {
    const folder = bundleFolder();
    const imports = `
      import { open, startCluster } from ${from("mod.ts")};
      import { PATIENT_CLIENT, PATIENT_NODE } from ${from("test/harness/patient.ts")};
      import * as v from "valibot";
      import { forms, formsOf, schemas } from "./machine.mjs";`;
    writeFileSync(join(folder, "machine.mjs"), MACHINE);
    writeFileSync(join(folder, "main.mjs"), imports + program);
    const args = [...("deno" in process.versions ? ["run", "-A"] : []), join(folder, "main.mjs")];
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
    const expected = Array.from({ length: 7 }, (_, at) => `${at} ${at === 6 ? "ran" : "InvalidInput"}`);
    assert.equal([status, stdout.trim()], [0, expected.join()], `${stdout}${stderr}`);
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
