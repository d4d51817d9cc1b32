import { setTimeout as delay } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCluster } from "../../src/entry/cluster.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";

test("lock requests, singleFlight and query accept timeoutMs: Infinity", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: locks });
  await using client = await connectLocks({ cluster: cluster.urls, transport: cluster.transport });
  const options = { timeoutMs: Number.POSITIVE_INFINITY };
  // A timer that is set to Infinity would fire after 1 ms.
  const work = () => delay(10, "done");
  const results = await Promise.all([
    client.request("x", options, work),
    client.request("x", options, work),
    client.requestAll(["x", "y"], options, work),
    client.singleFlight("z", { ...options, ttlMs: 0 }, work),
  ]);
  assert.equal(results, ["done", "done", "done", "done"]);
  assert.equal((await client.query(options)).pending, []);
});

test.run();
