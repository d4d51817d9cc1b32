// Generated graceful stops: what the stopping instance holds, which clients wait for it, and the law that the record
// must obey.
import * as assert from "uvu/assert";
import { Redlock } from "../../../src/services/locks/recipes/redlock.ts";

export const KINDS = "request shared requestAll semaphore cached runOnce singleFlight using election".split(" ");
const WITH_DELAY = ["request", "requestAll", "election"];
/** Taken with `acquire`. Its signal also tells the callbacks that never read their own. */
const LIFE = "life";
/** A callback that hangs ends this long after the abort, which outlasts the grace period and the session's TTL. */
const HANG_MS = 30_000;
/** Callbacks get this long even if a job has used up the grace period. */
const MIN_DRAIN_MS = 100;

export function generateStop(random, graceMs, kinds = KINDS.flatMap((kind) => Array(random.integer(0, 2)).fill(kind))) {
  const endings = random.pick([["returns"], ["returns", "throws"], ["returns", "throws", "hangs"]]);
  const styles = random.pick([["heeds"], ["heeds", "ignores"], ["heeds", "ignores", "heeds another"]]);
  const works = kinds.map((kind, index) => ({
    kind,
    name: `${kind} ${index}`,
    ending: random.pick(endings),
    afterMs: graceMs * random.pick([0, 0.05, 0.2, random.between(0, 1.2)]),
    delayMs: WITH_DELAY.includes(kind) ? graceMs * random.pick([0, 0.25, 0.25, 1.1]) : 0,
    style: random.pick(styles),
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
    const { name, ending, afterMs, style, writes } = work;
    begun();
    if (style === "ignores") await stopBegins.then(() => sleep(afterMs));
    else await (style === "heeds" && signalOf ? aborted(signalOf()) : stopped);
    if (writes) {
      const commit = {
        holding: lock ? [lock] : [],
        writes: [{ key: name, value: "2" }],
        jobs: [{ queue: "q", data: 0 }],
      };
      note("writes", name);
      const calls = [app.kv.put({ key: name, value: "1" }), app.jobs.add("q", name), app.commit(commit)];
      note(
        "wrote",
        name,
        (await Promise.allSettled(calls)).map(({ reason }) => (reason ? reason.code : "ok")),
      );
    }
    if (ending === "hangs" || style !== "ignores") await sleep(ending === "hangs" ? HANG_MS : afterMs);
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
 * The law: a lock is never released while its callback runs, callbacks that ignore their signal finish first with
 * their calls working, and nothing waits longer than that needs.
 *
 * `record` has `{ at, event, name, detail }`, with "stop" before the stop began and "closed" after it. `slackMs` allows
 * for unequal clocks. With `promptMs`, nothing may be later than it must be by more than that. With `exits`, the
 * process ends when it has closed.
 */
export function assertLaw(
  { graceMs, works, jobMs },
  record,
  { slackMs, promptMs = Infinity, drainLocks = undefined, exits = false },
) {
  const find = (event, name) => record.find((one) => one.event === event && one.name === name);
  const at = (event, name) => find(event, name)?.at ?? Infinity;
  const notBefore = (event, name, time, why) =>
    assert.ok(at(event, name) >= time - slackMs, `${event} of ${name} came ${time - at(event, name)} ms before ${why}`);
  const soonAfter = (event, name, time) =>
    assert.ok(at(event, name) <= time + promptMs, `${event} of ${name} came ${at(event, name) - time} ms late`);
  const abort = at("aborted", LIFE);
  const graceEnd = Math.max(at("stop") + graceMs, abort + MIN_DRAIN_MS);
  assert.is(find("aborted", LIFE)?.detail, "closed");
  let [abortDue, drainEnd] = [at("stop") + Math.min(jobMs, graceMs), abort];
  const releasedLast = [LIFE];
  for (const { kind, name, ending, delayMs, style, writes } of works) {
    const ended = at("ended", name);
    const workEnd = Math.min(ended, graceEnd);
    if (!drainLocks && (style !== "heeds" || kind === "runOnce")) {
      const due = Math.min(ended, at("stop") + graceMs - MIN_DRAIN_MS);
      notBefore("aborted", LIFE, due, `the end of ${name}`);
      abortDue = Math.max(abortDue, due);
    }
    // A callback that ends together with the abort or the grace period may count as on either side.
    const isUndisturbed = ended < abort - slackMs;
    const isStopped = style !== "ignores" || ended > abort + slackMs;
    const isInTime = ended < graceEnd - slackMs;
    const hasDelay = ending === "throws" && kind !== "election";
    const [earliest, latest] = [isStopped, !isUndisturbed].map(
      (applies) => ended + (hasDelay && applies ? delayMs : 0),
    );
    drainEnd = Math.max(drainEnd, latest < graceEnd + slackMs ? latest : workEnd);
    notBefore("closed", undefined, workEnd, `the end of ${name}`);
    notBefore("next", LIFE, workEnd, `the end of ${name}`);
    notBefore("settled", name, workEnd, "its callback's end");

    const { detail: wrote, at: wroteAt } = find("wrote", name) ?? {};
    if (writes && wroteAt < abort) assert.equal(wrote, ["ok", "ok", "ok"], `the writes of ${name}`);
    else if (writes && isInTime && (style !== "ignores" || at("writes", name) > abort + slackMs))
      assert.equal(wrote, Array(3).fill(drainLocks ? "ok" : "Closed"), `the writes of ${name}`);

    const outcome = find("settled", name)?.detail;
    if (isUndisturbed) assert.is(outcome, ending === "throws" ? "planned" : "resolved", name);
    // The process may exit in the iteration in which the grace ends.
    else if (isStopped && (isInTime || !(kind in OUTCOMES || (exits && outcome === undefined))))
      assert.is(outcome, OUTCOMES[kind]?.[ending] ?? "LockLost", name);

    // The next caller of a flight that has stored its result does not run.
    if (kind === "runOnce" || (kind === "singleFlight" && outcome === "resolved")) continue;
    assert.ok(find("next", name), `${name} was never handed on`);
    if (exits && ended === Infinity) notBefore("next", name, graceEnd + delayMs, "its delay had passed");
    else notBefore("next", name, earliest, "its callback's end, or its delay's");
    if (kind === "election" && !isStopped) releasedLast.push(name);
    else if (!exits) soonAfter("next", name, latest);
  }
  soonAfter("aborted", LIFE, abortDue);
  soonAfter("closed", undefined, drainEnd);
  for (const name of releasedLast) soonAfter("next", name, drainEnd);
}
