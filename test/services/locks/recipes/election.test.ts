// Elections: one leader at a time, terms that only rise, and candidates that never tire and always end.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { CacheOptions } from "../../../../src/services/locks/client/options.ts";
import { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import type { Election, Leadership } from "../../../../src/services/locks/recipes/election.ts";
import type { Leader } from "../../../../src/services/locks/recipes/observer.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, counted, eitherWay, held, inTime, seen, timersLeft, watch } from "../support.ts";

function candidate(world: FakeLockService, owner = "", family = "1"): { locks: ClusterLocks; core: FakeCore } {
  const core = new FakeCore(world, family);
  world.cores.push(core);
  const cache = world.cache === undefined ? {} : { cache: world.cache };
  return { core, locks: new ClusterLocks(core, { owner, ...cache }) };
}

/** Every term that an election tells of, and whether the telling has ended. */
function terms(election: Election): { list: Leadership[]; isOver: boolean } {
  const told = { list: [] as Leadership[], isOver: false };
  void (async () => {
    for await (const term of election) told.list.push(term);
    told.isOver = true;
  })();
  return told;
}

function newService(cache: CacheOptions | false): FakeLockService {
  const world = new FakeLockService({ cache });
  world.delays = { request: 2, reply: 2, notice: 2 };
  return world;
}

eitherWay("a client may vanish after ending its candidacy, and the next candidate leads at once", async (cache) => {
  for (const how of ["close", "signal"]) {
    const world = newService(cache);
    const [a, b] = [candidate(world), candidate(world)];
    const stop = new AbortController();
    const election = a.locks.elect("x", { signal: stop.signal });
    await world.clock.advance(100);
    assert.ok(election.leadership);
    if (how === "signal") stop.abort();
    else void election.close();
    await world.clock.advance(100);
    a.core.die();
    const next = b.locks.elect("x");
    await world.clock.advance(100);
    assert.ok(next.leadership, how);
    await inTime(world, next.close());
  }
});

eitherWay("one candidate leads; when it resigns the next one does, under a greater term", async (cache) => {
  const world = newService(cache);
  const [a, b] = [candidate(world), candidate(world)];
  const first = a.locks.elect("x");
  const ofA = terms(first);
  await world.clock.advance(100);
  const second = b.locks.elect("x");
  const ofB = terms(second);
  await world.clock.advance(100);
  assert.equal([ofA.list.length, ofB.list.length], [1, 0]);
  const [leader] = ofA.list;
  assert.is(first.leadership, leader);
  assert.is(second.leadership, undefined);
  leader!.assertLeading();
  const resigned = watch(leader!.resign());
  assert.ok(leader!.signal.aborted, "its work ends before others begin");
  assert.throws(() => leader!.assertLeading(), /was released/);
  await world.clock.advance(100);
  assert.ok(resigned.isSettled && resigned.error === undefined);
  assert.equal([ofA.list.length, ofB.list.length], [1, 1]);
  assert.ok(ofB.list[0]!.term > leader!.term);
  await inTime(world, ofB.list[0]!.resign());
  await world.clock.advance(100);
  assert.equal([ofA.list.length, ofB.list.length], [2, 1], "the first stands in line again");
  assert.ok(ofA.list[1]!.term > ofB.list[0]!.term);
});

eitherWay("a leader whose session ends knows it, and stands for election again", async (cache) => {
  const world = newService(cache);
  const { locks, core } = candidate(world);
  const election = locks.elect("x");
  const told = terms(election);
  await world.clock.advance(100);
  core.lose("planted");
  const [lost] = told.list;
  assert.ok(lost!.signal.aborted);
  assert.is(codeOf(lost!.signal.reason), "LockLost");
  assert.is(election.leadership, undefined);
  await world.clock.advance(100);
  assert.is(told.list.length, 2);
  assert.ok(told.list[1]!.term > lost!.term);
  assert.is(election.leadership, told.list[1]);
});

eitherWay("a leader that resumes after its session has ended detects that before any timer fires", async (cache) => {
  for (const ask of ["the term", "its signal", "the election", "an iteration"]) {
    const world = newService(cache);
    const { locks, core } = candidate(world);
    core.checksItself = true;
    const election = locks.elect("x");
    await world.clock.advance(100);
    const { signal } = election.leadership!;
    const term = election.leadership!;
    core.trustUntil(world.clock.now() + 100);
    world.clock.jump(200);
    if (ask === "the term") assert.ok(term.signal.aborted);
    else if (ask === "its signal") assert.ok(signal.aborted);
    else if (ask === "the election") assert.is(election.leadership, undefined);
    else assert.ok((await inTime(world, election[Symbol.asyncIterator]().next())).value!.term > term.term);
    assert.is(codeOf(signal.reason), "LockLost");
  }
});

eitherWay("a listener for a lost term sees all terms that were lost with it as ended", async (cache) => {
  for (const resigns of [false, true]) {
    const world = newService(cache);
    const { locks, core } = candidate(world);
    const [one, other] = [locks.elect("x"), locks.elect("y")];
    await world.clock.advance(100);
    const term = other.leadership!;
    const { signal } = term;
    let leads: unknown = "not asked";
    one.leadership!.signal.addEventListener("abort", () => {
      if (resigns) void term.resign();
      leads = other.leadership;
    });
    core.lose("planted");
    assert.is(leads, undefined);
    assert.is((signal.reason as ViewstampError).data["reason"], "session");
  }
});

eitherWay("a preempted leader is elected again when the steal request releases", async (cache) => {
  const world = newService(cache);
  const { locks } = candidate(world);
  const told = terms(locks.elect("x"));
  await world.clock.advance(100);
  const stolen = await inTime(world, candidate(world).locks.acquire("x", { steal: true }));
  await world.clock.advance(100);
  assert.ok(told.list[0]!.signal.aborted);
  assert.is(told.list.length, 1);
  await inTime(world, stolen.release());
  await world.clock.advance(100);
  assert.is(told.list.length, 2);
});

const never = () => new Promise(() => {});
const pause = (world, ms) => new Promise((resolve) => world.clock.at(world.clock.now() + ms, resolve));

for (const [what, warnings, body] of [
  ["hangs", 1, never],
  ["ends with its signal", 0, ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve))],
  ["ends 9 s into the next term", 0, (_, world) => pause(world, 9000)],
  ["leaves the loop 9 s into the next term", 0, (_, world) => pause(world, 9000).then(() => "leave")],
  [
    "polls its election",
    0,
    async (_, world, election) => {
      for (;;) await pause(world, 5000).then(() => election.leadership);
    },
  ],
] as const)
  test(`a leader that is elected again warns ${warnings} times if its first body ${what}`, async () => {
    const world = newService(false);
    const election = candidate(world).locks.elect("x");
    const operator = candidate(world).locks;
    const [warn, warned] = [console.warn, []];
    console.warn = (text) => warned.push(text);
    try {
      void (async () => {
        for await (const term of election) if ((await body(term, world, election)) === "leave") break;
      })();
      await world.clock.advance(100);
      for (const before of [0, warnings]) {
        await inTime(
          world,
          operator.request("x", { steal: true }, () => {}),
        );
        await world.clock.advance(9900);
        assert.is(warned.length, before);
        await world.clock.advance(20_000);
        assert.is(warned.length, warnings);
      }
    } finally {
      console.warn = warn;
    }
    for (const text of warned) assert.match(text, /has led "x" for 10 s.* end this process/);
    const term = election.leadership;
    assert.ok(term, "it keeps campaigning");
    await inTime(world, election.close());
    await inTime(world, term.resign());
    assert.is(await timersLeft(world), 0);
  });

