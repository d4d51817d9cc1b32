import { once } from "node:events";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, startReplica } from "../../../mod.ts";
import { waitForDrainingInstances } from "../../../src/hosting/host/leaving.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { makeApp } from "../../../src/hosting/setup/app-client.ts";
import { fileStorage } from "../../../src/kernel/storage/file.ts";
import { DRAINING_LOCK } from "../../../src/services/app/shutdown.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { counter } from "./counter.ts";
import { closeAll, clusterOf, newDirectory, opened, openedHere, withVariables } from "./support.ts";

onPacedClock(test);
test.after.each(closeAll);

test("a single node has no port, and keeps its data", async () => {
  const data = newDirectory();
  const first = await opened({ data });
  assert.equal([first.role, first.node.url], ["node", undefined]);
  await first.locks.request("a", () => first.kv.put({ key: "k", value: "v" }));
  await first.close();
  assert.is(await first.node.stopped, undefined);
  assert.is((await (await openedHere({ data })).kv.get("k")).value, "v");
});

test("role and node are plain properties, which a program's tests can replace", async () => {
  const app = await openedHere({ data: newDirectory() });
  const node = { id: "stub" };
  Object.assign(app, { role: "client", node });
  assert.equal([app.role, app.node], ["client", node]);
});

test("listen serves other processes and HTTP, and the secret is all that a handle needs", async () => {
  const secret = generateSecret();
  const app = await opened({ data: newDirectory(), listen: 0, secret });
  assert.match(app.node.url, /^ws:\/\/127\.0\.0\.1:[1-9]/);
  await app.kv.put({ key: "k", value: "v" });
  const client = await opened({ cluster: app.node.url, secret });
  assert.equal([client.role, client.node, (await client.kv.get("k")).value], ["client", undefined, "v"]);
  assert.is((await rejection((await opened({ cluster: app.node.url })).kv.get("k"))).code, "Unauthorized");
  assert.match(await (await fetch(`${app.node.url.replace("ws", "http")}/ui`)).text(), "<!doctype html>");
});

test("invalid options are named, and leave the directory free", async () => {
  const data = newDirectory();
  assert.match((await rejection(opened({}))).message, /data: .* cluster: /);
  const invalid = {
    data: "",
    id: "a b",
    listen: 1e6,
    dataWaitMs: -1,
    suspectMs: 1,
    timeoutMs: 0,
    machines: [1],
    machinesUrl: 1,
    observer: 1,
    dta: "x",
  };
  for (const [name, value] of Object.entries(invalid)) {
    // Only the node checks suspectMs, so that error crosses from its thread.
    const error = await rejection(opened({ data, thread: name === "suspectMs", [name]: value }));
    assert.equal([error.code, error.data.option], ["InvalidOptions", name]);
  }
  await openedHere({ data, dataWaitMs: 0 });
});

test("variables fill in the options that are not given", async () => {
  const { a, b, c } = await clusterOf("a", "b", "c");
  const variables = { DATA: newDirectory(), CLUSTER: `a=${a},b=${b},c=${c}`, ID: "b", MAX_CLIENTS: "77", SECRET: "" };
  const prefixed = Object.fromEntries(Object.entries(variables).map(([name, value]) => [`VIEWSTAMP_${name}`, value]));
  await withVariables(prefixed, async () => {
    assert.match((await rejection(opened({}))).message, "VIEWSTAMP_SECRET");
    delete process.env.VIEWSTAMP_SECRET;
    const { node } = await openedHere({ id: undefined });
    assert.equal([node.id, node.url], ["b", b]);
    assert.ok((await node.status()).gauges.some(({ limit }) => limit === 77));
    assert.is((await openedHere({ id: "c", data: newDirectory() })).node.id, "c");
  });
});

test("the host's name is the default id, and an unlisted instance says that it is a client", async () => {
  const cluster = await clusterOf(hostname(), "b", "c");
  assert.is((await openedHere({ cluster, data: newDirectory() })).node.id, hostname());
  const data = newDirectory();
  const fourth = await opened({ cluster, data, id: "d" });
  assert.equal([fourth.role, existsSync(data)], ["client", false]);
  assert.match(fourth.events[0].text, 'is a client, because "d"');
});

test("a directory in use is waited for, up to dataWaitMs", async () => {
  const data = newDirectory();
  const other = await startReplica({
    id: "a",
    cluster: await clusterOf("a"),
    machines: builtInMachines,
    storage: fileStorage(data),
  });
  try {
    assert.is((await rejection(opened({ data, dataWaitMs: 100 }))).code, "DataInUse");
    const app = await opened({ data, observer: ({ text }) => /is in use.*shared: true/.test(text) && other.stop() });
    assert.is(app.node.id, "a");
  } finally {
    await other.stop();
  }
});

