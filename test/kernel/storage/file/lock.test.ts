// The lock of a data directory: one process at a time, and none that is gone.

import { execFileSync, spawn } from "node:child_process";
import fs, {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import process from "node:process";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import type { LockTimes } from "../../../../src/kernel/storage/file/lease.ts";
import { type DirectoryLock, lockDirectory } from "../../../../src/kernel/storage/file/lock.ts";
import { placeOf } from "../../../../src/kernel/storage/file/owner.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { logStorage } from "../../../../src/kernel/storage/log-storage.ts";
import { LINUX, needing, PATCHABLE_FS, POSIX } from "../../../harness/needs.ts";
import { until } from "../../../harness/until.ts";
import { settled } from "../../../harness/virtual-clock.ts";
import { within } from "../../../harness/within.ts";
import { close, codeOf, MUTEX, open, write } from "../drive.ts";
import { viewNumbered } from "../model.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-lock-"));
const files = suite("the lock of a directory");
let made = 0;

function newDirectory(): string {
  return join(folder, `data-${++made}`, "inner");
}

/** Writes the file as its owner would, so that it does not count as a copy. */
function writeLock(path, owner) {
  writeFileSync(path, "");
  writeFileSync(path, JSON.stringify({ ...owner, place: placeOf(path) }));
}

files.after(() => rmSync(folder, { recursive: true, force: true }));

needing(
  files,
  PATCHABLE_FS,
  POSIX,
)("holds nothing after a start that failed", async () => {
  const directory = newDirectory();
  const { fsync } = fs;
  try {
    fs.fsync = ((_: number, done: (error: Error) => void) => done(new Error("no sync"))) as unknown as typeof fsync;
    syncBuiltinESMExports();
    assert.is(await codeOf(open(fileStorage(directory))), "StorageFailed");
  } finally {
    fs.fsync = fsync;
    syncBuiltinESMExports();
  }
  assert.equal(readdirSync(directory), MUTEX);
  const storage = fileStorage(directory);
  await open(storage);
  await close(storage);
});

needing(files, PATCHABLE_FS)("waits, rather than fail, while too many files are open", async () => {
  const directory = newDirectory();
  const times = { beatMs: 20, trustMs: 60, watchMs: 120 };
  const options = { randomId: () => "0123456789abcdef", defer: setImmediate, segmentBytes: 100 };
  const storage = logStorage({ disk: fileDisk(directory, times), ...options });
  await open(storage);
  const calls = ["open", "readFile", "writeFile", "readdir"] as const;
  const real = Object.fromEntries(calls.map((call) => [call, fs[call]]));
  const scarce = (...args: unknown[]): void => {
    const error = Object.assign(new Error("EMFILE: too many open files"), { code: "EMFILE" });
    setImmediate(() => (args.at(-1) as (error: Error) => void)(error));
  };
  const put = (kind: Record<string, unknown>): void => {
    Object.assign(fs, kind);
    syncBuiltinESMExports();
  };
  try {
    put(Object.fromEntries(calls.map((call) => [call, scarce])));
    // Longer than the lock is trusted unseen, and a segment is full meanwhile.
    await new Promise((later) => setTimeout(later, 2 * times.trustMs));
    const writes = [1, 2, 3].map((seqno) => {
      return write(storage, { kind: "view", view: viewNumbered(seqno) });
    });
    await new Promise((later) => setTimeout(later, 2 * times.trustMs));
    put(real);
    await Promise.all(writes);
  } finally {
    put(real);
  }
  await write(storage, { kind: "view", view: viewNumbered(4) });
  await close(storage);
  const again = fileStorage(directory);
  assert.is((await open(again)).view?.vid, 4);
  await close(again);
});

