// thread.test.ts runs this from the sources, because a bundled suite cannot start the node's thread.
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../mod.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { authority } from "../transports/certificates.ts";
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

test("nodes in threads speak TLS, and take a renewed certificate without a restart", async () => {
  const [first, second] = [authority(), authority()];
  const cluster = await clusterOf("a", "b");
  for (const id in cluster) cluster[id] = cluster[id].replace("ws:", "wss:");
  const shared = { cluster, secret: generateSecret() };
  let issued = first.issue();
  const tls = () => ({ cert: Buffer.from(issued.cert), key: Buffer.from(issued.key), ca: first.pem + second.pem });
  const nodes = await Promise.all(["a", "b"].map((id) => opened({ ...shared, id, tls, data: newDirectory() })));
  for (const app of nodes) {
    await app.kv.increment({ key: "k" });
    assert.is((await app.node.status()).thread, "own thread");
  }
  let trouble: Error | undefined;
  const client = await opened({ ...shared, tls: { ca: second.pem }, onTrouble: (error) => (trouble = error) });
  await until("the client distrusts the first certificate", () => /certificate/i.test(`${trouble}`));
  issued = second.issue();
  await until("the client trusts the second", () => trouble === undefined);
  assert.is(Number((await client.kv.get("k")).value), 2);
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
