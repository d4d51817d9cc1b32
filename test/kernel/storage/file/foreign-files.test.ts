// Files in a data directory that are not this storage's, or not where it left them: never removed, never taken for
// data.

import { execFileSync } from "node:child_process";
import fs, {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { verify } from "../../../../src/cli/offline/verification.ts";
import type { Storage } from "../../../../src/kernel/protocol/storage.ts";
import { blockOf, fileIdOf, headOf } from "../../../../src/kernel/storage/blocks.ts";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { isLockName } from "../../../../src/kernel/storage/file/lock-files.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { encodeCheckpoint } from "../../../../src/kernel/storage/records.ts";
import { runAsync } from "../../../../src/kernel/storage/steps.ts";
import { StoredState } from "../../../../src/kernel/storage/stored-state.ts";
import { crc32 } from "../../../../src/kernel/util/crc32.ts";
import { LINUX, needing, PATCHABLE_FS, POSIX } from "../../../harness/needs.ts";
import { within } from "../../../harness/within.ts";
import { CrashDisk } from "../crash-disk.ts";
import { close, codeOf, MUTEX, open, perform } from "../drive.ts";
import { after, EMPTY, entriesFrom, type Happening, textOf, viewNumbered } from "../model.ts";
import { at, filesOf, life, SMALL_SEGMENT, storageOn } from "../process-run.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-foreign-"));
let made = 0;

async function lived(happenings: readonly Happening[] = life.slice(0, 5)): Promise<string> {
  const directory = join(folder, `data ${++made} ü`);
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, happenings);
  await close(storage);
  return directory;
}

function stateAfter(happenings: readonly Happening[]): string {
  return textOf(happenings.reduce(after, EMPTY));
}

async function opened(disk: CrashDisk): Promise<Storage> {
  const storage = storageOn(disk);
  await open(storage);
  return storage;
}

const foreign = suite("files of others in a data directory");

needing(foreign, POSIX)("are left alone, and say nothing about the data", async () => {
  const kept = ["notes.tmp", "folder.tmp", "aside-notes", "log-000000001", "log-1", ".#link", "log-00000001.bak"];
  const directory = await lived();
  for (const name of ["notes.tmp", "aside-notes", "log-1", "log-00000001.bak"])
    writeFileSync(join(directory, name), "x");
  mkdirSync(join(directory, "folder.tmp"));
  copyFileSync(join(directory, "log-00000001"), join(directory, "log-000000001"));
  symlinkSync(join(folder, "nowhere"), join(directory, ".#link"));
  const verification = await runAsync(verify(fileDisk(directory), () => {}));
  assert.is(verification.verdict, "sound");
  for (const name of kept) assert.is(verification.files.find((file) => file.name === name)?.state, "foreign", name);
  for (let start = 1; start <= 2; start++) {
    const storage = fileStorage(directory);
    const state = await open(storage);
    await close(storage);
    assert.is(textOf(state), stateAfter(life.slice(0, 5)), `start ${start}`);
    assert.equal(readdirSync(directory).sort(), [...kept, "log-00000001", "mark-00000001", ...MUTEX].sort());
  }
});

needing(foreign, POSIX)("that stand where the data should be are no absence", async () => {
  const linked = await lived();
  rmSync(join(linked, "log-00000001"));
  symlinkSync(join(folder, "nowhere"), join(linked, "log-00000001"));
  const other = await lived();
  rmSync(join(other, "log-00000001"));
  mkdirSync(join(other, "log-00000001"));
  for (const directory of [linked, other]) {
    const error = await open(fileStorage(directory)).catch((fault: unknown) => fault);
    assert.is((error as { code?: string }).code, "StorageFailed");
    assert.match((error as Error).message, "log-00000001");
    assert.equal(readdirSync(directory).sort(), ["log-00000001", "mark-00000001", ...MUTEX]);
  }
});

foreign("that are a copy of data are not written over what was quarantined", async () => {
  const [directory, copy] = [await lived(), await lived(life.slice(0, 2))];
  const log = join(directory, "log-00000001");
  const corrupt = readFileSync(log);
  corrupt[30]! ^= 1;
  writeFileSync(log, corrupt);
  const storage = fileStorage(directory);
  assert.ok((await open(storage)).setAside !== undefined);
  await close(storage);
  copyFileSync(join(copy, "log-00000001"), log);
  const error = await open(fileStorage(directory)).catch((fault: unknown) => fault);
  assert.match((error as Error).message, "log-00000001 was copied into a directory that holds quarantined data");
  assert.equal(readFileSync(join(directory, "aside-2-log-00000001")), corrupt);
});

