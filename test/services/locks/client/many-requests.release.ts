// Cached locks with many thousands of requests in one client.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { processorMs } from "../../../harness/processor.ts";
import { codeOf, inTime, watch } from "../support.ts";
import { keep, setUp, use } from "./cache-support.ts";

test("thousands of requests may queue behind one for a lock that another client caches", async () => {
  const { world, a, b } = setUp();
  await keep(world, b);
  await keep(world, a, "y");
  const order: string[] = [];
  const ask = (name: string): void => void a.locks.request(name, () => void order.push(name));
  const begun = processorMs();
  ask("x");
  for (let n = 0; n < 10_000; n++) ask("y");
  // The limit is forty times the usual CPU time, and half that of a scan of all requests for each.
  assert.ok(processorMs() - begun < 3000, `${processorMs() - begun} ms`);
  await world.clock.advance(100);
  assert.equal([order.length, order.indexOf("x")], [10_001, 0]);
});

test("thousands of requests may wait for a cached lock while thousands request other locks", async () => {
  const { world, a } = setUp();
  await keep(world, a, "y");
  let granted = 0;
  const ask = (name: string): void => {
    void a.locks.request(name, { signal: new AbortController().signal }, () => void granted++);
  };
  for (let n = 0; n < 10_000; n++) ask("y");
  const begun = processorMs();
  for (let n = 0; n < 10_000; n++) ask(`z${n}`);
  // The limit is ten times the usual CPU time, and about half that of a scan of the queue for each.
  assert.ok(processorMs() - begun < 3000, `${processorMs() - begun} ms`);
  await world.clock.advance(100);
  assert.is(granted, 20_000);
});

test("idle cached locks do not count against a session's limit of requests", async () => {
  const { world, a } = setUp();
  for (const name of ["a", "b", "c"]) await keep(world, a, name);
  const names = (group: number): string[] => Array.from({ length: 64 }, (_, n) => `${group}/${n}`);
  const all = Array.from({ length: 256 }, (_, group) => a.locks.acquireAll(names(group)));
  await inTime(world, Promise.all(all));
  const more = watch(a.locks.acquire("more"));
  await world.clock.advance(10);
  assert.is(codeOf(more.error), "Overloaded");
});

test("waiters admitted for a cached lock are not refused when another client requests it", async () => {
  const { world, a, b } = setUp();
  const names = ["x", "y"];
  for (const name of names) await use(world, a, name);
  const fates = names.flatMap((name) => Array.from({ length: 9000 }, () => watch(a.locks.acquire(name))));
  const refused = (): number => fates.filter(({ error }) => codeOf(error) === "Overloaded").length;
  await world.clock.advance(5);
  const before = refused();
  assert.ok(before > 0);
  for (const name of names) void watch(b.locks.acquire(name));
  await world.clock.advance(5);
  // The one that holds the other lock is not counted.
  assert.ok(refused() <= before + 1, `${refused() - before} more`);
});

test.run();
