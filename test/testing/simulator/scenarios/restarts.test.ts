// Quick restarts, pauses and hanging disks (scenarios 20 to 27).
import { test } from "uvu";
import * as assert from "uvu/assert";
import { CORE_DEFAULTS } from "../../../../src/kernel/protocol/options.ts";
import { scenario } from "./scenario.ts";
import { STEP_MS, type Stage } from "./stage.ts";
import { TTL_MS } from "./visitor.ts";

const three = { nodes: 3 };
const { suspectMs } = CORE_DEFAULTS;

/** What a view change takes at most on a quick network, once the suspicion is there. */
const VIEW_CHANGE_MS = 300;

/** Killed and back before anyone missed it: either the others stand still, or all goes so fast. */
async function restartUnnoticed(s: Stage, id: string, withinMs: number): Promise<void> {
  const othersStandStill = s.random.chance(0.5);
  if (othersStandStill) s.pause(s.others(id));
  s.kill(id);
  await s.passes(s.random.between(0, withinMs));
  s.restart(id);
  await s.passes(s.random.between(0, 20));
  if (othersStandStill) s.resume(s.others(id));
}

scenario(20, "the bootstrapper is killed and restarted within 0.2 s", three, async (s) => {
  const { locks } = s.visitor();
  const others = s.visitor().locks;
  const held = await s.within("the lock is granted", locks.acquire("house"));
  await restartUnnoticed(s, "a", 180);
  const second = others.request("house", { ifAvailable: true }, (lock) => lock?.token ?? null);
  assert.is(await s.within("the second client is answered", second), null);
  held.assertHeld();
  const next = others.acquire("house");
  await s.within("the lock is given back", held.release());
  assert.ok((await s.within("the lock is granted again", next)).token > held.token);
  await s.writableView("abc");
});

scenario(21, "all nodes are killed at once and restarted", three, async (s) => {
  const client = s.visitor();
  const { locks } = s.visitor();
  const others = s.visitor().locks;
  const held = await s.within("the lock is granted", locks.acquire("house"));
  const keys = Array.from({ length: 30 }, (_, index) => `key ${index}`);
  await s.within("keys are put", Promise.all(keys.map((key) => client.put(key, key))));
  if (s.random.chance(0.5)) s.kill("abc");
  else s.cutPower("abc");
  for (const id of s.random.shuffle([..."abc"])) {
    await s.passes(s.random.between(0, 100));
    s.restart(id);
  }
  await s.writableView("abc");
  for (const key of keys) assert.is(await s.within(`${key} is read`, client.get(key)), key);
  held.assertHeld();
  // The holder has to say whether it uses the lock. If it was not told that the power had gone, it speaks when it is
  // due to.
  const second = others.request("house", { ifAvailable: true }, (lock) => lock);
  assert.is(await s.within("the second client is answered", second, TTL_MS), null);
});

for (const [has, misses, fate] of [
  ["b", "c", "is done, for the next primary has it"],
  ["c", "b", "is undone, for the next primary lacks it"],
] as const) {
  scenario(22, `a request that reached one backup ${fate}; all are equal`, three, async (s) => {
    const client = s.visitor();
    const witness = s.visitor();
    assert.is(await s.within("the first is done", client.add("t", 1)), 1);
    s.moments.whenOnlyOneHas({ primary: "a", has, misses }, () => {
      client.die();
      s.kill("a");
    });
    client.add("t", 10).catch(() => {});
    await s.until(`only ${has} has the request`, () => !s.node("a").up);
    await s.writableView("bc", { primary: "b" });
    assert.is(await s.within("the sum is read", witness.sum("t")), has === "b" ? 11 : 1);
    s.rejoin("a");
    s.restart("a");
    await s.writableView("abc");
    assert.is(await s.within("the last is done", witness.add("t", 100)), has === "b" ? 111 : 101);
  });
}

scenario(23, "a backup is killed and restarted within 0.3 s", three, async (s) => {
  const client = s.visitor();
  await s.within("the first is done", client.add("t", 1));
  const before = s.newest.vid;
  const restarted = restartUnnoticed(s, "c", 280);
  const next = client.add("t", 1);
  await restarted;
  assert.is(await s.within("service goes on", next), 2);
  assert.ok(s.newest.vid - before <= 1, `${s.newest.vid - before} view changes until service went on`);
  await s.writableView("abc", { primary: "a" });
});

scenario(24, "a backup is paused for 10 s", three, async (s) => {
  const load = s.steadily({ everyMs: 25 });
  await load.goesOn();
  s.pause("c");
  await s.writableView("ab");
  await s.passes(10_000);
  await load.goesOn();
  s.resume("c");
  await s.writableView("abc");
  await load.goesOn();
  assert.ok(load.longestGapMs < suspectMs + VIEW_CHANGE_MS, `writes stalled for ${load.longestGapMs} ms`);
});

scenario(25, "a backup answers heartbeats but its disk hangs", three, async (s) => {
  const load = s.steadily();
  await load.goesOn();
  s.node("c").disk.hang();
  await s.writableView("ab");
  await s.passes(s.random.between(0, 3_000));
  await load.goesOn();
  s.node("c").disk.unhang();
  await s.writableView("abc");
  await load.goesOn();
  assert.ok(load.longestGapMs < 2 * suspectMs + VIEW_CHANGE_MS, `writes stalled for ${load.longestGapMs} ms`);
});

scenario(26, "a joiner is admitted and the old primary dies before anything else", three, async (s) => {
  const client = s.visitor();
  await s.within("the first is done", client.add("t", 1));
  s.kill("a");
  await s.writableView("bc", { primary: "b" });
  for (let round = 0; round < 20; round++) await s.within("a request is done", client.add("t", 1));
  s.restart("a");
  const admitted = s.newest.vid + 1;
  if (s.random.chance(0.5)) s.moments.diesOn("b", ({ event }) => event === "view");
  else s.moments.diesBefore("b", (message) => message.type === "decided" && message.view.vid === admitted);
  await s.until("b dies as a is admitted", () => !s.node("b").up);
  assert.is(s.newest.vid, admitted);
  await s.writableView("ac", { primary: "a" });
  assert.is(await s.within("the joiner answers", client.sum("t")), 21);
  assert.is(await s.within("the joiner serves", client.add("t", 1)), 22);
});

scenario(27, "replicas are killed and restarted one by one, ten rounds", three, async (s) => {
  const load = s.steadily({ everyMs: 25 });
  await load.goesOn();
  for (let round = 0; round < 10; round++) {
    const victim = "abc"[round % 3]!;
    s.kill(victim);
    await s.writableView(s.others(victim));
    await load.goesOn();
    s.restart(victim);
    await s.writableView("abc");
    await load.goesOn();
  }
  assert.ok(load.longestGapMs < STEP_MS, `a request waited for ${load.longestGapMs} ms`);
});

test.run();
