// Runs beside the playground, in Node or in the page's Worker. Each function is sent to the Worker as text, so it uses
// nothing outside itself.
import type { Cluster } from "../../../examples/playground/cluster/cluster.ts";

/** Replaces the timers, clocks and randomness. Call this before viewstamp loads, because viewstamp keeps what it finds. */
export function installClock() {
  const { setImmediate: realImmediate, scheduler } = globalThis;
  const runMicrotasks = () => (realImmediate ? new Promise(realImmediate) : scheduler.yield());
  const timers = [];
  let [now, random] = [0, 1];
  const start = (run, ms) => {
    const timer = { at: now + ms, run };
    timers.splice(timers.findLastIndex(({ at }) => at <= timer.at) + 1, 0, timer);
    return timer;
  };
  const repeat = (run, ms) => start(() => [repeat(run, ms), run()], ms);
  Object.assign(globalThis, {
    setTimeout: (run, ms = 0) => start(run, Math.max(1, ms)),
    clearTimeout: (timer) => timers.includes(timer) && timers.splice(timers.indexOf(timer), 1),
    setImmediate: (run) => start(run, 0),
    setInterval: repeat,
  });
  performance.now = () => now;
  Date.now = () => Date.UTC(2030, 0) + Math.floor(now);
  Math.random = () => (random = (random * 48_271) % 2_147_483_647) / 2_147_483_647;

  async function advance(ms) {
    const end = now + ms;
    await runMicrotasks();
    while (timers[0]?.at <= end) {
      const timer = timers.shift();
      now = timer.at;
      timer.run();
      await runMicrotasks();
    }
    now = end;
  }

  /** Awaits a promise that needs the event loop, but no time. */
  async function finish(promise) {
    let isDone = false;
    const watched = promise.finally(() => (isDone = true));
    while (!isDone) await advance(0);
    return watched;
  }

  return { advance, finish };
}

/**
 * Returns a function that lets time pass, and then gives the playground's report together with the truth: each action,
 * what each disk was given, which messages arrived, and each replica's own status.
 */
export function probe(playground, clock) {
  let cluster: Cluster;
  let events: Record<string, unknown>[];

  function spy(owner, name, before) {
    const original = owner[name].bind(owner);
    owner[name] = (...args) => {
      before(...args);
      return original(...args);
    };
  }

  function attach() {
    cluster = playground.cluster;
    const own = [{ action: { type: "create" }, routes: {} }];
    events = own;
    spy(cluster, "perform", (action) => own.push({ action, routes: {} }));
    spy(cluster.ledger, "write", (by, token) => own.push({ write: { by, token } }));
    spy(cluster.network.traffic, "arrived", (message, from, to) => {
      own.findLast(({ action }) => action).routes[`${from} ${to}`] = true;
      const { type, instance = message.view?.vid + 1, ballot, vid, seqno, session, number } = message;
      if (["promise", "prepare", "accept", "invoked", "request", "reply", "notice"].includes(type))
        own.push({
          from,
          to,
          message: { type, instance, ballot, vid, seqno, session, number, reports: message.accepted },
        });
    });
    spy(cluster.network.traffic, "sent", (message, from, to) => {
      if (["refused", "level"].includes(message.type)) own.push({ from, to, sent: message });
    });
    const plain = ({ vid, seqno, kind, session, number, body }) => {
      const command = /acquire|release/.exec(String.fromCharCode(...body))?.[0];
      return { vid, seqno, kind, session, number, command };
    };
    for (const { id, disk } of cluster.nodes) {
      spy(disk, "write", (records) => {
        for (const record of records) own.push({ id, record: { ...record, entries: record.entries?.map(plain) } });
      });
    }
  }

  attach();

  return async (ms) => {
    if (cluster !== playground.cluster) attach();
    // A replica's start loads modules, which takes real time.
    await clock.finish(Promise.all(cluster.nodes.map(({ run }) => run?.replica)));
    await clock.advance(ms);
    const report = await clock.finish(playground.report());
    const asked = cluster.nodes.map(async ({ id, run }) => [id, await (await run?.replica)?.status()]);
    const statuses = Object.fromEntries(await clock.finish(Promise.all(asked)));
    const clients = cluster.clients.map(({ name, token, lastToken, wantsLock, isPaused }) => {
      return { name, token, lastToken, wantsLock, isPaused };
    });
    return { report, truth: { events: [...events], statuses, clients } };
  };
}
