/**
 * The storage contract as tests, one for each rule.
 * @module
 */
import assert from "node:assert/strict";
import type { Entry } from "../../kernel/protocol/entry.ts";
import type { ErrorCode } from "../../kernel/protocol/errors.ts";
import { MAX_CHUNK_BYTES } from "../../kernel/protocol/machine.ts";
import type { DurableState, Storage } from "../../kernel/protocol/storage.ts";
import { ORIGIN, type Viewstamp } from "../../kernel/protocol/view.ts";
import {
  BrokenCallback,
  close,
  commit,
  open,
  perform,
  promised,
  readChunk,
  save,
  setAside,
  write,
  writeChunk,
} from "./storage-calls.ts";
import { seededHistory, writtenHistories } from "./storage-history.ts";
import { after, type Change, chunkOf, EMPTY, entriesFrom, viewNumbered } from "./storage-model.ts";
import { assertSameBytes, bounded, type ConformanceTest, type Strictness } from "./suite.ts";

/** The storage under test. */
export interface StorageFixture {
  /**
   * Chooses a place without data, and returns a function that creates a storage on it, as each start of a node would.
   */
  freshData(): () => Storage;
  /**
   * Releases the storage's lock and drops its buffers, as the death of its process would. Without this method, the
   * tests cannot detect a storage that acknowledges early and flushes at `close`.
   */
  crash?(storage: Storage): void | Promise<void>;
}

/** Adds a test. `start` creates a storage on the test's own data. */
type AddTest = (name: string, body: (start: () => Storage) => Promise<void>) => void;
type AssertFails = (call: Promise<unknown>, builtInCode: ErrorCode) => Promise<void>;

const IDENTITY = { kind: "identity", incarnation: "i1", clusterId: "c1" } as const;
const HISTORIES = 12;

/** The rule behind each field that `open` gives. */
const RULES = {
  identity: "identity is the newest identity record",
  machines: "machines is the newest machines record, with every field",
  setAside: "setAside is reported from a quarantine until the node has entries or a snapshot, or is a member",
  view: "view is the newest view, with every field",
  promised: "promised is the highest ballot, by round and then by node, promised or accepted since the newest view",
  accepted: "accepted is the newest value accepted since the newest view",
  level: "level is the newest level record, unless a view with a higher vid followed",
  snapshot: "snapshot is the last one committed",
  base: "base is that of the newest base record, or the snapshot's position if the log does not contain that",
} as const;

export function storageSuite(fixture: StorageFixture, strictness: Strictness): ConformanceTest[] {
  const tests: ConformanceTest[] = [];
  const test: AddTest = (name, body) => {
    const run = async (): Promise<void> => {
      const create = fixture.freshData();
      const storages: Storage[] = [];
      try {
        await bounded(
          "every callback of the storage",
          body(() => storages[storages.push(create()) - 1]!),
        );
      } catch (error) {
        // A test that passes has closed its storages. After a failure, a failed close would only hide the cause.
        await Promise.allSettled(storages.map((storage) => bounded("close", close(storage))));
        throw error;
      }
    };
    tests.push({ name, run });
  };
  const fails: AssertFails = (call, code) =>
    assert.rejects(call, strictness === "builtIn" ? { code } : (error) => !(error instanceof BrokenCallback));
  const crash = fixture.crash?.bind(fixture);
  testRecords(test);
  for (const [rule, changes] of Object.entries(writtenHistories()))
    test(rule, (start) => checkHistory(start, [IDENTITY, ...changes], 1));
  testSnapshots(test, fails, crash);
  testLifecycle(test, fails);
  for (let seed = 1; seed <= HISTORIES; seed++) {
    const stop = seed % 2 === 0 ? crash : undefined;
    test(`matches the model in generated history ${seed}, across ${stop ? "crashes" : "restarts"}`, (start) =>
      checkHistory(start, seededHistory(seed), seed, stop));
  }
  return tests;
}

