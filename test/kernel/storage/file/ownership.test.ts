// Law: at most one process answers from a directory, and a former owner cannot corrupt its successor's data.

import { spawnSync } from "node:child_process";
import fs, { chownSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { createMutex, tryKernelLock } from "../../../../src/kernel/storage/file/kernel-lock.ts";
import { lockDirectory } from "../../../../src/kernel/storage/file/lock.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { logStorage } from "../../../../src/kernel/storage/log-storage.ts";
import { callAsync } from "../../../../src/kernel/storage/steps.ts";
import { equipment, LINUX, needing, PATCHABLE_FS, POSIX, ROOT } from "../../../harness/needs.ts";
import { settled } from "../../../harness/virtual-clock.ts";
import { close, codeOf, MUTEX, open, write } from "../drive.ts";
import { viewNumbered } from "../model.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-ownership-"));
test.after(() => rmSync(folder, { recursive: true, force: true }));
const newDirectory = () => mkdtempSync(join(folder, "data-"));
const TIMES = { beatMs: 1e6, trustMs: 1e6, watchMs: 24 };
const KERNEL_LOCK = equipment("the flock program", process.platform !== "linux" || !spawnSync("flock", ["-h"]).error);
const locked = (directory) => lockDirectory(directory, TIMES);
const leaveOwner = (directory, name, kernel) =>
  writeFileSync(join(directory, name), JSON.stringify({ pid: 1, home: "another container", kernel }));
const view = (vid) => ({ kind: "view", view: viewNumbered(vid) });

async function isSeized(directory, work = () => {}) {
  const lock = await locked(directory);
  work(lock);
  await callAsync(lock.release);
  return lock.isSeized;
}

needing(test, KERNEL_LOCK)(
  "the kernel's lock protects a silent owner, and proves only its own holder dead",
  async () => {
    const directory = newDirectory();
    createMutex(directory);
    const kernel = tryKernelLock(directory);
    assert.is(await codeOf(locked(directory)), "DataInUse", "without any file");
    leaveOwner(directory, "lock-1", kernel.scope);
    assert.is(await codeOf(locked(directory)), "DataInUse");
    kernel.release();
    // The lock is taken before any timer can run. An unusual file system gives no scope.
    const isAtOnce = async () => {
      let hasWaited = false;
      setImmediate(() => (hasWaited = true));
      const lock = await locked(directory);
      const result = !hasWaited;
      assert.ok(lock.isSeized);
      await callAsync(lock.release);
      return result;
    };
    assert.is(await isAtOnce(), kernel.scope !== undefined);
    for (const scope of [undefined, "another kernel"]) {
      leaveOwner(directory, "lock-1", scope);
      assert.not(await isAtOnce());
    }
  },
);

needing(
  test,
  PATCHABLE_FS,
  LINUX,
)("the lock of a FUSE mount proves nothing", () => {
  const { statfsSync } = fs;
  fs.statfsSync = () => ({ type: 0x65735546 });
  syncBuiltinESMExports();
  const directory = newDirectory();
  createMutex(directory);
  const kernel = tryKernelLock(directory);
  fs.statfsSync = statfsSync;
  syncBuiltinESMExports();
  kernel.release();
  assert.is(kernel.scope, undefined);
});

needing(
  test,
  LINUX,
  KERNEL_LOCK,
)("a script's flock on the directory neither blocks the node nor waits for it", async () => {
  const directory = newDirectory();
  const descriptor = fs.openSync(directory, "r");
  await isSeized(directory, () => assert.is(spawnSync("flock", ["-xn", "0"], { stdio: [descriptor] }).status, 0));
  assert.not(await isSeized(directory));
  fs.closeSync(descriptor);
});

needing(
  test,
  POSIX,
  KERNEL_LOCK,
)("a mutex that replaces a deleted one proves nothing about its holder", async () => {
  const directory = newDirectory();
  createMutex(directory);
  const kernel = tryKernelLock(directory);
  leaveOwner(directory, "lock-1", kernel.scope);
  rmSync(join(directory, "mutex"));
  const refused = codeOf(locked(directory));
  await settled();
  leaveOwner(directory, "lock-1", "renewed");
  assert.is(await refused, "DataInUse");
  kernel.release();
});

