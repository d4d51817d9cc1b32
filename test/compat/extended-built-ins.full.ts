// A released program that defines its own version of `kv` and `locks` still runs, and its data opens.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as core from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";
import { fileStorage } from "../../src/storage/file.ts";
import { webSocket } from "../../transports/websocket.ts";
import { freePorts } from "../harness/ports.ts";
import { buildRelease } from "./release.ts";

const current = { ...core, kv, locks, connectLocks, fileStorage, webSocket };

/** The user's program, with either release of the package. */
async function runProgram(
  viewstamp,
  versionAfter,
  url: string,
  folder: string,
  work: (store, lockClient) => Promise<void>,
) {
  const extended = ({ kind, ...builtIn }, commands: object) =>
    viewstamp.defineMachine({
      ...builtIn,
      version: versionAfter(builtIn),
      previous: viewstamp[builtIn.name],
      migrate: (state) => state,
      commands: { ...builtIn.commands, ...commands },
    });
  const ownKv = extended(viewstamp.kv, { count: viewstamp.command(v.undefined(), (state) => state.size) });
  const machines = [ownKv, extended(viewstamp.locks, { ping: viewstamp.command(v.undefined(), () => "pong") })];
  const transport = viewstamp.webSocket();
  const storage = viewstamp.fileStorage(folder);
  const options = { id: "a", cluster: { a: url }, machines, transport, storage, snapshotEveryBytes: 8000 };
  const replica = await viewstamp.startReplica(options);
  const store = await viewstamp.connect({ cluster: [url], machine: ownKv, transport });
  const lockClient = await viewstamp.connectLocks({ cluster: [url], cache: false });
  try {
    await work(store, lockClient);
  } finally {
    await Promise.all([store.close(), lockClient.close()]);
    await replica.stop();
  }
}

const PROGRAMS = { "0.1.0": () => 2, "0.5.0": ({ version }) => version + 1 };

for (const [release, versionAfter] of Object.entries(PROGRAMS))
  test(`the snapshot and log of ${release} open, twice`, async () => {
    const old = await buildRelease(release);
    const folder = mkdtempSync(join(tmpdir(), "viewstamp-extended-"));
    const url = `ws://127.0.0.1:${(await freePorts(1))[0]}`;
    try {
      await runProgram(old, versionAfter, url, folder, async (store, lockClient) => {
        await lockClient.runOnce("claim", { ttlMs: 86_400_000 }, () => {});
        for (let n = 0; n < 200; n++) await store.put({ key: `k${n}`, value: `${n} `.repeat(30) });
        await store.count();
      });
      for (const count of [200, 201])
        await runProgram(current, versionAfter, url, folder, async (store, lockClient) => {
          assert.is(await store.count(), count);
          assert.is((await store.get("k7")).value, "7 ".repeat(30));
          assert.equal(await lockClient.runOnce("claim", { ttlMs: 1000 }, () => {}), { ran: false });
          await lockClient.request("lock", () => store.put({ key: "new", value: "x" }));
        });
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });

test.run();