needing(files, PATCHABLE_FS)("is given back also while too many files are open", async () => {
  const directory = newDirectory();
  const disk = fileDisk(directory, { beatMs: 10_000, trustMs: 0, watchMs: 120 });
  const { readFile } = fs;
  await new Promise<void>((resolve, reject) => disk.lock((error) => (error === undefined ? resolve() : reject(error))));
  try {
    fs.readFile = ((...args: unknown[]) => {
      setImmediate(() =>
        (args.at(-1) as (error: Error) => void)(Object.assign(new Error("EMFILE"), { code: "EMFILE" })),
      );
    }) as unknown as typeof readFile;
    syncBuiltinESMExports();
    const removed = new Promise((done) => disk.remove("nothing", done));
    const unlocked = new Promise((done) => disk.unlock(done));
    assert.match(String(await removed), "EMFILE");
    assert.match(String(await unlocked), "EMFILE");
  } finally {
    fs.readFile = readFile;
    syncBuiltinESMExports();
  }
});

/** The newest lock. */
function lockOf(directory: string): string {
  const numbers = readdirSync(directory).flatMap((name) => (name.startsWith("lock-") ? Number(name.slice(5)) : []));
  return join(directory, `lock-${Math.max(...numbers)}`);
}

function writeLater(directory: string): void {
  const number = Number(basename(lockOf(directory)).slice(5));
  writeFileSync(join(directory, `lock-${number + 1}`), "{}");
}

/** Locks without their numbers. */
function namesIn(directory: string): string[] {
  return readdirSync(directory)
    .filter((name) => !MUTEX.includes(name))
    .map((name) => name.replace(/^(lock|owner)-\d+$/, "$1"))
    .sort();
}

/** What a lock of this very process says. */
async function ownLock(): Promise<Record<string, unknown>> {
  const directory = newDirectory();
  const storage = fileStorage(directory);
  await open(storage);
  const said = JSON.parse(readFileSync(lockOf(directory), "utf8")) as Record<string, unknown>;
  await close(storage);
  return said;
}

function leaveLock(lock: unknown, name = "lock-7"): string {
  const directory = newDirectory();
  mkdirSync(directory, { recursive: true });
  if (lock?.place !== undefined) writeLock(join(directory, name), lock);
  else writeFileSync(join(directory, name), typeof lock === "string" ? lock : JSON.stringify(lock));
  return directory;
}

/** A storage whose lock is quick to judge, and slow to be sure of itself only if wanted. */
function quickStorage(directory: string, times: Partial<LockTimes> = {}) {
  return logStorage({
    disk: fileDisk(directory, { beatMs: 20, trustMs: 100, watchMs: 240, ...times }),
    randomId: () => "0123456789abcdef",
    defer: (callback) => setImmediate(callback),
  });
}

function locked(directory: string, watchMs: number): Promise<DirectoryLock> {
  return lockDirectory(directory, { beatMs: 20, trustMs: 100, watchMs });
}

needing(files, POSIX)("refuses what has the name of a lock and is no file, in words", async () => {
  const foreignFiles: Readonly<Record<string, (path: string) => void>> = {
    pipe: (path) => void execFileSync("mkfifo", [path]),
    folder: (path) => void mkdirSync(path),
    "link to a pipe": (path) => {
      execFileSync("mkfifo", [`${path}-pipe`]);
      symlinkSync(`${path}-pipe`, path);
    },
    "link that leads nowhere": (path) => symlinkSync("/nowhere/at/all", path),
    "device without an end": (path) => symlinkSync("/dev/zero", path),
  };
  for (const [what, make] of Object.entries(foreignFiles)) {
    for (const leftOver of [[], ["lock-1"]]) {
      const directory = newDirectory();
      mkdirSync(directory, { recursive: true });
      for (const name of leftOver) writeFileSync(join(directory, name), "");
      const foreign = join(directory, `lock-${leftOver.length + 1}`);
      make(foreign);
      const opened = open(quickStorage(directory)).catch((fault: unknown) => fault);
      const error = (await within("the start ends", opened)) as ViewstampError;
      assert.is(error.code, "StorageFailed", what);
      assert.match(error.message, `${foreign} is named like a lock file but is not a regular file`);
      assert.ok(readdirSync(directory).includes(basename(foreign)), "it must not be removed");
    }
  }
});