needing(test, POSIX)("two directories with one hard-linked mutex do not exclude each other", async () => {
  const [one, other] = [newDirectory(), newDirectory()];
  const lock = await locked(one);
  fs.linkSync(join(one, "mutex"), join(other, "mutex"));
  assert.not(await isSeized(other));
  await callAsync(lock.release);
});

test("a lock file that vanishes between two attempts is waited out", async () => {
  const directory = newDirectory();
  leaveOwner(directory, "lock-1");
  const refused = codeOf(locked(directory));
  await settled();
  leaveOwner(directory, "lock-1", "renewed");
  assert.is(await refused, "DataInUse");
  rmSync(join(directory, "lock-1"));
  assert.ok(await isSeized(directory));
});

test("an owner whose lock file was deleted is waited out, until a successor has fenced the log", async () => {
  const directory = newDirectory();
  leaveOwner(directory, "owner-1");
  assert.ok(await isSeized(directory));
  assert.ok(await isSeized(directory, (lock) => lock.leftSeizedSegment()));
  assert.not(await isSeized(directory));
  assert.equal(readdirSync(directory), MUTEX);
});

needing(
  test,
  PATCHABLE_FS,
  POSIX,
)("whichever call of a former owner lands late, its successors' log stays whole", async () => {
  const storageOn = (disk, segmentBytes) =>
    logStorage({
      disk,
      segmentBytes,
      paddingBytes: 4096,
      defer: setImmediate,
      randomId: () => crypto.randomUUID().replaceAll("-", "").slice(0, 16),
    });
  const { rename, ftruncate, writeSync, unlink } = fs;
  const real = { rename, ftruncate, writeSync, unlink };
  const install = (calls) => {
    Object.assign(fs, calls);
    syncBuiltinESMExports();
  };
  for (let stallAt = 0; stallAt < 24; stallAt++) {
    const directory = newDirectory();
    leaveOwner(directory, "owner-1");
    const former = storageOn(Object.assign(fileDisk(directory), { lock: (done) => done() }), 1);
    let [calls, acknowledged] = [0, 0];
    const land = await new Promise((stalled, failed) => {
      const stalling =
        (name, call) =>
        (...args) => {
          if (calls++ !== stallAt) return call(...args);
          if (name !== "writeSync") return stalled(() => new Promise((done) => call(...args.slice(0, -1), done)));
          // The rest of a short write goes to `fs.write`, which never calls back.
          const { write: pooled } = fs;
          install({ write: () => install({ write: pooled }) });
          stalled(() => call(...args));
          return 0;
        };
      install(Object.fromEntries(Object.entries(real).map(([name, call]) => [name, stalling(name, call)])));
      const work = async () => {
        for (await open(former); ; acknowledged++) await write(former, view(acknowledged + 1));
      };
      work().catch(failed);
    }).finally(() => install(real));
    // The first successor leaves without writing, so the second finds no sign of the former owner.
    const successor = storageOn(fileDisk(directory, TIMES));
    assert.ok(((await open(successor)).view?.vid ?? 0) >= acknowledged);
    await close(successor);
    await open(successor);
    await write(successor, view(100));
    await land();
    await close(successor);
    assert.is((await open(successor)).view?.vid, 100, `call ${stallAt}`);
    await close(successor);
  }
});

test("a start succeeds while another program has the watermark open", async () => {
  const directory = newDirectory();
  const storage = fileStorage(directory);
  await open(storage);
  await write(storage, view(1));
  await close(storage);
  const reader = fs.openSync(join(directory, "mark-00000001"), "r");
  assert.is((await open(storage)).view.vid, 1);
  fs.closeSync(reader);
  await close(storage);
  // Windows takes this flag to refuse every other use of the file, as some scanners do.
  const scanner = fs.openSync(join(directory, "log-00000001"), process.platform === "win32" ? 0x1000_0000 : "r");
  const scanned = sleep(300).then(() => fs.closeSync(scanner));
  assert.is((await open(storage)).view.vid, 1);
  await scanned;
  await close(storage);
});

needing(
  test,
  POSIX,
  ROOT,
)("in a volume that belongs to root, root's files go to the user of the log", async () => {
  const directory = newDirectory();
  const storage = fileStorage(directory);
  await open(storage);
  await close(storage);
  chownSync(join(directory, "log-00000001"), 4242, 4242);
  rmSync(join(directory, "mutex"));
  await open(storage);
  for (const name of readdirSync(directory)) assert.is(statSync(join(directory, name)).uid, 4242, name);
  await close(storage);
});

test.run();
