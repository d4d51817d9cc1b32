// How each kind of hold of a lock client ends (docs/internals/lock-protocol.md#how-a-hold-ends).
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import { Redlock } from "../../../../src/services/locks/recipes/redlock.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { gate, watch } from "../support.ts";

const END_AT = 100;
const DELAY = { lockDelayMs: 1000 };
const GRACE_MS = 200;

const { warn } = console;
test.before.each(() => void (console.warn = () => {}));
test.after.each(() => void (console.warn = warn));

/** Works under a hold that the caller must release. */
async function using(acquired, work) {
  const lock = await acquired;
  await work(lock.signal).finally(() => lock.release());
}

/** Each takes "a", with a lock delay if it can have one, and runs `work(signal)`. */
const KINDS = {
  request: (locks, limit, work) => locks.request("a", { ...DELAY, ...limit }, ({ signal }) => work(signal)),
  requestAll: (locks, limit, work) =>
    locks.requestAll(["b", "a"], { ...DELAY, ...limit }, ({ signal }) => work(signal)),
  acquire: (locks, limit, work) => using(locks.acquire("a", { ...DELAY, ...limit }), work),
  acquireAll: (locks, limit, work) => using(locks.acquireAll(["b", "a"], { ...DELAY, ...limit }), work),
  "a permit's request": (locks, limit, work) => locks.semaphore("a", 1).request(limit, ({ signal }) => work(signal)),
  "a permit's acquire": (locks, limit, work) => using(locks.semaphore("a", 1).acquire(limit), work),
  async elect(locks, limit, work) {
    for await (const term of locks.elect("a", { ...DELAY, ...limit })) {
      await work(term.signal).finally(() => term.resign());
      break;
    }
  },
  singleFlight: (locks, limit, work) => locks.singleFlight("a", { ttlMs: 0, ...limit }, ({ signal }) => work(signal)),
  "Redlock's acquire": (locks, { maxHoldMs = 60_000 }, work) =>
    using(new Redlock(locks, { retryCount: -1 }).acquire("a", maxHoldMs), work),
  "Redlock's using": (locks, { maxHoldMs = 60_000 }, work) =>
    new Redlock(locks, { retryCount: -1 }).using("a", maxHoldMs, work),
};

/** The first two end the work. After the others it runs on. */
const ENDS = {
  "a return": ({ finish }) => finish(),
  "an error": ({ finish }) => finish(new Error("own")),
  "its time limit": () => {},
  "an expired session": ({ core }) => core.lose("planned", "SessionExpired", true),
  "a steal": ({ operator }) => operator.request("a", { steal: true }, () => {}),
  "a close without a drain": ({ locks }) => locks.close({ drainLocks: false }),
  "a close": ({ locks }) => locks.close({ graceMs: GRACE_MS }),
};

/**
 * In the order of `ENDS`: the reason that the signal gives, and after how many milliseconds the next caller goes on.
 */
const TABLE = {
  request: "- 0, - 0, maxHoldMs 1000, session 1000, stolen 0, closed 0, closed never",
  // The next caller also wants the lock that was not stolen, which the work keeps.
  requestAll: "- 0, - 0, maxHoldMs 1000, session 1000, stolen never, closed 0, closed never",
  acquire: "- 0, - 0, maxHoldMs 1000, session 1000, stolen 0, closed 0, closed 0",
  acquireAll: "- 0, - 0, maxHoldMs 1000, session 1000, stolen never, closed 0, closed 0",
  "a permit's request": "- 0, - 0, maxHoldMs 0, session 0, - never, closed 0, closed never",
  "a permit's acquire": "- 0, - 0, maxHoldMs 0, session 0, - never, closed 0, closed 0",
  elect: "released 0, released 0, maxHoldMs 0, session 1000, stolen 0, closed 0, closed never",
  singleFlight: "- 0, - 0, maxHoldMs 0, session 0, - never, closed 0, closed never",
  "Redlock's acquire": "- 0, - 0, LockLost 0, session 0, stolen 0, closed 0, closed 0",
  "Redlock's using": "- 0, - 0, - never, session 0, stolen 0, closed 0, closed never",
};

function setUp() {
  const world = new FakeLockService();
  const [[core, locks], [, other], [, operator]] = ["1", "2", "3"].map((family) => {
    const core = new FakeCore(world, family);
    world.cores.push(core);
    return [core, new ClusterLocks(core, { cache: false })];
  });
  return { clock: world.clock, core, locks, other, operator };
}

async function outcomeOf(kind, end) {
  const { clock, other, ...setup } = setUp();
  const endAt = clock.now() + END_AT;
  let [signal, finish, afterMs] = [null, null, "never"];
  const work = (given) =>
    new Promise((resolve, reject) => {
      signal = given;
      finish = (error) => (error ? reject(error) : resolve(0));
    });
  watch(KINDS[kind](setup.locks, end === "its time limit" ? { maxHoldMs: END_AT } : {}, work));
  await clock.advance(1);
  // The waiter of a flight that succeeds gets its result, and does not run.
  const goOn = async () => {
    if (afterMs === "never") afterMs = String(clock.now() - endAt);
  };
  watch(KINDS[kind](other, {}, goOn).then(goOn));
  clock.at(endAt, () => ENDS[end]({ ...setup, finish }));
  await clock.advance(5000);
  return `${signal.aborted ? (signal.reason.data.reason ?? signal.reason.code) : "-"} ${afterMs}`;
}

for (const [kind, row] of Object.entries(TABLE))
  for (const [index, end] of Object.keys(ENDS).entries())
    test(`${kind} after ${end}`, async () => assert.is(await outcomeOf(kind, end), row.split(", ")[index]));

for (const end of Object.keys(ENDS))
  test(`a claim of runOnce lasts for its ttlMs after ${end}, and no longer`, async () => {
    const { clock, other, ...setup } = setUp();
    const { opened, open } = gate();
    let failure = null;
    watch(setup.locks.runOnce("a", { ttlMs: 1000 }, () => opened.then(() => failure && Promise.reject(failure))));
    await clock.advance(END_AT);
    const finish = (error) => {
      failure = error;
      open();
    };
    ENDS[end]({ ...setup, finish });
    for (const ran of [false, true]) {
      await clock.advance(800);
      const next = watch(other.runOnce("a", { ttlMs: 1000 }, () => {}));
      await clock.advance(1);
      assert.is(next.value.ran, ran);
    }
  });

test.run();