files("takes over from a lock whose owner is gone or was another process of the same number", async () => {
  const own = await ownLock();
  for (const lock of [
    { ...own, pid: 2 ** 22 + 1 },
    { ...own, began: "1" },
    { ...own, pid: 1, began: "another beginning" },
  ]) {
    const directory = leaveLock(lock);
    const storage = fileStorage(directory);
    await open(storage);
    assert.equal(namesIn(directory), ["lock", "log-00000001", "mark-00000001", "owner"]);
    await close(storage);
  }
});

needing(files, LINUX)("is refused to another copy of the program in the same process", async () => {
  assert.is(await codeOf(open(fileStorage(leaveLock(await ownLock())))), "DataInUse");
});

needing(files, POSIX)("is refused under another name of the same directory", async () => {
  const directory = newDirectory();
  const storage = fileStorage(directory);
  await open(storage);
  const other = `${directory}-link`;
  symlinkSync(directory, other);
  assert.is(await codeOf(open(fileStorage(other))), "DataInUse");
  await close(storage);
});

files("a lock of a process that cannot be seen from here holds as long as it changes", async () => {
  const own = await ownLock();
  // The first process of another container is number 1, as this one may be.
  for (const foreign of [{ ...own, home: "elsewhere" }, { pid: 1 }, "{"]) {
    const directory = leaveLock(foreign);
    let beat = 0;
    const beats = setInterval(
      () => writeFileSync(join(directory, "lock-7"), `${JSON.stringify(foreign)} ${++beat}`),
      50,
    );
    const error = await open(quickStorage(directory)).catch((fault: unknown) => fault);
    clearInterval(beats);
    assert.is((error as ViewstampError).code, "DataInUse");
    assert.equal(readdirSync(directory), ["lock-7", ...MUTEX], "nothing was touched");
    const storage = quickStorage(directory);
    await open(storage);
    assert.equal(
      namesIn(directory),
      ["lock", "log-00000001", "mark-00000001", "owner"],
      "it stands still: its owner is gone",
    );
    await close(storage);
    assert.equal(readdirSync(directory).sort(), ["log-00000001", "mark-00000001", ...MUTEX]);
  }
});

needing(files, LINUX)("an older lock that is alive counts beside a newer one that is left over", async () => {
  const own = await ownLock();
  const directory = leaveLock({ ...own, pid: 2 ** 22 + 1 });
  writeLock(join(directory, "lock-3"), own);
  assert.is(await codeOf(open(fileStorage(directory))), "DataInUse");
});

files("no lock has the name of an earlier one, which may still be written by an owner that stood still", async () => {
  const directory = newDirectory();
  const names: string[] = [];
  for (let life = 0; life < 2; life++) {
    const storage = fileStorage(directory);
    await open(storage);
    names.push(lockOf(directory));
    await close(storage);
  }
  assert.ok(names[0]! < names[1]!, names.join());
});

files("of those that wait for the same lock to go only one gets the directory", async () => {
  const directory = leaveLock({ ...(await ownLock()), home: "elsewhere" });
  const first = locked(directory, 240);
  await settled();
  rmSync(join(directory, "lock-7"));
  const late = codeOf(locked(directory, 2400));
  const mine = await first;
  assert.ok(mine.isSeized, "a file that vanishes is no proof that its owner has ended");
  assert.is(await late, "DataInUse");
  assert.equal(namesIn(directory), ["lock", "owner"]);
  await new Promise((released) => mine.release(released));
});

needing(files, PATCHABLE_FS)(
  "a look in which it stood still proves nothing: others may have come and gone",
  async () => {
    const directory = newDirectory();
    const storage = quickStorage(directory, { beatMs: 1e6, trustMs: 0 });
    await open(storage);
    const { size } = statSync(join(directory, "log-00000001"));
    const { readdir } = fs;
    const lock = lockOf(directory);
    const slowly = (path: string, done: (error: Error | null, names: string[]) => void): void => {
      rmSync(lock, { force: true });
      setTimeout(() => readdir(path, done), 200);
    };
    try {
      fs.readdir = slowly as unknown as typeof fs.readdir;
      syncBuiltinESMExports();
      const refused = await codeOf(write(storage, { kind: "identity", incarnation: "i", clusterId: undefined }));
      assert.is(refused, "DataInUse");
    } finally {
      fs.readdir = readdir;
      syncBuiltinESMExports();
    }
    assert.is(statSync(join(directory, "log-00000001")).size, size);
    await close(storage);
  },
);

