/**
 * With the default options a released lock is free: only a lock in a hot loop is cached.
 */
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LockClient } from "../../../../src/services/locks/client/client.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { inTime, watch } from "../support.ts";

function setUp() {
  const world = new FakeLockService();
  const { core } = world.client();
  const locks = new LockClient(core);
  const cycle = async (times, pauseMs = 0) => {
    for (let n = 0; n < times; n++) {
      await world.clock.advance(pauseMs);
      await inTime(world, (await inTime(world, locks.acquire("x"))).release());
    }
  };
  const isFreeAfterExit = async () => {
    core.die();
    const next = watch(world.client().locks.acquire("x"));
    await world.clock.advance(50);
    return next.value !== undefined;
  };
  return { world, core, locks, cycle, isFreeAfterExit };
}

const scripts = {
  "one acquire": ({ cycle }) => cycle(1),
  "eight in a row": ({ cycle }) => cycle(8),
  "one every 150 ms": ({ cycle }) => cycle(30, 150),
  "one request": ({ world, locks }) =>
    inTime(
      world,
      locks.request("x", () => {}),
    ),
  "one requestAll": ({ world, locks }) =>
    inTime(
      world,
      locks.requestAll(["x", "y"], () => {}),
    ),
  "a burst of requests": async ({ world, locks, cycle }) => {
    await cycle(1);
    await inTime(world, Promise.all(Array.from({ length: 30 }, () => locks.request("x", () => {}))));
  },
  "a hot loop and 130 ms of rest": async ({ world, cycle }) => {
    await cycle(30);
    await world.clock.advance(130);
  },
  "a hot loop, a rest and one more use": async ({ cycle }) => {
    await cycle(30);
    await cycle(1, 200);
  },
};

for (const [name, script] of Object.entries(scripts))
  test(`a process that exits after ${name} delays no other client`, async () => {
    const stage = setUp();
    await script(stage);
    assert.ok(await stage.isFreeAfterExit());
  });

for (const delayMs of [0, 300])
  test(`a hot lock costs no message after its ninth use, with replies up to ${delayMs} ms late`, async () => {
    const { world, core, cycle } = setUp();
    world.delays = { request: 0, reply: delayMs, notice: 0 };
    await cycle(9);
    const sent = core.done.length;
    await cycle(100, 20);
    assert.is(core.done.length, sent);
  });

test("a hot lock is cached again at once after another client has had it", async () => {
  const { world, core, cycle } = setUp();
  await cycle(20);
  await inTime(
    world,
    world.client().locks.request("x", () => {}),
  );
  await cycle(1);
  const sent = core.done.length;
  await cycle(10);
  assert.is(core.done.length, sent);
});

test.run();
