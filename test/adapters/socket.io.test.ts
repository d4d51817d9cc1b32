// Real Socket.IO servers, each with one client.
import { once } from "node:events";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { test as testOnRealTime } from "uvu";
import * as assert from "uvu/assert";
import { startCluster, ViewstampError } from "../../mod.ts";
import { assembler, partsOf } from "../../src/adapters/socket.io/parts.ts";
import { newReader, seal } from "../../src/adapters/socket.io/sealing.ts";
import { createAdapter } from "../../src/adapters/socket.io.ts";
import { kv } from "../../src/entry/kv.ts";
import { openTest } from "../../src/entry/testing.ts";
import { systemClock } from "../../src/kernel/time/clock.ts";
import { rejection } from "../harness/rejection.ts";
import { block, skipTo, until } from "../harness/virtual-time.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { RESPONSE_MS, test } from "./socket.io-time.ts";

const counted = (nsp, count) => until(`${count} servers`, async () => (await nsp.adapter.serverCount()) === count);

async function start({ name = "/", isDynamic = false, wrap = (store) => store, ...options } = {}) {
  const cluster = await startCluster({ nodes: 1, machine: kv });
  const errors = [];
  const common = { onError: (error) => errors.push(error), heartbeatInterval: 600_000 };
  const startOne = async () => {
    const http = createServer().listen(0, "127.0.0.1");
    await once(http, "listening");
    const store = await cluster.connect();
    const io = new Server(http, {
      adapter: createAdapter(wrap(store), { ...common, ...options }),
      cleanupEmptyChildNamespaces: true,
    });
    const heard = [];
    const connected = once(io.of(isDynamic ? /./ : name), "connection");
    const client = dial(`http://127.0.0.1:${http.address().port}`, {
      transports: ["websocket"],
      reconnection: false,
      timeout: HANG_MS,
    }).io.socket(name);
    client.on("say", (value) => heard.push(value));
    const [socket] = await connected;
    return { io, nsp: socket.nsp, store, client, socket, heard };
  };
  const servers = [await startOne(), await startOne(), await startOne()];
  for (const { nsp } of servers) await counted(nsp, 3);
  const [a, b, c] = servers;
  /** What each client has heard, once everything that `a` has sent has arrived. */
  const heard = async () => {
    a.nsp.emit("say", "end");
    await until("the last broadcast", () => servers.every((one) => one.heard.includes("end")));
    return servers.map((one) => one.heard.splice(0).slice(0, -1));
  };
  const scripts = [];
  /** A new server without a port. */
  const script = async (wrapOwn = (store) => store) => {
    const adapter = createAdapter(wrapOwn(await cluster.connect()), common);
    scripts.push(new Server({ adapter }).of("/"));
    return scripts.at(-1);
  };
  const close = async () => {
    await Promise.all(scripts.map(({ adapter }) => adapter.close()));
    await Promise.all(servers.map(({ io }) => io.close()));
    await cluster.close();
  };
  return { a, b, c, servers, cluster, errors, heard, script, [Symbol.asyncDispose]: close };
}

test("broadcasts, joins, leaves and disconnects reach the right sockets in order", async () => {
  await using all = await start({ name: "/#odd" });
  const { a, b, c } = all;
  a.nsp.except(c.socket.id).socketsJoin("room");
  a.nsp.to("room").emit("say", "in");
  a.nsp.except("room").emit("say", "out");
  a.nsp.local.emit("say", "local");
  a.socket.broadcast.emit("say", "others");
  a.io.emit("say", "another namespace");
  a.nsp.socketsLeave("room");
  a.nsp.to("room").emit("say", "nobody");
  assert.equal(await all.heard(), [
    ["in", "local"],
    ["in", "others"],
    ["out", "others"],
  ]);
  a.nsp.except(c.socket.id).disconnectSockets();
  assert.is(a.socket.connected, false);
  await until("the disconnect", () => b.client.disconnected);
  assert.equal([c.socket.connected, all.errors], [true, []]);
});

test("a broadcast after the adapter's close arrives, and the others do not wait for its server", async () => {
  await using all = await start();
  await all.a.nsp.adapter.close();
  all.a.nsp.emit("say", "left");
  assert.equal(await all.heard(), [["left"], ["left"], ["left"]]);
  await counted(all.b.nsp, 2);
  assert.equal(all.errors, []);
});

