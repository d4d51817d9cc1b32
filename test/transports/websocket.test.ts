// The WebSocket transport: the conformance suite, and what only a network can do to it.
import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import WebSocket, { WebSocketServer } from "ws";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { MAX_FRAME_BYTES } from "../../src/kernel/protocol/transport.ts";
import { type WebSocketOptions, webSocket as withUsualTimeouts } from "../../transports/websocket.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { testTransport } from "./conformance.ts";
import { mockDns } from "./mock-dns.ts";
import { afterwards, cleanUp, dial, echo, listen, pair, pattern, type Recorder } from "./recorder.ts";
import { HOUR_MS, holdLongTimers, webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

const anyPort = "ws://127.0.0.1:0";

testTransport({
  name: "WebSocket",
  transport: () => webSocket(),
  freshUrl: () => anyPort,
  badUrls: [
    "",
    "garbage",
    "http://127.0.0.1:7001",
    "ws://127.0.0.1",
    "ws://:7001",
    "ws://127.0.0.1:70000",
    "ws://a b:1",
  ],
});

test("unknown and impossible options are refused", () => {
  for (const [options, hint] of [
    [{ dialTimeout: 1 }, "dialTimeoutMs"],
    [{ toString: 1 }, "toString"],
    [{ dialTimeoutMs: 0 }, "from 1"],
    [{ probeMs: 2_000.5 }, "2000.5"],
    [{ dialTimeoutMs: "1" }, "whole number"],
    [{ dialTimeoutMs: 2 ** 31 }, "2147483647"],
    [{ closeTimeoutMs: Number.NaN }, "NaN"],
    [{ origins: "https://app.example" }, "a list"],
    [{ origins: null }, "a list"],
    [{ origins: [1] }, '"1"'],
    ...[
      "",
      "app.example",
      "https://app.example/",
      "https://App.example",
      "https://app.example:443",
      "https://*.example",
    ].map((origin) => [{ origins: ["*", origin] }, `"${origin}"`] as const),
    // Any page can have the origin "null"; a node's address is no page's origin.
    ...["null", "ws://127.0.0.1:7001"].map((origin) => [{ origins: [origin] }, `"${origin}"`] as const),
  ] as const) {
    assert.throws(
      () => webSocket(options as WebSocketOptions),
      (error: { code: string; message: string }) => error.code === "InvalidOptions" && error.message.includes(hint),
      JSON.stringify(options),
    );
  }
  webSocket({ dialTimeoutMs: 1, closeTimeoutMs: 1 });
  webSocket({ origins: ["http://127.0.0.1:8080", "http://[::1]:8080", "chrome-extension://abc", "*"] });
});

test("a listener on port 0 tells its real port, and keeps its path", async () => {
  const place = await listen(webSocket(), `${anyPort}/cluster`, echo);
  assert.match(place.listener.url, /^ws:\/\/127\.0\.0\.1:[1-9]\d*\/cluster$/);
  const [dialer] = await pair(webSocket(), place);
  dialer.connection.send(pattern(10, 1));
  await dialer.has(1);
  const elsewhere = dial(webSocket(), place.listener.url.replace("/cluster", "/other"));
  const { refused, reason } = await elsewhere.isClosed();
  assert.is(refused, false);
  assert.match(reason, "404");
});

test("names and IPv6 addresses can be listened at", async () => {
  const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === "::1"));
  for (const url of ["ws://localhost:0", ...(hasIpv6 ? ["ws://[::1]:0"] : [])]) {
    const place = await listen(webSocket(), url, echo);
    assert.is(place.listener.url.replace(/\d+$/, "0"), url);
    const [dialer] = await pair(webSocket(), place);
    await place.listener.close();
    await dialer.isClosed();
    assert.is((await dial(webSocket(), place.listener.url).isClosed()).refused, true, url);
  }
});

test("an address that is not of this machine can't be listened at", async () => {
  mockDns(() => "ENOTFOUND");
  for (const url of ["ws://192.0.2.77:7001", "ws://no-such-host.test:7001"]) {
    const error = await rejection(listen(webSocket(), url), ViewstampError);
    assert.is(error.code, "InvalidOptions");
    assert.match(error.message, url);
  }
});

test("plain HTTP is told to upgrade", async () => {
  const place = await listen(webSocket(), anyPort);
  const response = await fetch(place.listener.url.replace("ws:", "http:"));
  assert.is(response.status, 426);
  assert.is(response.headers.get("upgrade"), "websocket");
  assert.match(await response.text(), "WebSocket");
  assert.is(place.taken.length, 0);
});

