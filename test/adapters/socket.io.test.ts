// Real Socket.IO servers, each with one client.
import { once } from "node:events";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCluster } from "../../mod.ts";
import { assembler, partsOf } from "../../src/adapters/socket.io/parts.ts";
import { createAdapter } from "../../src/adapters/socket.io.ts";
import { kv } from "../../src/entry/kv.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";

const counted = (nsp, count) => until(`${count} servers`, async () => (await nsp.adapter.serverCount()) === count);

async function start({ name = "/", wrap = (store) => store, ...options } = {}) {
  const cluster = await startCluster({ nodes: 1, machine: kv });
  const errors = [];
  const startOne = async () => {
    const http = createServer().listen(0, "127.0.0.1");
    await once(http, "listening");
    const store = await cluster.connect();
    const io = new Server(http, {
      adapter: createAdapter(wrap(store), { onError: (error) => errors.push(error), ...options }),
    });
    const [nsp, heard] = [io.of(name), []];
    const client = dial(`http://127.0.0.1:${http.address().port}`, {
      transports: ["websocket"],
      reconnection: false,
    }).io.socket(name);
    client.on("say", (value) => heard.push(value));
    const [socket] = await once(nsp, "connection");
    return { io, nsp, store, client, socket, heard };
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
  const close = async () => {
    await Promise.all(servers.map(({ io }) => io.close()));
    await cluster.close();
  };
  return { a, b, c, servers, cluster, errors, heard, [Symbol.asyncDispose]: close };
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
  await using all = await start({ heartbeatInterval: 600_000 });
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
  await within(30_000, "the close", all.a.io.close());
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
  assert.equal((await nsp.timeout(3000).emitWithAck("ask")).map(([byte]) => byte).sort(), [0, 1, 2]);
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

test("errors of encoding, handlers and publishing are reported, and a silent server is forgotten", async () => {
  await using all = await start({ heartbeatInterval: 200 });
  const { a, b, errors } = all;
  b.nsp.on("fail", (text) => JSON.parse(text));
  a.nsp.serverSideEmit("fail", 1n);
  a.nsp.serverSideEmit("fail", "{");
  await all.heard();
  assert.equal(
    errors.splice(0).map(({ name }) => name),
    ["TypeError", "SyntaxError"],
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

test("parts of different messages never mix, and an unfinished message is given up", () => {
  const heard = [];
  const hear = assembler(
    "me",
    ({ text }) => heard.push(text.at(-1)),
    () => heard.push("gap"),
  );
  const [x, y, z] = ["x", "y", "z"].map((letter) => partsOf({ uid: "u", text: letter.repeat(40_000) }));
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

test.run();
