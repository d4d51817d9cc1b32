// A learner over a slow connection, while the cluster writes on.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreEvent } from "../../../src/kernel/rsm/events.ts";
import type { CoreCluster } from "./core-cluster.ts";
import { answer, loseNode, open, request, start } from "./kit.ts";

const SNAPSHOT_EVERY = 2000;
const BODY = "x".repeat(60);

/** What takes time on the way to a learner, in bytes. */
function sizeOf(event: CoreEvent): number {
  if (event.type !== "message") return 0;
  const { message } = event;
  if (message.type === "snapshotChunk") return message.bytes.length;
  if (message.type !== "invoke") return 0;
  return message.entries.reduce((sum, entry) => sum + entry.bytes.length, 0);
}

/** Whatever comes to this node comes at this rate, in order; gives what lets a millisecond pass. */
function slowDown(world: CoreCluster, id: string, bytesPerMs: number): () => void {
  const queue: CoreEvent[] = [];
  let budget = 0;
  let isThrough = false;
  world.intercept = (to, event) => {
    if (to !== id || isThrough || event.type !== "message") return false;
    queue.push(event);
    return true;
  };
  return () => {
    budget = Math.min(budget + bytesPerMs, bytesPerMs);
    for (let next = queue[0]; next !== undefined && budget > 0; next = queue[0]) {
      budget -= sizeOf(next);
      queue.shift();
      isThrough = true;
      world.step(id, next);
      isThrough = false;
    }
    world.run(1);
  };
}

interface Scene {
  readonly world: CoreCluster;
  /** A millisecond passes; every so often something is written. */
  readonly pass: (everyMs: number) => void;
  /** Encoded size of the primary's log. */
  readonly logBytes: () => number;
}

/** a leads {a,b} with a state of many snapshots' worth; c comes back, over a connection of this rate. */
function scene(bytesPerMs: number): Scene {
  const options = { snapshotEveryBytes: SNAPSHOT_EVERY, maxInFlightBytes: 2000, maxInvokeBytes: 1000 };
  const world = start(["a", "b", "c"], options);
  const session = open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  let number = 0;
  const write = (): void => request(world, "a", session, ++number, BODY);
  for (let count = 0; count < 600; count++) {
    write();
    world.run(5);
  }
  const wait = slowDown(world, "c", bytesPerMs);
  world.restart("c");
  let ms = 0;
  const pass = (everyMs: number): void => {
    if (ms++ % everyMs === 0 && world.node("a").core.acceptsRequests) write();
    wait();
  };
  const { log } = world.node("a").core;
  const logBytes = (): number =>
    log.slice(log.base.seqno + 1, Infinity).reduce((sum, { bytes }) => sum + bytes.length, 0);
  return { world, pass, logBytes };
}

test("a learner faster than the write rate is admitted, however much is written during its transfer", () => {
  const { world, pass } = scene(20);
  for (let ms = 0; ms < 10_000 && world.members("a") !== "abc"; ms++) pass(10);
  assert.is(world.members("a"), "abc");
});

test("the log stays bounded for a learner slower than the write rate", () => {
  const { world, pass, logBytes } = scene(2);
  let most = 0;
  for (let ms = 0; ms < 6000; ms++) {
    pass(5);
    most = Math.max(most, logBytes());
  }
  assert.ok(most < 20 * SNAPSHOT_EVERY, `${most} bytes`);
  world.client("c", { type: "askStatus", xid: 9 });
  world.run(10);
  assert.match(answer(world, "c", "status").status.trouble, /started \d+ snapshot transfers/, "people are told why");
});

interface Paces {
  /** From write to write. */
  readonly writeMs: number;
  /** To save a snapshot. */
  readonly saveMs: number;
  /** What c takes for each of the slow events, one after another. */
  readonly slowMs: number;
  readonly isSlow: (event: CoreEvent) => boolean;
}

/**
 * c comes back to a state of hundreds of chunks: the members a minute later at the latest, and how many slow events
 * waited at once.
 */