test("a term that ends within 10 s of a hung body's re-election leaves no timer", async () => {
  const world = newService(false);
  const election = candidate(world).locks.elect("x");
  const { value: first } = await inTime(world, election[Symbol.asyncIterator]().next());
  await inTime(world, first.resign());
  await world.clock.advance(5000);
  await inTime(world, election.close());
  assert.is(await timersLeft(world), 0);
});

async function leaveLoop(election) {
  for await (const _ of election) break;
}

/** A service whose first term throws, and which campaigns again half a second later. */
async function serve(world, elect, cleanUp = (_election) => {}) {
  for (let hasFailed = false; ; hasFailed = true) {
    const election = elect();
    try {
      for await (const _ of election) if (!hasFailed) throw new Error("the database is away");
      return;
    } catch {
      await cleanUp(election);
      await pause(world, 500);
    }
  }
}

/** Runs a program for two minutes, and returns its warnings with their times in whole seconds. */
async function warningsOf(cache, program) {
  const world = newService(cache);
  const { locks, core } = candidate(world);
  const other = candidate(world).locks;
  const [warn, warned, start] = [console.warn, [], world.clock.now()];
  console.warn = (text) => warned.push({ text, second: Math.floor((world.clock.now() - start) / 1000) });
  try {
    const ran = watch(program({ world, locks, core, other }));
    await world.clock.advance(120_000);
    assert.is(ran.error, undefined);
  } finally {
    console.warn = warn;
  }
  await inTime(world, Promise.all([locks.close(), other.close()]));
  await world.clock.advance(100);
  assert.is(await timersLeft(world), 0);
  return warned;
}