needing(foreign, PATCHABLE_FS)("may go while they are looked at", async () => {
  const directory = await lived();
  const passing = join(directory, "passing");
  writeFileSync(passing, "");
  const { readdir } = fs;
  const slowly = (path: string, done: (error: Error | null, names: string[]) => void): void =>
    readdir(path, (error, names) => {
      rmSync(passing, { force: true });
      done(error, names);
    });
  try {
    fs.readdir = slowly as unknown as typeof readdir;
    syncBuiltinESMExports();
    const storage = fileStorage(directory);
    assert.is(textOf(await open(storage)), stateAfter(life.slice(0, 5)));
    await close(storage);
  } finally {
    fs.readdir = readdir;
    syncBuiltinESMExports();
  }
});

needing(foreign, POSIX)("a pipe where a segment should be is not waited for", async () => {
  const directory = await lived();
  rmSync(join(directory, "log-00000001"));
  execFileSync("mkfifo", [join(directory, "log-00000001")]);
  const opened = open(fileStorage(directory)).catch((fault: unknown) => fault);
  const error = await within("the start ends", opened);
  assert.is((error as { code?: string }).code, "StorageFailed");
  assert.match((error as Error).message, "log-00000001");
  assert.equal(readdirSync(directory).sort(), ["log-00000001", "mark-00000001", ...MUTEX]);
});

foreign("a path that no system takes is refused at once", () => {
  for (const path of ["a\0b", "", undefined, 7]) {
    assert.throws(
      () => fileStorage(path as string),
      (error: { code?: string }) => error.code === "InvalidOptions",
    );
  }
});

foreign.run();

const misplaced = suite("a segment under a number that it never had");

misplaced("behind a gap is no reason to remove those before it: it may be the older one", async () => {
  const happenings = life.slice(0, 15);
  const now = await filesOf(happenings, 400);
  const intact = stateAfter(happenings);
  const logs = [...now.keys()].filter((name) => name.startsWith("log-")).sort();
  const beyond = `log-${String(Number(logs.at(-1)!.slice(4)) + 2).padStart(8, "0")}`;
  const otherLog = await filesOf([...life.slice(0, 2), ...life.slice(3, 4)], 1 << 20);
  const candidates = [...otherLog.values()];
  for (let count = 1; count <= happenings.length; count++) {
    const then = await filesOf(happenings.slice(0, count), 400);
    for (const name of new Set(["log-00000001", ...logs]))
      candidates.push(...(then.has(name) ? [then.get(name)!] : []));
  }
  let setAside = 0;
  for (const [index, candidate] of candidates.entries()) {
    const state = await open(storageOn(new CrashDisk(new Map(now).set(beyond, candidate)), 400));
    if (state.setAside !== undefined) setAside++;
    else assert.is(textOf(state), intact, `candidate ${index}`);
  }
  assert.ok(setAside > candidates.length / 2, `${setAside} of ${candidates.length}`);
});

misplaced("is corruption also as a copy of one that was removed since, though a snapshot goes with it", async () => {
  const begun = [
    ...life.slice(0, 3),
    { kind: "append", entries: entriesFrom(at(0, 0), 1, 5, 100) },
    { kind: "append", entries: entriesFrom(at(1, 5), 1, 2, 40) },
    { kind: "saved", at: at(1, 7), chunks: 1 },
    { kind: "base", at: at(1, 7) },
  ] as const;
  const early = await filesOf(begun, 400);
  const [copied] = [...early.keys()]
    .filter((name) => name.startsWith("log-"))
    .sort()
    .slice(-1);
  // Its own place is full before any other entry comes: nothing in it is needed any more.
  const views = [2, 3, 4].map((vid) => ({ kind: "view", view: viewNumbered(vid) }) as const);
  const more = [...views, { kind: "append", entries: entriesFrom(at(1, 7), 4, 9, 100) }] as const;
  const now = await filesOf([...begun, ...more], 400);
  assert.not(now.has(copied!), "it was removed");
  const state = await open(storageOn(new CrashDisk(new Map(now).set("log-00000099", early.get(copied!)!)), 400));
  assert.is(state.setAside?.reason, `log-00000099 was written as ${copied}`);
});