test("handles on one directory share a node, which stops with the last", async () => {
  const data = newDirectory();
  const [first, second] = await Promise.all([opened({ data }), opened({ data: `${data}/.` })]);
  assert.is(first.node.stopped, second.node.stopped);
  assert.match((await rejection(opened({ data, listen: 0 }))).message, "another value of listen");
  await first.close();
  await second.kv.put({ key: "k", value: "v" });
  await second.close();
  assert.is((await rejection(second.node.status())).code, "Closed");
});

test("machines without a module, and a shared server, run in the main thread, and status says why", async () => {
  const app = await opened({ data: newDirectory(), machines: [counter] });
  assert.is(await app.machines.counter.add(2), 2);
  assert.match((await app.node.status()).thread, /^main thread: .*machinesUrl/);
  const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
  await once(server.unref(), "listening");
  const listen = `ws://127.0.0.1:${server.address().port}/viewstamp`;
  const shared = await opened({ data: newDirectory(), server, listen, allowAnonymous: true });
  await (await opened({ cluster: listen })).kv.put({ key: "k", value: "v" });
  assert.match((await shared.node.status()).thread, /^main thread: .*server/);
  server.close();
});

test("a single node with corrupt data refuses to open, each time", async () => {
  const data = newDirectory();
  const app = await openedHere({ data });
  await app.kv.put({ key: "k", value: "v" });
  await app.close();
  writeFileSync(
    join(
      data,
      readdirSync(data).find((name) => name.startsWith("log-")),
    ),
    "x".repeat(300),
  );
  for (let run = 0; run < 2; run++) assert.match((await rejection(opened({ data }))).message, "viewstamp recover");
});

test("when all instances close at once, the nodes stay until the last job is recorded", async () => {
  const cluster = await clusterOf("a", "b", "c");
  const copies = ["a", "b", "c", "d"].map((id) => ({ cluster, id, data: newDirectory() }));
  // The client waits for its job's outcome to be recorded.
  const apps = await Promise.all(
    copies.map((copy) => openedHere({ ...copy, ...(copy.id === "d" && { closeMs: 30_000 }) })),
  );
  await apps[0].jobs.add("slow", undefined, { id: "1" });
  const finish = await new Promise((begun) => apps[3].jobs.work("slow", () => new Promise(begun)));
  const close = (app) => app.close({ graceMs: HANG_MS });
  const closing = close(apps[3]);
  await until("the client drains", async () => (await apps[0].locks.query({ names: [DRAINING_LOCK] })).held.length > 0);
  const closed = Promise.all([closing, ...apps.slice(0, 3).map(close)]);
  // Longer than nodes wait for an instance that has not said that it drains.
  await sleep(1200);
  finish();
  await closed;
  const [again] = await Promise.all(copies.map(openedHere));
  assert.is((await again.jobs.get("slow", "1")).state, "done");
});

test("a stopping node stays for an instance whose session and request for the lock it has not executed yet", async () => {
  const { node, locks } = await openedHere({ data: newDirectory(), listen: 0, cache: false });
  await locks.acquire("opens a session");
  let polls = 0;
  let lock: { release(): Promise<unknown> };
  // Fifteen polls take longer than nodes wait for a copy that has not asked.
  const status = async () => {
    if (++polls === 15) lock = await locks.acquire(DRAINING_LOCK, { mode: "shared" });
    if (polls === 18) await lock.release();
    const real = await node.status();
    return polls < 15 ? { ...real, applied: 0, sessions: 0 } : real;
  };
  await waitForDrainingInstances(
    { ...node, status },
    () => makeApp({ cluster: node.url }),
    { graceMs: HANG_MS },
    HANG_MS,
  );
  assert.ok(polls >= 18, `it left after ${polls} polls`);
});

test("after a signal, the owner of a shared directory stays for its other processes, if it has any", async () => {
  const { node, locks } = await openedHere({ data: newDirectory(), shared: true, cache: false });
  const pollsOf = async (stop: object, own = node): Promise<number> => {
    let polls = 0;
    const lock = await locks.acquire(DRAINING_LOCK, { mode: "shared" });
    const query = async (options) => {
      if (++polls === 15) await lock.release();
      return locks.query(options);
    };
    const connect = () => ({ locks: { query }, close: async () => {} });
    await waitForDrainingInstances(own, connect, { graceMs: HANG_MS, isShared: true, ...stop }, HANG_MS);
    await lock.release();
    return polls;
  };
  assert.ok((await pollsOf({ isSignalled: true })) >= 15);
  assert.is(await pollsOf({ isSignalled: false }), 0);
  const alone = async () => ({ ...(await node.status()), gauges: [{ name: "clients", value: 0 }] });
  assert.is(await pollsOf({ isSignalled: true }, { ...node, status: alone }), 0);
});

test.run();
