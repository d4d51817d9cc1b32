// Queues of waiters: whatever is made of one, it stays as it was.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { WaitQueue } from "../../../../src/services/locks/machine/queue.ts";
import type { Waiter } from "../../../../src/services/locks/machine/state.ts";

function waiter(xid: number): Waiter {
  return {
    ...{ session: "1.1", xid, mode: "shared", since: 0, owner: "", permits: 0, delayMs: 0, group: 0 },
    ...{ keeps: false, probes: xid % 5 === 0, inquires: false, robsAt: xid % 9 === 0 ? 1 : 0 },
  };
}

function xids(queue: WaitQueue): number[] {
  return [...queue].map(({ xid }) => xid);
}

/** The same numbers each time. */
function chances(): (below: number) => number {
  let state = 1;
  return (below) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
}

test("a queue behaves like a list, and is unchanged by the queues derived from it", () => {
  const chance = chances();
  const all: { queue: WaitQueue; list: number[] }[] = [{ queue: WaitQueue.EMPTY, list: [] }];
  for (let step = 1; step < 6000; step++) {
    const { queue, list } = all[chance(4) === 0 ? chance(all.length) : all.length - 1]!;
    const place = chance(list.length + 1);
    const kind = chance(10);
    const count = Math.min(list.length, chance(4));
    const isOut = (xid: number): boolean => xid % 7 === 3;
    if (kind < 6) all.push({ queue: queue.plus(waiter(step)), list: [...list, step] });
    else if (kind === 6) all.push({ queue: queue.after(count), list: list.slice(count) });
    else if (kind === 7)
      all.push({
        queue: queue.plusAt(place, waiter(step)),
        list: [...list.slice(0, place), step, ...list.slice(place)],
      });
    else if (kind === 8 && place < list.length)
      all.push({ queue: queue.withoutAt(place), list: list.filter((_, index) => index !== place) });
    else if (kind === 9 && chance(10) === 0)
      all.push({ queue: queue.without(({ xid }) => isOut(xid)), list: list.filter((xid) => !isOut(xid)) });
    if (all.length > 60) all.splice(chance(50), 1);
  }
  assert.ok(all.some(({ list }) => list.length > 100));
  for (const { queue, list } of all) {
    assert.equal(xids(queue), list);
    assert.is(queue.length, list.length);
    assert.is(queue.probes, list.filter((xid) => xid % 5 === 0).length);
    assert.is(queue.thieves, list.filter((xid) => xid % 9 === 0).length);
    assert.is(queue.first?.xid, list[0]);
    assert.is(queue.at(-1), undefined);
    assert.is(queue.at(list.length), undefined);
    assert.equal(
      queue.slice(3, 9).map(({ xid }) => xid),
      list.slice(3, 9),
    );
    assert.is(
      queue.findIndex(({ xid }) => xid === list[4]),
      list.length > 4 ? 4 : -1,
    );
  }
});

test.run();