test("io.close() ends although the cluster does not answer", async () => {
  let isDown = false;
  const wrap = (store) => ({ ...store, transact: (input) => (isDown ? new Promise(() => {}) : store.transact(input)) });
  await using all = await start({ wrap });
  isDown = true;
  await skipTo(Promise.all(all.servers.map(({ io }) => io.close())));
});

test("remote sockets get what local ones do: toJSON, bytes and large messages", async () => {
  await using all = await start();
  const values = [
    { password: "secret", toJSON: () => "public" },
    { at: new Date(0), none: null, bytes: [Buffer.alloc(0), Uint8Array.of(1, 2, 3).subarray(1), new ArrayBuffer(2)] },
    '"'.repeat(100_000) + "😀x".repeat(50_000),
    Buffer.alloc(300_000, "abc"),
  ];
  for (const value of values) all.a.nsp.emit("say", value);
  const [local, remote] = await all.heard();
  assert.equal([remote.length, remote[0], all.errors], [4, "public", []]);
  assert.ok(JSON.stringify(remote) === JSON.stringify(local) && values[3].equals(remote[3]));
});

test("acknowledgements, fetchSockets and serverSideEmit gather every server's answer", async () => {
  await using all = await start();
  for (const [index, { client, socket, nsp }] of all.servers.entries()) {
    client.on("ask", (answer) => answer(Buffer.of(index)));
    nsp.on("ask", (n, answer) => answer(n + index));
    socket.data = { index, large: "x".repeat(100_000) };
  }
  const { nsp } = all.a;
  assert.equal((await nsp.timeout(HANG_MS).emitWithAck("ask")).map(([byte]) => byte).sort(), [0, 1, 2]);
  assert.equal((await nsp.fetchSockets()).map(({ data }) => data.index).sort(), [0, 1, 2]);
  assert.equal((await nsp.serverSideEmitWithAck("ask", 10)).sort(), [11, 12]);
});

test("in an outage local sockets are served at once and in order, and the others afterwards", async () => {
  await using all = await start();
  const { a, cluster } = all;
  await cluster.kill("a");
  a.nsp.to(all.servers.map(({ socket }) => socket.id)).socketsJoin("room");
  a.nsp.to("room").emit("say", 1);
  a.socket.leave("room");
  a.socket.emit("say", 2);
  a.nsp.emit("say", 3);
  await until("the local messages", () => a.heard.length === 3);
  await cluster.restart("a");
  assert.equal(await all.heard(), [
    [1, 2, 3],
    [1, 3],
    [1, 3],
  ]);
});

test("a server that closes sends what waits, and is forgotten at once", async () => {
  await using all = await start({ heartbeatTimeout: Infinity });
  all.a.nsp.emit("say", "bye");
  await all.a.io.close();
  await all.a.store.close();
  await counted(all.b.nsp, 2);
  assert.equal([await until("the broadcast", () => all.b.heard[0]), all.errors], ["bye", []]);
});

test("errors of encoding throw, those of handlers and publishing are reported, and a silent server is forgotten", async () => {
  await using all = await start({ heartbeatInterval: 200 });
  const { a, b, errors } = all;
  b.nsp.on("fail", (text) => JSON.parse(text));
  for (const emit of ["emit", "serverSideEmit"]) assert.throws(() => a.nsp[emit]("fail", 1n), /BigInt/);
  a.nsp.serverSideEmit("fail", "{");
  await all.heard();
  assert.equal(
    errors.splice(0).map(({ name }) => name),
    ["SyntaxError"],
  );
  await a.store.close();
  a.nsp.emit("say", 1);
  await until("the local message", () => a.heard[0]);
  assert.is(errors[0].code, "Closed");
  await counted(b.nsp, 2);
});

test("a gap is reported with its namespace", async () => {
  const gaps = [];
  const wrap = (store) => ({
    ...store,
    async *watch(options) {
      yield { type: "snapshot", version: options.after - 1, entries: [] };
      yield* store.watch(options);
    },
  });
  await using _ = await start({ wrap, onGap: (name) => gaps.push(name) });
  assert.equal(gaps, ["/", "/", "/"]);
});