for (const [what, program] of Object.entries({
  "leaves its loop and goes on leading": ({ locks }) => leaveLoop(locks.elect("x")),
  "closes its failed election and campaigns again": ({ world, locks }) =>
    serve(
      world,
      () => locks.elect("x"),
      (election) => election.close(),
    ),
  "loops again over its failed election, beside a second candidate": async ({ world, locks }) => {
    const election = locks.elect("x");
    terms(locks.elect("x"));
    await serve(world, () => election);
  },
  "has two candidates whose bodies return at once": async ({ locks }) => {
    terms(locks.elect("x"));
    terms(locks.elect("x"));
  },
  "has two candidates without loops": async ({ locks }) => void [locks.elect("x"), locks.elect("x")],
  "leaves one of its leader's two loops, beside a second candidate": async ({ locks }) => {
    const election = locks.elect("x");
    terms(election);
    terms(locks.elect("x"));
    await leaveLoop(election);
  },
  "leaves its loop, and waits in an election of another name": async ({ locks, other }) => {
    other.elect("y");
    await leaveLoop(locks.elect("x"));
    terms(locks.elect("y"));
  },
  "leaves its loop while another client waits": async ({ locks, other }) => {
    await leaveLoop(locks.elect("x"));
    terms(other.elect("x"));
  },
  "leaves its loop, resigns to another client and campaigns again": async ({ world, locks, other }) => {
    const election = locks.elect("x");
    await leaveLoop(election);
    other.elect("x");
    await pause(world, 100);
    terms(locks.elect("x"));
    await election.leadership.resign();
  },
  "leaves its loop after a minute and closes 9 s later, beside a second candidate": async ({ world, locks }) => {
    const election = locks.elect("x");
    terms(locks.elect("x"));
    for await (const _ of election) {
      await pause(world, 60_000);
      break;
    }
    await pause(world, 9000);
    await election.close();
  },
  "leaves its loop, and closes a second candidate after 9 s": async ({ world, locks }) => {
    await leaveLoop(locks.elect("x"));
    const second = locks.elect("x");
    await pause(world, 9000);
    await second.close();
  },
  "leaves its loop beside a second candidate, and is paused until its session ends": async ({ world, locks, core }) => {
    await leaveLoop(locks.elect("x"));
    const second = locks.elect("x");
    core.checksItself = true;
    core.trustUntil(world.clock.now() + 5000);
    world.clock.jump(11_000);
    await pause(world, 1000);
    await second.close();
  },
}))
  eitherWay(`a program gets no warning if it ${what}`, async (cache) => {
    assert.equal(await warningsOf(cache, program), []);
  });

for (const [what, second, program] of [
  ["campaigns again after its body has thrown", 10, ({ world, locks }) => serve(world, () => locks.elect("x"))],
  [
    "leaves its loop after a second candidate has waited for a minute",
    70,
    async ({ world, locks }) => {
      const election = locks.elect("x");
      terms(locks.elect("x"));
      await pause(world, 60_000);
      await leaveLoop(election);
    },
  ],
  [
    "campaigns again and again",
    10,
    async ({ world, locks }) => {
      await leaveLoop(locks.elect("x"));
      for (let n = 0; n < 4; n++) {
        const election = locks.elect("x");
        await pause(world, 20_000);
        await election.close();
      }
    },
  ],
  [
    "is elected again in the election that it has left",
    40,
    async ({ world, locks, other }) => {
      await leaveLoop(locks.elect("x"));
      await other.request("x", { steal: true }, async () => {
        await pause(world, 100);
        terms(locks.elect("x"));
        await pause(world, 30_000);
      });
    },
  ],
] as const)
  eitherWay(`a program that does not close its election is warned once if it ${what}`, async (cache) => {
    const warned = await warningsOf(cache, program);
    assert.is(warned.length, 1);
    assert.is(warned[0].second, second);
    assert.match(warned[0].text, /election of "x" has waited 10 s.*close\(\)/);
  });

