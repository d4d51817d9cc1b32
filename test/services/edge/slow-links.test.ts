// Law: the edge client sends a call again only if its node is silent. A slow link or a long queue is no silence, and a
// dead node is left after `silenceMs`. The nodes and the link are models on virtual time.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { BATCH_REPLY_TYPE } from "../../../src/kernel/client/http/batches.ts";
import { systemClock } from "../../../src/kernel/time/clock.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { MAX_CALL_MS } from "../../../src/services/edge/checks.ts";
import { Traffic } from "../../../src/services/edge/traffic.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";

const realClock = { ...systemClock };
test.after.each(() => void Object.assign(systemClock, realClock));

const PIECE = 20_000;

/**
 * All requests share a link of `bytesPerMs`. The cluster serves one call in `callMs`, after a stall of `stallMs`. A
 * call's input is the length of its reply, and some padding. A probe takes the link, and then `probeMs`.
 */
function world({
  bytesPerMs = Infinity,
  callMs = 0,
  stallMs = 0,
  probeMs = () => 0,
  intercept = () => {},
  ...options
} = {}) {
  const clock = new VirtualClock();
  const now = () => clock.now();
  Object.assign(systemClock, { now, wallNow: now, setTimer: clock.setTimer.bind(clock), random: () => 0 });
  // Whole steps of 10 ms keep the number of timers small.
  const steps = new Map<number, Promise<void>>();
  const until = (at: number) =>
    steps.getOrInsertComputed(10 * Math.ceil(at / 10), (step) => new Promise((resolve) => clock.at(step, resolve)));
  let [linkFreeAt, clusterFreeAt, sentCalls, probes] = [0, stallMs, 0, 0];
  const cross = (bytes: number) => until((linkFreeAt = Math.max(linkFreeAt, now() - 10) + bytes / bytesPerMs));
  const serve = async (body: string) => {
    await until((clusterFreeAt = Math.max(clusterFreeAt, now()) + callMs));
    return "x".repeat(JSON.parse(body)[0]);
  };
  async function* download(texts: Promise<string>[], signal: AbortSignal) {
    for (const text of texts) {
      const bytes = new TextEncoder().encode(await text);
      for (let at = 0; at < bytes.length && !signal.aborted; at += PIECE) {
        const piece = bytes.subarray(at, at + PIECE);
        await cross(piece.length);
        yield piece;
      }
    }
  }
  const fetch = async (url: string, init) => {
    const { body, signal } = init;
    if (url.endsWith("/livez")) {
      probes++;
      await (intercept(url, init) ?? cross(200));
      await until(now() + probeMs(url));
      return new Response();
    }
    const calls = url.endsWith("/batch") ? JSON.parse(body).calls : undefined;
    sentCalls += calls?.length ?? 1;
    const instead = intercept(url, init);
    if (instead !== undefined) return instead;
    for (let left = body.length; left > 0; left -= PIECE) {
      signal.throwIfAborted();
      await cross(Math.min(left, PIECE));
    }
    const lineOf = async ({ body }, index) =>
      `${JSON.stringify({ index, status: 200, headers: {}, body: await serve(body) })}\n`;
    const texts = calls?.map(lineOf) ?? [serve(body).then(JSON.stringify)];
    const headers = { "content-type": calls ? BATCH_REPLY_TYPE : "application/json" };
    return new Response(ReadableStream.from(download(texts, signal)), { headers });
  };
  const machine = edgeClient({ cluster: "a:1, b:1, c:1", fetch, ...options }).machine("m");
  const call = (upBytes = 0, downBytes = 0, callOptions = {}) => {
    const began = now();
    return machine.echo([downBytes, "x".repeat(upBytes)], callOptions).then(
      (reply) => (reply.length === downBytes ? now() - began : "a wrong reply"),
      ({ code }) => code,
    );
  };
  /** The milliseconds that each call took, or its error. */
  const run = async (calls: Promise<unknown>[]) => {
    await clock.advance(60_000);
    return Promise.all(calls);
  };
  return { call, run, until, sent: () => sentCalls, probes: () => probes };
}

const times = (length: number, make) => Array.from({ length }, make);
const hang = () => new Promise(() => {});
const hangsAtA = (url: string) => (url.startsWith("http://a") ? hang() : undefined);
const BATCHING = { credential: "" };

