// The law: a kind of work waits for at most one turn of each other kind, and an iteration overruns by at most one
// handler.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Output } from "../../../src/kernel/rsm/output.ts";
import { SliceScheduler } from "../../../src/kernel/rsm/scheduler.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";

test("no kind of work starves, whatever the others cost and whenever they stop asking", () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = new Random(seed);
    const handlerTime = { spentMs: 0, budgetMs: 50 };
    const scheduler = new SliceScheduler({ handlerTime, sliceEntries: 16, sliceSessions: 1 }, new Output());
    const kinds = ["localReads", "commands", "reads", "subscriptions"].map((name) => ({
      name,
      ms: random.pick([0, 1, 5, 70]),
      endsAt: random.integer(0, 1500),
      lastMs: 0,
      lastStep: 0,
    }));
    for (let step = 0, totalMs = 0; step < 600; step++) {
      handlerTime.spentMs = 0;
      scheduler.continued();
      for (const kind of kinds.filter(({ endsAt }) => step < endsAt)) {
        // The kind that first uses up the time keeps it for one more turn.
        assert.ok(
          totalMs - kind.lastMs <= 4 * 120 && step - kind.lastStep <= 3 * 66,
          `seed ${seed}: ${kind.name} starve`,
        );
        const run = () => {
          handlerTime.spentMs += kind.ms;
          totalMs += kind.ms;
          Object.assign(kind, { lastMs: totalMs, lastStep: step });
          return 0;
        };
        scheduler.runHandlers(kind.name, () => true, run);
      }
      assert.ok(handlerTime.spentMs < 120, `seed ${seed}: an iteration takes ${handlerTime.spentMs} ms`);
    }
  }
});

test.run();
