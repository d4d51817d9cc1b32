// Two ways to run a generated handler in simulated time: straight through, and on the real machine and worker.

import { PromiseClient } from "../../../../src/kernel/client/core.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { STATE_IS_FULL } from "../../../../src/kernel/protocol/memory-uses.ts";
import { systemEnvironment } from "../../../../src/kernel/time/environment.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { commit } from "../../../../src/services/commit/client.ts";
import { JobMemory } from "../../../../src/services/jobs/admission/job-memory.ts";
import { JobClient } from "../../../../src/services/jobs/client/client.ts";
import { PermanentError } from "../../../../src/services/jobs/client/failures.ts";
import { viewstampJobs } from "../../../../src/services/jobs/machine/machine.ts";
import { TestClock } from "../../../../src/testing/clock.ts";
import { TestEngine } from "../../../../src/testing/engine.ts";
import type { Loose } from "../support.ts";
import { describe, interpret } from "./programs.ts";

const MAX_BODY_BYTES = 256 * 1024;
const MAX_MS = 3_600_000 * 10;
/** Longer than any step, so that no running step delays the failure. */
const CHILD_FAILS_AFTER_MS = 2_000_000;
const MAX_ITERATIONS = 100_000;

/** What lies outside the handler: the time, and the effects of its steps. */
export class World {
  clock = new TestClock({ ...systemEnvironment, setTimer: () => ({ cancel() {} }) }, 0);
  effects: string[] = [];
  outcome: Loose;
  #tries = new Map<string, { number: number; endsAt: number; isCutShort: boolean }>();

  sleep(ms: number) {
    return new Promise<void>((resolve) => this.clock.setTimer(ms, resolve));
  }

  async read() {
    for (let count = 0; count < 6; count++) await new Promise<void>((resolve) => this.clock.afterIteration(resolve));
  }

  /** A try that was cut short may run once more. It then ends when the first would have, so a crash changes no race. */
  async effect(name: string, { ms, failures }, _job?, _context?) {
    const now = this.clock.elapsedMs;
    let current = this.#tries.get(name);
    if (current?.isCutShort) current.isCutShort = false;
    else {
      current = { number: (current?.number ?? 0) + 1, endsAt: now + ms, isCutShort: false };
      this.#tries.set(name, current);
      this.effects.push(`${name} at ${now}`);
    }
    await this.sleep(current.endsAt - now);
    const text = `${name}#${current.number}`;
    if (current.number > failures) return text;
    throw Object.assign(new RangeError(text, { cause: new Error(`cause of ${text}`) }), {
      code: "E_PLANNED",
      status: 503,
    });
  }

  /** The root always ends as done, so its undos must never run. sagas.ts judges the others. */
  undoOptions(name: string, node, job): Loose {
    const undo = () => job.id === "root" && this.effects.push(`undo of ${name}`);
    return node.undo && { undo, undoBackoffMs: 0 };
  }

  /**
   * A job that fails tells `onError` which of its steps with an undo have thrown, and which later ones have no undo.
   */
  reportLeft(id: string, steps: string[]) {
    this.effects.push(`${id} leaves ${steps.sort()}`);
  }

