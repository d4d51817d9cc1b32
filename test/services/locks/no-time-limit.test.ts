import { setTimeout as delay } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startLocks } from "./local-cluster.ts";

test("lock requests, singleFlight and query accept timeoutMs: Infinity", async () => {
  await using cluster = await startLocks(1);
  const client = await cluster.connect();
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