/** Stops the storage after every `changesPerStart` changes, and compares what it opens with the model. */
export async function checkHistory(
  start: () => Storage,
  changes: readonly Change[],
  changesPerStart: number,
  stop: StorageFixture["crash"] = close,
): Promise<void> {
  let storage = start();
  let expected = EMPTY;
  assertState(await open(storage), expected);
  for (let from = 0; from < changes.length; from += changesPerStart) {
    const some = changes.slice(from, from + changesPerStart);
    await perform(storage, some);
    await stop(storage);
    storage = start();
    expected = some.reduce(after, expected);
    assertState(await open(storage), expected);
    const { at, chunks } = expected.snapshot ?? { at: ORIGIN, chunks: 0 };
    await assertChunks(
      storage,
      at,
      Array.from({ length: chunks }, (_, index) => chunkOf(at, index)),
    );
  }
  await close(storage);
}

function assertState(actual: DurableState, expected: DurableState): void {
  for (const field of Object.keys(RULES) as (keyof typeof RULES)[])
    assertSame(actual[field], expected[field], RULES[field]);
  assertSame(
    actual.entries.length,
    expected.entries.length,
    "the log has every entry that no truncate or base dropped",
  );
  for (const [index, entry] of expected.entries.entries()) {
    const got = actual.entries[index]!;
    assertSame(plainEntry(got), plainEntry(entry), "entries come back in order, with every field");
    for (const field of ["body", "bytes"] as const)
      assertSameBytes(got[field], entry[field], `an entry keeps its ${field}`);
  }
}

async function assertChunks(storage: Storage, at: Viewstamp, chunks: readonly Uint8Array[]): Promise<void> {
  for (const [index, chunk] of [...chunks.entries()].reverse()) {
    const got = await readChunk(storage, at, index);
    assert.ok(ArrayBuffer.isView(got), "a chunk must be a byte array");
    assertSameBytes(got, chunk, `chunk ${index} of the last committed snapshot comes back as written`);
  }
}

/** An entry's fields may be getters, and its bytes a `Buffer`. */
function plainEntry({ kind, vid, seqno, time, session, number, acknowledgedThrough, body, bytes }: Entry): object {
  assert.ok(ArrayBuffer.isView(body) && ArrayBuffer.isView(bytes), "an entry's body and bytes must be byte arrays");
  return { kind, vid, seqno, time, session, number, acknowledgedThrough };
}

/** A node sees no prototypes, and no difference between an absent field and an undefined one. */
function assertSame(actual: unknown, expected: unknown, rule?: string): void {
  const plain = (value: unknown): unknown =>
    JSON.parse(JSON.stringify({ value }, (_, one) => (one === null ? "null" : one))).value;
  const difference = `got ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`;
  assert.deepEqual(plain(actual), plain(expected), rule === undefined ? difference : `${rule}: ${difference}`);
}

