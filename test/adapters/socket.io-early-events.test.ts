// A handler that awaits the adapter before it adds its listeners hears what it would hear with the default adapter.
import { once } from "node:events";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import * as assert from "uvu/assert";
import { startCluster } from "../../mod.ts";
import { MAX_HELD_BYTES } from "../../src/adapters/socket.io/held-events.ts";
import { createAdapter } from "../../src/adapters/socket.io.ts";
import { kv } from "../../src/entry/kv.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import { until } from "../harness/virtual-time.ts";
import { HANG_MS } from "../harness/within.ts";
import { seedsOf } from "../services/jobs/runs.ts";
import { test } from "./socket.io-time.ts";

/** One server, whose requests wait for the cluster until `resume`. */
async function start() {
  const cluster = await startCluster({ nodes: 1, machine: kv });
  const store = await cluster.connect();
  let paused: Promise<void>;
  let resume: () => void;
  const pause = () => {
    paused = new Promise((resolve) => (resume = resolve));
  };
  pause();
  const scan = Object.assign((input) => paused.then(() => store.scan(input)), { live: store.scan.live });
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const io = new Server(http, { adapter: createAdapter({ ...store, scan }) });
  const clients = [];
  return {
    io,
    resume: () => resume(),
    pause,
    /** `arrived` resolves once the server has read all that the client has sent. */
    async join(name = "/") {
      const options = { transports: ["websocket"], reconnection: false, forceNew: true };
      const connected = once(io.of(name), "connection");
      const client = dial(`http://127.0.0.1:${http.address().port}${name}`, options);
      clients.push(client);
      const [socket] = await connected;
      let [sent, read] = [0, 0];
      client.io.engine.on("packetCreate", ({ type }) => type === "message" && sent++);
      socket.conn.on("data", () => read++);
      await once(client, "connect");
      return { client, socket, arrived: () => until("the events", () => read === sent) };
    },
    async [Symbol.asyncDispose]() {
      resume();
      for (const client of clients) client.close();
      await io.close();
      await cluster.close();
    },
  };
}

const WAITS = [
  (socket) => socket.nsp.fetchSockets(),
  (socket) => socket.nsp.server.in("room").fetchSockets(),
  (socket) => socket.nsp.serverSideEmitWithAck("opened"),
  (socket) => socket.nsp.to("an empty room").timeout(HANG_MS).emitWithAck("anyone"),
];

test("every event and the disconnect arrive once and in order, wherever the listeners stand among the waits", async () => {
  await using server = await start();
  for (const seed of new Set([...seedsOf(15, 40), 2143941953])) {
    const random = new Random(seed);
    const waits = Array.from({ length: random.pick([1, 2, 3]) }, () => random.pick(WAITS.slice(0, 3)));
    if (random.pick([true, false])) waits.push(WAITS[3]);
    const place = () => Math.min(waits.length, random.pick([0, 1, 2, 3, 4]));
    const places = { a: place(), b: place(), c: place(), disconnect: place() };
    const sent = Array.from({ length: random.pick([0, 1, 5, 20]) }, (_, n) => `${random.pick(["a", "b", "c"])}${n}`);
    const [hasLogger, leaves] = [random.pick([true, false]), random.pick([true, false])];
    const [heard, logged, answers] = [[], [], []];
    let isSetUp = false;
    server.pause();
    server.io.of(`/${seed}`).on("connection", async (socket) => {
      if (hasLogger) socket.onAny((name, n) => logged.push(name + n));
      for (let step = 0; step <= waits.length; step++) {
        for (const name of ["a", "b", "c"].filter((one) => places[one] === step))
          socket.on(name, (n, answer) => answer(heard.push(name + n)));
        if (places.disconnect === step) socket.on("disconnect", () => heard.push("disconnect"));
        await waits[step]?.(socket);
      }
      isSetUp = true;
    });
    const { client, arrived } = await server.join(`/${seed}`);
    for (const event of sent) client.emit(event[0], event.slice(1), (count) => answers.push(count));
    // With any adapter, Socket.IO drops the events that it reads together with a disconnect, unless something is held.
    if (places.disconnect === 0 && sent.every(([name]) => places[name] === 0)) await arrived();
    if (leaves) client.disconnect();
    await arrived();
    server.resume();
    const expected = leaves ? [...sent, "disconnect"] : sent;
    await until(`the events of seed ${seed}`, () => isSetUp && heard.length >= expected.length);
    assert.equal(heard, expected, `seed ${seed}`);
    assert.equal(logged, hasLogger ? sent : [], `seed ${seed}`);
    if (!leaves) await until(`the answers of seed ${seed}`, () => answers.length === sent.length);
    client.close();
  }
});

