// Generates handlers that break the manual's rules in ordinary ways, and runs one on any release.
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Loose } from "../support.ts";

const FOR_GOOD = 99;
const SLEEP_MS = 60_000;
const OUTAGE_MS = 20_000;
const RUN_MS = 3_600_000;

class HttpError extends Error {
  status = 404;
  response = { status: 404, data: { issues: ["unknown"] } };
  request = { abort() {} };
}

/** How a `catch` decides to go on. */
const TESTS = {
  always: () => true,
  never: () => false,
  status: (error) => error.status === 404,
  class: (error) => error instanceof HttpError,
  otherClass: (error) => !(error instanceof HttpError),
  nested: (error) => error.response?.status === 404,
  nestedUnguarded: (error) => error.response.status === 404,
  // Like the body of a fetch response, this can be read once.
  statusThenBody: ({ status, response = {} }) =>
    status === 404 && Object.freeze(Object.assign(response, { bodyUsed: true })),
  statusThenFreeze: ({ status, response = {} }) =>
    status === 404 && Object.freeze(Object.assign(response, { isRead: true })),
  statusThenList: ({ status, response }) => status === 404 && (!response || response.data.issues.pop().length > 0),
  messageThenEdit: (error) => error.message === "not found" && (error.message = `order: ${error.message}`),
  classThenMark: (error) => error instanceof HttpError && Object.assign(error, { isLogged: true }),
  firstAttempt: (_, { job }) => job.attempt === 1,
  laterAttempt: (_, { job }) => job.attempt > 1,
  classOrLastAttempt: (error, { job }) => error instanceof HttpError || job.attempt >= 3,
  lookupFailsOnce: (_, { count }) => count("lookup") !== 2,
  lookupChanges: (_, { count }) => count("lookup") === 1,
  unlessDown: (_, { isDown }) => !isDown(),
};

/** What it throws otherwise. */
const THROWS = {
  same: (error) => error,
  cause: (cause) => new Error("wrapped", { cause }),
  text: (error) => new Error(`wrapped ${error.message}`),
  aggregate: (error) => new AggregateError([error]),
};

/**
 * `risky` is a step that fails at first, and `check` throws unless its error is tolerated. "a#1" and "a#2" have one
 * effect.
 */
const SHAPES: Record<string, (tools: Loose) => Promise<unknown>> = {
  uncaught: ({ risky }) => risky("a"),
  optional: ({ risky, check }) => risky("a").catch(check),
  fallback: ({ risky, check, step }) => risky("pay#card").catch((error) => check(error) ?? step("pay#invoice")),
  riskyFallback: ({ risky, check, step }) => risky("pay#card").catch((error) => check(error) ?? step("pay#bank", 1)),
  logsFirst: ({ risky, check, step }) => risky("a").catch((error) => step("log").then(() => check(error))),
  logFails: ({ risky, check, step }) => risky("a").catch((error) => step("log", 1).then(() => check(error))),
  logsByAttempt: ({ risky, check, step, job }) =>
    risky("a").catch((error) => step(`log${job.attempt}`).then(() => check(error))),
  sleepsFirst: ({ risky, check, sleep }) => risky("a").catch((error) => sleep("pause").then(() => check(error))),
  finally: ({ risky, check, step }) =>
    risky("a")
      .catch(check)
      .finally(() => step("wipe")),
  nested: ({ risky, check, step, around }) => around(() => step("a").then(() => risky("b"))).catch(check),
  catchesInside: ({ risky, check, around }) => around(() => risky("a").catch(check)),
  sleepsInside: ({ risky, sleep, around }) => around(() => risky("a").catch(() => sleep("pause"))),
  sameName: ({ risky, check }) => risky("a").catch((error) => check(error) ?? risky("a")),
  all: ({ risky, check, step }) => Promise.all([risky("a").catch(check), step("b"), step("c", 1)]),
  any: ({ risky, check }) => Promise.any([risky("a"), risky("b")]).catch(({ errors }) => errors.forEach(check)),
  notAwaited: async ({ risky }) => void risky("a").catch(() => {}),
  polls: ({ step, check, later }) => step("a", 3).catch((error) => check(error) ?? Promise.reject(later())),
  version: ({ risky, check, step, version }) =>
    risky("a")
      .catch(check)
      .then(version)
      .then((n) => step(`price#${n}`)),
  uploads: ({ risky, step, effect }) => step("reserve", 0, { undo: () => effect("release") }).then(() => risky("a")),
  storesLater: ({ risky, sleep, around }) =>
    risky("a").catch((error) => sleep("pause").then(() => around(() => ({ ...error })))),
  async loop({ risky, check, sleep }) {
    for (let n = 0; ; n++)
      try {
        return await risky(`a#${n}`);
      } catch (error) {
        if (n === 2) throw error;
        check(error);
        await sleep(`pause${n}`);
      }
  },
  async settled({ risky, check, step }) {
    const ends = await Promise.allSettled([risky("a"), step("b"), risky("c")]);
    await step("report");
    for (const end of ends) if (end.status === "rejected") check(end.reason);
  },
  async rethrowsEarlier({ step, check }) {
    const first = await step("a", 1).catch((error) => error);
    await step("b", FOR_GOOD).catch(check);
    await step("report");
    if (first) throw first;
  },
};

