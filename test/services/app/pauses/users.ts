// The users of a session, as a program calls them. `begin` makes an instance compete, `steps` are what a script chooses
// from, and `finish` requires that the user still works after the pause.
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { createChannels } from "../../../../src/entry/channels.ts";

export const PLANNED = new Error("the script has planned this failure");
const MAX_STALE_MS = 300;
const UNTIL_CLOSE = { lastsUntilClose: true };

export const USERS = { elections, flights, registrations, watches, workers };
export const HOLDERS = ["elections", "flights", "workers"];

/** Works for a while under a lock. */
async function work(random, instance, release) {
  await instance.sleep(random.pick([0, 5, 30, 100]));
  instance.check();
  release();
}

function succeeds(act, code) {
  try {
    act();
    return true;
  } catch (error) {
    if (error.code !== code) throw error;
    return false;
  }
}

function elections(script) {
  const { random } = script;
  const [candidates, observers] = [[], []];
  const own = (instance) => random.pick([{}, ...candidates.filter((one) => one.instance === instance)]).election;
  const elect = (instance, name = random.pick(["x", "y"])) => {
    const election = instance.app.locks.elect(name, random.pick([{}, {}, { maxHoldMs: 90 }, { lockDelayMs: 50 }]));
    const candidate = { instance, election, isOver: false };
    const lead = async () => {
      for await (const leadership of election) {
        const { term, signal } = (candidate.leadership = leadership);
        const isHeld = random.pick([
          () => !signal.aborted,
          () => succeeds(() => leadership.assertLeading(), "LockLost"),
          () => election.leadership === leadership,
        ]);
        instance.hold(`election ${name}`, term, signal, isHeld);
        if (random.chance(0.5)) await work(random, instance, () => {});
        if (script.isFinishing) await election.close();
      }
      candidate.isOver = true;
    };
    candidates.push(candidate);
    instance.call("an election's loop", lead());
  };
  const observe = (instance) => {
    const observer = { instance, leaders: [] };
    const follow = async () => {
      for await (const leader of instance.app.locks.observe("x")) observer.leaders.push(leader);
    };
    observers.push(observer);
    instance.call("an observer's loop", follow(), UNTIL_CLOSE);
  };
  const close = (instance, election = own(instance)) => election && instance.call("election.close", election.close());
  const resign = (instance, term = own(instance)?.leadership) => term && instance.call("resign", term.resign());
  return {
    begin: (instance) => elect(instance, "x"),
    steps: [elect, observe, close, resign],
    /** Each leader closes its election, so every candidate must get its turn. */
    async finish() {
      for (const { instance, election, leadership } of candidates)
        if (leadership !== undefined)
          instance.sleep(0).then(() => election.leadership !== undefined && close(instance, election));
      await script.until("every candidate leads", () => candidates.every(({ isOver }) => isOver));
      for (const { instance, leaders } of observers) {
        const isEmpty = () => leaders.length > 0 && leaders.at(-1) === undefined;
        await script.until("an observer sees the last leader go", () => instance.isClosed || isEmpty());
      }
    },
  };
}

function flights(script) {
  const { random } = script;
  const results = new Set();
  let onceRuns = 0;
  const fly = (instance, key = random.pick(["x", "y"])) => {
    const options = { ttlMs: 0, ...random.pick([{}, {}, { retry: false }, { maxHoldMs: 50 }, { timeoutMs: 20 }]) };
    const flight = instance.app.locks.singleFlight(key, options, async ({ token, signal }) => {
      await work(random, instance, instance.hold(`flight ${key}`, token, signal));
      if (options.maxHoldMs === undefined) instance.ended(`flight ${key}`, token);
      if (random.chance(0.2)) throw PLANNED;
      results.add(`${key} ${token}`);
      return token;
    });
    instance.call(
      "singleFlight",
      flight.then((token) => assert.ok(results.has(`${key} ${token}`))),
    );
  };
  const once = (instance) => {
    const run = () => assert.equal(++onceRuns, 1, "runOnce runs once");
    instance.call("runOnce", instance.app.locks.runOnce("x", { ttlMs: 3_600_000 }, run));
  };
  return { begin: (instance) => ["x", "y"].map((key) => fly(instance, key)), steps: [fly, fly, once], finish() {} };
}

