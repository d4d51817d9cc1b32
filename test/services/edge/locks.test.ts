import { test } from "uvu";
import * as assert from "uvu/assert";
import { type EdgeLock, edgeClient } from "../../../src/entry/edge.ts";
import { systemClock } from "../../../src/kernel/time/clock.ts";
import { PendingAcks } from "../../../src/services/edge/acks.ts";
import { ClusterChoice } from "../../../src/services/edge/cluster-choice.ts";
import { credentialsOf } from "../../../src/services/edge/credential.ts";
import { requestLock } from "../../../src/services/edge/locks.ts";
import { Requests } from "../../../src/services/edge/requests.ts";
import { Traffic } from "../../../src/services/edge/traffic.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { clientOf, gate, loseAnswer, never, sleep, socketLocks, stopPrimary } from "./support.ts";

const oneNode = (options = {}) => Cluster.ready(["a"], options);
const methods = (client: ReturnType<typeof clientOf>) => client.sent.map(({ method }) => method);
const notCalled = () => assert.unreachable("the callback ran");
/** So long that no test sees a lease expire, or a second attempt, by accident. */
const LONG = { ttlMs: 600_000 };
const PATIENT = { silenceMs: 60_000 };

/** Requests a lock through a client whose clocks show what the test wants. */
function requestWithClocks(cluster: Cluster, clocks: object, ttlMs: number, callback, send = fetch) {
  const urls = cluster.urls.map((url) => url.replace("ws", "http"));
  const environment = { ...systemClock, ...clocks };
  const traffic = new Traffic(environment.now, PATIENT.silenceMs);
  const settings = {
    urls,
    credentials: credentialsOf(""),
    timeoutMs: 30_000,
    ...PATIENT,
    fetch: send,
    environment,
    acks: new PendingAcks(),
    cluster: new ClusterChoice(urls),
    requests: new Requests({ fetch: send, environment }, traffic),
    traffic,
  };
  return requestLock(settings, "a", { ttlMs }, callback);
}

onPacedClock(test, 5);
test.after.each(cleanUp);

test("a free lock takes two requests, and is released whether the callback returns or throws", async () => {
  const client = clientOf(await oneNode(), undefined, PATIENT);
  const lock = await client.locks.request("a", LONG, (lock) => lock);
  assert.equal(methods(client), ["POST", "DELETE"]);
  assert.equal([lock.name, lock.mode, lock.signal.aborted], ["a", "exclusive", false]);
  assert.is(JSON.parse(JSON.stringify(lock)).token, String(lock.token));
  assert.throws(lock.assertHeld, (error) => error.code === "LockLost" && error.data.reason === "released");
  const own = Object.assign(new Error("own"), { code: "InvalidInput" });
  const fail = () => {
    throw own;
  };
  assert.is(await client.locks.request("a", LONG, fail).catch((error) => error), own);
  assert.ok((await client.locks.request("a", { ifAvailable: true }, (next) => next!.token)) > lock.token);
  for (const name of ["", "..", "a/b?c=d&e#f+ %2F", "🔒"]) assert.is(await client.locks.request(name, () => 1), 1);
});

test("bad requests are refused", async () => {
  const { locks } = clientOf(await oneNode());
  const bad = [{ ttlMs: 1 }, { ttlMs: 1000.5 }, { mode: "both" }, { owner: 5 }, { maxHoldMs: 5 }, { timeoutMs: -1 }];
  for (const options of [
    ...bad,
    { lockDelayMs: 5 },
    { steal: true, ifAvailable: true },
    { steal: true, mode: "shared" },
  ])
    await rejection(locks.request("a", options as never, notCalled), "InvalidOptions");
  for (const name of [5, "\ud800", "-reserved", "x".repeat(100_000)])
    await rejection(locks.request(name as string, notCalled), "InvalidOptions");
  await rejection(locks.request("a", {}, undefined as never), "InvalidOptions");
});

test("the HTTP client shares locks with WebSocket clients, in both modes", async () => {
  const cluster = await oneNode();
  const [{ locks }, sockets] = [clientOf(cluster), await socketLocks(cluster)];
  await locks.request("a b+c", { mode: "shared", owner: "edge" }, async () => {
    assert.equal(
      (await sockets.query()).held.map(({ name, owner }) => [name, owner]),
      [["a b+c", "edge"]],
    );
    assert.is(await locks.request("a b+c", { mode: "shared" }, (lock) => lock.mode), "shared");
    assert.is(await locks.request("a b+c", { ifAvailable: true }, (lock) => lock), null);
    const error = await rejection(locks.request("a b+c", { timeoutMs: 50 }, notCalled), "Timeout");
    assert.is(error.outcomeUnknown, false);
  });
});

