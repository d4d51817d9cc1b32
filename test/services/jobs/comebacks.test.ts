// A new step gives a job its attempts back after a lost worker or a time limit, at most ten times.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { TIME_LIMIT_EXCEEDED } from "../../../src/services/jobs/machine/limits.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { fail, rule } from "./journal-support.ts";
import { failed, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const WORKER = { host: "h", level: 4 };
const aborted = ({ signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject));

function step(replica: Replica, session: string, { id, token }): void {
  const records = [{ kind: "step", name: `${replica.seqno}` }];
  replica.run("journal", { queue: "q", id, token, from: 0, records }, session);
}

for (const version of [6, 7])
  test(`generated attempts end when a plain count says so, in version ${version}`, () => {
    for (let seed = 1; seed <= 60; seed++) {
      const random = new Random(seed);
      const [attempts, stepChance] = [random.pick([1, 2, 3, 5]), random.pick([0.3, 0.9, 1])];
      let replica = new Replica(jobsVersion(version));
      replica.add("j", { attempts });
      let [used, comebacks, wasCutOff] = [0, 0, false];
      for (let run = 1; used < attempts; run++) {
        const session = `1.${run}`;
        const [job] = replica.work(session, 1, [], WORKER).jobs;
        assert.ok(job, `seed ${seed} ends before attempt ${run}`);
        used++;
        const advances = random.chance(stepChance);
        if (advances) step(replica, session, job);
        if (advances && wasCutOff && comebacks < 10) [used, comebacks, wasCutOff] = [1, comebacks + 1, false];
        const isLast = job.isLast === true && !(job.wasCutOff && advances);
        assert.is(isLast, used === attempts, `seed ${seed}: the worker can tell whether attempt ${run} is the last`);
        const end = random.pick(["lost", "lost", `${TIME_LIMIT_EXCEEDED} of 5 ms`, "boom"]);
        if (end !== "lost") replica.work(session, 0, [failed(job, end)], WORKER);
        replica.endSession(session);
        wasCutOff ||= version === 7 && end !== "boom";
        replica.advance(3_600_000);
        if (random.chance(0.2)) replica = replica.restored();
      }
      assert.is(replica.stateOf("j"), "failed", `seed ${seed}`);
    }
  });

test("jobs that advance and are lost again still run apart from each other", () => {
  const replica = new Replica();
  for (const id of "ab") replica.add(id, { attempts: 5 });
  replica.work("1.1", 2, [], WORKER);
  replica.endSession("1.1");
  for (const session of ["1.2", "1.3"]) step(replica, session, replica.work(session, 2, [], WORKER).jobs[0]);
  for (const session of ["1.2", "1.3"]) replica.endSession(session);
  assert.is(replica.work("1.4", 2, [], WORKER).jobs.length, 1);
});

rule(
  "a job that advances and then exceeds its time limit has ten more attempts, and one alarm",
  async ({ run, reports }) => {
    const handler = (job) => job.step(`${job.attempt}`, () => {}).then(() => aborted(job));
    const { state, attempt } = await run(handler, { attempts: 2, timeLimitMs: 1000 });
    assert.equal([state, attempt], ["failed", 12]);
    assert.equal(
      reports.filter((job) => job.isLastAttempt).map((job) => job.attempt),
      [12],
    );
  },
  { handlerWaitMs: 20 },
);

rule("a new step gives no attempt back after an error of the handler", async ({ run }) => {
  const { attempt } = await run((job) => job.step(`${job.attempt}`, () => {}).then(() => fail(new Error("bug"))));
  assert.is(attempt, 3);
});

test.run();
