// Law: `steal` ends the grants whose tokens it names, and no other.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startLocks } from "./local-cluster.ts";
import { codeOf, eitherWay } from "./support.ts";

async function withClients(count, cache, run) {
  await using cluster = await startLocks(1);
  await run(...(await Promise.all(Array.from({ length: count }, () => cluster.connect({ cache })))));
}

eitherWay("while a lock is passed around, only the holders whose tokens were named lose it", (cache) =>
  withClients(4, cache, async (operator, ...workers) => {
    const [lost, ended] = [[], []];
    let isOver = false;
    let holds = 0;
    const work = async (client) => {
      while (!isOver) {
        const lock = await client.acquire("a");
        // Some holders stay until they are preempted, and the others leave while the steal is on its way.
        const stays = ++holds % 3 === 0;
        do await client.query({ names: ["b"] });
        while (stays && !isOver && !lock.signal.aborted);
        if (lock.signal.aborted) lost.push(lock.token);
        await lock.release();
      }
    };
    const working = Promise.all(workers.map(work));
    while (ended.length < 20) {
      const tokens = (await operator.query({ names: ["a"] })).held.map(({ token }) => token);
      const stolen = await operator.steal("a", tokens);
      assert.ok(stolen.every((token) => tokens.includes(token)));
      ended.push(...stolen);
    }
    isOver = true;
    await working;
    assert.ok(lost.length > 0);
    assert.equal(
      lost.filter((token) => !ended.includes(token)),
      [],
    );
  }),
);

test("the token of an earlier use of a cached lock steals nothing", () =>
  withClients(2, { minReuses: 0, idleMs: 3_600_000 }, async (operator, client) => {
    const earlier = await client.request("a", ({ token }) => token);
    const held = await client.acquire("a");
    assert.equal(
      (await operator.query({ showsKept: true })).held.map(({ token }) => token),
      [earlier],
    );
    assert.equal(await operator.steal("a", [earlier]), []);
    held.assertHeld();
    const next = operator.acquire("a");
    assert.equal(await operator.steal("a", [held.token]), [held.token]);
    assert.ok((await next).token > held.token);
  }));

test("bad arguments are refused", () =>
  withClients(1, false, async (client) => {
    const { token } = await client.acquire("a");
    for (const rest of [[], [token], [[Number(token)]], [[-1n]], [[token], { timeout: 1 }]])
      assert.is(await client.steal("a", ...rest).catch(codeOf), "InvalidOptions");
    assert.is((await client.query()).held.length, 1);
  }));

test.run();
