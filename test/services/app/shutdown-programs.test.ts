// What SIGTERM costs ordinary programs that have `exitOnStop` and work under a lock, on virtual time. An item is a
// request to an outside service, which completes it even if the sender exits. Only an abort signal cancels it.
//
// The figures are the accepted costs of the drain. A rule that lowers one must not raise another.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unlessAborted } from "../../../src/kernel/client/aborts.ts";
import { aborted, instanceOn, muteWarnings, startStage } from "./stage.ts";

const DELAY_MS = 2000;
const range = (length) => Array.from({ length }, (_, n) => n);
const ignore = () => {};

const mails =
  (count, ms, check = (_lock) => {}) =>
  ({ locked, send, put }) =>
    locked(async (lock) => {
      for (const n of range(count)) {
        check(lock);
        await send(n, ms)
          .then(() => put(`done/${n}`))
          .catch(ignore);
      }
    });

const workThenPut = ({ locked, send, put }) => locked(() => send(0, 1000).then(() => put("done/0")));

const withCleanup = ({ app, locked, send, put }, n = 0) =>
  locked(async () => {
    try {
      await send(n, 1000 + 50 * n, { lock: n });
      await put(`done/${n}`);
    } catch (error) {
      await put(`failed/${n}`);
      throw error;
    } finally {
      await app.kv.delete(`busy/${n}`);
    }
  }, n);

const cursor =
  ({ passesSignal = true, onPutError = undefined }) =>
  ({ locked, send, put }) =>
    locked(async ({ signal }) => {
      for (const n of range(100)) {
        await send(n, 50, passesSignal ? { signal } : {}).catch(ignore);
        await put("cursor", n + 1).catch(onPutError);
      }
    });

const endless =
  (msOf) =>
  ({ locked, send, put }) =>
    locked(async () => {
      for (let n = 0; ; n++) await send(n, msOf(n)).then(() => put("beat"));
    });

const BATCH = { items: 100, stopAt: 10 };

/**
 * The signal comes as send number `stopAt` begins. `costs` is what the program sees as it is, `delayed` with
 * `lockDelayMs`, and `undrained` if the function of `exitOnStop` closes with `drainLocks: false`. Each names the items
 * that are done `twice` or `overlap` the next holder, the exit `code`, and the times until the exit and the next
 * holder.
 */