test("web pages are refused, and told why, unless their origin is listed", async () => {
  const page = "https://app.example";
  for (const [options, origin, isTaken] of [
    [{}, page, false],
    [{}, "null", false],
    [{}, "", false],
    [{ origins: [] }, page, false],
    [{ origins: [page] }, "https://evil.example", false],
    [{ origins: [page] }, `${page}:8443`, false],
    [{ origins: [page] }, page, true],
    [{ origins: ["http://127.0.0.1:8080", page] }, page, true],
    [{ origins: ["*"] }, "null", true],
    [{}, "http://localhost:5173", false],
    ...[
      "http://localhost:5173",
      "https://localhost",
      "http://app.localhost:3",
      "http://127.0.0.1:80",
      "http://[::1]:1",
    ].map((origin) => [{ origins: ["localhost"] }, origin, true] as const),
    ...["http://localhost.evil.example", "http://evillocalhost", "http://127.0.0.1.evil.example", "null", page].map(
      (origin) => [{ origins: ["localhost"] }, origin, false] as const,
    ),
  ] as const) {
    const place = await listen(webSocket(options), anyPort, echo);
    const answer = await upgradeFrom(origin, place.listener.url);
    assert.match(
      answer,
      isTaken ? /^HTTP\/1.1 101 / : /^HTTP\/1.1 403 .*\r\n\r\n.*webSocket\(\{ origins \}\)[^\n]*\n$/s,
    );
    // What is no web page sends no origin.
    await pair(webSocket(), place);
    assert.is(place.taken.length, isTaken ? 2 : 1, `${origin} at ${JSON.stringify(options)}`);
  }
});

test("text frames and too large ones end their connection with a reason, and no other", async () => {
  const place = await listen(webSocket(), anyPort, echo);
  const [dialer] = await pair(webSocket(), place);
  for (const [message, code, reason] of [
    ["text", 1003, /text/],
    [new Uint8Array(MAX_FRAME_BYTES + 1), 1009, /max payload/i],
  ] as const) {
    const outsider = await openSocket(place.listener.url);
    outsider.send(message);
    const [closeCode] = await once(outsider, "close");
    assert.is(closeCode, code);
    const taker = place.taken.at(-1)!;
    assert.match((await taker.isClosed()).reason, reason);
    assert.equal(taker.events, ["opened", "closed"]);
  }
  dialer.connection.send(pattern(10, 1));
  await dialer.has(1);
});

test("text frames and too large ones from a listener end the dialer's connection with a reason", async () => {
  for (const [message, reason] of [
    ["text", /text/],
    [new Uint8Array(MAX_FRAME_BYTES + 1), /max payload/i],
  ] as const) {
    const { url } = await strangeServer((socket) => socket.send(message));
    const dialer = dial(webSocket(), url);
    assert.match((await dialer.isClosed()).reason, reason);
    assert.equal(dialer.events, ["opened", "closed"]);
  }
});

test("bytes that are no HTTP, and half a handshake, do the listener no harm", async () => {
  const place = await listen(webSocket(), anyPort);
  const port = Number(new URL(place.listener.url).port);
  const sockets: Socket[] = [];
  for (const bytes of [pattern(1_000, 1), "GET / HTTP/1.1\r\nUpgrade: websocket\r\n", `${halfUpgrade}\r\n`, "G"]) {
    const socket = connectTcp(port, "127.0.0.1");
    socket.on("error", () => {});
    await once(socket, "connect");
    socket.write(bytes);
    sockets.push(socket);
  }
  await pair(webSocket(), place);
  assert.is(place.taken.length, 1);
  const gone = sockets.map((socket) => socket.destroyed || once(socket, "close"));
  for (const socket of sockets) socket.resume();
  await place.listener.close();
  await Promise.all(gone);
});