test("a waiter keeps its place while its attempts are replaced, and renews before the callback", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  const [client, sockets] = [clientOf(cluster, undefined, { silenceMs: 100 }), await socketLocks(cluster)];
  const held = await sockets.acquire("a");
  const order: string[] = [];
  const first = client.locks.request("a", LONG, () => order.push(`edge after ${methods(client).at(-1)}`));
  await until("it waits", async () => (await sockets.query()).pending.length === 1);
  const second = (await socketLocks(cluster)).request("a", () => order.push("socket"));
  await until("both wait", async () => (await sockets.query()).pending.length === 2);
  const later = client.sent.length;
  await until("an attempt of later on is replaced", () => client.sent[later]?.signal.aborted === true);
  await held.release();
  await Promise.all([first, second]);
  assert.equal(order, ["edge after PUT", "socket"]);
});

test("the HTTP client renews after even a short wait", async () => {
  const cluster = await oneNode();
  const [client, sockets] = [clientOf(cluster, undefined, PATIENT), await socketLocks(cluster)];
  const held = await sockets.acquire("a");
  const waiting = client.locks.request("a", LONG, () => methods(client));
  await until("it waits", async () => (await sockets.query()).pending.length === 1);
  await held.release();
  assert.equal(await waiting, ["POST", "PUT"]);
});

test("a retry collects a grant whose answer was lost, and renews it first", async () => {
  const client = clientOf(await oneNode(), (request, at) => (at === 0 ? loseAnswer(request) : request.pass()), PATIENT);
  assert.equal(await client.locks.request("a", LONG, () => methods(client)), ["POST", "POST", "PUT"]);
});

test("a stored grant that has expired does not run the callback: the lock is requested again", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  let between = 0n;
  const network = async (request, at) => {
    if (at > 0) return request.pass();
    await request.pass();
    between = await sockets.request("a", (lock) => lock.token);
    throw new TypeError("fetch failed");
  };
  const client = clientOf(cluster, network, PATIENT);
  const token = await client.locks.request("a", { ttlMs: 2000 }, (lock) => lock.token);
  assert.ok(between > 0n && token > between);
  assert.equal(methods(client).slice(0, 4), ["POST", "POST", "PUT", "POST"]);
});

test("a grant of which the client never learns ends with its TTL", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  const client = clientOf(cluster, (request, at) => (at === 0 ? loseAnswer(request) : never()));
  await rejection(client.locks.request("a", { ttlMs: 2000, timeoutMs: 1 }, notCalled), "Timeout");
  assert.is(await sockets.request("a", { timeoutMs: 20_000 }, () => "granted"), "granted");
});

test("an aborted request gives up its place or its grant, even if a proxy hides the disconnection", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  const rows = async () => Object.values(await sockets.query()).flat().length;
  for (const holders of [0, 1]) {
    if (holders > 0) await sockets.acquire("a");
    const client = clientOf(
      cluster,
      (request, at) => (at === 0 ? request.pass({ signal: null }).then(never, never) : request.pass()),
      PATIENT,
    );
    const stop = new AbortController();
    const request = client.locks.request("a", { ...LONG, signal: stop.signal }, notCalled).catch((error) => error);
    await until("the cluster has the request", async () => (await rows()) === holders + 1);
    stop.abort("enough");
    assert.is(await request, "enough");
    await until("the request is withdrawn", async () => (await rows()) === holders);
  }
});

test("an aborted request that arrives after its withdrawal takes no lock", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  for (const isHeld of [false, true]) {
    const holder = isHeld ? await sockets.acquire("a") : undefined;
    let answers = 0;
    const network = async (request, at) => {
      if (at === 0) return never();
      const response = await request.pass();
      const read = new Response(await response.text(), response);
      answers++;
      return read;
    };
    const client = clientOf(cluster, network, PATIENT);
    const stop = new AbortController();
    const request = client.locks.request("a", { ...LONG, signal: stop.signal }, notCalled).catch((error) => error);
    await until("the request is on its way", () => client.sent.length === 1);
    stop.abort("enough");
    assert.is(await request, "enough");
    // The withdrawal of a free lock takes it, and then releases it.
    await until("the request is withdrawn", () => answers === (isHeld ? 1 : 2));
    // The first write may leave before the withdrawal's answer is read, so only the second surely acknowledges it.
    for (const name of ["b", "c"]) await client.locks.request(name, () => {});
    await holder?.release();
    // A refusal is never acknowledged, so it stays the key's answer.
    assert.is((await client.sent[0]!.pass({ signal: null })).status, isHeld ? 409 : 422);
    assert.equal(await sockets.query(), { held: [], pending: [] });
  }
});

test("an abort during the first renewal releases the grant, and does not ask for the lock again", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  const held = await sockets.acquire("a");
  const stop = new AbortController();
  const network = (request) => {
    if (request.method === "PUT") stop.abort("enough");
    return request.pass();
  };
  const client = clientOf(cluster, network, PATIENT);
  const request = client.locks.request("a", { ...LONG, signal: stop.signal }, notCalled).catch((error) => error);
  await until("it waits", async () => (await sockets.query()).pending.length === 1);
  await held.release();
  assert.is(await request, "enough");
  await until("the lock is free", async () => (await sockets.query()).held.length === 0);
  assert.equal(methods(client), ["POST", "PUT", "DELETE"]);
});