const PROGRAMS = {
  "a batch that catches every error": {
    ...BATCH,
    run: mails(100, 50),
    costs: { ms: 4900 },
    delayed: { ms: 4900 },
    undrained: { twice: 1, overlap: 1, ms: 0 },
  },
  "a batch that outlasts the grace period": {
    ...BATCH,
    items: 400,
    run: mails(400, 300),
    costs: { twice: 1, ms: 8000, nextMs: 18_000 },
  },
  "a batch that calls assertHeld": {
    ...BATCH,
    run: mails(100, 50, (lock) => lock.assertHeld()),
    costs: { twice: 1, ms: 50 },
  },
  "a batch of slow items": { items: 6, run: mails(6, 1100), costs: { ms: 6600 } },
  "a batch beside an election": {
    ...BATCH,
    async run(tools) {
      const lead = async () => {
        for await (const term of tools.elect("other")) await aborted(term);
      };
      await Promise.all([lead(), mails(100, 50)(tools)]);
    },
    costs: { ms: 4900 },
  },
  "a batch that is recorded at its end": {
    ...BATCH,
    run: ({ locked, send, put }) =>
      locked(async () => {
        for (const n of range(100)) await send(n, 50);
        await put("cursor", 100);
      }),
    costs: { ms: 4550 },
  },
  "a main loop that exits on an error": {
    items: 1,
    run({ app, locked, send, every, exit, outside }) {
      every(1500, () => app.kv.get("settings")).catch(() => exit(1));
      return locked(() => send(0, 3500).then(() => outside.add(0)));
    },
    costs: { ms: 3500 },
    undrained: { twice: 1, overlap: 1, ms: 0 },
  },
  "a main loop that exits when its watch ends": {
    items: 1,
    run({ app, locked, send, sleep, exit, outside }) {
      const watch = async () => {
        for await (const _ of app.kv.watch({ prefix: "settings/" }));
      };
      void watch().finally(() => exit(0));
      return locked(async () => {
        await sleep(1000);
        await send(0, 2000);
        outside.add(0);
      });
    },
    costs: { ms: 2000 },
  },
  "a leader that watches without its signal": {
    async run({ app, elect, sleep, stop }) {
      for await (const _ of elect())
        for await (const _ of app.kv.watch({ prefix: "tasks/" })) void sleep(500).then(stop);
    },
    costs: { ms: 8000, nextMs: 18_000 },
    delayed: { ms: 8000, nextMs: 20_000 },
    undrained: { ms: 0 },
  },
  "a leader that checks its signal": {
    stopAt: 10,
    async run({ elect, send, put }) {
      for await (const { signal } of elect())
        for (let n = 0; !signal.aborted; n++) await put("beat").then(() => send(n, 50));
    },
    costs: { ms: 50 },
    delayed: { ms: 50 },
  },
  "a cursor that skips failed items": { ...BATCH, run: cursor({}), costs: { ms: 0 } },
  "a cursor that also ignores failed writes": {
    ...BATCH,
    run: cursor({ onPutError: ignore }),
    costs: { ms: 0 },
    delayed: { ms: 0 },
  },
  "a cursor whose connection pool closes at the signal": {
    ...BATCH,
    closesPool: true,
    run: cursor({ passesSignal: false }),
    costs: { twice: 1, ms: 50 },
  },
  "a cursor that a timer saves": {
    ...BATCH,
    async run({ locked, send, put, sleep, every }) {
      let position = 0;
      void every(200, () => void put("cursor", position).catch(ignore));
      await locked(async ({ signal }) => {
        for (; position < 100; position++) await sleep(20).then(() => send(position, 30, { signal }).catch(ignore));
      });
      await put("cursor", position);
    },
    costs: { twice: 2, ms: 1800 },
  },
  "one item and its record": {
    items: 1,
    run: workThenPut,
    costs: { ms: 1000 },
    delayed: { ms: 1000 },
  },
  "one item with a cleanup": {
    items: 1,
    run: withCleanup,
    costs: { ms: 1000 },
    delayed: { ms: 1000 },
  },
  "ten items under ten locks": {
    items: 10,
    locks: 10,
    stopAt: 10,
    run: (tools) => Promise.all(range(10).map((n) => withCleanup(tools, n))),
    costs: { ms: 1450 },
    delayed: { ms: 1450 },
  },
  "one item that reports its progress": {
    items: 1,
    run: ({ locked, send, put, every }) =>
      locked(async () => {
        void every(200, () => put("progress").catch(ignore));
        await send(0, 3000);
        await put("done/0");
      }),
    costs: { ms: 3000 },
  },
  "an endless loop": {
    stopAt: 2,
    run: endless(() => 700),
    costs: { ms: 8000, nextMs: 18_000 },
    delayed: { ms: 8000, nextMs: 20_000 },
  },
  "an endless loop of uneven items": {
    run: endless((n) => (n % 2 ? 6000 : 3000)),
    costs: { ms: 8000, nextMs: 18_000 },
  },
  "one item beside a server that stays open": {
    items: 1,
    run(tools) {
      void tools.every(50, () => void tools.put("hits").catch(ignore));
      return workThenPut(tools);
    },
    costs: { ms: 1000 },
    delayed: { ms: 1000 },
  },
  "a consumer that gives back what it cannot store": {
    ...BATCH,
    items: 30,
    run: ({ locked, send, put, sleep, outside }) =>
      locked(async () => {
        for (const item of range(30)) {
          outside.add(item);
          await send(`lookup ${item}`, 50);
          await put(`stored/${item}`).catch(() => sleep(20).then(() => outside.delete(item)));
        }
      }),
    costs: { ms: 1130 },
  },
};

