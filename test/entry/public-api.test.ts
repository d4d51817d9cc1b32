// What the entry points say to a caller that passes something other than options.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, startCluster, startReplica } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks } from "../../src/entry/locks.ts";
import { simulate } from "../../src/entry/simulator.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { webSocket } from "../../transports/websocket.ts";
import { rejection } from "../harness/rejection.ts";

async function refusalOf(act: () => unknown): Promise<string> {
  return (await rejection((async () => act())(), "InvalidOptions")).message;
}

const url = "ws://127.0.0.1:7001";
type Entry = (options: never) => unknown;

for (const [name, entry] of [
  ["connectLocks", connectLocks],
  ["connect", connect],
  ["startCluster", startCluster],
  ["startReplica", startReplica],
  ["simulate", simulate],
] as const) {
  test(`${name} says that it takes an object`, async () => {
    for (const options of [undefined, null, url, [url]])
      assert.match(await refusalOf(() => (entry as Entry)(options as never)), /object|missing/);
  });
}

test("connect names only the options that it has", async () => {
  const options = { cluster: [url], machine: kv, transport: webSocket(), colour: 5 };
  const refusal = await refusalOf(() => connect(options));
  assert.match(refusal, /^connect has no option "colour"; there are: cluster, machine, machines, transport, /);
  assert.not.match(refusal, "environment");
});

test("fileStorage wants a path, before anything is opened", async () => {
  for (const path of [undefined, "", 7]) assert.match(await refusalOf(() => fileStorage(path as string)), "the path");
});

test.run();
