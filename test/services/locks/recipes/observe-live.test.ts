// Observers in a real cluster subscribe. election.test.ts covers polling, which they use with older nodes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { locks } from "../../../../src/entry/locks.ts";
import { within } from "../../../harness/within.ts";
import { startLocks } from "../local-cluster.ts";

/** An observer that polled would not see a change before the test gives up. */
const NEVER = { intervalMs: 3_600_000 };

const nextOwner = async (leaders) => (await within("the observer yields", leaders.next())).value?.owner;

test("an observer hears of each leader at once, also across a failover", async () => {
  await using cluster = await startLocks(3);
  const observer = await cluster.connect();
  const ann = await cluster.connect({ owner: "ann" });
  const leaders = observer.observe("x", NEVER);
  assert.is(await nextOwner(leaders), undefined);
  const elected = nextOwner(leaders);
  const lock = await ann.acquire("x");
  assert.is(await elected, "ann");
  const gone = nextOwner(leaders);
  await cluster.killPrimary();
  await lock.release();
  assert.is(await gone, undefined);
  const last = leaders.next();
  await observer.close();
  assert.is((await last).done, true);
});

test("a cached lock has a leader only while it is used", async () => {
  await using cluster = await startLocks(1);
  const observer = await cluster.connect();
  const ann = await cluster.connect({ owner: "ann", cache: { minReuses: 0, idleMs: 3_600_000 } });
  await ann.request("idle", () => {});
  await ann.acquire("used");
  assert.equal(
    (await ann.query({ showsKept: true })).held.map(({ isKept }) => isKept),
    [true, true],
  );
  assert.is(await nextOwner(observer.observe("idle", NEVER)), undefined);
  assert.is(await nextOwner(observer.observe("used", NEVER)), "ann");
});

test("with version 1 of the machine an observer polls", async () => {
  await using cluster = await startLocks(1, locks.previous);
  const client = await cluster.connect({ owner: "ann" });
  const leaders = client.observe("x", { intervalMs: 10 });
  assert.is(await nextOwner(leaders), undefined);
  await client.acquire("x");
  assert.is(await nextOwner(leaders), "ann");
});

test.run();
