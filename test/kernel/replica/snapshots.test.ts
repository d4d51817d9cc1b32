// Snapshots in slices: what they cost a turn, and what ends them.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Done } from "../../../src/kernel/protocol/storage.ts";
import { DRIVER_LIMITS } from "../../../src/kernel/replica/contract.ts";
import type { Effect } from "../../../src/kernel/rsm/events.ts";
import { Stage } from "./stories.ts";

const at = { vid: 1, seqno: 5 };
const chunk = new Uint8Array([7]);

/** Chunks that each take `ms` of the clock's time; says when it was drained or returned. */
function* chunks(stage: Stage, count: number, ms: number): Generator<Uint8Array, void> {
  try {
    for (let i = 0; i < count; i++) {
      stage.clock.jump(ms);
      yield chunk;
    }
  } finally {
    stage.events.push({ event: "path", name: "drained" });
  }
}

async function perform(stage: Stage, ...effects: Effect[]): Promise<void> {
  let done = false;
  stage.core.answer = (event) => {
    if (event.type !== "tick" || done) return [];
    done = true;
    return effects;
  };
  await stage.clock.advance(51);
}

test("a snapshot is drained into the storage and reported with its longest pause", async () => {
  const stage = new Stage();
  await stage.start();
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 20, 1) });
  await stage.clock.advance(100);
  assert.is(stage.disk.chunks.length, 20);
  const pauseMs = DRIVER_LIMITS.sliceMs;
  assert.equal(stage.core.of("snapshotSaved"), [
    { type: "snapshotSaved", snapshot: { at, chunks: 20 }, pauseMs, busyMs: 20 },
  ]);
});

test("other work runs between two slices", async () => {
  const stage = new Stage();
  await stage.start();
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 200, 1) });
  const ticks = stage.core.of("tick").length;
  await stage.clock.advance(200);
  assert.ok(stage.core.of("tick").length - ticks >= 3, `${stage.core.of("tick").length - ticks} ticks`);
});

test("a snapshot of one chunk per slice is saved on a slow disk too", async () => {
  const stage = new Stage();
  await stage.start({}, { sliceMs: 0 });
  const write = stage.disk.writeSnapshot.bind(stage.disk);
  stage.disk.writeSnapshot = () => {
    const writer = write();
    return { ...writer, write: (bytes, done) => void stage.clock.setTimer(5, () => writer.write(bytes, done)) };
  };
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 0) });
  await stage.clock.advance(100);
  assert.is(stage.core.of("snapshotSaved").length, 1);
});

test("the reported pause covers a slow chunk and a slow start", async () => {
  const stage = new Stage();
  await stage.start();
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 2, 30) });
  await stage.clock.advance(100);
  assert.is(stage.core.of("snapshotSaved")[0]?.pauseMs, 30);
  let saved = false;
  stage.core.answer = (event) => {
    if (event.type !== "tick" || saved) return [];
    saved = true;
    stage.clock.jump(44);
    return [{ type: "saveSnapshot", at, chunks: chunks(stage, 2, 1) }];
  };
  await stage.clock.advance(200);
  assert.is(stage.core.of("snapshotSaved")[1]?.pauseMs, 44);
});

test("an incoming snapshot aborts the one being taken", async () => {
  const stage = new Stage();
  await stage.start();
  await perform(
    stage,
    { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) },
    { type: "receiveSnapshot", at: { vid: 2, seqno: 9 } },
  );
  await stage.clock.advance(50);
  assert.equal(stage.core.of("snapshotSaved"), []);
  assert.equal(
    stage.disk.calls.filter((call) => call !== "open"),
    ["writeSnapshot", "abort", "writeSnapshot"],
  );
});

test("an abandoned incoming snapshot is deleted, and one being taken is kept", async () => {
  const stage = new Stage();
  await stage.start();
  await perform(stage, { type: "receiveSnapshot", at }, { type: "dropReception" });
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) }, { type: "dropReception" });
  await stage.clock.advance(50);
  assert.equal(
    stage.disk.calls.filter((call) => call !== "open" && call !== "write"),
    ["writeSnapshot", "abort", "writeSnapshot", "commit"],
  );
  assert.is(stage.core.of("snapshotSaved").length, 1);
});

/** Its snapshots are durable when the test says so. */
function holdCommits(stage: Stage): Done[] {
  const held: Done[] = [];
  const write = stage.disk.writeSnapshot.bind(stage.disk);
  stage.disk.writeSnapshot = () => ({ ...write(), commit: (done) => void held.push(done) });
  return held;
}

