// Nodes in threads of their own. This process must end by itself, whatever has happened to them.

import { spawnSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { getRuntime } from "../../runtimes.ts";
import { authority } from "../../transports/certificates.ts";
import { counter } from "./counter.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened, openedHere } from "./support.ts";

const own = { machines: [counter], machinesUrl: new URL("./counter.ts", import.meta.url) };
test.after.each(closeAll);

test("the nodes of an application that blocks commit a write in the same view, and keep its lock", async () => {
  const cluster = await clusterOf("a", "b");
  const [app] = await Promise.all(
    ["a", "b"].map((id) => opened({ cluster, id, data: newDirectory(), ...PATIENT_NODE })),
  );
  await hasMembers(app, 2);
  await app.locks.request("held", async (lock) => {
    const before = await app.node.status();
    const put = `fetch("${cluster.a.replace("ws", "http")}/v1/kv/k", { method: "PUT", body: "v" }).then(({ ok }) => process.exit(ok ? 0 : 1))`;
    assert.is(spawnSync(getRuntime("node").command[0], ["-e", put], { timeout: HANG_MS }).status, 0);
    const after = await app.node.status();
    assert.equal([after.thread, after.vid, (await app.kv.get("k")).value], ["own thread", before.vid, "v"]);
    lock.assertHeld();
  });
});

test("close sends its writes although its node is blocked for longer than closeMs", async () => {
  const data = newDirectory();
  const app = await opened({ data, ...own, closeMs: 200 });
  const blocked = app.machines.counter.block(1000);
  const added = app.jobs.addMany("q", Array(3000).fill({ data: 0 }));
  await Promise.all([blocked, added, app.close({ graceMs: HANG_MS })]);
  assert.is((await (await opened({ data, ...own })).jobs.counts("q")).waiting, 3000);
});

test("close gives its writes up if its node has no majority", async () => {
  const cluster = await clusterOf("a", "b");
  const [app, other] = await Promise.all(["a", "b"].map((id) => opened({ cluster, id, data: newDirectory() })));
  await app.kv.put({ key: "k", value: "" });
  await other.close({ graceMs: 0 });
  const put = rejection(app.kv.put({ key: "k", value: "" }, { timeoutMs: HANG_MS }), "Closed");
  await Promise.all([put, app.close({ graceMs: 2 * HANG_MS })]);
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
      // The thread may end before it answers.
      await Promise.allSettled([end(app, data)]);
      assert.instance(await app.node.stopped, Error);
    } finally {
      console.error = error;
    }
    assert.match(printed.join(), "has stopped");
    assert.match((await rejection(app.kv.get("k"))).message, "node has stopped");
    assert.is(await (await openedHere({ data, machines: [counter], dataWaitMs: 0 })).machines.counter.add(1), 2);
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
