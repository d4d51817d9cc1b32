// The law of order: undos run in the reverse order of their steps, whichever deploy has added each.
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { test } from "../../harness/virtual-time.ts";
import { DAY } from "./journal-support.ts";
import { failed, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const DEPLOYS = 3;
const UNDO_ATTEMPTS = 3;

test("generated sagas are undone newest first, and each undo has its own tries", async () => {
  await using app = await openTest({ now: 0, handlerWaitMs: 0 });
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Random(seed);
    const queue = `q${seed}`;
    const steps = ["a", "b", "c", "d", "e"].map((name, index) => ({
      name,
      runsIn: index < 2 ? 0 : index - 2,
      hasUndoFrom: random.pick([0, 0, 1, 2]),
      failures: random.pick([0, 0, 1, UNDO_ATTEMPTS]),
    }));
    const end = random.pick(["fails", "isCancelled", "isCancelledWithoutWorker"]);
    const tries: string[] = [];
    const handler = (deploy: number) => async (job) => {
      for (let phase = 0; phase < DEPLOYS; phase++) {
        for (const { name, hasUndoFrom, failures } of steps.filter(({ runsIn }) => runsIn === phase)) {
          const undo = (result) => {
            tries.push(result);
            if (tries.filter((one) => one === name).length <= failures) throw new Error(name);
          };
          await job.step(name, () => name, deploy < hasUndoFrom ? {} : { undo, undoAttempts: UNDO_ATTEMPTS });
        }
        if (phase === DEPLOYS - 1 && end === "fails") throw new PermanentError("no");
        await job.waitFor(`phase ${phase}`);
      }
    };
    const work = (deploy: number) => app.jobs.work(queue, handler(deploy), { onError() {} });
    await app.jobs.add(queue, 0, { id: "j" });
    for (let deploy = 0; deploy < DEPLOYS; deploy++) {
      if (deploy > 0) await app.jobs.send(queue, "j", `phase ${deploy - 1}`, 0);
      const worker = work(deploy);
      await app.advance(DAY / 24);
      if (deploy === DEPLOYS - 1 && end === "isCancelled") await app.jobs.cancel(queue, "j");
      await app.advance(DAY / 24);
      await worker.close();
    }
    if (end === "isCancelledWithoutWorker") {
      await app.jobs.cancel(queue, "j");
      const worker = work(DEPLOYS - 1);
      await app.advance(DAY / 24);
      await worker.close();
    }
    const { state, timeline } = (await app.jobs.get(queue, "j"))!;
    const triesOf = ({ failures }) => Math.min(failures + 1, UNDO_ATTEMPTS);
    assert.equal(
      {
        state,
        tries,
        undos: timeline!.flatMap(({ name, undo }) => (undo ? [[name, undo.state, undo.retries ?? 0]] : [])),
      },
      {
        state: end === "fails" ? "failed" : "cancelled",
        tries: steps.toReversed().flatMap((step) => Array(triesOf(step)).fill(step.name)),
        undos: steps.map((step) => [step.name, step.failures < UNDO_ATTEMPTS ? "done" : "failed", triesOf(step) - 1]),
      },
      `seed ${seed}`,
    );
  }
});

const JOB = { queue: "q", id: "j" };

/** A cancelled job whose first step got its undo in the second attempt, after the second step had one. */
function cancelled(version: number) {
  let replica = new Replica(jobsVersion(version));
  const work = (level: number, take: number, ...outcomes: unknown[]) =>
    replica.work(`1.${level}`, take, outcomes, { host: "h", level }).jobs[0];
  const write = (level: number, { token }, ...records: unknown[]) =>
    replica.run("journal", { ...JOB, token, from: 0, records }, `1.${level}`);
  const start = (name: string) => ({ kind: "undo", state: "started", name, undo: { attempts: 3, backoffMs: 0 } });
  replica.add("j", { attempts: 2 });
  const first = work(5, 1);
  write(5, first, { kind: "step", name: "charge" }, start("reserve"), { kind: "step", name: "reserve" });
  work(5, 0, failed(first));
  replica.advance(DAY);
  const second = work(5, 1);
  write(5, second, start("charge"));
  replica.run("cancel", JOB);
  work(5, 0, failed(second));
  return {
    /** A worker takes the job, ends these undos, and fails at the next. Returns the attempt that it was to replay. */
    run(level: number, ...undone: string[]): number {
      const job = work(level, 1);
      assert.is(job.isByStep, level === 6 || undefined);
      for (const name of undone) write(level, job, { kind: "undo", state: "done", name });
      work(level, 0, failed(job));
      replica.advance(1000);
      replica = replica.restored();
      return job.attempt;
    },
    undos: () => replica.ask("get", JOB).timeline.map(({ undo }) => undo && `${undo.state} ${undo.retries ?? 0}`),
    state: () => replica.stateOf("j"),
  };
}

for (const version of [7, 8])
  test(`in version ${version}, a worker of level 5 goes by the order of the notes`, () => {
    const { run, undos, state } = cancelled(version);
    assert.equal([run(5), undos()], [2, ["open 1", undefined]]);
    assert.equal([run(5, "charge"), undos()], [2, ["done 1", "open 1"]]);
    assert.equal([run(5), run(5), undos(), state()], [1, 1, ["done 1", "failed 2"], "cancelled"]);
  });

test("a worker of level 6 goes by the order of the steps", () => {
  const { run, undos, state } = cancelled(8);
  assert.equal([run(6), undos()], [1, [undefined, "open 1"]]);
  assert.equal([run(6, "reserve"), undos()], [1, ["open 1", "done 1"]]);
  assert.equal([run(6), run(6), undos(), state()], [2, 2, ["failed 2", "done 1"], "cancelled"]);
});

test("workers of both levels that take turns use up the tries of each undo, and no more", () => {
  const { run, undos, state } = cancelled(8);
  assert.equal([run(6), run(5), run(6), run(5), undos()], [1, 2, 1, 2, ["open 2", undefined]]);
  assert.equal([run(6), undos()], [1, ["open 2", "failed 2"]]);
  assert.equal([run(6), undos(), state()], [2, ["failed 2", "failed 2"], "cancelled"]);
});

test("an undo that ends out of turn leaves the other its tries", () => {
  const { run, undos } = cancelled(8);
  assert.equal([run(6), run(5, "charge"), undos()], [1, 2, ["done 0", "open 2"]]);
});

test.run();