  /** `recorded` has the steps whose records reached the machine, with the times at which they did. */
  crash(recorded: Set<string>) {
    for (const [name, one] of this.#tries)
      if (one.endsAt >= this.clock.elapsedMs && !recorded.has(`${name} ${one.endsAt}`)) one.isCutShort = true;
  }

  async finish(result: Promise<unknown>, engine?: TestEngine, maxMs = MAX_MS) {
    const { clock } = this;
    const end = (value) => (this.outcome ??= { value, at: clock.elapsedMs, effects: [...this.effects].sort() });
    result.then(end, (error) => end(String(error)));
    for (let count = 0; this.outcome === undefined; count++) {
      await new Promise<void>((resolve) => systemEnvironment.afterIteration(resolve));
      if (count > MAX_ITERATIONS) end("never rests");
      if (!clock.isIdle || this.outcome !== undefined) continue;
      const next = Math.min(clock.nextTimerAt, engine?.nextDeadline ?? Infinity);
      if (next > maxMs) end("hangs");
      else clock.moveTo(next);
      engine?.catchUp();
    }
    return this.outcome;
  }
}

/** The reference has no journal, and calls the handler once. */
export async function runStraight(program) {
  const world: Loose = new World();
  const messages = new Map<string, Loose>();
  /** The branches that a finished job leaves behind start nothing more. */
  const ended = new Set<string>();
  const failed = new Set<string>();
  const never = () => new Promise(() => {});
  const ends: number[] = [];
  const { sleep } = world;
  world.sleep = (ms) => {
    ends.push(world.clock.elapsedMs + ms);
    return sleep.call(world, ms);
  };
  const losers = new Set<string>();
  /** A worker sees that a combinator is decided only by the end of one of its own calls. */
  world.noteLosers = (op, calls) => {
    const noteIn = (ops: string[]) => () => ops.includes(op) && calls.forEach(({ name }) => void losers.add(name));
    for (const { end } of calls) end.then(noteIn(["race", "any"]), noteIn(["race", "all"]));
  };
  /** A job ends when its steps have. One that has lost a race gets no further try. */
  const steps: Loose[] = [];
  const end = async (id: string) => {
    ended.add(id);
    const own = steps.filter((step) => step.id === id);
    for (;;) {
      const open = own.find((step) => step.current && (step.isTrying || !losers.has(step.name)));
      if (open === undefined) return;
      await open.current;
      await world.read();
    }
  };
  const jobOf = (id: string, left: string[] = [], isSaga = false) => ({
    id,
    async step(name, run, { attempts = 1, backoffMs = 0, undo }: Loose = {}) {
      const step: Loose = { id, name };
      const during = (work, isTrying) => {
        Object.assign(step, { isTrying, current: work.catch(() => {}) });
        return work.finally(() => (step.current = undefined));
      };
      steps.push(step);
      for (let tries = 1; ; tries++) {
        if (ended.has(id) && (tries === 1 || losers.has(name) || failed.has(id))) return never();
        isSaga ||= undo !== undefined;
        try {
          const value = await during(run(), true);
          if (isSaga && !undo) left.push(`"${name}" (it has no undo)`);
          return value;
        } catch (error) {
          if (tries === attempts && undo) left.push(`"${name}" (in doubt)`);
          if (tries === attempts) throw error;
          await during(world.sleep(backoffMs * 2 ** (tries - 1)), false);
        }
      }
    },
    sleep: (_, ms) => world.sleep(ms),
    async waitFor(name, { timeoutMs }) {
      const ms = messages.get(name);
      if (ms === 0) return name;
      return Promise.race([world.sleep(ms).then(() => name), ...(timeoutMs ? [world.sleep(timeoutMs)] : [])]);
    },
    async child(name, _, { program, suffix }) {
      const value = await (ended.has(id) ? never() : runChild(name, program, suffix));
      if (isSaga) left.push(`"${name}" (it has no undo)`);
      return value;
    },
  });
  const runChild = async (id, program, suffix) => {
    const left: string[] = [];
    const [outcome] = await Promise.allSettled([interpret(program, jobOf(id, left), world, suffix)]);
    if (outcome.status === "rejected") await world.sleep(CHILD_FAILS_AFTER_MS);
    if (outcome.status === "fulfilled") return end(id).then(() => outcome.value);
    ended.add(id);
    failed.add(id);
    if (left.length > 0) world.reportLeft(id, left);
    throw { code: "JobFailed" };
  };
  world.expectMessage = (_, name, ms) => messages.set(name, ms);
  const outcome = await world.finish(
    interpret(program, jobOf("root"), world)
      .catch(describe)
      .finally(() => end("root")),
  );
  return { outcome, hasTie: new Set(ends).size < ends.length };
}

/**
 * The real machine and client. Each command that records or reports something is two points at which a fault can
 * strike: before the machine executes it, and before its reply arrives. At the second, `onPoint` gets its records.
 */
export function connect(
  world,
  losesAttempts: boolean,
  onPoint: (records?: Loose[]) => void,
  sendCommit: Loose = commit,
  definition: Loose = viewstampJobs,
) {
  const { clock } = world;
  const machine = replicated(definition);
  const endSession = machine.endSession.bind(machine);
  machine.endSession = (session, _, entry) => endSession(session, losesAttempts, entry);
  const engine = new (class extends TestEngine {
    override execute(call, body, session) {
      const { name, input }: Loose = decodeCall(body);
      const records = name === "step" ? [input] : (input.records ?? input.outcomes ?? []);
      // Stands for a primary at its quota. test/memory/sagas.test.ts has a real one.
      if (input.queue === world.fullQueue && new JobMemory(machine.memory).claimOf(body, this.session?.id) !== "undo")
        return call.failed(new ViewstampError("QuotaExceeded", `${STATE_IS_FULL} quota`));
      if (records.length === 0) return super.execute(call, body, session);
      clock.afterIteration(onPoint);
      const answered = call.answered.bind(call);
      call.answered = (...reply) => {
        onPoint(records);
        answered(...reply);
      };
      super.execute(call, body, session);
    }
  })(machine, clock, MAX_BODY_BYTES);
  const core = new PromiseClient(
    { services: CLIENT_SERVICES, machines: [viewstampJobs], environment: clock },
    MAX_MS,
    (one) => engine.observedBy(one),
  );
  const jobs = new JobClient(core, sendCommit);

  const expected = new Set<string>();
  const send = (id, name) =>
    jobs
      .send("q", id, name, name)
      .catch((error) => (error.code === "SessionExpired" ? send(id, name) : Promise.reject(error)));
  world.expectMessage = (id, name, ms) => {
    if (expected.has(name)) return;
    expected.add(name);
    if (ms === 0) void send(id, name);
    else clock.setTimer(ms, () => send(id, name));
  };
  return { jobs, engine, expected };
}

export async function runDurably(program, crashAt = -1) {
  const world: Loose = new World();
  // A crash during I/O outside steps can delay a handler that has an open wait, which would change races.
  if (crashAt !== -1) world.read = async () => {};
  const recorded = new Set<string>();
  let points = 0;
  // Attempts that were lost together are retried one by one, which would change races. So a family is handed back
  // instead.
  const hasChildren = JSON.stringify(program).includes('"child"');
  const { jobs, engine } = connect(world, !hasChildren, (records = []) => {
    for (const { name, kind } of records) if (kind !== "undo") recorded.add(`${name} ${world.clock.elapsedMs}`);
    if (points++ !== crashAt) return;
    world.crash(recorded);
    engine.loseSession();
    void worker.close();
    worker = work();
  });
  const handler = (job) =>
    interpret(job.data.program, job, world, job.data.suffix).catch(async (error) => {
      if (job.id === "root") return describe(error);
      await job.sleep("failing", CHILD_FAILS_AFTER_MS);
      throw new PermanentError("planned");
    });
  const onError = (error, job) => {
    const left = /: not undone: (.+); PermanentError: planned$/.exec(error.message)?.[1];
    if (left) return world.reportLeft(job.id, left.split(", "));
    if (error.code !== "SessionExpired" && !(error instanceof PermanentError)) world.effects.push(`onError: ${error}`);
  };
  const work = () => jobs.work("q", handler, { concurrency: 100, onError });
  let worker = work();
  const result = jobs.add("q", { program }, { id: "root" }).then(() => jobs.result("q", "root"));
  return { outcome: await world.finish(result, engine), points };
}