eitherWay("a term lasts for maxHoldMs at most, then others have their turn", async (cache) => {
  const world = newService(cache);
  const [a, b] = [candidate(world), candidate(world)];
  const first = a.locks.elect("x", { maxHoldMs: 500 });
  const ofA = terms(first);
  await world.clock.advance(600);
  assert.is(ofA.list.length, 2, "it is elected again where there is no other candidate");
  assert.ok(ofA.list[0]!.signal.aborted);
  assert.is((ofA.list[0]!.signal.reason as ViewstampError).data["reason"], "maxHoldMs");
  const ofB = terms(b.locks.elect("x"));
  await world.clock.advance(600);
  assert.equal([ofA.list.length, ofB.list.length], [2, 1]);
  assert.ok(ofB.list[0]!.term > ofA.list[1]!.term);
});

eitherWay("no leader is elected for lockDelayMs after a leader's session is lost", async (cache) => {
  const world = newService(cache);
  const [a, b] = [candidate(world), candidate(world)];
  const ofA = terms(a.locks.elect("x", { lockDelayMs: 1000 }));
  await world.clock.advance(100);
  const ofB = terms(b.locks.elect("x"));
  await world.clock.advance(100);
  a.core.lose("planted", "SessionExpired", true);
  assert.ok(ofA.list[0]!.signal.aborted);
  await world.clock.advance(900);
  await world.clock.advance(10);
  assert.is(ofB.list.length, 0);
  await world.clock.advance(100);
  await world.clock.advance(10);
  assert.is(ofB.list.length, 1);
});

const endings: readonly [string, (election: Election, locks: ClusterLocks, abort: () => void) => void][] = [
  ["close", (election) => void election.close()],
  ["an abort", (_election, _locks, abort) => abort()],
  ["the client's close", (_election, locks) => void locks.close()],
];
for (const [how, end] of endings) {
  eitherWay(`${how} ends leaders and candidates, and leaves nothing behind`, async (cache) => {
    const world = newService(cache);
    for (const isRival of [false, true]) {
      const rival = isRival ? await inTime(world, candidate(world).locks.acquire("x")) : undefined;
      const { locks } = candidate(world);
      const controller = new AbortController();
      const election = locks.elect("x", { signal: controller.signal });
      const told = terms(election);
      await world.clock.advance(100);
      assert.is(told.list.length, isRival ? 0 : 1);
      end(election, locks, () => controller.abort());
      await world.clock.advance(100);
      assert.ok(told.isOver);
      if (!isRival) assert.ok(told.list[0]!.signal.aborted);
      assert.equal((await seen(world)).pending, []);
      assert.is((await held(world)).length, isRival ? 1 : 0);
      await inTime(world, election.close());
      if (rival !== undefined) await inTime(world, rival.release());
    }
    assert.is(await timersLeft(world), 0);
  });
}

eitherWay("closing a client does not grant a request that waits behind its own leader", async (cache) => {
  const world = newService(cache);
  const { locks } = candidate(world);
  const election = locks.elect("x");
  await world.clock.advance(100);
  assert.is.not(election.leadership, undefined);
  const waiting = watch(locks.acquire("x"));
  await world.clock.advance(100);
  await inTime(world, locks.close());
  assert.is(codeOf(waiting.error), "Closed");
});