function assertAllWithin(outcomes: unknown[], ms: number, what = ""): void {
  assert.equal(outcomes.filter((one) => !(one <= ms)).slice(0, 3), [], what);
}

test("an upload of 6 MB through 500 kB/s is sent once", async () => {
  const { call, run, sent } = world({ bytesPerMs: 500 });
  assertAllWithin(await run([call(6e6)]), 12_100);
  assert.is(sent(), 1);
});

test("generated transfers that fit their link are sent once, alone, side by side and in batches", async () => {
  const random = new SeededRandom(SEED);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  for (let round = 0; round < sample(10, 60); round++) {
    const [bytesPerMs, count, ms] = [pick([110, 200, 500]), pick([1, 2, 5]), pick([1500, 4000, 12_000])];
    const [isUpload, options] = [pick([true, false]), pick([{}, BATCHING])];
    const what = JSON.stringify({ bytesPerMs, count, ms, isUpload, options });
    const { call, run, sent } = world({ bytesPerMs, ...options });
    const bytes = Math.floor((bytesPerMs * ms) / count);
    assertAllWithin(await run(times(count, () => (isUpload ? call(bytes) : call(0, bytes)))), ms + 200, what);
    assert.is(sent(), count, what);
  }
});

test("a cluster that works off a long queue gets each call once, and few more if it stalls first", async () => {
  for (const options of [{}, BATCHING])
    for (const [stallMs, most] of [
      [0, 1000],
      [2500, 1256],
      [12_000, 1768],
    ]) {
      const { call, run, sent } = world({ callMs: 8, stallMs, ...options });
      assertAllWithin(await run(times(1000, () => call())), stallMs + 8 * most + 100);
      assert.ok(sent() <= most, `${sent()} calls after a stall of ${stallMs} ms`);
    }
});

test("small calls leave a dead node after silenceMs, and a crowd of them little later", async () => {
  for (const options of [{}, BATCHING])
    for (const [count, ms] of [
      [1, 1000],
      [256, 1000],
      [600, 1200],
    ]) {
      const { call, run } = world({ intercept: hangsAtA, ...options });
      assertAllWithin(await run(times(count, () => call())), ms);
    }
});

test("a lost call is sent again after silenceMs, although a download goes on and later calls are answered", async () => {
  let requests = 0;
  const { call, run, until } = world({ bytesPerMs: 500, intercept: () => (++requests === 2 ? hang() : undefined) });
  const download = call(0, 3e6);
  const [lost, ...later] = times(20, (_, index) => until(100 * (index + 1)).then(() => call()));
  const [lostMs] = await run([lost, download, ...later]);
  assertAllWithin([lostMs], 1200);
});

test("a large upload leaves a dead node in time, and a download one that dies halfway", async () => {
  const upload = world({ intercept: hangsAtA });
  assertAllWithin(await upload.run([upload.call(9e6)]), 16_000);
  const begun = () => new Response(new ReadableStream({ start: (stream) => stream.enqueue(Uint8Array.of(34)) }));
  const download = world({
    intercept: (url) => (url.startsWith("http://a") ? download.until(700).then(begun) : undefined),
  });
  assert.equal(await download.run([download.call(0, 100)]), [1700]);
});

test("uploads of any size leave a hung node after twice silenceMs, at the cost of two probes", async () => {
  for (const options of [{}, BATCHING])
    for (const [count, bytes] of [
      [50, 20_000],
      [200, 20_000],
      [1, 6e6],
    ]) {
      const { call, run, sent, probes } = world({ intercept: hangsAtA, ...options });
      assertAllWithin(await run(times(count, () => call(bytes))), 2200);
      assert.equal([sent(), probes()], [2 * count, 2]);
    }
});

test("a steady flow of uploads leaves a hung node as soon, with two probes a second", async () => {
  const { call, run, until, probes } = world({ intercept: hangsAtA });
  assertAllWithin(await run(times(100, (_, index) => until(50 * index).then(() => call(20_000)))), 2200);
  assert.ok(probes() <= 12, `${probes()} probes`);
});

