// What a node reads at its start is garbage once a snapshot has replaced it.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, startReplica } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { NODE, needing } from "../harness/needs.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";

needing(test, NODE)("a restarted node lets go of the log that it read from its disk", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-restart-"));
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port}`;
  const read: WeakRef<object>[] = [];

  function watchedStorage() {
    const storage = fileStorage(folder);
    const open = storage.open.bind(storage);
    storage.open = (done, failed) =>
      open((error, state) => {
        for (const entry of state.entries) read.push(new WeakRef(entry), new WeakRef(entry.bytes.buffer));
        done(error, state);
      }, failed);
    return storage;
  }

  async function retainedAfter(puts: number, options = {}) {
    const storage = watchedStorage();
    await using _node = await startReplica({
      id: "a",
      cluster: { a: url },
      machine: kv,
      storage,
      ...PATIENT_NODE,
      ...options,
    });
    await using client = await connect({ cluster: [url], machine: kv, ...PATIENT_CLIENT });
    for (let count = 0; count < puts; count++) await client.put({ key: "k", value: "x".repeat(1000) });
    collectGarbage();
    return read.filter((reference) => reference.deref() !== undefined).length;
  }

  try {
    await retainedAfter(20);
    const retained = await retainedAfter(300, { snapshotEveryBytes: 16_384 });
    assert.ok(read.length >= 40, `${read.length} references`);
    assert.is(retained, 0);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test.run();
