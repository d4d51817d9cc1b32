// The law of an outage that outlasts the session: a command that was never sent runs once in the next session, in order
// and within its time limit, exactly if it needs no session, no earlier command is in doubt, and the client has held no
// lock, leadership or attempt since the call began. On virtual time.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { sample } from "../../harness/seeds.ts";
import { watch } from "../../kernel/client/scripted-cluster.ts";
import { instanceOn, muteWarnings, startStage } from "./stage.ts";

muteWarnings(test);

const SEEDS = Number(process.env.SEEDS ?? sample(14, 30));
/** The session ends between 6 and 10 s after the outage has begun, and the last call begins before 4 s. */
const OUTAGE_MS = 16_000;
const LIMITS = { long: 60_000, beforeTheEnd: 1000, betweenSessions: 11_000 };

const CALLS = {
  put: (app, name, options) => app.kv.put({ key: name, value: "" }, options),
  commit: (app, name, options) => app.commit({ writes: [{ key: name, value: "" }] }, options),
  ephemeral: (app, name, options) => app.kv.put({ key: name, value: "", ephemeral: true }, options),
  add: (app, name, options) => app.jobs.add("q", name, options),
  addMany: (app, name, options) => app.jobs.addMany("q", [{ data: name }], options),
  commitJob: (app, name, options) => app.commit({ jobs: [{ queue: "q", data: name }] }, options),
  own: (app, _, options) => app.machines.tally.add({ name: "own", by: 1 }, options),
};

/** Each calls `hold`, and holds something until the promise from that call resolves. */
const HOLDS = {
  request: (app, hold) => app.locks.request("a", hold),
  acquire: (app, hold) => app.locks.acquire("a").then((lock) => hold().then(() => lock.release())),
  flight: (app, hold) => app.locks.singleFlight("a", { ttlMs: 0 }, hold),
  attempt: (app, hold) => app.jobs.add("held", 0).then(() => app.jobs.work("held", hold, { onError() {} })),
  async leadership(app, hold) {
    const election = app.locks.elect("a");
    for await (const _ of election) await hold().then(() => void election.close());
  },
};

function planOf(seed: number) {
  const random = new Random(seed);
  const calls = Array.from({ length: random.integer(1, 12) }, (_, index) => ({
    name: `call ${index}`,
    kind: random.pick(Object.keys(CALLS)),
    limit: random.pick(["long", "long", "long", "long", ...Object.keys(LIMITS)]),
    isAborted: random.chance(0.1),
  }));
  return {
    calls,
    doubt: random.pick([undefined, undefined, undefined, undefined, undefined, undefined, "waiting", "given up"]),
    // A `cached` lock is idle, except for one use during the outage.
    hold: [undefined, "cached", ...Object.keys(HOLDS)][seed % 7],
    /** The hold ends just before the call with this index. */
    holdEnd: random.integer(0, calls.length),
    /** The calls about jobs wait in the job client, behind adds that have a key and share a command. */
    isQueued: random.chance(0.5),
  };
}

function expectedOf({ calls, doubt, hold, holdEnd }: ReturnType<typeof planOf>): string[] {
  return calls.map(({ kind, limit, isAborted }, index) => {
    if (isAborted) return "aborted";
    if (limit === "beforeTheEnd") return "Timeout";
    // A flight lasts until the cluster has its result.
    const hasHeld = hold === "flight" || (hold !== undefined && index < holdEnd);
    if (kind === "ephemeral" || doubt !== undefined || hasHeld) return "SessionExpired";
    return limit === "long" ? "done" : "Timeout";
  });
}

for (let seed = 1; seed <= SEEDS; seed++)
  test(`the unsent calls of seed ${seed} end as the law says`, async () => {
    const plan = planOf(seed);
    const stage = startStage(seed);
    const { app } = instanceOn(stage, { cache: plan.hold === "cached" && { minReuses: 0, idleMs: 60_000 } });
    await stage.within("a session", app.kv.put({ key: "warm", value: "" }));
    let endHold: (() => void) | undefined;
    const useLock = () => app.locks.request("a", () => {});
    if (plan.hold === "cached") await stage.within("the lock", useLock());
    else if (plan.hold !== undefined) {
      watch(HOLDS[plan.hold](app, () => new Promise<void>((resolve) => (endHold = resolve))));
      await stage.until("the hold", () => endHold !== undefined);
    }
    await stage.passes(100);

    stage.pause("a");
    const timeoutMs = plan.doubt === "waiting" ? LIMITS.long : 500;
    const doubtful = plan.doubt && watch(app.kv.put({ key: "doubtful", value: "" }, { timeoutMs }));
    await stage.passes(10);
    stage.kill("a");
    await stage.passes(200);
    if (plan.isQueued) for (const part of [1, 2, 3]) watch(app.jobs.add("keyed", part, { key: "k" }));
    const outcomes = [];
    for (let index = 0; index <= plan.calls.length; index++) {
      if (index === plan.holdEnd && plan.hold === "cached") await stage.within("the cached lock", useLock());
      if (index === plan.holdEnd) endHold?.();
      await stage.within("the end of the hold", stage.sleep(100));
      if (index === plan.calls.length) break;
      const { name, kind, limit, isAborted } = plan.calls[index];
      const caller = new AbortController();
      outcomes.push(watch(CALLS[kind](app, name, { timeoutMs: LIMITS[limit], signal: caller.signal })));
      await stage.passes(100);
      if (isAborted) caller.abort({ code: "aborted" });
    }
    await stage.passes(OUTAGE_MS);
    const later = watch(app.kv.put({ key: "call later", value: "" }, { timeoutMs: LIMITS.long }));
    stage.restart("a");
    await stage.until("the last call", () => later.state === "resolved", 10_000);
    await stage.passes(100);

    const expected = expectedOf(plan);
    const shown = JSON.stringify(plan);
    const ends = outcomes.map(({ state, code }) => (state === "resolved" ? "done" : code));
    assert.equal(ends, expected, shown);
    assert.not(outcomes.some(({ error }) => error?.outcomeUnknown));
    if (doubtful) assert.is(doubtful.error?.outcomeUnknown, true);

    const done = (...kinds: string[]) =>
      plan.calls
        .filter(({ kind }, index) => expected[index] === "done" && kinds.includes(kind))
        .map(({ name }) => name);
    const { entries } = await stage.within("the keys", app.kv.list({ prefix: "call" }));
    const keys = [...entries].sort((a, b) => a.version - b.version).map(({ key }) => key);
    assert.equal(keys, [...done("put", "commit"), "call later"], shown);
    const { jobs } = await stage.within("the jobs", app.jobs.list("q", { state: "waiting" }));
    const { length } = done("own");
    assert.is(await stage.within("the sum", app.machines.tally.sum("own")), length, shown);
    const data = await stage.within("the data", Promise.all(jobs.map(({ id }) => app.jobs.get("q", id))));
    assert.equal(
      data.map((job) => job.data),
      done("add", "addMany", "commitJob"),
      shown,
    );
  });

test.run();
