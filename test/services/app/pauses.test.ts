// The users of a session when a pause ends it. `pauses/law.ts` has the law, and `pauses.full.ts` tries every reading.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { sample } from "../../harness/seeds.ts";
import { checkScript } from "./pauses/law.ts";
import { HOLDERS, USERS } from "./pauses/users.ts";
import { aborted } from "./stage.ts";

for (const name of Object.keys(USERS))
  test(`${name} keep the law of pauses`, async () => {
    const { pauses, takeovers } = await checkScript([name], { seed: 1, steps: 4, every: sample(21, 7) });
    assert.ok(pauses > 0);
    if (HOLDERS.includes(name)) assert.ok(takeovers > 0, "a lock moves on during a pause");
  });

const RUNS = {
  "a single flight": (app, run) => void app.locks.singleFlight("x", { ttlMs: 0 }, run).catch(() => {}),
  "a job": (app, run) => work(app, run),
  "a step with a time limit": (app, run) => work(app, (job) => job.step("x", run, { timeLimitMs: 60_000 })),
};

function work(app, handler) {
  app.jobs.work("queue", handler, { onError() {} });
  return app.jobs.add("queue", undefined, { attempts: 1 });
}

for (const [what, start] of Object.entries(RUNS)) {
  test(`the first listener of a lost session finds the signal of ${what} aborted`, async () => {
    await using app = await openTest();
    const lock = await app.locks.acquire("first");
    const { signal } = await new Promise((began) => start(app, (run) => Promise.all([began(run), aborted(run)])));
    let wasAborted = false;
    lock.signal.addEventListener("abort", () => (wasAborted = signal.aborted));
    await app.loseSession();
    assert.is(wasAborted, true);
    assert.is(signal.reason.code, what === "a single flight" ? "LockLost" : "SessionExpired");
  });

  test(`the signal of ${what} that has ended does not abort with the session`, async () => {
    await using app = await openTest();
    const { signal } = await new Promise((began) => start(app, began));
    await app.advance(1000);
    await app.loseSession();
    assert.is(signal.aborted, false);
  });
}

test.run();