function joining({ writeMs, saveMs, slowMs, isSlow }: Paces): { members: string; mostWaiting: number } {
  const world = start(["a", "b", "c"], { snapshotEveryBytes: SNAPSHOT_EVERY });
  const session = open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  const { core } = world.node("a");
  const pass = (everyMs: number, ms: number): void => {
    const next = (core.state.sessions.get(session)?.lastNumber ?? 0) + 1;
    if (ms % everyMs === 0 && core.acceptsRequests) request(world, "a", session, next, BODY);
    world.run(10);
  };
  for (let ms = 0; ms < 6000; ms += 10) pass(10, ms);
  world.saveMs = saveMs;
  const waiting: CoreEvent[] = [];
  let through: CoreEvent | undefined;
  world.intercept = (id, event) => id === "c" && event !== through && isSlow(event) && waiting.push(event) > 0;
  for (let ms = 0; ms <= 2 * saveMs; ms += 10) pass(writeMs, ms);
  world.restart("c");
  let mostWaiting = 0;
  for (let ms = 0; ms < 60_000 && world.members("a") !== "abc"; ms += 10) {
    mostWaiting = Math.max(mostWaiting, waiting.length);
    through = ms % slowMs === 0 ? waiting.shift() : undefined;
    if (through !== undefined) world.step("c", through);
    pass(writeMs, ms);
  }
  return { members: world.members("a"), mostWaiting };
}

test("a learner whose disk is slower than its connection is sent no more than it stores, and is admitted", () => {
  const isSlow = ({ type }: CoreEvent): boolean => type === "chunkStored";
  const { members, mostWaiting } = joining({ writeMs: 200, saveMs: 2000, slowMs: 30, isSlow });
  assert.ok(mostWaiting <= 8, `${mostWaiting} chunks wait for its disk`);
  assert.is(members, "abc");
});

test("a learner is admitted however much is written while a snapshot is saved", () => {
  const isSlow = (event: CoreEvent): boolean => event.type === "message" && event.message.type === "snapshotChunk";
  assert.is(joining({ writeMs: 20, saveMs: 7000, slowMs: 10, isSlow }).members, "abc");
});

test("a learner is admitted however many writes are constantly in flight", () => {
  for (const kilobytes of [30, 60]) {
    const world = start(["a", "b", "c"], { snapshotEveryBytes: 1e12 });
    const sessions = Array.from({ length: 16 }, () => open(world, "a", 600_000));
    loseNode(world, "c", "a", "ab");
    world.restart("c");
    const { state } = world.node("a").core;
    const asked = new Map<unknown, number>();
    for (let ms = 0; ms < 2000 && world.members("a") !== "abc"; ms++) {
      for (const session of sessions) {
        const next = (state.sessions.get(session)?.lastNumber ?? 0) + 1;
        if (asked.get(session) === next || !world.node("a").core.acceptsRequests) continue;
        asked.set(session, next);
        request(world, "a", session, next, "x".repeat(1000 * kilobytes));
      }
      world.run(1);
    }
    assert.is(world.members("a"), "abc", `${kilobytes} kB`);
  }
});

test("a distant learner is admitted under a light, steady write load", () => {
  const world = start(["a", "b", "c"], { snapshotEveryBytes: 1e12 });
  const session = open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  world.restart("c");
  const late: { readonly due: number; readonly id: string; readonly event: CoreEvent }[] = [];
  let isThrough = false;
  // 100 ms each way.
  world.intercept = (id, event) => {
    const isFar = event.type === "message" && (id === "c" || event.from.id === "c");
    if (isFar && !isThrough) late.push({ due: world.now + 100, id, event });
    return isFar && !isThrough;
  };
  const { state } = world.node("a").core;
  for (let ms = 0; ms < 5000 && world.members("a") !== "abc"; ms++) {
    request(world, "a", session, (state.sessions.get(session)?.lastNumber ?? 0) + 1, BODY);
    world.run(1);
    isThrough = true;
    for (let next = late[0]; next !== undefined && next.due <= world.now; next = late[0]) {
      late.shift();
      world.step(next.id, next.event);
    }
    isThrough = false;
  }
  assert.is(world.members("a"), "abc");
});

test("a learner whose disk hangs buffers no more than its memory limit", () => {
  const maxPendingBytes = 20_000;
  const world = start(["a", "b", "c"], { maxPendingBytes });
  const session = open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  world.restart("c");
  world.until("c has heard of the view", () => world.node("c").core.view?.vid === world.node("a").core.view?.vid);
  world.intercept = (id, event) => id === "c" && event.type === "durable";
  const { state } = world.node("a").core;
  for (let ms = 0; ms < 20_000; ms += 10) {
    request(world, "a", session, (state.sessions.get(session)?.lastNumber ?? 0) + 1, BODY);
    world.run(10);
  }
  assert.ok(world.node("a").core.log.end > 500, `${world.node("a").core.log.end} entries`);
  const { log } = world.node("c").core;
  const bytes = log.slice(log.base.seqno + 1, Infinity).reduce((sum, entry) => sum + entry.bytes.length, 0);
  assert.ok(bytes < 3 * maxPendingBytes, `${bytes} bytes`);
});

test.run();
