// The listener's handshake limits and its plain HTTP side, with and without TLS.
import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type HandshakeLimits, type ListenOptions, webSocket } from "../../transports/websocket.ts";
import { authority } from "./certificates.ts";
import { afterwards, cleanUp, echo, eventually, listen, type Place, pair, pattern } from "./recorder.ts";

test.after.each(cleanUp);

const ca = authority();
const transport = webSocket({ tls: { ...ca.issue(), ca: ca.pem } });
const get = (path: string, headers = "Host: node\r\n") => `GET ${path} HTTP/1.1\r\n${headers}\r\n`;
const post = (length: number) => `POST / HTTP/1.1\r\nHost: node\r\nContent-Length: ${length}\r\n\r\n`;
const upgrade = get(
  "/",
  "Host: node\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n",
);

class Raw {
  readonly socket: Socket;
  text = "";
  isClosed = false;

  constructor(socket: Socket) {
    this.socket = socket;
    afterwards(() => socket.destroy());
    socket.on("error", () => {});
    socket.on("data", (data) => (this.text += data));
    socket.on("close", () => (this.isClosed = true));
  }

  says(text: string): Promise<void> {
    return eventually(`the answer ${text}`, () => this.text.includes(text));
  }

  closes(what = "the socket"): Promise<void> {
    return eventually(`the end of ${what}`, () => this.isClosed);
  }
}

/** Without `bytes` it stops after the TCP handshake. */
async function raw({ listener: { url } }: Place, bytes?: string): Promise<Raw> {
  const target = { host: "127.0.0.1", port: Number(new URL(url).port) };
  const isTls = url.startsWith("wss") && bytes !== undefined;
  const client = new Raw(isTls ? connectTls({ ...target, ca: ca.pem }) : connectTcp(target));
  await once(client.socket, isTls ? "secureConnect" : "connect");
  if (bytes) client.socket.write(bytes);
  return client;
}

const mirror = async (request: Request) => new Response(`<${request.method} ${request.url} ${await request.text()}>`);

for (const scheme of ["ws", "wss"]) {
  const start = (limits: Partial<HandshakeLimits>, fetch: ListenOptions["fetch"] = mirror) => {
    const handshake = { maxBytes: 1024, timeoutMs: 60_000, maxPending: 100, ...limits };
    return listen(transport, `${scheme}://127.0.0.1:0`, echo, { handshake, fetch });
  };
  const origin = `${scheme.replace("ws", "http")}://node`;

  test(`${scheme}: the deadline ends a socket that stalls at any stage, but not one that finished its handshake`, async () => {
    const place = await start({ timeoutMs: 1_500 });
    const [dialer, taker] = await pair(transport, place);
    taker.connection.handshakeDone!();
    assert.is(taker.connection.remoteAddress, "127.0.0.1");
    const stages = [undefined, "", "GET / HT", `${post(10)}half`, get("/"), upgrade];
    await Promise.all(stages.map(async (bytes) => (await raw(place, bytes)).closes(JSON.stringify(bytes))));
    await place.taken[1]!.isClosed();
    dialer.connection.send(pattern(100_000, 1));
    await dialer.has(1);
  });

  test(`${scheme}: idle sockets are bounded in number and cannot lock out a dialer`, async () => {
    const place = await start({ maxPending: 3 });
    const [, established] = await pair(transport, place);
    established.connection.handshakeDone!();
    const idle: Raw[] = [];
    while (idle.length < 5) idle.push(await raw(place));
    await pair(transport, place);
    for (const client of idle.slice(0, 3)) await client.closes();
    assert.equal([idle[3]!.isClosed, idle[4]!.isClosed, established.end], [false, false, undefined]);
  });

  test(`${scheme}: too many bytes before the handshake ends close the connection unread`, async () => {
    const place = await start({});
    const [dialer, taker] = await pair(transport, place);
    dialer.connection.send(pattern(500, 1));
    await dialer.has(1);
    dialer.connection.send(pattern(600, 2));
    assert.match((await taker.isClosed()).reason, "larger than 1024 bytes");
    assert.is(taker.frames.length, 1);

    // The header of a 64 KiB frame that is never completed.
    const client = await raw(place, upgrade);
    await client.says("101");
    client.socket.write(Buffer.concat([Buffer.from("82feffff00000000", "hex"), Buffer.alloc(2_000)]));
    await client.closes();
    await (await raw(place, get("/", `Cookie: ${"x".repeat(20_000)}\r\n`))).closes();
  });

  test(`${scheme}: HTTP requests reach the handler, in order, on one socket`, async () => {
    const client = await raw(await start({}), `${get("/a?b=%20")}${post(4)}body${get("/c")}`);
    await client.says("/c >");
    assert.equal(client.text.match(/<.*>/g), [
      `<GET ${origin}/a?b=%20 >`,
      `<POST ${origin}/ body>`,
      `<GET ${origin}/c >`,
    ]);
  });

  test(`${scheme}: an invalid request gets 400 and a failing handler 500`, async () => {
    const place = await start({}, () => Promise.reject(new Error("private")));
    for (const bytes of [get("/", "Host: a/b\r\n"), get("/", "Host: [\r\n"), get("*")])
      await (await raw(place, bytes)).says("HTTP/1.1 400");
    await (await raw(place, get("/"))).says("HTTP/1.1 500");
  });

  test(`${scheme}: a streamed response outlives the deadline, and is cancelled when the client leaves`, async () => {
    const seen: string[] = [];
    let send = (_text: string): void => {};
    const place = await start({ timeoutMs: 1_500 }, (request) => {
      request.signal.addEventListener("abort", () => seen.push("aborted"));
      const begin = (stream: ReadableStreamDefaultController) => {
        send = (text) => stream.enqueue(new TextEncoder().encode(text));
        send("first");
      };
      return new Response(new ReadableStream({ start: begin, cancel: () => void seen.push("cancelled") }));
    });
    const client = await raw(place, get("/"));
    await client.says("first");
    await (await raw(place)).closes();
    send("second");
    await client.says("second");
    client.socket.destroy();
    await eventually("the cancellation", () => seen.length === 2);
  });

  test(`${scheme}: a client that does not read its response is dropped`, async () => {
    let isCancelled = false;
    const endless = new ReadableStream({
      pull: (stream) => stream.enqueue(new Uint8Array(1 << 20)),
      cancel: () => {
        isCancelled = true;
      },
    });
    let stopReading = (): void => {};
    const { listener } = await start({ timeoutMs: 1_500 }, () => {
      stopReading();
      return new Response(endless);
    });
    // A paused TLS socket goes on reading on Deno, so a TCP proxy stops reading instead.
    const proxy = createServer((outer) => {
      const inner = connectTcp(Number(new URL(listener.url).port), "127.0.0.1");
      for (const socket of [outer, inner]) afterwards(() => socket.destroy());
      for (const socket of [outer, inner]) socket.on("error", () => {});
      outer.pipe(inner).pipe(outer);
      stopReading = () => void inner.unpipe(outer).pause();
    }).listen(0, "127.0.0.1");
    afterwards(() => proxy.close());
    await once(proxy, "listening");
    const url = `${scheme}://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    await raw({ listener: { ...listener, url }, taken: [] }, get("/"));
    await eventually("the cancellation", () => isCancelled);
  });
}

test.run();
