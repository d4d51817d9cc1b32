// A learner takes a snapshot while everything that can break breaks, at each of its chunks.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreEvent } from "../../../../src/kernel/rsm/events.ts";
import type { CoreCluster } from "../core-cluster.ts";
import { answer, loseNode, open, pathCount, request, start } from "../kit.ts";

const IDS = ["a", "b", "c"];

interface Loaded {
  readonly world: CoreCluster;
  readonly load: (count: number) => void;
}

/** a leads {a,b}, its log begins after a snapshot, and c is down. */
function withoutC(minCopies = 2): Loaded {
  const world = start(IDS, { snapshotEveryBytes: 2000, minCopies });
  const session = open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  let number = 0;
  const load = (count: number): void => {
    for (let left = count; left > 0; left--) {
      const primary = IDS.find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
      if (primary !== undefined) request(world, primary, session, ++number);
      world.run(10);
    }
  };
  load(300);
  return { world, load };
}

function isWhole(world: CoreCluster): boolean {
  return IDS.every((id) => world.members(id) === "abc") && IDS.some((id) => world.node(id).core.acceptsRequests);
}

const MACHINE = 2;
const TAG_BYTES = 5;

/** The same state, the machine's part of it in other pieces. */
function recut(chunks: readonly Uint8Array[], cut: (bytes: Uint8Array, pieces: number) => Uint8Array[]): Uint8Array[] {
  const first = chunks.findIndex(([kind]) => kind === MACHINE);
  const [head, rest] = [chunks.slice(0, first), chunks.slice(first)];
  const own = rest.filter(([kind]) => kind === MACHINE).map((chunk) => chunk.subarray(TAG_BYTES));
  const pieces = cut(Uint8Array.from(own.flatMap((body) => [...body])), own.length);
  const tagged = pieces.map((body) => Uint8Array.from([MACHINE, 0, 0, 0, 0, ...body]));
  const all = [...head, ...tagged, ...rest.slice(own.length)].map((chunk) => chunk.slice());
  for (const [number, chunk] of all.entries()) new DataView(chunk.buffer).setUint32(1, number);
  return all;
}

/** Into so many pieces, the first of them shorter by a byte than the others. */
function pieced(bytes: Uint8Array, pieces: number): Uint8Array[] {
  const size = Math.ceil((bytes.length + 1) / pieces);
  const starts = Array.from({ length: pieces }, (_, piece) => Math.max(0, piece * size - 1));
  return starts.map((start, piece) => bytes.subarray(start, starts[piece + 1]));
}

/** Between a and c, while this happens. */
function cut(world: CoreCluster, meanwhile = () => world.run(300)): void {
  const ends = [world.node("a").member, world.node("c").member] as const;
  for (const [one, other] of [ends, [ends[1], ends[0]]] as const) {
    world.step(one.id, { type: "linkDown", id: other.id, refused: false });
    world.step(one.id, { type: "inboundDown", id: other.id });
  }
  meanwhile();
  for (const [one, peer] of [ends, [ends[1], ends[0]]] as const) {
    world.step(one.id, { type: "inboundUp", peer });
    world.step(one.id, { type: "linkUp", peer });
  }
}

const BREAKS: Readonly<Record<string, (world: CoreCluster) => void>> = {
  "its connection breaks": (world) => cut(world),
  "the learner restarts": (world) => {
    world.kill("c");
    world.run(50);
    world.restart("c");
  },
  "the learner's disk is lost": (world) => {
    world.kill("c");
    world.run(50);
    world.wipe("c", "c2");
  },
  "the primary dies, and returns": (world) => {
    world.kill("a");
    world.run(1500);
    world.restart("a");
  },
  "both die, the learner returns first": (world) => {
    world.kill("a");
    world.kill("c");
    world.run(700);
    world.restart("c");
    world.run(200);
    world.restart("a");
  },
};

for (const [what, breakIt] of Object.entries(BREAKS)) {
  test(`a learner becomes a member though ${what}, at whichever chunk`, () => {
    let at = 1;
    for (let isReached = true; isReached; at += 3) {
      const { world, load } = withoutC();
      let chunks = 0;
      // Every other time that very chunk is lost.
      world.drop = (_from, _to, { type }) => type === "snapshotChunk" && ++chunks === at && at % 2 === 0;
      world.restart("c");
      for (let ms = 0; ms < 2000 && chunks < at; ms++) world.run(1);
      isReached = chunks >= at;
      breakIt(world);
      load(20);
      world.until(`${what} at chunk ${at}: all are members`, () => isWhole(world), 10_000);
      load(3);
      world.run(800);
      const states = new Set(IDS.map((id) => world.node(id).machine.commands.join()));
      assert.is(states.size, 1, `at chunk ${at}`);
      for (const id of IDS) assert.is(world.node(id).halted, undefined, `${id} at chunk ${at}`);
    }
    assert.ok(at > 20, `${at} chunks`);
  });
}