function testRecords(test: AddTest): void {
  test("begins empty", async (start) => {
    const storage = start();
    assertSame(await open(storage), EMPTY);
    await close(storage);
  });

  test("gives back the newest result whole, if it has recordResult", async (start) => {
    const first = start();
    await open(first);
    if (first.recordResult === undefined) return close(first);
    await write(first, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 2) });
    const records = [1, 2].map((seqno) => ({
      served: { vid: 1, seqno, hash: 7, runtime: "node" },
      entryVid: 1,
      incarnation: IDENTITY.incarnation,
      firstStarts: { [`build${seqno}`]: 1_800_000_000_000 },
    }));
    for (const record of records) await promised((done) => first.recordResult!(record, true, done));
    await close(first);
    const second = start();
    assertSame((await open(second)).result, records.at(-1));
    await close(second);
  });

  test("acknowledges in order, each write once, never from inside the call", async (start) => {
    const storage = start();
    await open(storage);
    const order: number[] = [];
    const writes = Array.from({ length: 20 }, (_, index) => {
      const entries = entriesFrom({ vid: 1, seqno: index }, 1, 1, index % 2 === 0 ? 20_000 : 8);
      return promised((done) =>
        storage.write([{ kind: "append", entries }], (error) => {
          order.push(index);
          done(error);
        }),
      );
    });
    await Promise.all([...writes, write(storage)]);
    await close(storage);
    assertSame(
      order,
      Array.from({ length: 20 }, (_, index) => index),
    );
  });

  test("applies the records of one write in order", async (start) => {
    const records = [
      { kind: "append", entries: entriesFrom(ORIGIN, 1, 9) },
      { kind: "truncate", seqno: 4 },
      { kind: "append", entries: entriesFrom({ vid: 1, seqno: 4 }, 2, 2) },
    ] as const;
    const storage = start();
    await open(storage);
    await write(storage, ...records);
    await close(storage);
    const again = start();
    assertState(await open(again), records.reduce(after, EMPTY));
    await close(again);
  });

  test("waits at close for writes under way", async (start) => {
    const storage = start();
    await open(storage);
    const writing = write(storage, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 100, 5000) });
    const reopening = close(storage).then(async () => {
      const again = start();
      assert.equal((await open(again)).entries.length, 100);
      await close(again);
    });
    await Promise.all([writing, reopening]);
  });
}

function testSnapshots(test: AddTest, fails: AssertFails, stop: StorageFixture["crash"] = close): void {
  test("keeps the newest snapshot, chunk by chunk", async (start) => {
    const storage = start();
    await open(storage);
    await write(storage, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 9) });
    const at = { vid: 1, seqno: 4 };
    const newer = { vid: 1, seqno: 7 };
    await save(storage, at, 2);
    assertSameBytes(await readChunk(storage, at, 1), chunkOf(at, 1), "the chunk");
    await save(storage, newer, 3);
    await fails(readChunk(storage, at, 1), "StorageFailed");
    await fails(readChunk(storage, newer, 3), "StorageFailed");
    await write(storage, { kind: "base", at: newer });
    await close(storage);
    const again = start();
    const state = await open(again);
    assertSame(state.snapshot, { at: newer, chunks: 3 });
    assertSame(state.base, newer);
    assertSame(
      state.entries.map(({ seqno }) => seqno),
      [8, 9],
    );
    await assertChunks(again, newer, [chunkOf(newer, 0), chunkOf(newer, 1), chunkOf(newer, 2)]);
    await close(again);
  });

  test("forgets a snapshot that was aborted or not committed, refuses its commit, and takes another one", async (start) => {
    const storage = start();
    await open(storage);
    await write(storage, { kind: "append", entries: entriesFrom(ORIGIN, 1, 9) });
    const aborted = storage.writeSnapshot({ vid: 1, seqno: 3 });
    await writeChunk(aborted, new Uint8Array(10));
    const writing = Promise.allSettled([writeChunk(aborted, new Uint8Array(10))]);
    aborted.abort();
    await writing;
    await fails(commit(aborted), "Closed");
    await save(storage, { vid: 1, seqno: 5 }, 1);
    await writeChunk(storage.writeSnapshot({ vid: 1, seqno: 8 }), new Uint8Array(10));
    await close(storage);
    const again = start();
    assertSame((await open(again)).snapshot, { at: { vid: 1, seqno: 5 }, chunks: 1 });
    await close(again);
  });

  test(`keeps a dozen chunks until the next commit, and none of an unfinished snapshot, across ${stop === close ? "restarts" : "crashes"}`, async (start) => {
    const [at, next] = [
      { vid: 1, seqno: 9 },
      { vid: 1, seqno: 10 },
    ];
    const chunks = Array.from({ length: 12 }, (_, index) =>
      new Uint8Array(index === 1 ? MAX_CHUNK_BYTES : 9).fill(~index),
    );
    const storage = start();
    await open(storage);
    await write(storage, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 10) });
    const writer = storage.writeSnapshot(at);
    for (const chunk of chunks) await writeChunk(writer, chunk);
    await commit(writer);
    storage.writeSnapshot(next).abort();
    const unfinished = storage.writeSnapshot(next);
    for (const chunk of chunks.slice(-3)) await writeChunk(unfinished, chunk);
    await assertChunks(storage, at, chunks);
    await stop(storage);
    const again = start();
    assertSame((await open(again)).snapshot, { at, chunks: 12 }, RULES.snapshot);
    await assertChunks(again, at, chunks);
    await save(again, next, 1);
    await assertChunks(again, next, [chunkOf(next, 0)]);
    await fails(readChunk(again, next, 1), "StorageFailed");
    await close(again);
  });
}