test("an unanswered dial ends in time", async () => {
  const held: Socket[] = [];
  const silent = createServer((socket) => {
    held.push(socket.on("error", () => {}));
  }).listen(0, "127.0.0.1");
  await once(silent, "listening");
  afterwards(() => {
    for (const socket of held) socket.destroy();
    silent.close();
  });
  const dialer = dial(webSocket({ dialTimeoutMs: 50 }), `ws://127.0.0.1:${(silent.address() as AddressInfo).port}`);
  assert.equal(await dialer.isClosed(), { refused: false, reason: "no answer within 50 ms" });

  const url = `ws://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const reasonWith = (options) =>
    new Promise((end) =>
      withUsualTimeouts(options).dial(url, { dialTimeoutMs: 70, closed: ({ reason }) => end(reason) }),
    );
  assert.is(await reasonWith({}), "no answer within 70 ms", "the caller's limit replaces the default");
  assert.is(await reasonWith({ dialTimeoutMs: 50 }), "no answer within 50 ms", "but not the user's");
});

test("the time limits of dialing and closing don't touch an open connection", async () => {
  const place = await listen(webSocket(), anyPort, echo);
  const advance = holdLongTimers();
  const dialer = dial(webSocket({ dialTimeoutMs: HOUR_MS, closeTimeoutMs: HOUR_MS }), place.listener.url);
  await dialer.isOpen();
  advance(HOUR_MS);
  dialer.connection.send(pattern(10, 1));
  await dialer.has(1);
});

test("a peer that doesn't read is seen in queuedBytes, and can be cut off", async () => {
  const place = await listen(webSocket(), anyPort);
  const outsider = await openSocket(place.listener.url);
  outsider.pause();
  const { url, sockets } = await strangeServer((socket) => socket.pause());
  const dialer = dial(webSocket(), url);
  await dialer.isOpen();
  await until("accepted", () => sockets.length === 1);
  for (const end of [place.taken[0]!, dialer]) {
    await fillUp(end);
    assert.ok(end.connection.queuedBytes > 4 * MAX_FRAME_BYTES, `${end.connection.queuedBytes}`);
    end.connection.close("too slow", true);
    assert.is(end.connection.queuedBytes, 0);
    assert.is((await end.isClosed()).reason, "too slow");
  }
});

test("a close in good order that the peer doesn't answer ends in time", async () => {
  const { url } = await strangeServer((socket) => socket.pause());
  const dialer = dial(webSocket({ closeTimeoutMs: 50 }), url);
  await dialer.isOpen();
  await fillUp(dialer);
  dialer.connection.close("good night");
  assert.equal(await dialer.isClosed(), { refused: false, reason: "good night" });
});

test("a listener ends the connection of a machine that is gone without a word, and of no other", async () => {
  const advance = holdLongTimers();
  const place = await listen(webSocket({ probeMs: HOUR_MS }), anyPort, echo);
  const [dialer, taker] = await pair(webSocket(), place);
  const gone = await openSocket(place.listener.url);
  gone.pause();
  for (let step = 1; step <= 20; step++) {
    advance(HOUR_MS / 2);
    // This frame follows the ping, so the dialer has answered that when it arrives.
    taker.connection.send(pattern(10, step));
    await dialer.has(step);
  }
  assert.match((await place.taken[1]!.isClosed()).reason, `${HOUR_MS} ms`);
  assert.equal(taker.events, ["opened"]);
});

test("a long reason is cut between characters", async () => {
  const place = await listen(webSocket(), anyPort);
  const [dialer, taker] = await pair(webSocket(), place);
  dialer.connection.close("€".repeat(100));
  assert.is((await taker.isClosed()).reason, "€".repeat(41));
});

const halfUpgrade = "GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n";

/** All that the listener says to a web page's upgrade; it is asked to close what it takes. */
async function upgradeFrom(origin: string, url: string): Promise<string> {
  const socket = connectTcp(Number(new URL(url).port), "127.0.0.1");
  afterwards(() => socket.destroy());
  let answer = "";
  socket.setEncoding("latin1").on("data", (text) => {
    answer += text;
    if (answer.startsWith("HTTP/1.1 101")) socket.end();
  });
  const key = "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
  socket.write(`${halfUpgrade}${key}Origin: ${origin}\r\n\r\n`);
  await once(socket, "close");
  return answer;
}

async function openSocket(url: string): Promise<WebSocket> {
  const socket = new WebSocket(url, { perMessageDeflate: false });
  afterwards(() => socket.terminate());
  socket.on("error", () => {});
  await once(socket, "open");
  return socket;
}

/** A WebSocket server that is not ours. */
async function strangeServer(greet: (socket: WebSocket) => void): Promise<{ url: string; sockets: WebSocket[] }> {
  const sockets: WebSocket[] = [];
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0, perMessageDeflate: false });
  server.on("connection", (socket) => {
    socket.on("error", () => {});
    sockets.push(socket);
    greet(socket);
  });
  await once(server, "listening");
  afterwards(() => {
    for (const socket of sockets) socket.terminate();
    server.close();
  });
  return { url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`, sockets };
}

/** Sends until the network takes no more. */
async function fillUp(end: Recorder): Promise<void> {
  let quiet = 0;
  for (let sent = 0; quiet < 5 && sent < 64; sent++) {
    const before = end.connection.queuedBytes;
    end.connection.send(new Uint8Array(MAX_FRAME_BYTES));
    await new Promise((resolve) => setTimeout(resolve, 1));
    quiet = end.connection.queuedBytes >= before + MAX_FRAME_BYTES ? quiet + 1 : 0;
  }
  assert.is(quiet, 5, "the network took everything");
}

test.run();