test("an event that has a listener does not wait for the cluster, nor does a disconnect", async () => {
  await using server = await start();
  const heard = [];
  server.io.on("connection", async (socket) => {
    socket.on("chat", (text) => heard.push(text)).on("disconnect", () => heard.push("gone"));
    await server.io.fetchSockets();
    heard.push("fetched");
  });
  const { client } = await server.join();
  client.emit("chat", "hello");
  await until("the event", () => heard.length === 1);
  client.disconnect();
  await until("the disconnect", () => heard.length === 2);
  assert.equal(heard, ["hello", "gone"]);
  server.resume();
  await until("the answer", () => heard.length === 3);
});

test("middleware that is added after the wait checks the held events", async () => {
  await using server = await start();
  const heard = [];
  server.io.on("connection", async (socket) => {
    socket.onAny(() => {});
    await server.io.fetchSockets();
    socket.on("chat", (text) => heard.push(text)).on("error", ({ message }) => heard.push(message));
    socket.use(([, text], next) => next(text === "rude" ? new Error("refused") : undefined));
  });
  const { client, arrived } = await server.join();
  client.emit("chat", "rude").emit("chat", "kind");
  await arrived();
  server.resume();
  await until("both events", () => heard.length === 2);
  assert.equal(heard, ["refused", "kind"]);
});

test("an event that never gets a listener lets the later ones pass when the wait ends", async () => {
  await using server = await start();
  const heard = [];
  server.io.on("connection", (socket) => void socket.on("chat", (text) => heard.push(text)).nsp.fetchSockets());
  const { client, arrived } = await server.join();
  client.emit("unknown").emit("chat", "hello");
  await arrived();
  server.resume();
  await until("the event", () => heard.length === 1);
});

test("a wait that is older than a socket holds its event without a listener, and delays no other", async () => {
  await using server = await start();
  const heard = [];
  const fetched = server.io.fetchSockets();
  server.io.on("connection", async (socket) => {
    socket.on("chat", () => heard.push("chat"));
    await fetched;
    socket.once("late", () => heard.push("late"));
  });
  const { client } = await server.join();
  client.emit("late").emit("chat");
  await until("the event with a listener", () => heard.length === 1);
  server.resume();
  await until("the held event", () => heard.length === 2);
  assert.equal(heard, ["chat", "late"]);
});

test("a socket's held events are bounded", async () => {
  await using server = await start();
  const heard = [];
  server.io.on("connection", async (socket) => {
    socket.on("chat", (text) => heard.push(text));
    await server.io.fetchSockets().finally(() => heard.push("fetched"));
  });
  const { client, arrived } = await server.join();
  client.emit("unknown").emit("chat", "hello");
  // The count begins with the first held event, and Deno reads several frames before Socket.IO sees that one.
  await arrived();
  assert.equal(heard, []);
  for (let n = 0; n < 9; n++) client.emit("unknown", "x".repeat(MAX_HELD_BYTES / 8));
  await until("the event", () => heard.length > 0);
  assert.equal(heard, ["hello"]);
  server.resume();
  await until("the answer", () => heard.length === 2);
});

test("the server's own disconnect takes effect at once", async () => {
  await using server = await start();
  const { client, socket, arrived } = await server.join();
  const fetched = server.io.fetchSockets();
  client.emit("unknown");
  await arrived();
  socket.disconnect();
  assert.is(server.io.of("/").sockets.size, 0);
  server.resume();
  await fetched;
});

test.run();
