// Groups, semaphores and lock delays on real replicas, in one process: they survive the primary, and a silent client.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Stage } from "../../testing/simulator/scenarios/stage.ts";
import { TTL_MS } from "../../testing/simulator/scenarios/visitor.ts";
import { startLocks } from "./local-cluster.ts";
import { eitherWay, watch } from "./support.ts";

eitherWay("a waiting group and a waiting semaphore request survive a failover", async (cache) => {
  await using cluster = await startLocks(3);
  const connect = () => cluster.connect({ cache });
  const [a, b] = [await connect(), await connect()];
  const held = await a.acquireAll(["x", "y"]);
  const permit = await a.semaphore("s", 1).acquire();
  const group = watch(b.acquireAll(["y", "z"]));
  const next = watch(b.semaphore("s", 1).acquire());
  while ((await a.query()).pending.length < 3);
  await cluster.killPrimary();
  const { held: holders } = await b.query();
  assert.equal(holders.map(({ name }) => name).sort(), ["s", "x", "y"]);
  held.assertHeld();
  await Promise.all([held.release(), permit.release()]);
  while (!(group.isSettled && next.isSettled)) await b.query();
  group.value?.assertHeld();
  assert.ok((group.value?.get("y")?.token ?? 0n) > (held.get("y")?.token ?? 0n));
  assert.ok((next.value?.token ?? 0n) > permit.token);
});

test("the lock delay applies after a client falls silent, and not after it closes", async () => {
  const stage = new Stage(1, { nodes: 3, cache: false }, false);
  await stage.begin();
  const [silent, closed, { locks: other }] = [stage.visitor(), stage.visitor(), stage.visitor()];
  const cautious = { mode: "exclusive", lockDelayMs: 2000 } as const;
  const lost = await stage.within("x", silent.locks.acquire("x", cautious));
  await stage.within("y", closed.locks.acquire("y", cautious));
  const next = watch(other.acquire("x"));
  silent.host.pause();
  await stage.within("the close", closed.locks.close());
  assert.ok(await stage.within("y again", other.acquire("y", { ifAvailable: true })));
  const barred = async () => (await stage.within("a query", other.query())).held[0]?.availableInMs;
  for (const end = stage.world.now + 2 * TTL_MS; (await barred()) === undefined; await stage.passes(200))
    assert.ok(!next.isSettled && stage.world.now < end);
  assert.ok(lost.signal.aborted);
  await stage.passes(1500);
  assert.not(next.isSettled);
  await stage.until("the end of the delay", () => next.value !== undefined, 1000);
});

test.run();
