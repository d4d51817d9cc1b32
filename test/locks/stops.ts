// Generated graceful stops: what the stopping instance holds, which clients wait for it, and the law that the record
// must obey.
import * as assert from "uvu/assert";
import { Redlock } from "../../src/locks/recipes/redlock.ts";

export const KINDS = "request shared requestAll semaphore cached runOnce singleFlight using election".split(" ");
const WITH_DELAY = ["request", "requestAll", "election"];
/** Taken with `acquire`. Its signal also tells the callbacks that never read their own. */
const LIFE = "life";
/** Callbacks get this long even if a job has used up the grace period. */
const MIN_DRAIN_MS = 100;

export function generateStop(random, graceMs, kinds = KINDS.flatMap((kind) => Array(random.integer(0, 2)).fill(kind))) {
  const endings = random.pick([["returns"], ["returns", "throws"], ["returns", "throws", "hangs"]]);
  const works = kinds.map((kind, index) => ({
    kind,
    name: `${kind} ${index}`,
    ending: random.pick(endings),
    afterMs: graceMs * random.pick([0, 0.05, 0.2, random.between(0, 1.2)]),
    delayMs: WITH_DELAY.includes(kind) ? graceMs * random.pick([0, 0.25, 0.25, 1.1]) : 0,
    readsSignal: random.chance(0.5),
    writes: random.chance(0.5),
  }));
  return {
    graceMs,
    works,
    jobMs: graceMs * random.pick([0, 0, 0, 0.1, 0.1, 1.2]),
    isContendedEarly: random.chance(0.5),
  };
}

const aborted = (signal) => new Promise((resolve) => signal.addEventListener("abort", resolve));

/** Each runs `body(signal, lock)` under one kind of lock. */
const TAKE = {
  request: (locks, { name, delayMs }, body) =>
    locks.request(name, { lockDelayMs: delayMs }, (lock) => body(() => lock.signal, lock)),
  shared: (locks, { name }, body) => locks.request(name, { mode: "shared" }, (lock) => body(() => lock.signal, lock)),
  requestAll: (locks, { name, delayMs }, body) =>
    locks.requestAll([`${name} too`, name], { lockDelayMs: delayMs }, (all) => body(() => all.signal, all.get(name))),
  semaphore: (locks, { name }, body) => locks.semaphore(name, 1).request((permit) => body(() => permit.signal)),
  async cached(locks, { name }, body) {
    await locks.request(name, () => {});
    return locks.request(name, (lock) => body(() => lock.signal, lock));
  },
  runOnce: (locks, { name }, body) => locks.runOnce(name, { ttlMs: 60_000 }, () => body()),
  singleFlight: (locks, { name }, body) => locks.singleFlight(name, { ttlMs: 60_000 }, (run) => body(() => run.signal)),
  using: (locks, { name }, body) =>
    new Redlock(locks, { retryCount: -1 }).using(name, 1000, (signal) => body(() => signal)),
  async election(locks, { name, delayMs }, body) {
    for await (const term of locks.elect(name, { lockDelayMs: delayMs })) await body(() => term.signal);
  },
};

/** Resolves once all callbacks run. `note(event, name, detail)` adds to the record. */
export async function hold(app, { works, jobMs }, { note, sleep, stopBegins }) {
  const life = await app.locks.acquire(LIFE, { lockDelayMs: 5000 });
  const stopped = aborted(life.signal).then(() => note("aborted", LIFE, life.signal.reason.data.reason));
  const run = (work, begun) => async (signalOf, lock) => {
    const { name, ending, afterMs, readsSignal, writes } = work;
    begun();
    await (readsSignal && signalOf ? aborted(signalOf()) : stopped);
    if (writes) {
      const commit = {
        holding: lock ? [lock] : [],
        writes: [{ key: name, value: "2" }],
        jobs: [{ queue: "q", data: 0 }],
      };
      const calls = [app.kv.put({ key: name, value: "1" }), app.jobs.add("q", name), app.commit(commit)];
      note(
        "wrote",
        name,
        (await Promise.allSettled(calls)).map(({ reason }) => (reason ? reason.code : "ok")),
      );
    }
    await (ending === "hangs" ? new Promise(() => {}) : sleep(afterMs));
    note("ended", name);
    if (ending === "throws") throw new Error("planned");
    return "half a result";
  };
  const start = (work) => (begun) => {
    const settled = (outcome) => note("settled", work.name, outcome);
    TAKE[work.kind](app.locks, work, run(work, begun)).then(
      () => settled("resolved"),
      (error) => settled(error.code ?? error.message),
    );
  };
  await Promise.all(works.map((work) => new Promise(start(work))));
  if (jobMs === 0) return;
  await app.jobs.add("slow", 0);
  await new Promise((begun) =>
    app.jobs.work("slow", () => {
      begun();
      return stopBegins.then(() => sleep(jobMs));
    }),
  );
}

