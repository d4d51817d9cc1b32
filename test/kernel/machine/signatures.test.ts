// Law: a client that has only a built-in machine's signature checks and sends each call as with the machine itself.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { handlersOf } from "../../../src/kernel/machine/contracts/revisions.ts";
import { chainOf } from "../../../src/kernel/machine/definitions/chain.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { JOBS_SIGNATURE } from "../../../src/services/jobs/machine/signature.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { KV_SIGNATURE } from "../../../src/services/kv/signature.ts";

for (const [machine, signature, oldest] of [
  [kv, KV_SIGNATURE, 1],
  [viewstampJobs, JOBS_SIGNATURE, 8],
]) {
  test(`the signature of ${machine.name} has the machine's version, calls, schemas and client parts`, () => {
    for (const field of ["name", "version", "client"]) assert.equal(signature[field], machine[field]);
    for (const kind of ["commands", "queries"]) {
      assert.equal(Object.keys(signature[kind]).sort(), Object.keys(machine[kind]).sort());
      // Clients check their input as the newest feature level does.
      for (const name of Object.keys(machine[kind]))
        assert.ok(signature[kind][name].schema === handlersOf(machine, kind, name).at(-1).schema, name);
    }
  });

  test(`a call of ${machine.name} without later fields is sent in the first version that has it`, () => {
    for (const name of Object.keys({ ...machine.commands, ...machine.queries })) {
      const first = chainOf(machine).find(({ commands, queries }) => name in commands || name in queries);
      assert.is(signature.client.lowestVersion(name, {}).version, Math.max(first.version, oldest), name);
    }
  });
}

test.run();
