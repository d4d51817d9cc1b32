// A released program that defines its own version of `kv` and `locks` still runs, and its data opens. Under each
// release it made the claim "claim" for a day, put `k0` to `k199` across several snapshots, and called `count`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, startReplica } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { newDirectory } from "../hosting/host/support.ts";
import { unpackRecording } from "./upgrades.ts";

const PROGRAMS = { "0.1.0": () => 2, "0.5.0": ({ version }) => version + 1 };

for (const [release, versionAfter] of Object.entries(PROGRAMS))
  test(`the snapshot and log of ${release} open, twice`, async () => {
    const extended = (previous, commands: object) => {
      const { kind, ...builtIn } = previous;
      const changes = { version: versionAfter(builtIn), commands: { ...builtIn.commands, ...commands } };
      return defineMachine({ ...builtIn, ...changes, previous, migrate: (state) => state });
    };
    const ownKv = extended(kv, { count: command(v.undefined(), (state) => state.size) });
    const machines = [ownKv, extended(locks, { ping: command(v.undefined(), () => "pong") })];
    const folder = newDirectory();
    using _date = unpackRecording(`extended-${release}`, folder);
    for (const count of [200, 201]) {
      const place = { cluster: { a: "memory://a" }, transport: memory(memoryNetwork()) };
      const storage = fileStorage(folder);
      await using _node = await startReplica({ ...place, ...PATIENT_NODE, id: "a", machines, storage });
      await using store = await connect({ ...place, ...PATIENT_CLIENT, machine: ownKv });
      await using lockClient = await connectLocks({ ...place, ...PATIENT_CLIENT, cache: false });
      assert.is(await store.count(), count);
      assert.is((await store.get("k7")).value, "7 ".repeat(30));
      assert.equal(await lockClient.runOnce("claim", { ttlMs: 1000 }, () => {}), { ran: false });
      await lockClient.request("lock", () => store.put({ key: "new", value: "x" }));
    }
  });

test.run();