function testLifecycle(test: AddTest, fails: AssertFails): void {
  test("locks the data from open until close", async (start) => {
    const storage = start();
    await open(storage);
    await assert.rejects(open(start()), { code: "DataInUse" });
    await close(storage);
    const next = start();
    await open(next);
    await close(next);
  });

  test("refuses what comes before open and after close", async (start) => {
    const storage = start();
    const refused = async (): Promise<void> => {
      await fails(write(storage, IDENTITY), "Closed");
      const writer = storage.writeSnapshot({ vid: 1, seqno: 1 });
      await fails(writeChunk(writer, new Uint8Array(1)), "Closed");
      await fails(commit(writer), "Closed");
      writer.abort();
      await fails(setAside(storage, "test", undefined), "Closed");
    };
    await refused();
    await open(storage);
    await close(storage);
    await refused();
    await close(storage);
  });

  for (const [when, change] of [
    ["has a snapshot", { kind: "saved", at: { vid: 1, seqno: 5 }, chunks: 1 }],
    ["is a member of its newest view", { kind: "view", view: viewNumbered(4, IDENTITY.incarnation) }],
  ] as const)
    test(`no longer reports setAside once the node ${when}`, async (start) => {
      const storage = start();
      await open(storage);
      await setAside(storage, "test", "c1");
      const second = start();
      await open(second);
      await perform(second, [IDENTITY, change]);
      await close(second);
      const third = start();
      assertSame((await open(third)).setAside, undefined, RULES.setAside);
      await close(third);
    });

  test("reports setAside after a quarantine, until the log has entries again", async (start) => {
    const storage = start();
    await open(storage);
    await write(storage, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 9) });
    await save(storage, { vid: 1, seqno: 5 }, 1);
    await setAside(storage, "it lacks entry 10", "c1");
    await fails(write(storage, IDENTITY), "Closed");

    const second = start();
    const note = { clusterId: "c1", reason: "it lacks entry 10" };
    assertSame(await open(second), { ...EMPTY, setAside: note });
    await write(second, { kind: "identity", incarnation: "i2", clusterId: undefined });
    await close(second);

    const third = start();
    assertSame((await open(third)).setAside, note);
    await write(third, { kind: "identity", incarnation: "i2", clusterId: "c1" });
    await close(third);

    const knowing = start();
    assertSame((await open(knowing)).setAside, note, "an identity must not clear setAside");
    await write(knowing, { kind: "view", view: viewNumbered(4) });
    await close(knowing);

    const told = start();
    assertSame((await open(told)).setAside, note, "a view without this node must not clear setAside");
    await write(told, { kind: "append", entries: entriesFrom(ORIGIN, 1, 1) });
    await close(told);

    const fourth = start();
    const { identity, setAside: over } = await open(fourth);
    assertSame(identity, { incarnation: "i2", clusterId: "c1" }, RULES.identity);
    assertSame(over, undefined, RULES.setAside);
    await setAside(fourth, "once more", undefined);

    const fifth = start();
    assertSame((await open(fifth)).setAside, { clusterId: undefined, reason: "once more" });
    await close(fifth);
  });
}
