// Corruption, an I/O error and a bug of ours are three different things, at whichever step they strike.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Fragment } from "../../../src/cli/offline/fragments.ts";
import { salvage } from "../../../src/cli/offline/salvage.ts";
import { verify } from "../../../src/cli/offline/verification.ts";
import { Reader } from "../../../src/kernel/protocol/codec/bytes.ts";
import { assert as invariant } from "../../../src/kernel/protocol/errors.ts";
import { Batch } from "../../../src/kernel/storage/batch.ts";
import { readHead } from "../../../src/kernel/storage/blocks.ts";
import { tryDecoding, Unreadable } from "../../../src/kernel/storage/errors.ts";
import { LogShape } from "../../../src/kernel/storage/log-shape.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, open, perform, setAside } from "./drive.ts";
import { entriesFrom, textOf } from "./model.ts";
import { at, filesOf, life, storageOn } from "./process-run.ts";

/** Sound data in several shapes: with a snapshot, with a torn end, and beside quarantined files. */
async function soundDirectories() {
  const whole = await filesOf(life.slice(0, 15));
  const last = [...whole.keys()].findLast((name) => name.startsWith("log-"));
  const torn = new Map(whole).set(last, Uint8Array.from([...whole.get(last), 1, 2, 3]));
  const disk = new CrashDisk(whole);
  const storage = storageOn(disk);
  await open(storage);
  await setAside(storage, "a test", "c1");
  await open(storage);
  await perform(storage, life.slice(0, 11));
  await close(storage);
  return [whole, torn, disk.contents];
}

/** Sound data with the files that only feed the checks of a replay. */
async function directoryWithRecords() {
  const disk = new CrashDisk(await filesOf(life.slice(0, 15)));
  const storage = storageOn(disk);
  const served = { vid: 2, seqno: 20, hash: 7, runtime: "test" };
  const incarnation = "0123456789abcdef";
  await open(storage);
  await new Promise((done) => storage.recordResult({ served, entryVid: 2, incarnation }, true, done));
  await new Promise((done) => storage.beginProgress(done));
  await close(storage);
  assert.ok((await open(storageOn(new CrashDisk(disk.contents)))).result);
  return disk.contents;
}

/** Data with one flipped bit, in the middle of each file in turn, and data that lacks its snapshot. */
async function corruptDirectories() {
  const whole = await filesOf(life.slice(0, 15));
  const needed = [...whole].filter(([name]) => !name.startsWith("mark-"));
  const flipped = needed.map(([name, bytes]) =>
    new Map(whole).set(name, bytes.with(bytes.length >> 1, bytes[bytes.length >> 1] ^ 1)),
  );
  return [...flipped, new Map([...whole].filter(([name]) => !name.startsWith("snapshot-")))];
}

/** A disk whose operation number `step` fails. */
function failingAt(files, step: number, error: Error): CrashDisk {
  const disk = new CrashDisk(files);
  disk.fails = () => {
    if (disk.operations === step) throw error;
    return false;
  };
  return disk;
}

/** A disk whose read number `step` gives no bytes at all, so that our own code throws a `TypeError`. */
function misleadingAt(files, step: number): CrashDisk {
  const disk = new CrashDisk(files);
  const read = disk.read.bind(disk);
  let reads = 0;
  disk.read = (name, offset, length, done) =>
    read(name, offset, length, (error, bytes) => done(error, ++reads === step ? undefined : bytes));
  return disk;
}

const quarantined = (files) => [...files.keys()].filter((name) => name.includes("aside")).sort();
const ioError = () => Object.assign(new Error("the cable is loose"), { code: "EIO" });

async function assertHarmless(disk: CrashDisk, files, code: string, expected: string, context: string) {
  const error = await open(storageOn(disk)).catch((failure) => failure);
  assert.equal([error.code, disk.handles, disk.isLocked], [code, 0, false], context);
  assert.equal(quarantined(disk.contents), quarantined(files), context);
  assert.is(textOf(await open(storageOn(disk.afterKill()))), expected, context);
}