test("a transfer goes on at once if only the learner's own connection broke and lost its requests", () => {
  const { world } = withoutC();
  let chunks = 0;
  world.drop = (from, to, { type }) => {
    if (type === "snapshotChunk") chunks++;
    return from === "c" && to === "a" && chunks > 2;
  };
  world.restart("c");
  world.until("c has had a part of it", () => chunks > 2);
  // By now c repeats its request only rarely.
  world.run(4000);
  world.drop = () => false;
  world.step("c", { type: "linkUp", peer: world.node("a").member });
  world.until("c is a member", () => isWhole(world), 1000);
  assert.is(pathCount(world, "a", "snapshotOffered"), 1);
});

test("a learner resumes its transfer after a long partition, despite many writes meanwhile", () => {
  const { world, load } = withoutC();
  let chunks = 0;
  world.drop = (_from, _to, { type }) => type === "snapshotChunk" && ++chunks > 10;
  world.restart("c");
  world.until("c has had a part of it", () => chunks > 10);
  const offered = pathCount(world, "a", "snapshotOffered");
  cut(world, () => {
    world.drop = (from, to) => from === "c" || to === "c";
    world.run(10_000);
    load(85);
    world.run(10_000);
    world.drop = () => false;
  });
  // The next chunk takes a while.
  const late = new Set<CoreEvent>();
  world.intercept = (id, event) => {
    if (id !== "c" || event.type !== "chunkStored" || late.has(event)) return false;
    late.add(event);
    world.run(700);
    world.step("c", event);
    return true;
  };
  world.until("c is a member", () => isWhole(world), 10_000);
  assert.ok(pathCount(world, "a", "transferResumed") > 0);
  assert.is(pathCount(world, "a", "snapshotOffered"), offered);
});

const CUTS: Readonly<Record<string, (pieces: number) => number>> = {
  "as many chunks": (pieces) => pieces,
  "more chunks": (pieces) => 2 * pieces,
  "fewer chunks than it has had": () => 4,
};

for (const [what, piecesOf] of Object.entries(CUTS)) {
  test(`a learner starts over after receiving parts of two replicas' different snapshots: ${what}`, () => {
    const world = start(["a", "b", "c", "d", "e"], { snapshotEveryBytes: 2000 });
    const session = open(world, "a", 600_000);
    loseNode(world, "e", "a", "abcd");
    for (let number = 1; number <= 300; number++) {
      request(world, "a", session, number);
      world.run(10);
      // b executes each entry by itself, so that it takes its snapshots where a does.
      world.step("b", { type: "continue" });
    }
    // b's program cuts the same state in another way.
    const { snapshot } = world.node("b").disk;
    assert.ok(snapshot !== undefined && snapshot.chunks.length > 12, "a snapshot of many chunks");
    const chunks = recut(snapshot.chunks, (bytes, pieces) => pieced(bytes, piecesOf(pieces)));
    world.node("b").disk.snapshot = { at: snapshot.at, chunks };
    world.kill("b");
    world.restart("b");
    world.until("b is a member again", () => world.members("a") === "abcd" && world.members("b") === "abcd", 10_000);
    let had = 0;
    world.drop = (_from, _to, { type }) => type === "snapshotChunk" && ++had > 10;
    world.restart("e");
    world.until("e has had a part of it", () => had > 10);
    const { at } = world.node("a").disk.snapshot ?? {};
    assert.equal(at, snapshot.at);
    world.drop = () => false;
    world.kill("a");
    world.until(
      "b and the others take e in",
      () => world.members("b") === "bcde" && world.members("e") === "bcde",
      20_000,
    );
    assert.is(world.node("e").halted, undefined);
    const hasRefused = pathCount(world, "e", "badSnapshotChunk") > 0;
    assert.is(hasRefused, what !== "fewer chunks than it has had", "where parts of both came it saw that");
    assert.equal(world.node("e").machine.commands, world.node("b").machine.commands);
  });
}

test("a learner whose own connection to the primary comes back is caught up at once", () => {
  const { world } = withoutC();
  world.drop = (_from, _to, { type }) => type === "leveled";
  world.restart("c");
  world.run(300);
  cut(world);
  // It hears the primary, which asks in vain where it is, ever more rarely.
  world.drop = (from) => from === "c";
  world.run(8000);
  world.drop = () => false;
  world.step("c", { type: "linkUp", peer: world.node("a").member });
  world.until("c is caught up", () => isWhole(world), 500);
});