test("a lock outlasts its TTL, also when the node that granted it hangs", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  let hanging: string | undefined;
  const client = clientOf(cluster, (request) => (new URL(request.url).port === hanging ? never() : request.pass()));
  await client.locks.request("a", { ttlMs: 2000 }, async (lock) => {
    hanging = new URL(client.sent.at(-1)!.url).port;
    await sleep(3000);
    assert.ok(lock.age >= 2900);
    assert.is(await clientOf(cluster).locks.request("a", { ifAvailable: true }, (other) => other), null);
  });
});

test("a holder that is cut off knows before the next holder starts", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  let isCut = false;
  const client = clientOf(cluster, (request) => (isCut ? never() : request.pass()));
  const events: string[] = [];
  let next!: Promise<unknown>;
  const holding = client.locks.request("a", { ttlMs: 2000 }, ({ signal }) => {
    isCut = true;
    signal.addEventListener("abort", () => events.push(signal.reason.code));
    next = sockets.request("a", () => events.push("next"));
    return never();
  });
  assert.is((await rejection(holding, "LockLost")).data["reason"], "session");
  await next;
  assert.equal(events, ["LockLost", "next"]);
});

test("trust counts from before the renewal was sent, less the drift and the margin", async () => {
  const cluster = await oneNode({ driftPercent: 20 });
  let now = 0;
  const slow = async (url, init) => {
    const response = await fetch(url, init);
    if (init.method === "PUT") now += 30_000;
    return response;
  };
  let seen: boolean[] = [];
  const callback = async (lock: EdgeLock) => {
    now = 10_000;
    await lock.renew();
    seen = [79_999, 80_001].map((time) => {
      now = time;
      return lock.signal.aborted;
    });
  };
  await rejection(
    requestWithClocks(cluster, { now: () => now, wallNow: () => now }, 100_000, callback, slow),
    "LockLost",
  );
  assert.equal(seen, [false, true]);
});

test("a freeze that only the wall clock sees loses the lock, with or without a check", async () => {
  for (const callback of [() => "done", never]) {
    let frozenMs = 0;
    const freeze = () => {
      frozenMs = LONG.ttlMs;
      return callback();
    };
    const clocks = { wallNow: () => systemClock.wallNow() + frozenMs };
    await rejection(requestWithClocks(await oneNode(), clocks, LONG.ttlMs, freeze), "LockLost");
  }
});

test("while clocks stand still, renew and the release find that the lease has expired", async () => {
  const cluster = await oneNode();
  const sockets = await socketLocks(cluster);
  for (const renews of [true, false]) {
    let hasPassed = false;
    const callback = async (lock: EdgeLock) => {
      await sockets.request("a", () => {});
      if (renews) await lock.renew();
      hasPassed = true;
    };
    await rejection(requestWithClocks(cluster, { now: () => 0, wallNow: () => 0 }, 4000, callback), "LockLost");
    assert.is(hasPassed, !renews);
  }
});

test("a holder learns of a steal at its next renewal", async () => {
  const { locks } = clientOf(await oneNode());
  const held = gate();
  const holding = rejection(
    locks.request("a", { ttlMs: 4000 }, () => {
      held.open();
      return never();
    }),
    "LockLost",
  );
  await held.opened;
  await locks.request("a", { steal: true }, () => {});
  assert.match((await holding).message, "stolen");
});

test("a release whose answer is lost, or that no node answers, does not fail the request", async () => {
  const cluster = await oneNode();
  const lossy = clientOf(cluster, (request, at) => (at === 1 ? loseAnswer(request) : request.pass()), PATIENT);
  assert.is(await lossy.locks.request("a", LONG, () => "done"), "done");
  assert.equal(methods(lossy), ["POST", "DELETE", "DELETE"]);
  const cut = clientOf(cluster, (request) => (request.method === "DELETE" ? never() : request.pass()));
  assert.is(await cut.locks.request("a", { ttlMs: 2000 }, () => "done"), "done");
});

test("HTTP and WebSocket clients never overlap through a failover, and tokens rise", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  const { locks } = edgeClient({ cluster: cluster.addresses });
  const sockets = await socketLocks(cluster);
  const tokens: bigint[] = [];
  let inside = 0;
  const work = async ({ token }) => {
    assert.is(inside++, 0);
    assert.ok(token > (tokens.at(-1) ?? 0n));
    tokens.push(token);
    await sleep(5);
    inside--;
  };
  const contend = async (client) => {
    for (let round = 0; round < 10; round++) await client.request("a", work);
  };
  const contending = Promise.all([locks, locks, locks, sockets].map(contend));
  await until("some have had the lock", () => tokens.length >= 6);
  await Promise.all([stopPrimary(cluster), contending]);
  assert.is(tokens.length, 40);
});

test.run();
