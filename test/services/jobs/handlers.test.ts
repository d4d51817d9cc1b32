// Handlers as people write them: with reads outside steps, pools, and branches that are never awaited.
import * as assert from "uvu/assert";
import { sleep, test } from "../../harness/virtual-time.ts";
import { flaky, hang, rule } from "./journal-support.ts";
import { gate } from "./support.ts";

for (const [kind, loser] of Object.entries({
  sleep: (job) => job.sleep("loser", 1000),
  step: (job, ended) => job.step("loser", () => ended),
}))
  rule(
    `a read that is slow in a replay does not hand the race to a ${kind}`,
    async ({ app, run }) => {
      const [won, ended, slowRead] = [gate(), gate(), gate()];
      const handler = async (job) => {
        const branch = async () => {
          if (app.now >= 5000) await slowRead;
          return job.step("winner", () => won.then(() => "winner"));
        };
        const first = await Promise.race([branch(), loser(job, ended)]);
        await job.sleep("later", 5000);
        return first;
      };
      await run(handler, {}, 100);
      won.open();
      await app.advance(900);
      ended.open();
      await app.advance(9000);
      slowRead.open();
      assert.is(await app.jobs.result("q", "j"), "winner");
    },
    { handlerWaitMs: 0 },
  );

rule(
  "the gap that a step in a finally block leaves in the next attempt is not taken for a race",
  async ({ run }) => {
    const charge = flaky(1);
    const info = await run(async (job) => {
      try {
        await job.step("charge", charge);
      } finally {
        await job.step("audit", () => {});
      }
      await job.sleep("later", 1000);
    });
    assert.is(info.state, "done");
    assert.ok(info.at - info.addedAt <= 3000);
  },
  { handlerWaitMs: 0 },
);

for (const ending of ["commit", "cancel", "close"])
  rule(`a sleep that is never awaited does not reject at a ${ending}, which would end the process`, async ({ app }) => {
    const [started, ended, left] = [gate(), gate(), gate()];
    const rejections: unknown[] = [];
    const worker = app.jobs.work("q", async (job) => {
      job.sleep("remind", 1000).catch((error) => rejections.push(error));
      try {
        await job.step("first", () => {});
        await job.step("work", () => Promise.all([started.open(), ended]));
        await job.commit();
      } finally {
        await sleep(1).then(left.open);
      }
    });
    await app.jobs.add("q", 0, { id: "j" });
    await started;
    if (ending === "cancel") await app.jobs.cancel("q", "j");
    if (ending === "close") await worker.close({ graceMs: 1 });
    ended.open();
    await left;
    await app.advance(600_000);
    assert.equal(rejections, []);
  });

rule(
  "a cancelled handler that races a hung step against a wait gives up its slot",
  async ({ app, run }) => {
    await run((job) => job.id !== "j" || Promise.race([job.step("hung", hang), job.waitFor("stop")]), {}, 0);
    await app.jobs.cancel("q", "j");
    await app.jobs.add("q", 0, { id: "next" });
    await app.advance(300_000);
    assert.is((await app.jobs.get("q", "next")).state, "done");
  },
  { handlerWaitMs: 0 },
);

rule("a wait suspends the job only once the handler uses it", async ({ run }) => {
  const ask = flaky(0);
  const info = await run(async (job) => {
    const answer = job.waitFor("answer");
    await sleep(100, undefined, { signal: job.signal });
    await job.step("ask", ask);
    await sleep(5);
    return answer;
  });
  assert.is(ask.runs, 1);
  assert.is(info.awaits, "answer");
});

rule("a pool of branches with steps, sleeps and children runs each effect once", async ({ app, run }) => {
  const sent: number[] = [];
  app.jobs.work("double", ({ data }) => 2 * data);
  await run((job) => {
    const items = [0, 1, 2, 3, 4, 5, 6].values();
    const lane = async () => {
      for (const n of items) {
        await job.sleep(`pace ${n}`, 100 * (7 - n));
        const doubled = await job.child(`double ${n}`, "double", n);
        await job.step(`send ${n}`, () => sleep(n % 3).then(() => sent.push(doubled / 2)));
      }
    };
    return Promise.all([lane(), lane(), lane()]);
  });
  assert.equal(sent.sort(), [0, 1, 2, 3, 4, 5, 6]);
});

test.run();