test("an I/O error or a bug at any step of a start is reported as such, and quarantines nothing", async () => {
  for (const files of await soundDirectories()) {
    const healthy = new CrashDisk(files);
    let reads = 0;
    healthy.fails = (operation) => operation === "read" && ++reads < 0;
    const expected = textOf(await open(storageOn(healthy)));
    assert.ok(reads > 5 && healthy.operations > reads);
    for (let step = 1; step <= healthy.operations; step++) {
      await assertHarmless(failingAt(files, step, ioError()), files, "StorageFailed", expected, `I/O at ${step}`);
      await assertHarmless(
        failingAt(files, step, new TypeError("a bug")),
        files,
        "Internal",
        expected,
        `bug at ${step}`,
      );
    }
    for (let step = 1; step <= reads; step++)
      await assertHarmless(misleadingAt(files, step), files, "Internal", expected, `read ${step}`);
  }
});

test("the offline tools report no corruption for an I/O error at any step, and never hide a bug", async () => {
  const isCorrupt = [
    async (disk) => (await runAsync(verify(disk, () => {}))).verdict === "damaged",
    async (disk) => (await runAsync(salvage(disk, () => undefined))).corruption !== undefined,
  ];
  for (const files of await soundDirectories()) {
    for (const tool of isCorrupt) {
      const healthy = new CrashDisk(files);
      assert.not(await tool(healthy));
      for (let step = 1; step <= healthy.operations; step++) {
        const [error, bug] = [ioError(), new TypeError("a bug")];
        const outcome = await tool(failingAt(files, step, error)).catch((failure) => failure);
        assert.ok(outcome === error || outcome === false, `I/O at ${step}: ${outcome}`);
        assert.is(await tool(failingAt(files, step, bug)).catch((failure) => failure), bug, `bug at ${step}`);
      }
    }
  }
});

test("bytes of the log or the snapshot that the disk has lost are corruption, in whichever file", async () => {
  const files = await filesOf(life.slice(0, 15));
  const needed = [...files.keys()].filter((name) => !name.startsWith("mark-"));
  assert.ok(needed.some((name) => name.startsWith("snapshot-")));
  for (const lost of needed) {
    const disk = new CrashDisk(files);
    const read = disk.read.bind(disk);
    disk.read = (name, offset, length, done) =>
      read(name, offset, length, name === lost ? () => done(new Unreadable("a bad sector"), undefined) : done);
    const state = await open(storageOn(disk));
    assert.equal([state.setAside?.reason, state.snapshot, state.entries], ["a bad sector", undefined, []], lost);
    assert.is(quarantined(disk.contents).length, files.size + 1, lost);
  }
});

const TOOLS = [(disk) => runAsync(verify(disk, () => {})), (disk) => runAsync(salvage(disk, () => undefined))];
const failureOf = (promise) => promise.then(() => undefined).catch((failure) => failure);

test("in corrupt data too, an I/O error or a bug at any step is reported as such", async () => {
  for (const files of await corruptDirectories()) {
    const healthy = new CrashDisk(files);
    const { setAside } = await open(storageOn(healthy));
    assert.ok(setAside);
    for (let step = 1; step <= healthy.operations; step++) {
      for (const [error, code] of [
        [ioError(), "StorageFailed"],
        [new TypeError("a bug"), "Internal"],
      ]) {
        const disk = failingAt(files, step, error);
        const failure = await failureOf(open(storageOn(disk)));
        // The second read of a corrupt block may fail, because the first one then counts.
        if (failure !== undefined || code === "Internal")
          assert.equal([failure?.code, disk.isLocked], [code, false], `${code} at ${step}`);
        assert.equal((await open(storageOn(disk.afterKill()))).setAside, setAside, `${code} at ${step}`);
      }
    }
    for (const tool of TOOLS) {
      const counted = new CrashDisk(files);
      const usual = await failureOf(tool(counted));
      for (let step = 1; step <= counted.operations; step++) {
        const [error, bug] = [ioError(), new TypeError("a bug")];
        const failure = await failureOf(tool(failingAt(files, step, error)));
        assert.ok(failure === error || failure?.message === usual?.message, `I/O at ${step}`);
        assert.is(await failureOf(tool(failingAt(files, step, bug))), bug, `bug at ${step}`);
      }
    }
  }
});

const BUGS = [() => undefined.length, () => invariant(false, "planted")];

