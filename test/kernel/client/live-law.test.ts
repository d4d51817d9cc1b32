// Live queries of a machine with tables, on real nodes and through failovers. The law: a result that is asked for after
// a write has finished is what the query gives then, and a watcher that keeps asking ends up with the same.
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import { startCluster } from "../../../mod.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { first, generator } from "../rsm/reads/generated-reads.ts";

const outcome = (promise) => promise.catch(({ code }) => code);

for (let run = 0; run < sample(1, 4); run++)
  test(`watchers get what their queries give, in history ${run}`, async () => {
    const random = new Random(SEED * 1000 + run);
    const { pick, reads, writes } = generator(random);
    await using cluster = await startCluster({ nodes: 3, machine: first });
    const clients = await Promise.all([0, 1, 2].map(() => cluster.connect()));
    const [writer] = clients;
    const inputs = Array.from({ length: 10 }, reads).filter((steps) => steps.every(([op]) => op !== "now"));
    const watchers = Array.from({ length: 16 }, () => ({
      input: pick(inputs),
      options: { subject: pick([undefined, "ada", "bob"]) },
      client: pick(clients),
      hasEnded: true,
      value: undefined,
    }));
    const follow = async (watcher) => {
      watcher.hasEnded = false;
      try {
        for await (const value of watcher.client.read.live(watcher.input, watcher.options)) {
          watcher.value = value;
          if (random.chance(0.1)) await sleep(pick([5, 700, 2000]));
        }
      } catch (error) {
        Object.assign(watcher, { value: error.code, hasEnded: true });
      }
    };
    const counter = clients[1].read.live([["y"]]);
    await counter.next();

    for (let turn = 0; turn < 30; turn++) {
      if (turn % 10 === 5) {
        const { primary } = await cluster.status(cluster.ids[0]);
        void outcome(writer.run(writes()));
        await cluster.kill(primary);
        await writer.later(1);
        await cluster.restart(primary);
      }
      await Promise.all([writes(), writes()].map((steps) => outcome(writer.run(steps))));
      for (const n of [100 * turn + 10, 100 * turn + 12]) await writer.run([["field", "", "", n]]);
      assert.equal((await counter.next()).value, [{ n: 100 * turn + 12 }]);
      await sleep(5);
      for (const watcher of watchers) if (watcher.hasEnded) void follow(watcher);
      for (const watcher of watchers)
        await until(
          `turn ${turn}: ${JSON.stringify(watcher.input, (_, one) => (typeof one === "bigint" ? "1n" : one))}`,
          async () => {
            const expected = await outcome(writer.read(watcher.input, watcher.options));
            if (isDeepStrictEqual(watcher.value, expected)) return true;
            if (watcher.hasEnded) void follow(watcher);
            return false;
          },
        );
    }
  });

test.run();