test("a slow start is a gap in a namespace that has sockets, and a quick start is none", async () => {
  const gaps = [];
  await using all = await start({ onGap: (name) => gaps.push(name) });
  const { io, client } = all.a;
  const join = async (name, ticks) => {
    const connected = once(io.of(new RegExp(name)), "connection");
    await all.cluster.kill("a");
    // The adapter times its start with these timers. Only the test fires them, so load cannot make a start slow.
    const { setTimer } = systemClock;
    const due = [];
    systemClock.setTimer = (ms, run) => (ms === 100 && due.push(run) ? { cancel() {} } : setTimer(ms, run));
    try {
      client.io.socket(name);
      const [{ nsp }] = await connected;
      const others = [`${name}/empty`, name].map((one) => all.b.io.of(one));
      io.of(`${name}/empty`);
      for (let tick = 0; tick < ticks; tick++) {
        for (const run of due.splice(0)) run();
        await new Promise(setImmediate);
      }
      await all.cluster.restart("a");
      for (const one of [nsp, ...others]) await counted(one, 2);
    } finally {
      systemClock.setTimer = setTimer;
    }
  };
  await join("/quick", 9);
  await join("/slow", 10);
  assert.equal(
    gaps.filter((name) => name !== "/"),
    ["/slow"],
  );
});

test("a connection handler that blocks the event loop causes no gap", async () => {
  const gaps = [];
  await using all = await start({ onGap: (name) => gaps.push(name) });
  const connected = once(all.a.io.of(/busy/), "connection");
  all.a.io.on("new_namespace", () => process.nextTick(() => block(1200)));
  all.a.client.io.socket("/busy");
  const [{ nsp }] = await connected;
  all.b.io.of("/busy");
  await counted(nsp, 2);
  assert.not(gaps.includes("/busy"));
});

/** Makes the servers answer `ask`, and returns what the first one hears. */
function answer({ servers }) {
  const heard = [];
  for (const [index, { nsp }] of servers.entries()) nsp.on("ask", (_, ack) => ack?.(index));
  servers[0].nsp.on("ask", (value) => heard.push(value));
  return heard;
}

test("a new server's emit with acknowledgements reaches the others, and later emits follow it", async () => {
  await using all = await start();
  const heard = answer(all);
  const script = await all.script();
  script.serverSideEmit("ask", 1);
  const answers = script.serverSideEmitWithAck("ask", 2);
  script.serverSideEmit("ask", 3);
  assert.equal((await answers).sort(), [0, 1, 2]);
  await until("the last emit", () => heard.includes(3));
  assert.equal([heard, all.errors], [[1, 2, 3], []]);
});

test("a server that is alone gets no acknowledgements and no error", async () => {
  await using all = await start();
  assert.equal(await all.a.io.of("/alone").serverSideEmitWithAck("ask"), []);
});

test("an emit that waits is sent with the data that it had at its call", async () => {
  await using all = await start();
  const heard = answer(all);
  const script = await all.script();
  const reused = { n: 0, bytes: Buffer.from([0]) };
  const answers = script.serverSideEmitWithAck("ask", reused);
  for (const n of [1, 2]) script.serverSideEmit("ask", Object.assign(reused, { n, bytes: reused.bytes.fill(n) }));
  await answers;
  await until("the last emit", () => heard.length === 3);
  assert.equal(
    heard.map(({ n, bytes }) => `${n} ${bytes[0]}`),
    ["0 0", "1 1", "2 2"],
  );
});

test("an emit that waits for the greeting is an open request, which a close lets end", async () => {
  await using all = await start();
  const heard = answer(all);
  const store = await all.cluster.connect();
  const script = await all.script(() => store);
  const answers = script.serverSideEmitWithAck("ask", 1);
  script.serverSideEmit("ask", 2);
  await script.adapter.close();
  await store.close();
  assert.equal((await answers).sort(), [0, 1, 2]);
  await until("the emit", () => heard.length === 2);
  assert.equal([heard, all.errors], [[1, 2], []]);
});

test("an emit of a namespace that has closed before its greeting gets the others' answers, or none", async () => {
  await using all = await start();
  answer(all);
  const [script, alone] = [await all.script(), all.a.io.of("/alone")];
  await Promise.all([script, alone].map(({ adapter }) => adapter.close()));
  assert.equal((await script.serverSideEmitWithAck("ask", 1)).sort(), [0, 1, 2]);
  assert.equal([await alone.serverSideEmitWithAck("ask", 1), all.errors], [[], []]);
});