test("an upload is sent once although probes are slow, fail or get no answer", async () => {
  const atProbes = (answer) => (url: string) => (url.endsWith("/livez") ? answer() : undefined);
  for (const options of [
    { probeMs: () => 3000 },
    { probeMs: (url: string) => (url.startsWith("http://a") ? 900 : 0) },
    { probeMs: (url: string) => (url.startsWith("http://a") ? 2500 : 500) },
    { intercept: atProbes(hang) },
    { intercept: atProbes(() => Promise.reject(new TypeError("fetch failed"))) },
    { intercept: (url: string) => (url.startsWith("http://a") ? undefined : hang()) },
  ]) {
    const { call, run, sent, probes } = world({ bytesPerMs: 500, ...options });
    assertAllWithin(await run([call(6e6)]), 12_100);
    assert.equal([sent(), probes()], [1, 2]);
  }
});

test("quick uploads, small calls, downloads and a client with one address send no probe", async () => {
  for (const [options, upBytes, downBytes] of [
    [{}, 6e6, 0],
    [{ stallMs: 5000 }, 0, 0],
    [{ bytesPerMs: 500 }, 20_000, 3e6],
    [{ bytesPerMs: 500, cluster: "a:1" }, 3e6, 0],
  ]) {
    const { call, run, probes } = world(options);
    assertAllWithin(await run([call(upBytes, downBytes)]), 7000);
    assert.is(probes(), 0);
  }
});

test("a stalled cluster whose nodes answer probes gets each upload once", async () => {
  const { call, run, sent } = world({ callMs: 8, stallMs: 5000 });
  assertAllWithin(await run(times(200, () => call(20_000))), 6700);
  assert.is(sent(), 200);
});

test("in a browser, uploads leave a dead node a second later for each 100 kB in flight", async () => {
  globalThis.isSecureContext = false;
  try {
    const { call, run, probes } = world({ intercept: hangsAtA });
    assertAllWithin(await run(times(50, () => call(20_000))), 11_100);
    assert.is(probes(), 0);
  } finally {
    delete globalThis.isSecureContext;
  }
});

test("the requests of a Worker that ended in mid-call do not delay later failovers", async () => {
  for (const options of [{}, BATCHING]) {
    let intercept = hang;
    const { call, run } = world({ intercept: (url) => intercept(url), ...options });
    await run(times(50, () => call(20_000)));
    intercept = hangsAtA;
    assertAllWithin(await run([call(20_000)]), 1220);
  }
});

test("a batch counts as an upload until its last call ends", async () => {
  const { call, run, sent } = world({ bytesPerMs: 110, silenceMs: 1500, ...BATCHING });
  const [hasty, ...others] = await run([call(0, 0, { timeoutMs: 100 }), ...times(12, () => call(20_000))]);
  assert.is(hasty, "Timeout");
  assertAllWithin(others, 2400);
  assert.is(sent(), 13);
});

test("generated requests count until they end or expire, even if they end late or never", async () => {
  const random = new SeededRandom(SEED);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  let now = 0;
  const traffic = new Traffic(() => now, 1000);
  const requests = [];
  for (let step = 0; step < 500; step++) {
    const [characters, ms] = [pick([0, 100, 20_000]), pick([1000, 5000, 30_000, 86_400_000])];
    const { promise, resolve } = Promise.withResolvers();
    const carried = traffic.carry(characters, now + ms, () => promise);
    requests.push({ characters, until: now + Math.min(ms, MAX_CALL_MS), resolve, carried });
    if (pick([true, false])) {
      const [ended] = requests.splice(pick([...requests.keys()]), 1);
      ended.resolve();
      await ended.carried;
    }
    now += step % 100 === 99 ? MAX_CALL_MS : pick([0, 0, 1000, 4000]);
    const open = requests.reduce((sum, { characters, until }) => sum + (until > now ? characters : 0), 0);
    assert.is(traffic.uploadMs({ number: step, sentAt: now, isLarge: true }), open / 100, `step ${step}`);
  }
});

test("a call waits for its new credential although two nodes refuse the old one at once", async () => {
  let isRotated = false;
  const refusal = () => {
    isRotated = true;
    return Response.json({ code: "Unauthorized", message: "unknown secret" }, { status: 401 });
  };
  const { call, run, until } = world({
    credential: () => (isRotated ? until(2500).then(() => "new") : "old"),
    intercept: (_, { headers }) => (headers.authorization.endsWith("old") ? until(1500).then(refusal) : undefined),
  });
  assertAllWithin(await run([call()]), 2600);
});

test.run();