async function costsOf({ run, items = 0, locks = 1, stopAt = 1, closesPool = false }, { lockDelayMs, isUndrained }) {
  const stage = startStage();
  const [{ app, signal, die }, { app: next }] = [instanceOn(stage), instanceOn(stage)];
  const sends = [];
  /** The items that a system other than the store counts as done. */
  const outside = new Set();
  let stoppedAt = null;
  let exited = null;
  const exit = (code) => {
    if (exited === null) die();
    exited ??= { code, at: stage.world.now };
  };
  const sleep = (ms) => stage.sleep(ms).then(() => exited && new Promise(ignore));
  // A signal arrives outside the lock's callback. From inside, `close` would not wait for that callback.
  const { promise: signalled, resolve: stop } = Promise.withResolvers<void>();
  void signalled.then(async () => {
    stoppedAt = stage.world.now;
    signal();
    if (isUndrained) void app.close({ drainLocks: false });
    await app.close();
    exit(0);
  });
  const tools = {
    ...{ app, outside, sleep, stop, exit },
    locked: (callback, n = 0) => app.locks.request(`lock ${n}`, { lockDelayMs }, callback),
    elect: (n = 0) => app.locks.elect(`lock ${n}`, { lockDelayMs }),
    put: (key, value = "") => app.kv.put({ key, value: `${value}` }),
    async every(ms, action) {
      for (;;) await sleep(ms).then(action);
    },
    async send(item, ms, { signal = undefined, lock = 0 } = {}) {
      signal?.throwIfAborted();
      if (closesPool && stoppedAt !== null) throw new Error("the pool is closed");
      const sent = { item, lock, until: stage.world.now + ms, isCancelled: false };
      if (sends.push(sent) === stopAt) void sleep(1).then(stop);
      await unlessAborted(sleep(ms), signal).finally(() => (sent.isCancelled = signal?.aborted));
    },
  };
  await stage.within("the sessions", Promise.all([app, next].map(({ kv }) => kv.delete("none"))));
  run(tools).catch((error) => ["Closed", "LockLost"].includes(error.code) || stage.fail(error.stack));
  await stage.until("the signal", () => stoppedAt !== null, 10_000);
  const taken = range(locks).map((n) => next.locks.acquire(`lock ${n}`).then(() => stage.world.now));
  const began = await stage.within("the next holder", Promise.all(taken), 30_000);
  await stage.until("the exit", () => exited !== null);

  const { entries } = await stage.within("the store", next.kv.list({ prefix: "", limit: 500 }));
  const store = new Map(entries.map(({ key, value }) => [key, value]));
  const completed = sends.filter(({ isCancelled }) => !isCancelled);
  const isLeft = (n) => n >= Number(store.get("cursor") ?? 0) && !store.has(`done/${n}`) && !outside.has(n);
  const times = range(items).map(
    (n) => completed.filter(({ item }) => item === n).length + store.has(`stored/${n}`) + isLeft(n),
  );
  return {
    twice: times.filter((count) => count > 1).length,
    lost: times.filter((count) => count === 0).length,
    overlap: completed.filter(({ until, lock }) => until > began[lock]).length,
    code: exited.code,
    ms: exited.at - stoppedAt,
    nextMs: Math.max(...began) - stoppedAt,
  };
}

muteWarnings(test);

for (const [name, program] of Object.entries(PROGRAMS))
  for (const [variant, expected, lockDelayMs, isUndrained] of [
    ["", program.costs, 0, false],
    [", with a lock delay", program.delayed, DELAY_MS, false],
    [", with drainLocks: false", program.undrained, 0, true],
    [", with a lock delay and drainLocks: false", program.undrained, DELAY_MS, true],
  ].filter(([, expected]) => expected !== undefined))
    test(`SIGTERM has its known costs for ${name}${variant}`, async () => {
      const wanted = { twice: 0, lost: 0, overlap: 0, code: 0, nextMs: expected.ms, ...expected };
      const costs = await costsOf(program, { lockDelayMs, isUndrained });
      // The simulated network, disk and clocks add a little to each time.
      for (const time of ["ms", "nextMs"])
        if (Math.abs(costs[time] - wanted[time]) <= 100 + 0.05 * wanted[time]) costs[time] = wanted[time];
      assert.equal(costs, wanted);
    });

test.run();