test("an emit that waits for the greeting fails when the handle closes", async () => {
  await using all = await start();
  const store = await all.cluster.connect();
  const script = await all.script(() => store);
  await Promise.all([rejection(script.serverSideEmitWithAck("ask", 1), "Closed"), store.close()]);
});

test("an open adapter's own timers do not keep the process alive", async () => {
  await using all = await start();
  for (const name of ["cleanupTimer", "heartbeatTimer"]) assert.is(all.a.nsp.adapter[name].hasRef(), false, name);
});

testOnRealTime("a closed adapter leaves no timer", async () => {
  await using app = await openTest();
  const { setTimeout: set, clearTimeout: clear } = globalThis;
  const timers = new Set();
  globalThis.setTimeout = (run, ms) => {
    const timer = set(() => timers.delete(timer) && run(), ms);
    timers.add(timer);
    return timer;
  };
  globalThis.clearTimeout = (timer) => timers.delete(timer) && clear(timer);
  const { setTimer } = systemClock;
  systemClock.setTimer = (ms, run) => {
    const timer = setTimeout(run, ms);
    return { cancel: () => clearTimeout(timer) };
  };
  try {
    const nsp = new Server({ adapter: createAdapter(app.kv) }).of("/");
    const ended = Promise.allSettled([nsp.serverSideEmitWithAck("ask")]);
    await app.drain();
    await Promise.all([nsp.adapter.close(), ended]);
    await app.drain();
  } finally {
    Object.assign(globalThis, { setTimeout: set, clearTimeout: clear });
    systemClock.setTimer = setTimer;
  }
  assert.is(timers.size, 0);
});

testOnRealTime("an emit with acknowledgements and a close with an open request end under fake timers", async () => {
  await using app = await openTest();
  const nsp = new Server({ adapter: createAdapter(app.kv) }).of("/");
  const { setTimeout: set } = globalThis;
  const limit = within("both calls", Promise.resolve().then(useFakeTimers));
  async function useFakeTimers() {
    globalThis.setTimeout = () => set(() => {}, 0);
    assert.equal(await nsp.serverSideEmitWithAck("ask"), []);
    await Promise.all([nsp.fetchSockets(), nsp.adapter.close()]);
  }
  await limit.finally(() => (globalThis.setTimeout = set));
});

test("a new namespace waits for a server that is slow to answer its greeting", async () => {
  let held: Promise<unknown> | undefined;
  let release: (value?: unknown) => void;
  let listings = 0;
  const wrap = (store) => ({ ...store, transact: (input) => Promise.resolve(held).then(() => store.transact(input)) });
  await using all = await start({ wrap });
  answer(all);
  for (const { client } of all.servers) client.on("ask", (ack) => ack(1));
  held = new Promise((resolve) => (release = resolve));
  const scan = (store) => Object.assign((input) => store.scan(input).finally(() => listings++), store.scan);
  const script = await all.script((store) => ({ ...store, scan: scan(store) }));
  const found = [
    script.fetchSockets(),
    script.serverSideEmitWithAck("ask", 1),
    script.timeout(HANG_MS).emitWithAck("ask"),
  ];
  await until("each request has found the servers silent again", () => listings >= 6);
  release();
  assert.equal([(await Promise.all(found)).map(({ length }) => length), all.errors], [[3, 3, 3], []]);
});

test("fetchSockets finds the servers that Socket.IO has forgotten, and skips one whose session has ended", async () => {
  await using all = await start();
  await all.c.store.close();
  all.a.nsp.adapter.nodesMap.clear();
  const found = await all.a.nsp.fetchSockets();
  assert.equal(found.map(({ id }) => id).sort(), [all.a.socket.id, all.b.socket.id].sort());
});

test("fetchSockets rejects in an outage, also when Socket.IO knows no other server", async () => {
  await using all = await start();
  await all.cluster.kill("a");
  all.a.nsp.adapter.nodesMap.clear();
  await rejection(all.a.nsp.timeout(50).fetchSockets(), "Timeout");
  assert.is((await all.a.nsp.local.fetchSockets()).length, 1);
  await all.cluster.restart("a");
});