test("a snapshot that commits while another is incoming is still reported to the core", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const [ended, commits] = [replica.stopped, holdCommits(stage)];
  let hasStopped = false;
  ended.then(() => {
    hasStopped = true;
  });
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) });
  await perform(stage, { type: "receiveSnapshot", at: { vid: 2, seqno: 9 } });
  commits[0]?.(undefined);
  await stage.clock.advance(50);
  assert.equal(stage.core.of("snapshotSaved"), [
    { type: "snapshotSaved", snapshot: { at, chunks: 3 }, pauseMs: 3, busyMs: 3 },
  ]);
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) });
  await perform(stage, { type: "receiveSnapshot", at: { vid: 2, seqno: 9 } });
  commits[1]?.(new Error("this snapshot was aborted"));
  await stage.clock.advance(50);
  assert.equal([stage.core.of("snapshotSaved").length, hasStopped], [1, false]);
});

test("a received snapshot is stored in order and installed after what was written before it", async () => {
  const stage = new Stage();
  await stage.start();
  const other = { vid: 2, seqno: 9 };
  await perform(
    stage,
    { type: "receiveSnapshot", at: other },
    { type: "storeChunk", at: other, index: 0, bytes: new Uint8Array([1]) },
    { type: "storeChunk", at: other, index: 1, bytes: new Uint8Array([2]) },
    { type: "write", write: 1, records: [{ kind: "truncate", seqno: 0 }] },
    { type: "installSnapshot", at: other },
  );
  await stage.clock.advance(20);
  assert.equal(
    stage.disk.chunks.map(([byte]) => byte),
    [1, 2],
  );
  assert.equal(stage.disk.calls, ["open", "writeSnapshot", "write", "commit"]);
  assert.equal(
    stage.core.of("chunkStored").map(({ index }) => index),
    [0, 1],
  );
  assert.equal(stage.core.of("snapshotInstalled"), [{ type: "snapshotInstalled", snapshot: { at: other, chunks: 2 } }]);
});

/** A replica whose disk takes no snapshot, until there is space. */
async function withFullDisk(isLogFull: boolean): Promise<{ readonly stage: Stage; readonly freeSpace: () => void }> {
  const stage = new Stage();
  await stage.start();
  const write = stage.disk.writeSnapshot.bind(stage.disk);
  const full = new Error("no space left");
  stage.disk.writeSnapshot = () => ({ ...write(), write: (_chunk, done) => stage.clock.soon(() => done(full)) });
  if (isLogFull) stage.disk.writeError = full;
  const freeSpace = (): void => {
    stage.disk.writeSnapshot = write;
  };
  return { stage, freeSpace };
}

test("a snapshot is abandoned on a full disk, and the replica continues while it can write its log", async () => {
  for (const isLogFull of [false, true]) {
    const { stage } = await withFullDisk(isLogFull);
    await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) });
    await stage.clock.advance(50);
    assert.equal(stage.core.of("snapshotFailed"), [{ type: "snapshotFailed", reason: "no space left" }]);
    assert.is(stage.disk.calls.includes("abort"), true);
    assert.is(stage.disk.calls.includes("close"), isLogFull);
  }
});

test("an incoming snapshot is abandoned on a full disk, and another can be received later", async () => {
  for (const isLogFull of [false, true]) {
    const { stage, freeSpace } = await withFullDisk(isLogFull);
    const chunkOf = (index: number): Effect => ({ type: "storeChunk", at, index, bytes: chunk });
    await perform(stage, { type: "receiveSnapshot", at }, chunkOf(0), chunkOf(1));
    await stage.clock.advance(50);
    assert.equal(stage.core.of("receptionFailed"), [{ type: "receptionFailed", at, reason: "no space left" }]);
    assert.is(stage.disk.calls.includes("abort"), true);
    assert.is(stage.disk.calls.includes("close"), isLogFull);
    if (isLogFull) continue;
    freeSpace();
    await perform(stage, chunkOf(2));
    await perform(stage, { type: "receiveSnapshot", at }, chunkOf(0), { type: "installSnapshot", at });
    await stage.clock.advance(50);
    assert.equal(stage.core.of("snapshotInstalled"), [{ type: "snapshotInstalled", snapshot: { at, chunks: 1 } }]);
  }
});

