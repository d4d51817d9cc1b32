// Listing holders and waiters while clients have cached locks.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeLockService } from "../fake-lock-service.ts";
import { codeOf, inTime, seen, watch } from "../support.ts";
import { keep, setUp, use } from "./cache-support.ts";

test("query shows uses and local waiters, but no idle cached locks", async () => {
  const { world, a, b } = setUp();
  await keep(world, a, "unused");
  await keep(world, a, "x");
  await world.clock.advance(100);
  const lock = await a.locks.acquire("x");
  const waiting = watch(a.locks.acquire("x"));
  await world.clock.advance(50);
  for (const locks of [b.locks, a.locks]) {
    const { held, pending } = await seen(world, locks);
    assert.equal(
      held.map(({ ageMs, ...rest }) => rest),
      [{ name: "x", mode: "exclusive", clientId: "1.1", owner: "a", token: lock.token }],
    );
    assert.ok(held[0]!.ageMs >= 50 && held[0]!.ageMs < 90, `${held[0]!.ageMs}`);
    assert.equal(
      pending.map(({ ageMs, ...rest }) => rest),
      [{ name: "x", mode: "exclusive", clientId: "1.1", owner: "a" }],
    );
    assert.ok(pending[0]!.ageMs >= 50 && pending[0]!.ageMs < 90);
  }
  void lock.release();
  await world.clock.advance(10);
  assert.ok(waiting.value);
});

test("a query makes a client release a cached lock once, and does not stop it from caching again", async () => {
  const { world, a, b } = setUp();
  const token = await keep(world, a);
  const [kept] = (await inTime(world, b.locks.query({ showsKept: true }))).held;
  assert.equal([kept?.name, kept?.token, kept?.isKept], ["x", token, true]);
  assert.is(a.core.done.length, 1, "it is asked for nothing");
  for (let look = 0; look < 3; look++) {
    assert.equal(await seen(world, b.locks), { held: [], pending: [] });
    await world.clock.advance(50);
    const sent = a.core.done.length;
    for (let use = 0; use < 5; use++) await keep(world, a);
    assert.is(a.core.done.length, sent + 1);
  }
});

test("query does not show a client's consecutive locks as held together", async () => {
  const { world, a, b } = setUp();
  let isOver = false;
  const busy = (async () => {
    const aWhile = (): Promise<void> => new Promise((resolve) => world.clock.setTimer(0.2, resolve));
    while (!isOver) for (const name of ["x", "y"]) await a.locks.request(name, aWhile);
  })();
  const names: string[] = [];
  for (let round = 0; round < 40; round++) {
    const { held } = await seen(world, round % 2 === 0 ? a.locks : b.locks);
    names.push(held.map(({ name }) => name).join("+"));
    await world.clock.advance(1 + (round % 7));
  }
  isOver = true;
  await inTime(world, busy);
  assert.not(names.includes("x+y"), names.join(" "));
});

test("query counts the cached locks of a silent client as in use", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  a.core.isCutOff = true;
  assert.equal((await seen(world, b.locks)).held.length, 1);
  assert.equal((await inTime(world, b.locks.query({ consistency: "local" }))).held.length, 1);
});

test("a query of many pages waits one second in total for silent clients, and includes the others' answers", async () => {
  const { world, a, b } = setUp();
  const c = world.client("c");
  const pages = ["1", "2", "3", "4", "5"].map((first) => first.padEnd(16_000, "."));
  for (const name of pages.flatMap((page) => [`${page}x`, `${page}y`])) await keep(world, a, name);
  for (const page of pages) await keep(world, c, `${page}z`);
  await use(world, c, pages[4]);
  a.core.isCutOff = true;
  const began = world.clock.now();
  const { held } = await seen(world, b.locks);
  const took = world.clock.now() - began;
  assert.equal(
    ["a", "c"].map((who) => held.filter(({ owner }) => owner === who).length),
    [10, 1],
  );
  assert.ok(took >= 1000 && took < 1100, `it took ${took} ms`);
});

test("query does not show a use that its client could not report before the session was lost", async () => {
  const { world, a } = setUp();
  await keep(world, a, "x");
  const { token } = await a.locks.acquire("x");
  const query = a.locks.query();
  a.core.lose("the session has expired");
  const { held } = await inTime(world, query);
  assert.not(held.some((one) => one.token === token));
});

test("a query with a time limit waits for no client beyond it", async () => {
  const { world, a, b } = setUp();
  await keep(world, a);
  a.core.isCutOff = true;
  const began = world.clock.now();
  const late = watch(b.locks.query({ timeoutMs: 100 }));
  await world.clock.advance(99);
  assert.not(late.isSettled);
  await world.clock.advance(1);
  assert.is(codeOf(late.error), "Timeout");
  const answered = await inTime(world, b.locks.query({ timeoutMs: 2000 }));
  assert.equal(answered.held.length, 1);
  assert.ok(world.clock.now() - began < 2000);
  for (const timeoutMs of [-1, "5"]) {
    const refused = watch(b.locks.query({ timeoutMs: timeoutMs as number }));
    await world.clock.advance(1);
    assert.is(codeOf(refused.error), "InvalidOptions");
  }
});

test("a query for some names shows only those, and leaves other cached locks alone", async () => {
  const world = new FakeLockService({ cache: {} });
  const [holder, asker] = [world.client(), world.client()];
  for (const name of ["a", "job", "job2", "z"]) await inTime(world, holder.locks.acquire(name));
  await inTime(world, holder.locks.semaphore("job", 2).acquire());
  await inTime(world, asker.locks.acquire("own"));
  for (let n = 0; n < 20; n++) void asker.locks.acquire("job");
  const { held, pending } = await inTime(world, asker.locks.query({ names: ["job", "absent", "job"] }));
  assert.equal(
    held.map(({ name, permits }) => [name, permits]),
    [
      ["job", 2],
      ["job", undefined],
    ],
  );
  assert.is(pending.length, 20);
  const settled = world.cores.flatMap(({ done }) => done).filter((command) => command.startsWith("settle"));
  assert.equal(settled, ["settle job"]);
  assert.equal(await inTime(world, asker.locks.query({ names: [] })), { held: [], pending: [] });
  assert.is((await asker.locks.query({ names: "job" }).catch((error) => error)).code, "InvalidOptions");
});

test.run();
