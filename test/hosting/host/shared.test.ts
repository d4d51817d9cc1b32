import { once } from "node:events";
import {
  cpSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { dialDirectory, LocalListener } from "../../../src/hosting/host/local-socket.ts";
import { contactNode, reachNode } from "../../../src/hosting/host/reach.ts";
import { SocketConnection } from "../../../src/hosting/host/socket-connection.ts";
import { MAX_FRAME_BYTES } from "../../../src/kernel/protocol/transport.ts";
import { holderOf } from "../../../src/kernel/storage/file/lock.ts";
import { placeOf, thisProcess } from "../../../src/kernel/storage/file/owner.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { LINUX, needing } from "../../harness/needs.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { settled } from "../../harness/virtual-clock.ts";
import { within } from "../../harness/within.ts";
import { closeAll, clusterOf, newDirectory, openedHere as opened } from "./support.ts";

const listeners = [];
const { error: printError } = console;
onPacedClock(test);
test.after.each(async () => {
  await Promise.all([closeAll(), ...listeners.splice(0).map((one) => one.close())]);
  console.error = printError;
});

function stopNodeOf(data) {
  console.error = () => {};
  for (const name of readdirSync(data)) if (name.startsWith("lock-")) rmSync(join(data, name));
}

/** The lock of a live process that never renews it. */
function writeLock(directory, change = () => ({})) {
  const [path, id] = [join(directory, "lock-1"), crypto.randomUUID()];
  mkdirSync(directory, { recursive: true });
  writeFileSync(path, "");
  const owner = { ...thisProcess(), place: placeOf(path), id };
  writeFileSync(path, JSON.stringify({ ...owner, ...change(owner) }));
  return { number: 1, id };
}

async function startEcho(directory, change, warn = assert.unreachable) {
  const echo = (connection) => ({ opened() {}, received: (frame) => connection.send(frame), closed() {} });
  const lock = writeLock(directory, change);
  const listener = new LocalListener({ directory, lock, services: { echo }, maxConnections: 4, warn });
  listeners.push(listener);
  await listener.start();
  return listener;
}

/** The frames that came back before the connection ended. */
function echoed(directory, frames = [new Uint8Array(1)], service = "echo") {
  return new Promise((resolve) => {
    const back = [];
    const connection = dialDirectory(directory, service, {
      opened: () => frames.map((frame) => connection.send(frame)),
      received: (frame) => back.push(frame) === frames.length && connection.close("done"),
      closed: () => resolve(back),
    });
  });
}

test("frames of every size arrive whole and in order, and a larger one ends the connection", async () => {
  const data = newDirectory();
  await startEcho(data);
  const sizes = [0, MAX_FRAME_BYTES, ...Array.from({ length: 200 }, (_, index) => index ** 5 % 70_001), 0];
  const frames = sizes.map((size, index) => Buffer.alloc(size, `${index} `));
  const back = await echoed(data, frames);
  assert.is(back.length, frames.length);
  assert.ok(frames.every((frame, index) => frame.equals(back[index])));
  assert.is((await echoed(data, [new Uint8Array(MAX_FRAME_BYTES + 1)])).length, 0);
  assert.equal(await echoed(data, undefined, "constructor"), []);
  assert.equal(readdirSync(data), ["lock-1"]);
});

test("a copy of the lock gives no access, even if it passes for the original", async () => {
  const [data, copy] = [newDirectory(), newDirectory()];
  await startEcho(data, () => ({ place: undefined }));
  cpSync(data, copy, { recursive: true });
  assert.equal(await echoed(copy), []);
  assert.is((await echoed(data)).length, 1);
});

needing(test, LINUX)("another container gets a socket in the directory on request, however long the path", async () => {
  for (const data of [newDirectory(), join(newDirectory(), "é".repeat(100))]) {
    const listener = await startEcho(data, () => ({ sockets: "another container" }));
    await listener.answerRequest(readdirSync(data));
    assert.equal(await echoed(data), []);
    await listener.answerRequest(readdirSync(data));
    assert.is((await echoed(data)).length, 1);
    await listeners.pop().close();
    assert.equal(readdirSync(data), ["lock-1"]);
  }
});

test("a directory that cannot hold a socket is reported, and still serves its own container", async () => {
  const [data, warnings] = [newDirectory(), []];
  const listener = await startEcho(data, undefined, (text) => warnings.push(text));
  mkdirSync(join(data, "local-1-socket"));
  await listener.answerRequest(["local-1-wanted"]);
  assert.match(warnings.join(), /other containers cannot reach .* listen/);
  assert.is((await echoed(data)).length, 1);
});

needing(test, LINUX)("silent connections do not keep a dialer out", async () => {
  const data = newDirectory();
  await (await startEcho(data)).answerRequest(["local-1-wanted"]);
  const silent = Array.from({ length: 130 }, () => connect(join(data, "local-1-socket")).on("error", () => {}));
  await once(silent[0].resume(), "close");
  assert.is((await echoed(data)).length, 1);
  for (const socket of silent) socket.destroy();
});

needing(test, LINUX)("a lock counts in a renamed directory and through hard links, but not in a copy", async () => {
  const isHeld = async (directory) => (await holderOf(directory, { watchMs: 24 })) !== undefined;
  const [data, copy, linked, renamed, mounted, old] = Array.from({ length: 6 }, newDirectory);
  writeLock(data);
  cpSync(data, copy, { recursive: true });
  assert.not(await isHeld(copy), "a copy");
  mkdirSync(linked);
  linkSync(join(data, "lock-1"), join(linked, "lock-1"));
  assert.ok(await isHeld(linked), "hard links");
  renameSync(data, renamed);
  assert.ok(await isHeld(renamed), "another path");
  writeLock(old, () => ({ place: undefined }));
  assert.ok(await isHeld(old), "the lock of an earlier release");
  const renew = () => writeLock(mounted, ({ place }) => ({ place: { ...place, directory: "0:1", file: "0:2" } }));
  renew();
  assert.not(await isHeld(mounted), "a copy on another device");
  const watched = isHeld(mounted);
  await settled();
  renew();
  assert.ok(await watched, "a mount that shows other inodes");
});

test("a copy of a running directory opens as a node of its own", async () => {
  const [data, copy] = [newDirectory(), newDirectory()];
  const app = await opened({ data, shared: true });
  await app.kv.put({ key: "k", value: "original" });
  cpSync(data, copy, { recursive: true });
  assert.match((await contactNode(copy)).reason, "no process");
  await (await opened({ data: copy, shared: true })).kv.put({ key: "k", value: "copy" });
  assert.is((await app.kv.get("k")).value, "original");
});

test("the directory of any node leads to its cluster, without the secret", async () => {
  const [cluster, secret] = [await clusterOf("a", "b"), generateSecret()];
  const nodes = [{}, { cluster, id: "a" }, { cluster, id: "b" }].map((one) => ({ ...one, data: newDirectory() }));
  await rejection(reachNode(nodes[0].data, webSocket()), "NoQuorum");
  const apps = await Promise.all(nodes.map((node) => opened({ ...node, secret })));
  for (const [index, { data }] of nodes.entries()) {
    const { about, credentials, ...client } = await reachNode(data, webSocket());
    await (await opened({ ...client, credential: credentials })).kv.put({ key: "k", value: about.id });
    assert.is((await apps[index].kv.get("k")).value, apps[index].node.id);
  }
});

test("only a new directory without the user's files gets a .gitignore", async () => {
  const [data, used] = [newDirectory(), newDirectory()];
  await (await opened({ data })).close();
  assert.is(readFileSync(join(data, ".gitignore"), "utf8"), "*\n");
  rmSync(join(data, ".gitignore"));
  mkdirSync(join(used, "src"), { recursive: true });
  for (const one of [data, used]) {
    await opened({ data: one });
    assert.not(existsSync(join(one, ".gitignore")));
  }
});

test("when the only node stops, waiting and later calls reject with its error as their cause", async () => {
  const data = newDirectory();
  const app = await opened({ data, timeoutMs: 600_000 });
  const held = await app.locks.acquire("held");
  await app.jobs.add("q", 0, { id: "j" });
  const first = (iterable) => iterable[Symbol.asyncIterator]().next();
  const waits = {
    lock: () => app.locks.request("held", () => {}),
    election: () => first(app.locks.elect("held")),
    result: () => app.jobs.result("q", "j"),
    watch: async () => {
      for await (const _ of app.kv.watch({ prefix: "w" }));
    },
  };
  const begin = (calls) => Object.entries(calls).map(([name, call]) => [name, call().catch((error) => error)]);
  const waiting = begin(waits);
  const keepSending = async () => {
    for (;;) await app.kv.increment({ key: "n" });
  };
  const sent = rejection(keepSending());
  stopNodeOf(data);
  const cause = await app.node.stopped;
  assert.is((await sent).cause, cause);
  assert.ok((await sent).outcomeUnknown);
  const later = begin({
    ...waits,
    get: () => app.kv.get("k"),
    add: () => app.jobs.add("q", 0),
    flight: () => app.locks.singleFlight("f", { ttlMs: 1000 }, () => 1),
    commit: () => app.commit({ writes: [{ key: "k", value: "v" }] }),
  });
  const wrong = [];
  for (const [name, call] of [...waiting, ...later]) {
    const error = await within(name, call).catch((late) => late);
    if (error?.cause !== cause) wrong.push(`${name}: ${error}`);
  }
  assert.equal(wrong, []);
  assert.not((await rejection(app.kv.delete("k"))).outcomeUnknown);
  assert.ok(held.signal.aborted);
  assert.is(app.role, "client");
});

test("shared handles of one process start their stopped node again, and keep their locks", async () => {
  const data = newDirectory();
  await rejection(opened({ data, shared: "yes" }), "InvalidOptions");
  const [one, other] = await Promise.all([1, 2].map(() => opened({ data, shared: true })));
  assert.match((await rejection(opened({ data, shared: true, listen: 0 }))).message, "another value of listen");
  const lock = await other.locks.acquire("held");
  stopNodeOf(data);
  await one.node.stopped;
  assert.is(one.node, undefined);
  await until("both own the node", () => one.role === "node" && other.role === "node");
  await one.close();
  assert.is(one.role, "client");
  await other.commit({ holding: [lock], writes: [{ key: "k", value: "v" }] });
});

test("a takeover waits for a directory that was moved away, and creates none", async () => {
  const [data, away] = [newDirectory(), newDirectory()];
  const app = await opened({ data, shared: true });
  await app.kv.put({ key: "k", value: "v" });
  console.error = () => {};
  renameSync(data, away);
  await until("an attempt", () => existsSync(data) || app.events.some(({ text }) => /moved or deleted/.test(text)));
  assert.not(existsSync(data));
  renameSync(away, data);
  assert.is((await app.kv.get("k")).value, "v");
});

test("the node's side reports its close at once, without waiting for the other process", async () => {
  const server = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect(server.address().port, "127.0.0.1");
  const [[silent]] = await Promise.all([once(server, "connection"), once(socket, "connect")]);
  listeners.push(server, { close: () => silent.destroy() });
  let isClosed = false;
  const connection = new SocketConnection(socket, 3000, { received() {}, closed() {} });
  connection.open(() => ({ opened() {}, received() {}, closed: () => (isClosed = true) }));
  connection.close("the node stops");
  await settled();
  assert.ok(isClosed);
});

test("a client's side reports its close only once its socket has closed", async () => {
  const data = newDirectory();
  await opened({ data, shared: true });
  const [isOpen, isClosed] = [new EventTarget(), new EventTarget()];
  const connection = dialDirectory(data, "client", {
    opened: () => isOpen.dispatchEvent(new Event("now")),
    received() {},
    closed: () => isClosed.dispatchEvent(new Event("now")),
  });
  await within("the connection opens", once(isOpen, "now"));
  const reported = once(isClosed, "now").then(() => "reported");
  connection.close("the client was closed");
  // The node's answer takes I/O, so it cannot come before the pending promise callbacks have run.
  const early = new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve, "waiting")));
  assert.is(await Promise.race([reported, early]), "waiting");
  await within("the connection closes", reported);
});

test("the node that created a directory tells its cluster, to which a joining handle is bound", async () => {
  const data = newDirectory();
  const app = await opened({ data });
  await app.kv.put({ key: "k", value: "v" });
  assert.is((await reachNode(data, webSocket())).about.clusterId, (await app.node.status()).clusterId);
});

needing(test, LINUX)("a proof that a successor has cleaned up does not vouch for the old address", async () => {
  const data = newDirectory();
  writeLock(data, () => ({ sockets: "another container" }));
  const server = createServer((socket) => {
    const connection = new SocketConnection(socket, 3000, {
      received() {
        writeFileSync(join(data, "lock-2"), JSON.stringify({ ...thisProcess(), id: "successor" }));
        for (const name of readdirSync(data)) if (name !== "lock-2") rmSync(join(data, name));
        connection.greet("");
        connection.open(() => ({ opened() {}, received: (frame) => connection.send(frame), closed() {} }));
      },
      closed() {},
    });
    connection.greet("nonce");
  });
  listeners.push(server);
  await once(server.listen(join(data, "local-1-socket")), "listening");
  assert.equal(await echoed(data), []);
  assert.equal(readdirSync(data), ["lock-2"]);
});

test.run();