eitherWay("a close during the election resolves once another candidate can be elected", async (cache) => {
  for (let ms = 0; ms < 12; ms++) {
    const world = newService(cache);
    const [{ locks, core }, other] = [candidate(world), candidate(world)];
    await inTime(world, Promise.all([locks, other.locks].map((one) => one.request("another", () => {}))));
    const election = locks.elect("x");
    await world.clock.advance(ms);
    core.failures.push({ code: "Busy", isExecuted: false });
    await inTime(world, election.close());
    const lock = await inTime(world, other.locks.acquire("x", { ifAvailable: true }));
    assert.is.not(lock, null, `closed after ${ms} ms`);
  }
});

eitherWay("a candidacy that begins too late is over at once", async (cache) => {
  const world = newService(cache);
  const { locks } = candidate(world);
  const told = terms(locks.elect("x", { signal: AbortSignal.abort() }));
  await world.clock.advance(10);
  assert.ok(told.isOver);
  await locks.close();
  const late = terms(locks.elect("x"));
  await world.clock.advance(10);
  assert.ok(late.isOver);
});

eitherWay("errors are reported and retried", async (cache) => {
  const world = newService(cache);
  const { locks, core } = candidate(world);
  core.openFailures.push("NoQuorum", "Busy");
  core.failures.push({ code: "InvalidInput", isExecuted: false });
  const election = locks.elect("x");
  const told = terms(election);
  for (let n = 0; n < 1000 && election.trouble === undefined; n++) await world.clock.advance(1);
  assert.is(codeOf(election.trouble), "InvalidInput");
  await world.clock.advance(10_000);
  assert.is(told.list.length, 1);
  assert.is(election.trouble, undefined);
});

eitherWay("a candidate and an observer end with WrongCluster if the cluster was replaced", async (cache) => {
  const world = newService(cache);
  const { locks, core } = candidate(world);
  core.openFailures.push("WrongCluster");
  const stood = watch(locks.elect("x")[Symbol.asyncIterator]().next());
  await world.clock.advance(1000);
  assert.is(codeOf(stood.error), "WrongCluster");
  core.ask = () => Promise.reject(new ViewstampError("WrongCluster", "planted"));
  const observed = watch(locks.observe("x")[Symbol.asyncIterator]().next());
  await world.clock.advance(1000);
  assert.is(codeOf(observed.error), "WrongCluster");
});

eitherWay("each iterator that starts late yields the current term", async (cache) => {
  const world = newService(cache);
  const election = candidate(world).locks.elect("x");
  await world.clock.advance(100);
  const [one, two] = [terms(election), terms(election)];
  await world.clock.advance(1);
  assert.is(one.list[0], election.leadership);
  assert.is(two.list[0], election.leadership);
});

test("bad arguments are refused before anything happens", async () => {
  const world = newService(false);
  const { locks, core } = candidate(world);
  const refused = (act: () => unknown): string => {
    try {
      act();
      return "none";
    } catch (error) {
      return codeOf(error);
    }
  };
  assert.is(
    refused(() => locks.elect("-x")),
    "NotSupportedError",
  );
  assert.is(
    refused(() => locks.elect("x".repeat(20_000))),
    "InvalidInput",
  );
  assert.is(
    refused(() => locks.elect("x", { signal: 5 as never })),
    "TypeError",
  );
  for (const wrong of [{ maxHoldMs: 0 }, { maxHoldMs: "1" as never }, { lockDelayMs: -1 }, { lockDelayMs: 60_001 }]) {
    assert.is(
      refused(() => locks.elect("x", wrong)),
      "TypeError",
    );
  }
  assert.is(
    refused(() => locks.elect("x", { ttl: 5 } as never)),
    "InvalidOptions",
  );
  assert.is(
    refused(() => locks.observe("x", { intervalMs: 0 })),
    "InvalidOptions",
  );
  assert.is(
    refused(() => locks.observe("-x")),
    "NotSupportedError",
  );
  for (const signal of [5, null, {}]) {
    assert.is(
      refused(() => locks.observe("x", { signal: signal as never })),
      "TypeError",
    );
  }
  await world.clock.advance(100);
  assert.equal(core.done, []);
});

/** What an observer says, in words. */
function observations(leaders: AsyncIterable<Leader | undefined>): { list: string[]; isOver: boolean } {
  const told = { list: [] as string[], isOver: false };
  void (async () => {
    for await (const leader of leaders) told.list.push(leader === undefined ? "nobody" : leader.owner);
    told.isOver = true;
  })();
  return told;
}

