// Clients that die or stand still with a lock, and notices that are lost (scenarios 28 to 30).
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type ClusterLocks, fence } from "../../src/entry/locks.ts";
import type { Cluster } from "../harness/cluster.ts";
import type { Trap } from "../harness/control.ts";
import { LockerProcess } from "../harness/locker-process.ts";
import { eitherWay, scenario } from "../harness/scenario.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import type { RuntimeName } from "../runtimes.ts";

const three = { nodes: 3 };
/** Of a holder. On a slow machine its session may end early, and its lock is then granted early. */
const TTL_MS = 2_000;
const runtimes: readonly RuntimeName[] = ["node", "bun", "deno"];
let lockers = 0;

/** On one runtime after the other. */
async function withLocker(
  cluster: Cluster,
  cache: Parameters<LockerProcess["connect"]>[1],
  story: (locker: LockerProcess) => Promise<void>,
): Promise<void> {
  const locker = new LockerProcess(runtimes[lockers++ % runtimes.length]!);
  try {
    await locker.connect(cluster.urls, cache, TTL_MS);
    await story(locker);
  } finally {
    await locker.kill();
  }
}

/**
 * Waits until so many stand in line, as a node sees it, or have been `served`. No client that caches a lock is asked
 * about its use.
 */
async function inLine(locks: ClusterLocks, name: string, count: number, served = () => 0): Promise<void> {
  await until(`${count} stand in line`, async () => {
    const before = served();
    const { pending } = await locks.query({ consistency: "local" });
    return before + pending.filter((one) => one.name === name).length >= count;
  });
}

eitherWay("28: a client dies holding a lock, others wait", three, async (cluster, visitors) => {
  await withLocker(cluster, visitors.cache, async (holder) => {
    const dead = await holder.acquire("house");
    const waiting = [await visitors.locks(), await visitors.locks(), await visitors.locks()];
    const tokens: bigint[] = [];
    const order: number[] = [];
    const all: Promise<unknown>[] = [];
    for (const [index, locks] of waiting.entries()) {
      const next = locks.request("house", ({ token }) => {
        tokens.push(token);
        order.push(index);
      });
      all.push(next);
      await inLine(locks, "house", index + 1, () => order.length);
    }
    await holder.kill();
    await within("all have had the lock", Promise.all(all));
    assert.equal(order, [0, 1, 2]);
    for (const token of tokens) assert.ok(token > dead);
    await cluster.view("p0", "p1", "p2");
    assert.ok(
      cluster.ids.every((id) => cluster.node(id).isUp),
      "no replica is hurt",
    );
  });
});

eitherWay("29: a holder is paused beyond its session's TTL, then wakes", three, async (cluster, visitors) => {
  await withLocker(cluster, visitors.cache, async (holder) => {
    const other = await visitors.locks();
    const resource = fence();
    const old = await holder.acquire("house");
    resource.check("house", old);
    const next = other.acquire("house");
    holder.pause();
    const [lock] = await Promise.all([within("the lock is granted to the other", next), sleep(1.1 * TTL_MS)]);
    resource.check("house", lock.token);
    holder.resume();
    const { first, isHeld, isAborted } = await holder.woke();
    assert.equal({ isHeld, isAborted }, { isHeld: false, isAborted: true }, `the first thing was ${String(first)}`);
    assert.throws(() => resource.check("house", old), /./, "its old token is refused");
    lock.assertHeld();
    const again = holder.acquire("house");
    await inLine(other, "house", 1);
    await lock.release();
    assert.ok((await within("the woken client has it again", again)) > lock.token);
  });
});

const diesBeforeTelling: Trap = {
  name: "a client is about to be told",
  at: "before-send",
  message: "notice",
  actions: [{ do: "kill" }],
};

async function noticeIsLost(cluster: Cluster, act: () => void): Promise<void> {
  await cluster.trap("p0", diesBeforeTelling);
  act();
  await cluster.died("p0", diesBeforeTelling.name);
}

eitherWay('30: the notice "granted" is lost with the primary', three, async (cluster, visitors) => {
  const [holder, waiter] = [await visitors.locks(), await visitors.locks()];
  const held = await holder.acquire("house");
  const next = waiter.acquire("house");
  await inLine(waiter, "house", 1);
  let returned: Promise<void> = Promise.resolve();
  await noticeIsLost(cluster, () => {
    returned = held.release();
  });
  const lock = await within("the new primary says it again", next);
  assert.ok(lock.token > held.token);
  await within("the release is answered", returned);
  await cluster.view("p1", "p2");
});

for (const isInUse of [true, false]) {
  // Without a cache there is nothing to revoke.
  const title = `30: the notice "revoke" is lost with the primary, the lock is ${isInUse ? "in use" : "kept"}`;
  scenario(title, three, async (cluster, visitors) => {
    const [keeper, waiter] = [await visitors.locks(), await visitors.locks()];
    const held = await keeper.acquire("house");
    if (!isInUse) await held.release();
    let next = waiter.acquire("hut");
    await next;
    await noticeIsLost(cluster, () => {
      next = waiter.acquire("house");
    });
    if (isInUse) {
      held.assertHeld();
      await held.release();
    }
    const lock = await within("the waiter has it", next);
    assert.ok(lock.token > held.token);
    await cluster.view("p1", "p2");
  });
}

eitherWay('30: the notice "stolen" is lost with the primary', three, async (cluster, visitors) => {
  const [preempted, stealer] = [await visitors.locks(), await visitors.locks()];
  const held = await preempted.acquire("house");
  const lost = new Promise<void>((resolve) => held.signal.addEventListener("abort", () => resolve()));
  let stolen = stealer.acquire("hut");
  await stolen;
  // Its client says that it uses it: what is only kept would not be stolen but asked for.
  await stealer.query();
  await noticeIsLost(cluster, () => {
    stolen = stealer.acquire("house", { steal: true });
  });
  await within("the new primary says it again", lost);
  assert.ok((await within("the steal is granted", stolen)).token > held.token);
  await cluster.view("p1", "p2");
});

test.run();
