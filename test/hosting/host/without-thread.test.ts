// `thread: false`. without-thread.full.ts runs the other suites of `open` with it.

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { needing, PATCHABLE_FS } from "../../harness/needs.ts";
import { rejection } from "../../harness/rejection.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { counter } from "./counter.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened, withVariables } from "./support.ts";

const CHOSEN = "main thread: it was opened with thread: false";
const threadOf = async (app) => (await app.node.status()).thread;
test.after.each(closeAll);

/** The syncs that block this thread during some puts. They do nothing here, so the disk counts as fast. */
async function blockingSyncs(options) {
  const { fsyncSync, fdatasyncSync } = fs;
  let count = 0;
  fs.fsyncSync = fs.fdatasyncSync = () => void count++;
  syncBuiltinESMExports();
  const { now } = performance;
  performance.now = () => 0;
  try {
    const app = await opened({ data: newDirectory(), ...options });
    count = 0;
    for (let n = 0; n < 5; n++) await app.kv.increment({ key: "k" });
    return count;
  } finally {
    performance.now = now;
    Object.assign(fs, { fsyncSync, fdatasyncSync });
    syncBuiltinESMExports();
  }
}

test("a single node runs in the caller's thread without a warning, and its data opens in either thread", async () => {
  const data = newDirectory();
  for (const [index, thread] of [false, true, false].entries()) {
    const app = await opened({ data, thread });
    await app.kv.increment({ key: "k" });
    assert.equal([Number((await app.kv.get("k")).value), (await threadOf(app)) === CHOSEN], [index + 1, !thread]);
    if (!thread) assert.not(app.events.some(({ event }) => event === "warning"));
    await app.close();
  }
});

test("the option counts only while cluster names no other node", async () => {
  const cluster = await clusterOf("a", "b");
  const data = newDirectory();
  const alone = await opened({ data, id: "a", cluster: { a: cluster.a }, thread: false });
  assert.is(await threadOf(alone), CHOSEN);
  await alone.close();
  const members = await Promise.all([
    opened({ data, cluster, thread: false }),
    opened({ data: newDirectory(), id: "b", cluster }),
  ]);
  await hasMembers(members[0], 2);
  assert.is(await threadOf(members[0]), await threadOf(members[1]));
});

needing(test, PATCHABLE_FS)("only a node that was asked to syncs in the application's thread", async () => {
  assert.ok((await blockingSyncs({ thread: false })) >= 5);
  assert.ok((await blockingSyncs({ thread: false, machines: [counter] })) >= 5);
  assert.is(await blockingSyncs({ machines: [counter] }), 0);
  assert.is(await withVariables({ VIEWSTAMP_NO_INLINE_SYNC: "1" }, () => blockingSyncs({ thread: false })), 0);
});

test("a loop that polls status lets a write finish", async () => {
  const app = await opened({ data: newDirectory(), thread: false });
  let isWritten = false;
  const written = app.kv.put({ key: "k", value: "v" }).finally(() => (isWritten = true));
  // Polls without a turn of the event loop would starve the timer of `within`.
  for (const end = performance.now() + HANG_MS; !isWritten && performance.now() < end;) await app.node.status();
  assert.ok(isWritten);
  await written;
});

test("the node opens, writes and closes while the global timers stand still", async () => {
  // Loading modules is not under test, and the loader may need the timers.
  await (await opened({ data: newDirectory(), thread: false })).close();
  const saved = { setTimeout, setInterval, setImmediate, queueMicrotask };
  const use = async () => {
    const app = await opened({ data: newDirectory(), thread: false });
    const { value } = await app.kv.increment({ key: "k" });
    const thread = await threadOf(app);
    await app.close();
    return [value, thread];
  };
  // `use` begins once `within` has set its own timer.
  const used = within("the node is used", Promise.resolve().then(use));
  for (const name of Object.keys(saved)) globalThis[name] = () => ({ ref() {}, unref() {} });
  assert.equal(await used.finally(() => Object.assign(globalThis, saved)), [1, CHOSEN]);
});

test("thread must be a boolean", async () => {
  const { data } = await rejection(opened({ data: newDirectory(), thread: "false" }), "InvalidOptions");
  assert.is(data.option, "thread");
});

test.run();
