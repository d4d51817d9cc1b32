// Law: a busy application does not cost its node the lease, and the lock does not block the application.

import childProcess from "node:child_process";
import crypto from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onThreadPool } from "../../../../src/kernel/storage/file/inline-calls.ts";
import { createMutex, tryKernelLock } from "../../../../src/kernel/storage/file/kernel-lock.ts";
import { lockDirectory } from "../../../../src/kernel/storage/file/lock.ts";
import { callAsync } from "../../../../src/kernel/storage/steps.ts";
import { LINUX, needing, PATCHABLE_FS } from "../../../harness/needs.ts";
import { within } from "../../../harness/within.ts";
import { codeOf } from "../drive.ts";

const onNode = needing(test, LINUX, PATCHABLE_FS);
const { spawnSync } = childProcess;
const { pbkdf2 } = crypto;
let directory: string;

function replaceFlock(flock) {
  childProcess.spawnSync = flock;
  syncBuiltinESMExports();
}

function replaceProbe(probe) {
  crypto.pbkdf2 = probe;
  syncBuiltinESMExports();
}

test.before.each(() => (directory = fs.mkdtempSync(join(tmpdir(), "viewstamp-busy-"))));
test.after.each(() => {
  if (childProcess.spawnSync !== spawnSync) replaceFlock(spawnSync);
  if (crypto.pbkdf2 !== pbkdf2) replaceProbe(pbkdf2);
  fs.rmSync(directory, { recursive: true });
});

onNode("with a full thread pool the lease is renewed, and its loss is noticed", async () => {
  const lock = await lockDirectory(directory, { beatMs: 10, trustMs: 0, watchMs: 3000 });
  const fifo = join(directory, "fifo");
  spawnSync("mkfifo", [fifo]);
  const readers = Array.from({ length: 16 }, () => fs.promises.open(fifo, "r"));
  const confirmed = () => within("a renewal", callAsync(lock.confirm));
  try {
    for (let count = 0; count < 3; count++) await confirmed();
    fs.writeFileSync(join(directory, `lock-${lock.number + 1}`), "");
    assert.is(await codeOf(confirmed()), "DataInUse");
  } finally {
    const writer = fs.openSync(fifo, "r+");
    for (const reader of readers) await (await reader).close();
    fs.closeSync(writer);
    await callAsync(lock.release);
  }
});

onNode("a disk that hangs is not called on the event loop", async () => {
  // The lease probes the thread pool with this call, and a slow machine must not make the pool look full.
  replaceProbe((...args) => queueMicrotask(args.at(-1)));
  let resume = () => {};
  const hang = new Promise((resolve) => (resume = resolve));
  const call = (...all) => hang.then(() => onThreadPool(...all));
  const lock = await lockDirectory(directory, { beatMs: 20, trustMs: 0, watchMs: 9000 }, call);
  const confirmed = callAsync(lock.confirm).then(() => "renewed");
  assert.is(await Promise.race([confirmed, sleep(200, "waiting")]), "waiting");
  resume();
  await confirmed;
  await callAsync(lock.release);
});

test("a lock whose renewals are all late confirms nothing, and can be released", async () => {
  const lock = await lockDirectory(directory, { beatMs: 1e6, trustMs: 0, watchMs: 0 });
  const confirmed = callAsync(lock.confirm).catch((error) => error.message);
  await callAsync(lock.release);
  assert.match(await confirmed, "being released");
});

onNode("a waiter starts no program while the owner renews, and few while it is paused", async () => {
  let [tries, beat] = [0, 0];
  replaceFlock(() => {
    tries++;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 40);
    return { status: 1, stderr: "" };
  });
  const renew = () => fs.writeFileSync(join(directory, "lock-1"), JSON.stringify({ pid: 1, beat: beat++ }));
  renew();
  for (let attempt = 0; attempt < 5; attempt++) {
    const refused = codeOf(lockDirectory(directory, { watchMs: 60_000 }));
    renew();
    assert.is(await refused, "DataInUse");
  }
  assert.is(tries, 1);
  const began = performance.now();
  assert.is(await codeOf(lockDirectory(directory, { watchMs: 480 })), "DataInUse");
  // The longest pause is 32 times as long as a try, so a wait that is itself paused allows further ones.
  assert.ok(tries > 1 && tries <= 7 + Math.floor((performance.now() - began) / (32 * 40)), `${tries} tries`);
});

onNode("the mutex is locked as NFSv4 demands, and a file system's refusal is reported", async () => {
  createMutex(directory);
  // Truncating fails on a descriptor that is not open for writing.
  replaceFlock((_, __, { stdio }) => fs.ftruncateSync(stdio[0]) ?? { status: 1, stderr: "" });
  assert.is(tryKernelLock(directory), "busy");
  replaceFlock(() => ({ status: 71, stderr: "flock: 0: No locks available\n" }));
  const refused = tryKernelLock(directory);
  assert.is.not(refused, "busy");
  assert.is(refused.scope, undefined);
  assert.match((await once(process, "warning"))[0].message, /refuses a lock .*No locks available/);
});

test.run();