test("handshakes and socket data reach the server that asks, and no key holds them", async () => {
  await using all = await start();
  Object.assign(all.b.socket.handshake.auth, { token: "made-up-token" });
  all.b.socket.data = { bytes: Buffer.of(1, 2), user: "made-up-user" };
  const [{ handshake, data }] = await all.a.nsp.in(all.b.socket.id).fetchSockets();
  assert.equal([handshake.auth.token, data], ["made-up-token", all.b.socket.data]);
  const stored = JSON.stringify((await all.a.store.list({ limit: 1000 })).entries);
  assert.match(stored, "sealed");
  assert.not.match(stored, "made-up");
});

test("each process reads the answers of each other one, and no third can", async () => {
  const readers = await Promise.all([newReader(), newReader()]);
  for (const text of ["first", "second"])
    for (const [index, reader] of readers.entries()) {
      const sealed = await seal(text, reader.publicKey);
      assert.is(await reader.unseal(sealed), text);
      assert.is(await readers[1 - index].unseal(sealed).catch(() => "refused"), "refused");
    }
});

test("fetchSockets finds its server's sockets as they were at the call", async () => {
  await using all = await start();
  let found!: Promise<{ id: string }[]>;
  all.a.socket.on("disconnecting", () => (found = all.a.nsp.fetchSockets()));
  all.a.socket.disconnect();
  assert.equal((await found).map(({ id }) => id).sort(), all.servers.map(({ socket }) => socket.id).sort());
});

test("a burst of requests shares its reads, and leaves the handle's calls to others", async () => {
  let reads = 0;
  const wrap = (store) => ({
    ...store,
    scan: Object.assign((input, options) => {
      if (input.prefix.endsWith("/servers/")) reads++;
      return store.scan(input, options);
    }, store.scan),
  });
  await using all = await start({ wrap });
  all.b.client.on("ask", (ack) => ack(1));
  const room = all.a.nsp.to(all.b.socket.id).timeout(HANG_MS);
  const answers = await Promise.all(
    Array.from({ length: 100 }, () => [room.emitWithAck("ask"), room.fetchSockets()]).flat(),
  );
  assert.equal([answers.filter(({ length }) => length === 1).length, all.errors], [200, []]);
  assert.ok(reads <= 3, `${reads} reads`);
});

test("an emit throws when too much waits, and every earlier one arrives", async () => {
  await using all = await start();
  let sent = 0;
  const emitAll = () => {
    for (; sent < 100; sent++) all.a.nsp.to(all.b.socket.id).emit("say", `${sent} ${"x".repeat(500_000)}`);
  };
  assert.throws(emitAll, ({ code }) => code === "Overloaded");
  for (const call of ["serverSideEmit", "socketsJoin", "emit"])
    assert.throws(() => all.a.nsp[call]("say", 1), /MiB of messages wait/);
  await until("the last emit", () => all.b.heard.length === sent);
  const [local, remote] = await all.heard();
  assert.equal([local, remote.map((text) => Number.parseInt(text, 10))], [[], [...Array(sent).keys()]]);
});

test("emits arrive once and in order through a full quota and a write whose outcome is unknown", async () => {
  const faults = [];
  const wrap = (store) => ({
    ...store,
    async transact(input) {
      const fault = JSON.stringify(input).includes("say") ? faults.shift() : undefined;
      if (fault === "QuotaExceeded") throw new ViewstampError(fault, "full");
      const result = await store.transact(input);
      if (fault) throw new ViewstampError(fault, "ended", { outcomeUnknown: true });
      return result;
    },
  });
  await using all = await start({ wrap });
  faults.push("QuotaExceeded", "SessionExpired", "SessionExpired");
  const values = [1, "x".repeat(100_000), 3];
  for (const value of values) all.a.nsp.emit("say", value);
  assert.equal(await all.heard(), [values, values, values]);
  assert.equal([faults, all.errors.map(({ code }) => code)], [[], ["QuotaExceeded"]]);
});

test("a new server's emit with acknowledgements fails in an outage, and works afterwards", async () => {
  await using all = await start();
  const heard = answer(all);
  let endOutage: (value?: unknown) => void;
  const outage = new Promise((resolve) => (endOutage = resolve));
  const script = await all.script((store) => ({
    ...store,
    transact: (input) => outage.then(() => store.transact(input)),
  }));
  // Heartbeats would introduce the others.
  script.adapter.onMessage = () => {};
  await skipTo(rejection(script.serverSideEmitWithAck("ask", 1), "Timeout"));
  delete script.adapter.onMessage;
  endOutage();
  assert.equal([(await script.serverSideEmitWithAck("ask", 2)).length, heard], [3, [2]]);
});