files("says at once that its lock is lost, though nothing is written", async () => {
  const directory = newDirectory();
  const storage = quickStorage(directory);
  let tell = (_loss: Error): void => {};
  const told = new Promise<Error>((resolve) => {
    tell = resolve;
  });
  await new Promise<void>((resolve, reject) => {
    storage.open((error) => (error === undefined ? resolve() : reject(error)), tell);
  });
  writeLater(directory);
  assert.is(((await within("the loss is reported", told)) as ViewstampError).code, "DataInUse");
  await close(storage);
});

files("gives back no lock but its own, and that also when it is lost", async () => {
  const directory = newDirectory();
  const robbed = quickStorage(directory, { beatMs: 1e6, trustMs: 1e9 });
  await open(robbed);
  const lock = lockOf(directory);
  writeFileSync(lock, "another's");
  await close(robbed);
  assert.is(readFileSync(lock, "utf8"), "another's");

  const frightened = quickStorage(directory, { beatMs: 1e6, trustMs: 0 });
  await open(frightened);
  writeLater(directory);
  const refused = await codeOf(write(frightened, { kind: "identity", incarnation: "i", clusterId: undefined }));
  assert.is(refused, "DataInUse");
  await close(frightened);
  assert.equal(namesIn(directory), ["lock", "log-00000001", "log-00000002", "mark-00000001"]);
});

needing(files, LINUX)("takes over from a zombie process", async () => {
  const parent = spawn("sh", ["-c", "sleep 600 & echo $!; exec sleep 600"], { stdio: ["ignore", "pipe", "ignore"] });
  try {
    const pid = await new Promise<number>((resolve) => parent.stdout.once("data", (said) => resolve(Number(said))));
    const stat = (): string[] => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
    // A shell would bury it.
    await until("the shell is replaced", () => readFileSync(`/proc/${parent.pid}/comm`, "utf8").startsWith("sleep"));
    process.kill(pid, "SIGKILL");
    await until("it is a zombie", () => stat()[0] === "Z");
    const directory = leaveLock({ ...(await ownLock()), pid, began: stat()[19] });
    const storage = fileStorage(directory);
    await open(storage);
    await close(storage);
  } finally {
    parent.kill("SIGKILL");
  }
});

files("writes nothing any more once its lock is lost, however long it stood still", async () => {
  for (const lose of [
    (directory: string) => rmSync(lockOf(directory)),
    (directory: string) => writeFileSync(lockOf(directory), "another's"),
    writeLater,
  ]) {
    const directory = newDirectory();
    // It never looks by itself, and trusts nothing: like a process that stood still.
    const storage = quickStorage(directory, { beatMs: 1e6, trustMs: 0 });
    await open(storage);
    await write(storage, { kind: "identity", incarnation: "i", clusterId: undefined });
    const { size } = statSync(join(directory, "log-00000001"));
    lose(directory);
    const refused = await codeOf(write(storage, { kind: "identity", incarnation: "i", clusterId: "c" }));
    assert.is(refused, "DataInUse");
    assert.is(statSync(join(directory, "log-00000001")).size, size);
    await close(storage);
  }
});

files("the holder of a lock looks at it by itself, too", async () => {
  const directory = newDirectory();
  const storage = quickStorage(directory, { trustMs: 1e9 });
  await open(storage);
  writeLater(directory);
  let tries = 0;
  const refusal = await until("a write is refused", () =>
    write(storage, { kind: "identity", incarnation: `i${tries++}`, clusterId: undefined }).then(
      () => undefined,
      (error) => error,
    ),
  );
  assert.is(refusal.code, "DataInUse");
  await close(storage);
});

files.run();