eitherWay("an observer yields the leader and each change, and ends with its signal", async (cache) => {
  const world = newService(cache);
  const controller = new AbortController();
  const observer = candidate(world, "observer", "9").locks;
  const told = observations(observer.observe("x", { intervalMs: 100, signal: controller.signal }));
  await world.clock.advance(300);
  assert.equal(told.list, ["nobody"]);
  const a = candidate(world, "a").locks.elect("x");
  await world.clock.advance(300);
  const b = candidate(world, "b").locks.elect("x");
  await world.clock.advance(300);
  assert.equal(told.list, ["nobody", "a"]);
  await inTime(world, a.close());
  await world.clock.advance(300);
  assert.equal(told.list, ["nobody", "a", "b"]);
  await inTime(world, b.close());
  await world.clock.advance(300);
  assert.equal(told.list, ["nobody", "a", "b", "nobody"], "a lock that is kept and not used has no leader");
  assert.not(told.isOver);
  controller.abort();
  await world.clock.advance(0);
  assert.ok(told.isOver);
  const another = observations(observer.observe("x"));
  await world.clock.advance(1);
  await observer.close();
  await world.clock.advance(1);
  assert.ok(another.isOver);
  assert.equal(another.list, ["nobody"]);
  assert.is(await timersLeft(world), 0);
});

test("an observation that is never iterated leaves nothing behind", async () => {
  const { locks } = candidate(new FakeLockService(), "observer");
  const { controller, listeners } = counted();
  locks.observe("x", { signal: controller.signal });
  await locks.observe("x", { signal: controller.signal }).return(undefined);
  assert.is(listeners.size, 0);
});

eitherWay("an observer shows the term, queries only its own name, and survives errors", async (cache) => {
  const world = newService(cache);
  const { locks } = candidate(world, "a");
  const term = terms(locks.elect("x"));
  await world.clock.advance(100);
  const { locks: observer, core } = candidate(world, "", "9");
  assert.equal((await inTime(world, observer.observe("w").next())).value, undefined);
  const ask = core.ask.bind(core);
  let failures = 2;
  core.ask = (...args) => (failures-- > 0 ? Promise.reject(new Error("planted")) : ask(...args));
  const { value } = await inTime(world, observer.observe("x").next());
  assert.equal(value, { name: "x", term: term.list[0]!.term, clientId: "1.1", owner: "a" });
  const other = locks.elect("other", { owner: "http://10.0.0.7" });
  await world.clock.advance(50);
  assert.is((await inTime(world, observer.observe("other").next())).value?.owner, "http://10.0.0.7");
  await inTime(world, other.close());
});

test("a candidate reports an unreachable cluster, although it waits without a timeout", async () => {
  const world = newService({});
  const { locks, core } = candidate(world);
  const election = locks.elect("x");
  await world.clock.advance(100);
  assert.is(election.trouble, undefined);
  core.trouble = new ViewstampError("NoQuorum", "planted");
  core.openFailures.push("Timeout", "Timeout");
  core.lose("planted");
  await world.clock.advance(1);
  assert.is(codeOf(election.trouble), "NoQuorum");
  core.trouble = undefined;
  await world.clock.advance(5000);
  assert.ok(election.leadership !== undefined);
  assert.is(election.trouble, undefined);
  core.trouble = new ViewstampError("NoQuorum", "planted");
  await inTime(world, election.close());
  assert.is(election.trouble, undefined, "it is over");
});

test("many candidacies and observations end with one signal, without Node's listener leak warning", async () => {
  const world = newService({});
  const { locks } = candidate(world);
  const { controller, listeners } = counted();
  const { signal } = controller;
  const elections = Array.from({ length: 12 }, (_, n) => locks.elect(`chief ${n}`, { signal }));
  const observed = Array.from({ length: 12 }, (_, n) => watch(locks.observe(`chief ${n}`, { signal }).next()));
  await world.clock.advance(2000);
  assert.ok(elections.every(({ leadership }) => leadership !== undefined));
  assert.ok(observed.every(({ value }) => value !== undefined));
  assert.is(listeners.size, 1);
  controller.abort();
  await inTime(world, Promise.all(elections.map((election) => election.close())));
  assert.equal(await held(world), []);
});

test.run();
