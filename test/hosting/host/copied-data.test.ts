// Two nodes that start from the same data, as after a restore, share its seed but draw none of the same values.
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, open } from "../../../mod.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { bundleFolder } from "../../harness/program.ts";

const dice = defineMachine({
  name: "dice",
  version: 1,
  init: () => ({}),
  commands: {
    roll: command(v.undefined(), (_state, _input, ctx) => [ctx.random(), Math.random(), crypto.randomUUID()]),
  },
});

async function rollIn(data: string) {
  await using app = await open({ ...PATIENT_CLIENT, data, machines: [dice] });
  return await app.machines.dice.roll();
}

test("a copy of a directory draws other values than the original, from its first command on", async () => {
  const [original, copy] = ["original", "copy"].map((name) => join(bundleFolder(), name));
  const before = await rollIn(original);
  cpSync(original, copy, { recursive: true });
  assert.is(new Set([...before, ...(await rollIn(original)), ...(await rollIn(copy))]).size, 9);
});

test.run();