test("an emit fails with the error of a refused greeting, and the next one greets again", async () => {
  await using all = await start();
  answer(all);
  let isRefused = true;
  const refuse = () => Promise.reject(new ViewstampError("Forbidden", "no right"));
  const script = await all.script((store) => ({
    ...store,
    transact: (input) => (isRefused ? refuse() : store.transact(input)),
  }));
  await rejection(script.serverSideEmitWithAck("ask", 1), "Forbidden");
  isRefused = false;
  assert.is((await script.serverSideEmitWithAck("ask", 2)).length, 3);
});

/** Counts the watches that are open, of all servers. */
function countWatches() {
  const watches = { open: 0 };
  const wrap = (store) => ({
    ...store,
    async *watch(options) {
      watches.open++;
      try {
        yield* store.watch(options);
      } finally {
        watches.open--;
      }
    },
  });
  return { watches, wrap };
}

const onDisconnect = ({ socket }, ask) => new Promise((resolve) => socket.on("disconnect", () => resolve(ask())));

test("requests of a disconnect handler are answered before io.close() resolves", async () => {
  await using all = await start();
  const { a } = all;
  answer(all);
  const sockets = onDisconnect(a, () => a.nsp.fetchSockets());
  const answers = onDisconnect(a, () => a.nsp.serverSideEmitWithAck("ask", 1));
  await a.io.close();
  await a.store.close();
  assert.equal([(await sockets).length, (await answers).sort(), all.errors], [2, [1, 2], []]);
  await counted(all.b.nsp, 2);
});

test("a disconnect handler's broadcast of what it has fetched is sent before io.close() resolves", async () => {
  await using all = await start();
  const { a, b } = all;
  onDisconnect(a, async () => a.nsp.emit("say", (await a.nsp.fetchSockets()).length));
  await a.io.close();
  await a.store.close();
  await until("the count", () => b.heard.includes(2));
  assert.equal(all.errors, []);
});

/**
 * `closeSlowly` starts `io.close()`, and holds back all writes until its result is called. No time limit ends that
 * wait.
 */
function holdWrites() {
  let held: Promise<unknown> | undefined;
  const wrap = (store) => ({ ...store, transact: (input) => Promise.resolve(held).then(() => store.transact(input)) });
  function closeSlowly(io) {
    let release: (value?: unknown) => void;
    held = new Promise((resolve) => (release = resolve));
    const { setTimer } = systemClock;
    systemClock.setTimer = (ms, run) => (ms === 3000 ? { cancel() {} } : setTimer(ms, run));
    const closed = io.close();
    systemClock.setTimer = setTimer;
    return () => Promise.all([release(), closed]);
  }
  return { wrap, closeSlowly };
}

const visitor = (port, transport, name = "/") =>
  dial(`http://127.0.0.1:${port}${name}`, { transports: [transport], forceNew: true, reconnection: false });

for (const transport of ["websocket", "polling"]) {
  test(`clients on ${transport} get what was emitted, and are disconnected before io.close() waits`, async () => {
    const { wrap, closeSlowly } = holdWrites();
    await using all = await start({ wrap });
    const { io } = all.a;
    const { port } = io.httpServer.address();
    const [heard, reasons] = [[], []];
    for (const name of ["/", "/admin"])
      io.of(name).on("connection", (socket) => socket.on("disconnect", (reason) => reasons.push(reason)));
    const client = visitor(port, transport).on("say", (value) => heard.push(value));
    await Promise.all([client, client.io.socket("/admin")].map((one) => once(one, "connect")));
    for (const value of [1, 2, 3]) io.emit("say", value);
    const finish = closeSlowly(io);
    await until("the disconnect", () => client.disconnected);
    const returning = visitor(port, transport).on("connect", () => heard.push("connected again"));
    await new Promise((resolve) => returning.io.once("close", resolve).once("error", resolve));
    assert.ok(io.httpServer.listening);
    await finish();
    assert.equal([heard, reasons, all.errors], [[1, 2, 3], ["server shutting down", "server shutting down"], []]);
  });
}

