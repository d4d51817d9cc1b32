/**
 * The storage contract as tests, one for each rule.
 * @module
 */
import assert from "node:assert/strict";
import type { Entry } from "../protocol/entry.ts";
import type { ErrorCode } from "../protocol/errors.ts";
import type { DurableState, Storage } from "../protocol/storage.ts";
import { ORIGIN } from "../protocol/view.ts";
import {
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
import { seededHistory } from "./storage-history.ts";
import { after, type Change, chunkOf, EMPTY, entriesFrom, viewNumbered } from "./storage-model.ts";
import { assertSameBytes, bounded, type ConformanceTest, type Strictness } from "./suite.ts";

/** The storage under test. */
export interface StorageFixture {
  /** Chooses a place without data, and returns a function that creates a storage on it, as each start of a node would. */
  freshData(): () => Storage;
  /**
   * Releases the storage's lock and drops its buffers, as the death of its process would. Without this method, the tests
   * cannot detect a storage that acknowledges early and flushes at `close`.
   */
  crash?(storage: Storage): void | Promise<void>;
}

/** Adds a test. `start` creates a storage on the test's own data. */
type AddTest = (name: string, body: (start: () => Storage) => Promise<void>) => void;
type AssertFails = (call: Promise<unknown>, builtInCode: ErrorCode) => Promise<void>;

const IDENTITY = { kind: "identity", incarnation: "i1", clusterId: "c1" } as const;
const HISTORIES = 12;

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
  const fails: AssertFails = (call, code) => assert.rejects(call, strictness === "builtIn" ? { code } : () => true);
  testRecords(test);
  testSnapshots(test, fails);
  testLifecycle(test, fails);
  for (let seed = 1; seed <= HISTORIES; seed++) {
    const stop = seed % 2 === 0 ? fixture.crash?.bind(fixture) : undefined;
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
  stop: (storage: Storage) => void | Promise<void> = close,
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
  }
  await close(storage);
}

function assertState(actual: DurableState, expected: DurableState): void {
  const [got, wanted] = [actual, expected].map((state) => ({ ...state, entries: state.entries.map(plainEntry) }));
  assertSame(got, wanted);
}

/** An entry's fields may be getters, and its bytes a `Buffer`. */
function plainEntry({ kind, vid, seqno, time, session, number, acknowledgedThrough, body, bytes }: Entry): object {
  assert.ok(ArrayBuffer.isView(body) && ArrayBuffer.isView(bytes), "an entry's body and bytes must be byte arrays");
  return { kind, vid, seqno, time, session, number, acknowledgedThrough, body: body.join(), bytes: bytes.join() };
}

/** A node sees no prototypes, and no difference between an absent field and an undefined one. */
function assertSame(actual: unknown, expected: unknown, message?: string): void {
  const plain = (value: unknown): unknown =>
    JSON.parse(JSON.stringify({ value }, (_, one) => (one === null ? "null" : one))).value;
  assert.deepEqual(plain(actual), plain(expected), ...(message === undefined ? [] : [message]));
}

function testRecords(test: AddTest): void {
  test("begins empty", async (start) => {
    const storage = start();
    assertSame(await open(storage), EMPTY);
    await close(storage);
  });

  test("gives back what was acknowledged", async (start) => {
    const changes: Change[] = [
      IDENTITY,
      { kind: "view", view: viewNumbered(3) },
      { kind: "append", entries: entriesFrom(ORIGIN, 3, 5) },
      { kind: "promised", instance: 4, ballot: { round: 7, node: "b" } },
      { kind: "level", vid: 3, through: { vid: 3, seqno: 5 } },
    ];
    const first = start();
    await open(first);
    await perform(first, changes);
    await close(first);
    const second = start();
    assertState(await open(second), changes.reduce(after, EMPTY));
    await close(second);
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
    const writes = Array.from({ length: 20 }, async (_, index) => {
      await write(storage, { kind: "append", entries: entriesFrom({ vid: 1, seqno: index }, 1, 1) });
      order.push(index);
    });
    await Promise.all([...writes, write(storage)]);
    assertSame(
      order,
      Array.from({ length: 20 }, (_, index) => index),
    );
    await close(storage);
  });

  test("waits at close for writes under way", async (start) => {
    const storage = start();
    await open(storage);
    const writing = write(storage, IDENTITY, { kind: "append", entries: entriesFrom(ORIGIN, 1, 100, 5000) });
    await Promise.all([writing, close(storage)]);
    const again = start();
    assert.equal((await open(again)).entries.length, 100);
    await close(again);
  });

  test("drops the promises of an instance with the view that ends it, and the level promise with a newer one", async (start) => {
    const storage = start();
    await open(storage);
    const accepted = { ballot: { round: 5, node: "a" }, value: viewNumbered(2) };
    await write(
      storage,
      { kind: "view", view: viewNumbered(1) },
      { kind: "accepted", instance: 2, accepted },
      { kind: "promised", instance: 2, ballot: { round: 4, node: "a" } },
      { kind: "level", vid: 1, through: ORIGIN },
    );
    await close(storage);
    const second = start();
    const before = await open(second);
    assertSame(before.accepted, accepted);
    assertSame(before.promised, { round: 5, node: "a" }, "an accepted value implies a promise");
    await write(second, { kind: "view", view: viewNumbered(2) });
    await close(second);
    const third = start();
    const { promised, accepted: dropped, level } = await open(third);
    assertSame([promised, dropped, level], [undefined, undefined, undefined]);
    await close(third);
  });
}

function testSnapshots(test: AddTest, fails: AssertFails): void {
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
    for (let index = 0; index < 3; index++) {
      assertSameBytes(await readChunk(again, newer, index), chunkOf(newer, index), "the chunk");
    }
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

  test("drops a log that an installed snapshot replaces, also without its base record", async (start) => {
    const at = { vid: 4, seqno: 100 };
    const storage = start();
    await open(storage);
    await write(storage, { kind: "append", entries: entriesFrom(ORIGIN, 1, 9) });
    await save(storage, at, 1);
    await close(storage);
    const second = start();
    const { base, entries, snapshot } = await open(second);
    assertSame([base, entries.length, snapshot?.at], [at, 0, at]);
    await write(second, { kind: "append", entries: entriesFrom(at, 4, 2) });
    await close(second);
    const third = start();
    const later = await open(third);
    assertSame([later.base, later.entries.length], [at, 2]);
    await close(third);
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
    assertSame([identity, over], [{ incarnation: "i2", clusterId: "c1" }, undefined]);
    await setAside(fourth, "once more", undefined);

    const fifth = start();
    assertSame((await open(fifth)).setAside, { clusterId: undefined, reason: "once more" });
    await close(fifth);
  });
}