function registrations(script) {
  const { random, cluster } = script;
  const all = [];
  let count = 0;
  const register = (instance) => {
    const one = { instance, key: `services/${count++}`, value: "first" };
    const registering = instance.app.kv.register({ key: one.key, value: one.value, onError: instance.step });
    instance.call(
      "register",
      registering.then((entry) => all.push(Object.assign(one, { entry }))),
    );
  };
  const withOwn = (act) => (instance) => {
    const open = all.filter((one) => one.instance === instance && one.value !== undefined);
    if (open.length > 0) act(instance, random.pick(open));
  };
  const update = withOwn((instance, one) => {
    one.value = `value ${count++}`;
    instance.call("update", one.entry.update(one.value, random.pick([{}, { timeoutMs: 100 }])));
  });
  const close = withOwn((instance, one) => {
    one.value = undefined;
    instance.call("entry.close", one.entry.close());
  });
  const remove = (instance) => all.length > 0 && instance.call("delete", instance.app.kv.delete(random.pick(all).key));
  return {
    begin: register,
    steps: [register, update, update, close, remove],
    async finish(rival) {
      // The key of a lost session must be gone before a missing rewrite can show.
      await cluster.clock.advance(rival.ttlMs);
      for (const { instance, key, value } of all) {
        const wanted = instance.isClosed ? undefined : value;
        const read = async () => (await cluster.run(rival.app.kv.get(key)))?.value;
        await script.until(`${key} is ${wanted}`, async () => (await read()) === wanted);
      }
    },
  };
}

function watches(script) {
  const { random, cluster } = script;
  const [copies, subscribers] = [[], []];
  const channels = new Map();
  const channelsOf = (instance) =>
    channels.get(instance) ?? channels.set(instance, createChannels(instance.app.kv)).get(instance);
  let count = 0;
  const put = (instance, key = random.pick(["watched/x", "watched/y"])) => {
    const written = ({ version }) => script.beginnings.push({ name: key, token: version, at: instance.process.time });
    instance.call("put", instance.app.kv.put({ key, value: `${count++}` }).then(written));
  };
  const remove = (instance) => instance.call("delete", instance.app.kv.delete("watched/y"));
  const watch = (instance) => {
    const copy = new Map();
    const follow = async (last = -1) => {
      for await (const { type, version, entries, changes } of instance.app.kv.watch({ prefix: "watched/" })) {
        assert.ok(version > last, "a watch never goes back");
        last = version;
        if (type === "snapshot") copy.clear();
        for (const { key, value } of entries ?? changes) copy.set(key, value);
        instance.step();
      }
    };
    copies.push({ instance, read: (key) => copy.get(key) });
    instance.call("a watch's loop", follow(), UNTIL_CLOSE);
  };
  // A mirror holds a version in the way in which a holder holds a lock, but may be late by `maxStaleMs`.
  const mirror = (instance) => {
    const follow = (copy) => {
      const name = "watched/x";
      const check = (at = instance.process.time - MAX_STALE_MS) =>
        script.findings.push({ name, token: copy.get(name)?.version ?? 0, at });
      instance.checking(() => instance.isClosed || succeeds(check, "Stale"));
      copy.subscribe(instance.step);
      const read = (key, value?) => (succeeds(() => (value = copy.get(key)?.value), "Stale") ? value : "stale");
      copies.push({ instance, read });
      return copy.sync();
    };
    instance.call("mirror", instance.app.kv.mirror({ prefix: "watched/", maxStaleMs: MAX_STALE_MS }).then(follow));
  };
  const subscribe = (instance) => {
    const subscriber = { instance, heard: [], owed: [] };
    const subscribing = channelsOf(instance).subscribe("news", (message) => void subscriber.heard.push(message));
    instance.call(
      "subscribe",
      subscribing.then(() => subscribers.push(subscriber)),
    );
  };
  const publish = (instance) => {
    const [message, present] = [count++, [...subscribers]];
    const stored = () => present.map(({ owed }) => owed.push(message));
    instance.call("publish", channelsOf(instance).publish("news", message).then(stored));
  };
  return {
    begin(instance) {
      if (instance.name === "paused") for (const follow of [watch, mirror, subscribe]) follow(instance);
      put(instance, "watched/x");
      publish(instance);
    },
    steps: [put, put, remove, publish, publish, watch],
    async finish(rival) {
      await script.untilSettled(({ what }) => /^(put|delete|publish)/.test(what));
      const keys = ["watched/x", "watched/y"];
      const stored = () => cluster.run(Promise.all(keys.map(async (key) => (await rival.app.kv.get(key))?.value)));
      for (const { instance, read } of copies.filter(({ instance }) => !instance.isClosed))
        await script.until(`a copy in ${instance.name} is current`, async () =>
          isDeepStrictEqual(await stored(), keys.map(read)),
        );
      for (const { instance, heard, owed } of subscribers) {
        await script.until("every message arrives", () => instance.isClosed || owed.every((n) => heard.includes(n)));
        assert.equal(new Set(heard).size, heard.length, "no message arrives twice");
      }
    },
  };
}