misplaced("is found by its kind of fault", async () => {
  const reason = async (files: Map<string, Uint8Array>): Promise<string | undefined> =>
    (await open(storageOn(new CrashDisk(files)))).setAside?.reason;
  const rolled = await filesOf(life, SMALL_SEGMENT);
  const [last = ""] = [...rolled.keys()]
    .filter((one) => one.startsWith("log-"))
    .sort()
    .slice(-1);
  const twin = new Map(rolled).set("log-00000099", rolled.get(last)!);
  assert.is(await reason(twin), `log-00000099 was written as ${last}`);
  // Data that was quarantined elsewhere, and begun anew, begins at a higher number.
  const anew = new CrashDisk(new Map([["log-00000008", Uint8Array.of(1)]]));
  await close(await opened(anew));
  const beginning = anew.contents.get("log-00000009")!;
  const files = new Map(await filesOf(life.slice(0, 4), 1 << 20)).set("log-00000009", beginning);
  assert.is(await reason(files), "log-00000009 starts a new log, but log-00000001 of another log is also present");
});

misplaced(
  "that does not say which one it is was written by an earlier version: it is read, and gone on with",
  async () => {
    const bytes = blockOf(
      encodeCheckpoint(new StoredState().checkpoint(undefined, 0)),
      fileIdOf("00".repeat(8)),
      20,
      20,
    );
    const file = Uint8Array.from([...headOf("log", fileIdOf("00".repeat(8))), ...bytes]);
    file[7] = 1;
    new DataView(file.buffer).setUint32(16, crc32(file, 0, 16));
    const disk = new CrashDisk(new Map([["log-00000001", file]]));
    const storage = storageOn(disk, 400);
    assert.is((await open(storage)).setAside, undefined);
    await perform(storage, life.slice(0, 15));
    await close(storage);
    assert.is(textOf(await open(storageOn(new CrashDisk(disk.contents)))), stateAfter(life.slice(0, 15)));
  },
);

misplaced.run();

const quarantined = suite("data quarantined");

quarantined("is never written over, also when its note is lost and all begins anew", async () => {
  let files = new Map<string, Uint8Array>();
  for (let round = 1; round <= 4; round++) {
    const disk = new CrashDisk(files.set("log-00000001", Uint8Array.of(round)));
    assert.ok((await open(storageOn(disk))).setAside !== undefined);
    files = new Map([...disk.contents].filter(([name]) => name.startsWith("aside-")));
    const kept = [...files.values()].map(([first]) => first).sort();
    assert.equal(
      kept,
      Array.from({ length: round }, (_, index) => index + 1),
    );
  }
});

quarantined.run();

const failing = suite("a start that the disk does not let happen");

function filesOpen(): number {
  return readdirSync("/proc/self/fd").length;
}

function fails(code: string): (...args: unknown[]) => void {
  return (...args) => {
    const error = Object.assign(new Error(`${code}: made up`), { code });
    const done = args.at(-1);
    if (typeof done !== "function") throw error;
    setImmediate(() => done(error));
  };
}

/** Starts where these calls fail; gives the code. */
async function startWithout(calls: readonly (keyof typeof fs)[], code: string, directory: string): Promise<unknown> {
  const real = Object.fromEntries(calls.map((call) => [call, fs[call]]));
  try {
    Object.assign(fs, Object.fromEntries(calls.map((call) => [call, fails(code)])));
    syncBuiltinESMExports();
    return await codeOf(open(fileStorage(directory)));
  } finally {
    Object.assign(fs, real);
    syncBuiltinESMExports();
  }
}

needing(
  failing,
  PATCHABLE_FS,
  LINUX,
)("leaves no file open and no lock behind", async () => {
  for (const [calls, code] of [
    [["writeSync"], "ENOSPC"],
    [["fdatasync"], "EIO"],
    [["rename"], "EIO"],
  ] as const) {
    const fresh = join(folder, `data-${++made}`);
    const before = filesOpen();
    assert.is(await startWithout(calls, code, fresh), "StorageFailed", calls.join());
    assert.is(filesOpen(), before, calls.join());
    assert.equal(
      readdirSync(fresh).filter((name) => name.startsWith("lock-")),
      [],
      calls.join(),
    );
  }
  const directory = await lived();
  const before = filesOpen();
  assert.is(await startWithout(["fdatasync"], "EIO", directory), "StorageFailed");
  assert.is(filesOpen(), before);
});

needing(failing, PATCHABLE_FS)("and not let its lock go, can be tried again by the same process", async () => {
  const directory = await lived();
  const calls = ["fdatasync", "readFile", "unlink"] as const;
  assert.is(await startWithout(calls, "EMFILE", directory), "StorageFailed");
  const lock = readdirSync(directory).find(isLockName);
  assert.ok(lock !== undefined, "its lock is still there");
  const storage = fileStorage(directory);
  assert.is(textOf(await open(storage)), stateAfter(life.slice(0, 5)));
  assert.not(readdirSync(directory).includes(lock));
  await close(storage);
});

failing.after(() => rmSync(folder, { recursive: true, force: true }));
failing.run();