test("io.close() does not wait for the next request of a polling client", async () => {
  const { wrap, closeSlowly } = holdWrites();
  await using all = await start({ wrap });
  const { io } = all.a;
  const finish = closeSlowly(io);
  const connected = once(io.engine, "connection");
  await (await fetch(`http://127.0.0.1:${io.httpServer.address().port}/socket.io/?EIO=4&transport=polling`)).text();
  const [{ readyState }] = await connected;
  await finish();
  assert.is(readyState, "closed");
});

test("a server that listens again after io.close() accepts clients", async () => {
  await using all = await start();
  const { io } = all.a;
  await io.close();
  await once(io.httpServer.listen(0, "127.0.0.1"), "listening");
  await once(visitor(io.httpServer.address().port, "websocket"), "connect");
});

test("a namespace that its last socket has left keeps the connection open", async () => {
  await using all = await start({ name: "/team", isDynamic: true });
  all.a.socket.disconnect();
  await counted(all.b.nsp, 2);
  assert.is(all.a.socket.conn.readyState, "open");
});

test("a close with an open request ends although no timer fires, as under Bun's fake timers", async () => {
  await using app = await openTest();
  const nsp = new Server({ adapter: createAdapter(app.kv) }).of("/");
  const { setTimer } = systemClock;
  systemClock.setTimer = () => ({ cancel() {} });
  const ended = Promise.all([nsp.fetchSockets(), nsp.adapter.close()]);
  await within("the close", ended).finally(() => (systemClock.setTimer = setTimer));
});

test("servers that close together do not wait for each other's responses", async () => {
  await using all = await start();
  const closing = [all.a, all.b];
  const found = closing.map((one) => onDisconnect(one, () => one.nsp.fetchSockets()));
  await Promise.all(closing.map(({ io }) => io.close()));
  for (const sockets of await Promise.all(found))
    assert.equal(
      sockets.map(({ id }) => id),
      [all.c.socket.id],
    );
  assert.equal(all.errors, []);
});

test("a namespace that its last socket has left hears responses, also to later requests, and then no more", async () => {
  const { watches, wrap } = countWatches();
  await using all = await start({ name: "/team", isDynamic: true, wrap });
  const { a, b, c } = all;
  for (const { client } of [b, c]) client.on("ask", (ack) => ack(1));
  const open = (count) => until(`${count} watches`, () => watches.open === count);
  await open(12);
  const sockets = onDisconnect(a, () => a.nsp.fetchSockets());
  a.client.close();
  assert.is((await sockets).length, 2);
  await open(10);
  assert.is((await a.nsp.fetchSockets()).length, 2);
  await open(10);
  assert.equal(await a.nsp.timeout(RESPONSE_MS).emitWithAck("ask"), [1, 1]);
  await skipTo(open(10));
  assert.equal(all.errors, []);
});

test("a client's acknowledgement after its server's adapter has closed causes no error", async () => {
  await using all = await start();
  const asked = once(all.b.client, "ask");
  const answers = all.a.nsp.to(all.b.socket.id).timeout(HANG_MS).emitWithAck("ask");
  const [ack] = await asked;
  await all.b.nsp.adapter.close();
  ack(7);
  assert.equal(await answers, [7]);
  assert.equal(all.errors, []);
});

test("parts of different messages never mix, and an unfinished message is given up", () => {
  const heard = [];
  const hear = assembler(
    "me",
    ({ text }) => heard.push(text.at(-1)),
    () => heard.push("gap"),
  );
  const [x, y, z] = ["x", "y", "z"].map((letter, at) => partsOf({ uid: "u", text: letter.repeat(40_000) }, at + 1));
  for (const part of [x[0], z[0], y[1], z[1]]) hear(part);
  const { now } = Date;
  Date.now = () => now() + 61_000;
  try {
    hear(x[1]);
  } finally {
    Date.now = now;
  }
  assert.equal(heard, ["z", "gap"]);
});

test("bad options and connection state recovery are refused", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const store = await cluster.connect();
  for (const options of [{ key: "a" }, { onError: 1 }, { heartbeatInterval: 0 }, { heartbeatTimeout: 100 }])
    assert.throws(
      () => createAdapter(store, options),
      ({ code }) => code === "InvalidOptions",
    );
  assert.throws(
    () => new Server({ adapter: createAdapter(store), connectionStateRecovery: {} }),
    /connectionStateRecovery/,
  );
});

testOnRealTime.run();
