// The law of `job.call`: a command's effect exists if and only if its step's record does, through lost workers, failed
// attempts, cancels, retries and restores.
import * as assert from "uvu/assert";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { test } from "../../harness/virtual-time.ts";
import { seedsOf } from "../jobs/runs.ts";
import type { Loose } from "../jobs/support.ts";
import { ledger } from "./ledger.ts";
import { SteppedMachines } from "./support.ts";

const SEEDS = seedsOf(5, 15);
const JOBS = "viewstampJobs";

const recordedIn = ({ id, timeline = [] }: Loose): string[] =>
  timeline.flatMap(({ name, state }) => (state === "done" && name.startsWith("call") ? `${id} ${name}` : []));

function restore({ machine }: SteppedMachines): void {
  const restoration = machine.restore();
  for (const chunk of [...{ [Symbol.iterator]: () => machine.snapshot() }]) restoration.chunk(chunk);
  restoration.finish();
}

test("the machine runs a command exactly when a plain reference does, and records it", () => {
  for (const seed of SEEDS) {
    const random = new Random(seed);
    const machines = new SteppedMachines([viewstampJobs, ledger]);
    const ids = ["a", "b"];
    for (const id of ids) machines.run(JOBS, "add", { queue: "q", id, backoffMs: 0, attempts: 2 });
    const attempts: Loose[] = [];
    const effects: string[] = [];
    let session = "1.1";
    const work = (outcomes: unknown[]) => {
      const input = { queue: "q", worker: 1, take: 2, outcomes, host: "h", level: 4 };
      const body = encodeCall(JOBS, "work", input, 7);
      const { jobs } = (decodeReply(machines.machine.apply(body, session, machines.next()).reply) as Loose).value;
      for (const { id, token } of jobs) attempts.push({ id, token, session, isOver: false });
    };
    const end = (ends: (attempt: Loose) => boolean) => attempts.filter(ends).map((one) => (one.isOver = true) && one);
    const call = () => {
      const { id, token, session, isOver } = random.pick(attempts.slice(-3));
      const name = `call ${random.pick([..."abcdefghijkl"])}`;
      const note = `${id} ${name}`;
      const extra: Loose = random.pick([{}, {}, { replyBytes: 900 }, { replyBytes: 2000 }, { fails: "NO" }]);
      const step = { queue: "q", id, token, from: 0, maxBytes: 1000, name };
      const body = encodeCall("~system", "call", { step, body: encodeCall("ledger", "charge", { note, ...extra }) }, 7);
      const { type } = decodeReply(machines.machine.apply(body.slice(), session, machines.next()).reply);
      const mayRun = !isOver && !effects.includes(note) && !extra.fails && extra.replyBytes !== 2000;
      assert.is(type === "ok", mayRun, `seed ${seed}: ${note}`);
      if (mayRun) effects.push(note);
    };
    const failAttempt = (id: string) => {
      const own = attempts.filter((one) => one.id === id && one.session === session).slice(-1);
      end((one) => own.includes(one));
      work(own.map(({ token }) => ({ id, token, ok: false, error: "boom", forgets: [0, 1, 2] })));
    };
    const kill = () => {
      machines.machine.endSession(session, true, machines.next());
      end(() => true);
      session = `1.${machines.next().viewstamp.seqno}`;
    };
    const cancel = (id: string) => machines.run(JOBS, "cancel", { queue: "q", id }) && end((one) => one.id === id);
    const retry = (id: string) => machines.run(JOBS, "retry", { queue: "q", id });
    const actions = [
      call,
      call,
      call,
      call,
      () => work([]),
      failAttempt,
      kill,
      cancel,
      retry,
      retry,
      () => restore(machines),
    ];
    work([]);
    for (let count = 0; count < 60; count++) {
      random.pick(actions)(random.pick(ids));
      machines.now += 10;
      machines.tick();
      assert.equal(machines.ask("ledger", "notes", undefined), effects, `seed ${seed}`);
      const recorded = ids.flatMap((id) => recordedIn(machines.ask(JOBS, "get", { queue: "q", id })));
      assert.equal(recorded.sort(), effects.toSorted(), `seed ${seed}`);
    }
  }
});

test("a generated handler has each effect once, and sees the reply of that effect", async () => {
  for (const seed of SEEDS) {
    const random = new Random(seed);
    await using app = await openTest({ now: 0, machines: [ledger], replay: seed % 3 === 0 });
    const { charge, notes } = app.machines.ledger;
    const forms = ["plain", "plain", "nested", "retried", "refused", "afterSleep"];
    const stages = Array.from({ length: 4 }, () => random.pick([[0], [0], [0, 1, 2]]).map(() => random.pick(forms)));
    let faults = 8;
    const strikes = (chance: number) => random.chance(chance) && faults-- > 0;
    /** Comes at a random point of the call's way to the cluster and back. */
    const disturb = async () => {
      if (!strikes(0.2)) return;
      const fault = random.pick([() => app.loseSession(), () => app.jobs.cancel("q", "j").catch(() => {})]);
      for (let turns = random.pick([0, 1, 2, 3]); turns > 0; turns--) await new Promise(setImmediate);
      await fault();
    };
    const callOf = async (job: Loose, form: string, name: string) => {
      const send = (options = {}) => {
        const input = { note: `j ${name}`, fails: form === "refused" || strikes(0.1) ? "NO" : undefined };
        const reply = job.call(name, charge, input, options);
        void disturb();
        return reply;
      };
      if (form === "afterSleep") await job.sleep(`sleep ${name}`, 100);
      if (form === "refused") return send().catch((error) => (error.code === "NO" ? "refused" : Promise.reject(error)));
      if (form !== "nested") return send(form === "retried" ? { attempts: 2 } : {});
      const outer = async () => [await send(), strikes(0.3) && (await Promise.reject(new Error("down")))][0];
      return job.step(`outer ${name}`, outer, { attempts: 2 });
    };
    const handler = async (job: Loose) => {
      const replies = {};
      for (const [stage, calls] of stages.entries()) {
        const names = calls.map((_, index) => `call ${stage}.${index}`);
        const values = await Promise.all(calls.map((form, index) => callOf(job, form, names[index])));
        for (const [index, name] of names.entries()) replies[`j ${name}`] = values[index];
        if (strikes(0.1)) throw new (random.pick([Error, PermanentError]))("boom");
      }
      return replies;
    };
    app.jobs.work("q", handler, { onError() {} });
    await app.jobs.add("q", 0, { id: "j" });
    let job: Loose;
    for (let rounds = 0; rounds < 20 && job?.state !== "done"; rounds++) {
      await app.jobs.retry("q", "j");
      await app.advance(3_600_000);
      job = await app.jobs.get("q", "j");
      assert.equal(recordedIn(job).sort(), (await notes()).sort(), `seed ${seed}`);
    }
    const effects = await notes();
    const expected = stages.flatMap((calls, stage) =>
      calls.map((form, index) => {
        const note = `j call ${stage}.${index}`;
        return [note, form === "refused" ? "refused" : effects.indexOf(note) + 1];
      }),
    );
    assert.equal(job.result, Object.fromEntries(expected), `seed ${seed}`);
  }
});

test.run();