/** Resolves once this copy has had every lock. */
export async function contend({ locks }, { works }, { note }) {
  const next = ({ kind, name }) => {
    const begin = () => void note("next", name);
    if (kind === "semaphore" || kind === "singleFlight") return TAKE[kind](locks, { name }, begin);
    return kind === "runOnce" || locks.request(name, begin);
  };
  await Promise.all([{ name: LIFE }, ...works].map(next));
}

/** What a call settles with, if that is not `LockLost`. These three do not end with their locks. */
const OUTCOMES = {
  runOnce: { returns: "resolved", throws: "planned" },
  election: { returns: "resolved", throws: "planned" },
  using: { throws: "planned" },
};

/**
 * `record` has `{ at, event, name, detail }`, with "stop" before the stop began and "closed" after it. `slackMs` allows
 * for unequal clocks. With `promptMs`, nothing may be later than it must be by more than that. `wrote` is the
 * outcome of each write after the abort.
 */
export function assertLaw({ graceMs, works }, record, { slackMs, promptMs = Infinity, wrote }) {
  const find = (event, name) => record.find((one) => one.event === event && one.name === name);
  const at = (event, name) => find(event, name)?.at ?? Infinity;
  const notBefore = (event, name, time, why) =>
    assert.ok(at(event, name) >= time - slackMs, `${event} of ${name} came ${time - at(event, name)} ms before ${why}`);
  const soonAfter = (event, name, time) =>
    assert.ok(at(event, name) <= time + promptMs, `${event} of ${name} came ${at(event, name) - time} ms late`);
  const graceEnd = Math.max(at("stop") + graceMs, at("aborted", LIFE) + MIN_DRAIN_MS);
  assert.is(find("aborted", LIFE)?.detail, "closed");
  let drainEnd = at("aborted", LIFE);
  for (const { kind, name, ending, delayMs, writes } of works) {
    const ended = at("ended", name);
    const workEnd = Math.min(ended, graceEnd);
    const isInTime = ended < graceEnd - slackMs;
    // A callback that ends together with the grace may or may not be cut off.
    const isCutOff = (ending === "throws" && kind !== "election") || ended > graceEnd + slackMs;
    const free = workEnd + (isCutOff ? delayMs : 0);
    drainEnd = Math.max(drainEnd, free < graceEnd + slackMs ? free : workEnd);
    notBefore("closed", undefined, workEnd, `the end of ${name}`);
    notBefore("next", LIFE, workEnd, `the end of ${name}`);
    notBefore("settled", name, workEnd, "its callback's end");
    if (writes && isInTime) assert.equal(find("wrote", name).detail, [wrote, wrote, wrote], `the writes of ${name}`);
    if (isInTime || !(kind in OUTCOMES)) {
      const outcome = find("settled", name)?.detail;
      // The process may exit in the iteration in which the grace ends.
      if (isInTime || outcome !== undefined) assert.is(outcome, OUTCOMES[kind]?.[ending] ?? "LockLost", name);
    }
    if (kind === "runOnce") continue;
    assert.ok(find("next", name), `${name} was never handed on`);
    notBefore("next", name, free, isCutOff ? "its delay had passed" : "its callback's end");
    if (delayMs === 0 || free < graceEnd - slackMs) soonAfter("next", name, free);
  }
  soonAfter("closed", undefined, drainEnd);
  soonAfter("next", LIFE, drainEnd);
}