test("the time taken to restore or copy a part of the state is reported", async () => {
  const stage = new Stage();
  await stage.start();
  let restored = false;
  stage.core.answer = (event) => {
    if (event.type !== "tick" || restored) return [];
    restored = true;
    stage.clock.jump(44);
    return [
      { type: "measure", work: "restore" },
      { type: "measure", work: "copy" },
    ];
  };
  await stage.clock.advance(200);
  assert.equal(stage.core.of("measured"), [
    { type: "measured", work: "restore", ms: 44 },
    { type: "measured", work: "copy", ms: 44 },
  ]);
});

test("a chunk is read for a learner, and a missing chunk is reported", async () => {
  const stage = new Stage();
  await stage.start();
  stage.disk.chunks = [chunk];
  await perform(stage, { type: "readChunk", to: "b", at, index: 0 }, { type: "readChunk", to: "b", at, index: 1 });
  assert.equal(stage.core.of("chunkRead"), [
    { type: "chunkRead", to: "b", at, index: 0, bytes: chunk },
    { type: "chunkRead", to: "b", at, index: 1, bytes: undefined },
  ]);
});

test("a learner's queued reads are dropped when it moves to another snapshot, and no others are", async () => {
  const stage = new Stage();
  await stage.start();
  stage.disk.chunks = [chunk, chunk, chunk];
  const newer = { vid: 1, seqno: 9 };
  const inProgress = { to: "b", at, index: 0 };
  const stale = [1, 2].map((index) => ({ to: "b", at, index }));
  const ofAnother = { to: "c", at, index: 0 };
  const wanted = [0, 1, 2].map((index) => ({ to: "b", at: newer, index }));
  const reads = [inProgress, ...stale, ofAnother, ...wanted];
  await perform(stage, ...reads.map((read) => ({ type: "readChunk", ...read }) as const));
  await stage.clock.advance(50);
  assert.equal(
    stage.core.of("chunkRead"),
    [inProgress, ofAnother, ...wanted].map((read) => ({ type: "chunkRead", ...read, bytes: chunk })),
  );
});

test("a chunk that cannot be read because the storage has failed stops the replica", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.disk.writeError = new Error("chunk 0 of snapshot-00000002 is damaged");
  await perform(stage, { type: "readChunk", to: "b", at, index: 0 });
  await stage.clock.advance(50);
  assert.is((await replica.stopped)?.code, "StorageFailed");
  assert.equal(stage.core.of("chunkRead"), []);
});

test("a snapshot that cannot be written stops the replica", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  stage.disk.writeError = new Error("ENOSPC");
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) });
  await stage.clock.advance(50);
  assert.is((await replica.stopped)?.code, "StorageFailed");
  assert.is(stage.of("path").length, 1);
});

test("a snapshot that the machine cannot produce is abandoned, and the core gets the reason", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  let made = 0;
  const broken: Iterator<Uint8Array> = {
    next: () => {
      if (made++ === 2) throw new Error("a bug");
      return { done: false, value: chunk };
    },
  };
  await perform(stage, { type: "saveSnapshot", at, chunks: broken });
  await stage.clock.advance(50);
  assert.equal(stage.core.of("snapshotFailed"), [{ type: "snapshotFailed", reason: "a bug" }]);
  assert.ok(stage.disk.calls.includes("abort"));
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 3, 1) });
  await stage.clock.advance(50);
  assert.is(stage.core.of("snapshotSaved").length, 1);
  await Promise.all([replica.kill(), stage.clock.advance(50)]);
});

test("a stopping replica abandons the snapshot in progress", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 1000, 4) });
  const killed = replica.kill();
  await stage.clock.advance(50);
  await killed;
  assert.ok(stage.disk.calls.includes("abort"));
  assert.is(stage.of("path").length, 1);
});

test("a stop waits for a snapshot as long as the disk makes progress", async () => {
  const stage = new Stage();
  const replica = await stage.start();
  const write = stage.disk.writeSnapshot.bind(stage.disk);
  let hangs = false;
  stage.disk.writeSnapshot = () => {
    const writer = write();
    return {
      ...writer,
      write: (bytes, done) => void stage.clock.setTimer(2000, () => hangs || writer.write(bytes, done)),
    };
  };
  await perform(stage, { type: "saveSnapshot", at, chunks: chunks(stage, 100, 0) });
  void replica.stop();
  await stage.clock.advance(15_000);
  assert.is(stage.of("stopped").length, 0);
  hangs = true;
  await stage.clock.advance(10_000);
  assert.is(stage.of("stopped").length, 1);
});

test.run();
