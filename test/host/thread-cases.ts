// thread.test.ts runs this from the sources, because a bundled suite cannot start the node's thread.
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { rejection } from "../harness/rejection.ts";
import { counter } from "./counter.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened } from "./support.ts";

const own = { machines: [counter], machinesUrl: new URL("./counter.ts", import.meta.url) };
test.after.each(closeAll);

test("an application that blocks for 3 s causes no view change, and keeps its lock", async () => {
  const cluster = await clusterOf("a", "b", "c");
  const tuning = { suspectMs: 2000, slowNodeMs: 0 };
  const [app] = await Promise.all(
    ["a", "b", "c"].map((id) => opened({ cluster, id, data: newDirectory(), ...tuning })),
  );
  await hasMembers(app, 3);
  await app.locks.request("held", async (lock) => {
    await app.kv.put({ key: "expires", value: "", ttlMs: 1000 });
    const before = await app.node.status();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000);
    const after = await app.node.status();
    assert.equal([after.thread, after.vid], ["own thread", before.vid]);
    assert.ok(after.commit > before.commit, "the expiry was committed meanwhile");
    lock.assertHeld();
  });
});

const endings = {
  exits: (app) => app.machines.counter.endThread("exit"),
  throws: (app) => app.machines.counter.endThread("throw"),
  "loses its lock": (_, data) =>
    rmSync(
      join(
        data,
        readdirSync(data).find((name) => name.startsWith("lock-")),
      ),
    ),
};
for (const [name, end] of Object.entries(endings)) {
  test(`a thread that ${name} is reported, and its directory opens again`, async () => {
    const data = newDirectory();
    const app = await opened({ data, ...own });
    assert.equal([await app.machines.counter.isInMainThread(), await app.machines.counter.add(1)], [false, 1]);
    const { error } = console;
    const printed = [];
    console.error = (text) => printed.push(text);
    try {
      await end(app, data);
      assert.instance(await app.node.stopped, Error);
    } finally {
      console.error = error;
    }
    assert.match(printed.join(), "has stopped");
    assert.match((await rejection(app.kv.get("k", { timeoutMs: 500 }))).message, "node has stopped");
    assert.is(await (await opened({ data, ...own, dataWaitMs: 0 })).machines.counter.add(1), 2);
  });
}

test("a module that the thread cannot load leaves the node in the main thread", async () => {
  const machinesUrl = new URL("./missing.js", import.meta.url);
  const app = await opened({ data: newDirectory(), ...own, machinesUrl });
  assert.match((await app.node.status()).thread, /^main thread: .*missing\.js/);
  assert.is((await rejection(opened({ data: newDirectory(), machinesUrl }))).code, "InvalidOptions");
});

test("a module that calls open is refused as machinesUrl", async () => {
  const machinesUrl = new URL("./opens-itself.ts", import.meta.url);
  assert.match((await rejection(opened({ data: newDirectory(), machinesUrl }))).message, "a module of their own");
});

test.run();