/** Runs `work` with a bug in each call of the method in turn, until it makes no such call. Returns their number. */
async function withBugAtEachCall(target, method, work, check) {
  const original = target[method];
  for (let step = 1; ; step++) {
    let [calls, thrown] = [0, undefined];
    target[method] = function (...args) {
      try {
        if (++calls === step) BUGS[step % BUGS.length]();
      } catch (bug) {
        thrown = bug;
        throw bug;
      }
      return original.apply(this, args);
    };
    const failure = await failureOf(work()).finally(() => (target[method] = original));
    if (thrown === undefined) return calls;
    check(failure, thrown, `call ${step} of ${method}`);
  }
}

/** Every record and checkpoint is read through the first, and every log is rebuilt through the others. */
const DECODERS = [
  [Reader.prototype, "varuint"],
  [LogShape.prototype, "append"],
  [LogShape.prototype, "rebase"],
  [LogShape.prototype, "truncate"],
];

test("a bug in a decoder, at any call, fails a start with Internal and quarantines nothing", async () => {
  for (const files of [...(await soundDirectories()), ...(await corruptDirectories())]) {
    let [disk, calls] = [undefined, 0];
    const start = () => open(storageOn((disk = new CrashDisk(files))));
    for (const [target, method] of DECODERS)
      calls += await withBugAtEachCall(target, method, start, (failure, _, context) => {
        assert.equal([failure?.code, disk.handles, disk.isLocked], ["Internal", 0, false], context);
        assert.equal(quarantined(disk.contents), quarantined(files), context);
      });
    assert.ok(calls > 0);
  }
});

test("a start does without the records of a replay's checks after an I/O error, but not after a bug", async () => {
  const files = await directoryWithRecords();
  for (const [name, field] of [
    ["served-result", "result"],
    ["progress", "progress"],
  ]) {
    const failing = (error) => {
      const disk = new CrashDisk(files);
      const read = disk.read.bind(disk);
      disk.read = (file, offset, length, done) => read(file, offset, length, file === name ? () => done(error) : done);
      return disk;
    };
    const state = await open(storageOn(failing(ioError())));
    assert.equal([state[field], state.setAside], [undefined, undefined], name);
    const expected = textOf(await open(storageOn(new CrashDisk(files))));
    await assertHarmless(failing(new TypeError("a bug")), files, "Internal", expected, name);
  }
  const start = () => open(storageOn(new CrashDisk(files)));
  await withBugAtEachCall(Reader.prototype, "u8", start, (failure, _, at) => assert.is(failure?.code, "Internal", at));
});

test("a bug in a decoder, at any call, is thrown by the offline tools", async () => {
  const [sound, corrupt] = [await soundDirectories(), await corruptDirectories()];
  for (const [target, method] of [...DECODERS, [Fragment.prototype, "apply"]]) {
    let calls = 0;
    for (const files of [sound[0], corrupt[0], corrupt.at(-1)])
      for (const tool of TOOLS)
        calls += await withBugAtEachCall(target, method, () => tool(new CrashDisk(files)), assert.is);
    assert.ok(calls > 0 || method === "truncate", method);
  }
});

test("an intact record that contradicts the log is corruption, and a salvage keeps what precedes it", async () => {
  const files = await filesOf([...life.slice(0, 4), { kind: "saved", at: at(1, 3), chunks: 1 }], 1 << 20);
  const log = files.get("log-00000001");
  const base = { kind: "base", at: at(1, 3) };
  for (const record of [
    { kind: "append", entries: entriesFrom(at(1, 8), 1, 1) },
    { kind: "truncate", seqno: 2 },
    { kind: "base", at: at(1, 2) },
  ]) {
    const batch = new Batch();
    for (const one of [base, record]) batch.add(one);
    const block = batch.finish(readHead(log, "log"), log.length, log.length);
    const forged = new Map(files).set("log-00000001", Uint8Array.from([...log, ...block]));
    assert.match((await open(storageOn(new CrashDisk(forged)))).setAside.reason, `at byte ${log.length}`);
    assert.is((await runAsync(salvage(new CrashDisk(forged), () => undefined))).entries.at(-1).seqno, 7);
  }
});

test("a bug in a decoder does not pass for corrupt bytes", () => {
  assert.throws(
    () => tryDecoding(() => undefined.length),
    (error) => error instanceof TypeError,
  );
});

test.run();