/** What follows a shape. Most of these cause a replay. */
const SEQUELS: Record<string, (tools: Loose) => unknown> = {
  nothing() {},
  sleep: ({ sleep }) => sleep("rest"),
  flakyStep: ({ step }) => step("mail", 1),
  retriedStep: ({ step }) => step("mail", 1, { attempts: 2 }),
  flakyCode: ({ step, count }) => step("mail").then(() => count("query") > 1 || Promise.reject(new Error("busy"))),
  async saga({ step, sleep, effect }) {
    await step("charge", 0, { undo: () => effect("refund"), undoAttempts: 2 });
    await sleep("cool off");
    await step("ship");
  },
};

export function generate(seed: number) {
  const random = new Random(seed);
  const nameIn = (table: object) => random.pick(Object.keys(table));
  const parts = Array.from({ length: random.pick([1, 1, 2, 3]) }, () => ({
    shape: nameIn(SHAPES),
    test: nameIn(TESTS),
    throws: random.chance(0.5) ? "same" : nameIn(THROWS),
    failures: random.pick([1, 1, 2, FOR_GOOD]),
    tries: random.pick([1, 1, 1, 2]),
    sequel: nameIn(SEQUELS),
  }));
  return {
    parts,
    attempts: random.pick([1, 3, 3, 5]),
    /** As a mock or a cached promise does. */
    sharesError: random.chance(0.1),
    /** The runs of the handler after which a new worker takes over. */
    changes: random.pick([[], [], [1], [random.integer(2, 4)], [1, 2, 3, 4, 5, 6, 7, 8]]),
    /** The job ends with a charge that it must refund, perhaps during an outage of what `unlessDown` asks. */
    undo: random.pick([undefined, undefined, undefined, { outageMs: 0 }, { outageMs: OUTAGE_MS }]),
  };
}

/**
 * Gives the job's state, and how often each effect has happened. The state is `undone` if the plan's last charge was
 * refunded. `countHeld` is asked, while the worker lives, how many of the steps' errors it holds.
 */
export async function runOn(
  { openTest, PermanentError, RetryAfter }: Loose,
  plan: ReturnType<typeof generate>,
  countHeld?: (errors: WeakRef<object>[]) => Promise<number>,
) {
  await using app = await openTest({ now: 0, handlerWaitMs: 0 });
  const [effects, counts]: Record<string, number>[] = [{}, {}];
  /** The attempt that first got to each part. */
  const reachedIn: number[] = [];
  const shared = plan.sharesError ? new HttpError("not found") : undefined;
  const requests: WeakRef<object>[] = [];
  const newError = () => {
    const error = new HttpError("not found");
    requests.push(new WeakRef(error.request));
    return error;
  };
  let upAt = 0;
  let isRefunded = false;
  const toolsOf = (job, { test, throws, failures, tries }, prefix) => {
    const counter = (table) => (name) => (table[prefix + name] = (table[prefix + name] ?? 0) + 1);
    const [count, effect] = [counter(counts), counter(effects)];
    const call = ([name]: string[], failures) => {
      if (count(name) <= failures) throw shared ?? newError();
      effect(name);
    };
    const step = (name, failures = 0, options = {}) =>
      job.step(prefix + name, () => call(name.split("#"), failures), options);
    return {
      job,
      count,
      effect,
      step,
      risky: (name) => step(name, failures, { attempts: tries }),
      around: (run) => job.step(`${prefix}outer`, run),
      sleep: (name) => job.sleep(prefix + name, SLEEP_MS),
      version: () => job.version(`${prefix}pricing`, 2),
      later: () => new RetryAfter(SLEEP_MS),
      check(error) {
        if (!TESTS[test](error, { job, count, isDown: () => app.now < upAt })) throw THROWS[throws](error);
      },
    };
  };
  let runs = 0;
  const startWorker = () => {
    const handler = async (job) => {
      const { attempt } = job;
      if (plan.changes.includes(++runs)) {
        void worker.close();
        startWorker();
      }
      for (const [index, part] of plan.parts.entries()) {
        reachedIn[index] ??= attempt;
        const tools = toolsOf(job, part, `${index}/`);
        await SHAPES[part.shape](tools);
        await SEQUELS[part.sequel](tools);
      }
      if (plan.undo === undefined) return;
      await job.step("charge", () => {}, { undo: () => (isRefunded = true), undoAttempts: 3 });
      upAt ||= app.now + plan.undo.outageMs;
      throw new PermanentError("out of stock");
    };
    const worker = app.jobs.work("q", handler, { onError() {} });
  };
  startWorker();
  await app.jobs.add("q", 0, { id: "j", attempts: plan.attempts });
  await app.advance(RUN_MS);
  const { state, error } = await app.jobs.get("q", "j");
  const isUndone = isRefunded && !/its undo (failed|was skipped)/.test(error);
  return { state: isUndone ? "undone" : state, error, effects, reachedIn, held: await countHeld?.(requests) };
}
