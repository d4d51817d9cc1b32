import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCluster } from "../../../mod.ts";
import { combine } from "../../../src/kernel/machine/definitions/combine.ts";
import { defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";

const other = defineMachine({ name: "other", version: 1, init: () => ({}), commands: {}, queries: {} });

test("combined machines run side by side, each under its own name", async () => {
  await using cluster = await startCluster({ nodes: 1, machines: combine(other, kv), ...PATIENT_NODE });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.kv.put({ key: "greeting", value: "hello" });
  const found = await client.kv.get("greeting");
  assert.is(found?.value, "hello");
});

test("two machines of one name, or none at all, are refused", () => {
  const refused = (error: unknown): boolean => error instanceof ViewstampError && error.code === "InvalidOptions";
  assert.throws(() => combine(kv, kv), refused);
  assert.throws(() => combine(), refused);
});

test.run();