function workers(script) {
  const { random, cluster } = script;
  const running = [];
  let count = 0;
  const handle = (instance) => async (job) => {
    const hold = (signal) => instance.hold(`job ${job.id}`, job.token, signal);
    if (job.data === "steps") {
      await job.step("work", ({ signal }) => work(random, instance, hold(signal)), { timeLimitMs: 5000 });
      await job.sleep("rest", 5);
    } else await work(random, instance, hold(job.signal));
    if (job.data === "throws" && job.attempt === 1) throw PLANNED;
    if (job.data === "commits") await job.commit({ result: job.id });
    return job.id;
  };
  const start = (instance) => {
    const options = {
      concurrency: random.pick([1, 3]),
      onError: instance.step,
      ...(random.chance(0.5) && { onDone: instance.step }),
    };
    running.push({ instance, worker: instance.app.jobs.work("queue", handle(instance), options) });
  };
  const add = (instance) => {
    const { jobs } = instance.app;
    const id = `${count++}`;
    const data = random.pick(["returns", "throws", "commits", "steps"]);
    const added = jobs.add("queue", data, { id, attempts: 5, backoffMs: 10 });
    instance.call(
      "add and result",
      added.then(async () => assert.equal(await jobs.result("queue", id), id)),
    );
  };
  const workersOf = (instance) => running.filter((one) => one.instance === instance);
  const close = (instance, one = random.pick([undefined, ...workersOf(instance)])) => {
    if (one === undefined) return;
    running.splice(running.indexOf(one), 1);
    instance.call("worker.close", one.worker.close(random.pick([{}, { graceMs: 10 }])));
  };
  return {
    begin(instance) {
      start(instance);
      if (instance.name === "paused") for (let n = 0; n < 2; n++) add(instance);
    },
    steps: [add, add, start, close],
    /** The last job is left to the paused instance, if that still has a worker. */
    async finish(rival) {
      for (const one of workersOf(rival)) close(rival, one);
      if (running.every(({ instance }) => instance.isClosed)) start(rival);
      add(rival);
      await script.until("every job is done", async () => {
        const { done, ...others } = await cluster.run(rival.app.jobs.counts("queue"));
        return Object.values(others).every((jobs) => jobs === 0);
      });
    },
  };
}