function problemOfC(world: CoreCluster): string {
  world.client("c", { type: "askStatus", xid: 9 });
  world.run(10);
  return answer(world, "c", "status").status.trouble;
}

for (const where of ["chunk", "check"]) {
  test(`a learner whose machine cannot restore says so, until it can: ${where}`, () => cannotRestore(where));
}

function cannotRestore(where: string): void {
  const { world } = withoutC();
  world.restart("c");
  const { machine } = world.node("c");
  const { restore } = machine;
  const fail = (): void => {
    throw new Error("no room");
  };
  Object.assign(machine, { restore: () => ({ ...restore(), [where]: fail }) });
  world.run(20_000);
  assert.is(problemOfC(world), "it cannot restore the snapshot that the primary sent: no room");
  const attempts = pathCount(world, "c", "badSnapshotChunk");
  assert.ok(attempts >= 3 && attempts < 7, `${attempts} attempts, each of which costs a transfer`);
  Object.assign(machine, { restore });
  world.until("c is caught up", () => isWhole(world), 20_000);
  assert.is(problemOfC(world), "");
}

test("a learner with no space for the snapshot retries with back-off, still votes, and joins once there is space", () => {
  const { world, load } = withoutC(1);
  const failedAt: number[] = [];
  let hasSpace = false;
  world.intercept = (id, event) => {
    if (id !== "c" || event.type !== "chunkStored" || event.index < 3 || hasSpace) return false;
    if (event.index > 3) return true;
    failedAt.push(world.now);
    world.step("c", { type: "receptionFailed", at: event.at, reason: "no space left" });
    return true;
  };
  world.restart("c");
  world.run(60_000);
  const waits = failedAt.slice(1).map((now, attempt) => now - failedAt[attempt]!);
  assert.ok(waits.length >= 2 && waits.length <= 4, `waits of ${waits} ms`);
  assert.ok(
    waits.every((ms, attempt) => ms > 1.5 * (waits[attempt - 1] ?? 0)),
    `waits of ${waits} ms`,
  );
  assert.is(problemOfC(world), "it cannot restore the snapshot that the primary sent: no space left");
  world.kill("b");
  world.until("a goes on alone with c's vote", () => world.members("a") === "a", 5000);
  world.restart("b");
  world.until("b is back", () => world.members("a") === "ab", 10_000);
  load(10);
  hasSpace = true;
  world.until("c is caught up", () => isWhole(world), 100_000);
  assert.is(problemOfC(world), "");
});

test("lost chunks are sent again, however the primary's probes interleave with the learner's requests", () => {
  const { world } = withoutC();
  let located: CoreEvent | undefined;
  world.drop = (from, _to, message) => {
    if (from === "c" && message.type === "located")
      located = { type: "message", from: world.node("c").member, message };
    return message.type === "snapshotChunk";
  };
  world.restart("c");
  world.run(5000);
  world.drop = () => false;
  // Each time that it asks for them it has just said where it is.
  for (let ms = 0; ms < 10_000 && world.node("c").core.snapshot === undefined; ms += 100) {
    world.step("a", located!);
    world.run(100);
  }
  assert.ok(world.node("c").core.snapshot, "it has the snapshot");
  world.until("it is a member", () => isWhole(world));
});

test("a restarted learner stops executing its old log while it receives a snapshot", () => {
  const world = start(IDS, { snapshotEveryBytes: 200_000 });
  const session = open(world, "a", 600_000);
  let number = 0;
  const load = (count: number, body: string): void => {
    for (let left = count; left > 0; left--) {
      request(world, "a", session, ++number, body);
      world.run(10);
    }
  };
  load(300, "small");
  loseNode(world, "c", "a", "ab");
  load(100, "x".repeat(10_000));
  world.drop = (_from, _to, { type }) => type === "snapshotChunk";
  world.sliceEntries = 1;
  world.sliceMs = 20;
  world.restart("c");
  world.until("the transfer begins", () => world.sent.some(({ message }) => message.type === "snapshotWant"));
  const { applied, commit } = world.node("c").core.status();
  assert.ok(applied < commit, "entries are left");
  world.run(300);
  assert.is(world.node("c").core.status().applied, applied);
  world.drop = () => false;
  world.sliceMs = 0.1;
  world.until("c is back", () => isWhole(world), 20_000);
  world.until("c has executed the log", () => world.node("c").core.applied === world.node("a").core.applied);
});

test.run();
