// File system calls run on the event loop only while the disk is fast.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { type CallDisk, inlineWhileFast } from "../../../../src/kernel/storage/file/inline-calls.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";

function disk() {
  let now = 0;
  const call = inlineWhileFast(() => now);
  /** Makes a call that takes `ms`, after a rest. Resolves to where it ran. */
  return (ms: number, restMs = 0) => {
    const run = (where: string): string => {
      now += ms;
      return where;
    };
    now += restMs;
    return promisify(call)(
      () => run("loop"),
      (done) => setImmediate(() => done(null, run("pool"))),
    );
  };
}

test("one slow call sends the calls to the thread pool for a hundred times as long", async () => {
  const call = disk();
  assert.equal([await call(1), await call(50), await call(1), await call(1, 4900)], ["loop", "loop", "pool", "pool"]);
  assert.is(await call(1, 100), "loop");
});

test("a disk that stays slow never blocks the loop again", async () => {
  const call = disk();
  await call(50);
  for (let i = 0; i < 100; i++) assert.is(await call(50, 1000), "pool");
});

test("the error of a blocking call reaches the callback, and only after the call has returned", async () => {
  const failure = new Error("EIO");
  const errors: unknown[] = [];
  const fail = (): never => {
    throw failure;
  };
  inlineWhileFast()(fail, fail, (error) => errors.push(error));
  assert.equal(errors, []);
  await Promise.resolve();
  assert.is(errors[0], failure);
});

test("a file's first sync and the sync of a large write always use the thread pool", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-inline-"));
  let inlineCalls = 0;
  const inline: CallDisk = (blocking, pooled, done) => {
    inlineCalls++;
    inlineWhileFast()(blocking, pooled, done);
  };
  const files = fileDisk(folder, undefined, inline);
  const file = (await promisify(files.create).call(files, "log"))!;
  try {
    const counts: number[] = [];
    for (const bytes of [100, 100, 5000, 100]) {
      await promisify(file.append).call(file, new Uint8Array(bytes));
      await promisify(file.sync).call(file);
      counts.push(inlineCalls);
    }
    assert.equal(counts, [0, 1, 1, 2]);
  } finally {
    await promisify(file.close).call(file);
    rmSync(folder, { recursive: true });
  }
});

test("inlineSync must be a boolean", () => {
  assert.throws(() => fileStorage("data", { inlineSync: "yes" as never }), /inlineSync must be true or false/);
});

test.run();
