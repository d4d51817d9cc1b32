// Release 0.16.0 has no `viewstamp/kernel`, so all its nodes are full ones.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { memoryStorage, startReplica } from "../../src/entry/kernel.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { webSocket } from "../../transports/websocket.ts";
import { cleanUp, folder, freeUrl } from "../cli/support.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { rejection } from "../harness/rejection.ts";
import { within } from "../harness/within.ts";
import { buildRelease } from "./release.ts";

const old = await buildRelease("0.16.0");
const startKernel = (options) => startReplica({ machine: locks, transport: webSocket(), ...options });
const startOld = (options) => old.startReplica({ machine: old.locks, ...options });

test.after.each(cleanUp);

for (const [kernelsId, oldId] of ["ab", "ba"]) {
  test(`node ${kernelsId} of the kernel stops instead of creating a cluster with a released node`, async () => {
    const cluster = { a: await freeUrl(), b: await freeUrl() };
    await using _ = await startOld({ id: oldId, cluster, storage: memoryStorage() });
    await using node = await startKernel({ id: kernelsId, cluster, storage: memoryStorage() });
    const failure = await within("the kernel's node stops", node.stopped);
    assert.is(failure.code, "WrongMachine");
    assert.match(failure.message, "viewstamp/kernel");
  });
}

test("each refuses the other's directory, and a released client takes locks on the kernel", async () => {
  const cluster = { a: await freeUrl() };
  const starts = {
    kernel: (name: string) => startKernel({ id: "a", cluster, storage: fileStorage(join(folder, name)) }),
    old: (name: string) => startOld({ id: "a", cluster, storage: old.fileStorage(join(folder, name)) }),
  };
  for (const [name, connect] of [
    ["kernel", old.connectLocks],
    ["old", connectLocks],
  ] as const) {
    await using _ = await starts[name](name);
    await using client = await connect({ cluster, ...PATIENT_CLIENT });
    await client.request("printer", () => {});
  }
  assert.is((await rejection(starts.kernel("old"))).code, "WrongMachine");
  assert.is((await rejection(starts.old("kernel"))).code, "WrongMachine");
});

test.run();
