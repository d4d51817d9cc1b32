// The listener's handshake limits and its plain HTTP side, with and without TLS.
import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { HandshakeLimits, ListenOptions } from "../../transports/websocket.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { until } from "../harness/until.ts";
import { authority } from "./certificates.ts";
import { afterwards, cleanUp, echo, listen, type Place, pair, pattern } from "./recorder.ts";
import { HOUR_MS, holdLongTimers, webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

const ca = authority();
const tls = { ...ca.issue(), ca: ca.pem };
const transport = webSocket({ tls });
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

  says(text: string) {
    return until(`the answer ${text}`, () => this.text.includes(text));
  }

  /** The listener may not have started its timer yet, so `advance` is called until the socket closes. */
  closes(advance?: (ms: number) => void) {
    return until("the end of the socket", () => {
      advance?.(HOUR_MS);
      return this.isClosed;
    });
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
  type Limits = Partial<HandshakeLimits> & ListenOptions & { idleTimeoutMs?: number | undefined };
  const start = (given: Limits, fetch: ListenOptions["fetch"] = mirror) => {
    const { idleTimeoutMs, ...limits } = { idleTimeoutMs: HOUR_MS, ...given };
    const handshake = { maxBytes: 1024, timeoutMs: HOUR_MS, maxPending: 100, ...limits };
    const server = webSocket({ ...(scheme === "wss" && { tls }), idleTimeoutMs });
    return listen(server, `${scheme}://127.0.0.1:0`, echo, { ...limits, handshake, fetch });
  };
  const origin = `${scheme.replace("ws", "http")}://node`;

  test(`${scheme}: the deadline ends a socket that stalls at any stage, but not one that finished its handshake`, async () => {
    const advance = holdLongTimers();
    let requests = 0;
    const place = await start({ idleTimeoutMs: undefined }, (request) => {
      requests++;
      return mirror(request);
    });
    const [dialer, taker] = await pair(transport, place);
    taker.connection.handshakeDone!();
    assert.is(taker.connection.remoteAddress, "127.0.0.1");
    const stalled = await Promise.all([undefined, "", "GET / HT", upgrade].map((bytes) => raw(place, bytes)));
    const served = await raw(place, get("/first"));
    const uploading = await raw(place, `${post(8)}half`);
    await Promise.all([stalled.at(-1)!.says("101"), served.says("/first >"), until("both", () => requests === 2)]);
    for (const client of stalled) await client.closes(advance);
    await place.taken[1]!.isClosed();
    dialer.connection.send(pattern(100_000, 1));
    await dialer.has(1);
    assert.match(served.text, /Keep-Alive: timeout=75/i);
    uploading.socket.write("half");
    await uploading.says("halfhalf>");
    served.socket.write(get("/second"));
    await served.says("/second >");
  });

  test(`${scheme}: the idle limit ends a served socket and a stalled body, but not a slow one`, async () => {
    const advance = holdLongTimers();
    let bytes = 0;
    const place = await start({}, async ({ body }) => {
      for await (const chunk of body ?? []) bytes += chunk.length;
      return new Response("<read>");
    });
    const [served, stalled, slow] = await Promise.all(
      [get("/"), `${post(10)}half`, post(15)].map((one) => raw(place, one)),
    );
    await served!.says("<read>");
    for (let sent = 1; sent <= 15; sent++) {
      slow!.socket.write("x");
      await until("the byte is read", () => bytes === "half".length + sent);
      advance(HOUR_MS / 10);
    }
    await slow!.says("<read>");
    await stalled!.says("HTTP/1.1 408");
    await Promise.all([served!.closes(), stalled!.closes()]);
  });

  test(`${scheme}: served sockets give way, oldest first, when clients need their descriptors`, async () => {
    let spare = 10;
    const place = await start({ maxPending: 2, spareClients: () => spare });
    const served: Raw[] = [];
    while (served.length < 5) {
      served.push(await raw(place, get("/")));
      await served.at(-1)!.says(">");
    }
    assert.not(served.some(({ isClosed }) => isClosed));
    spare = 2;
    await pair(transport, place);
    for (const client of served.slice(0, 3)) await client.closes();
    served[3]!.socket.write(get("/again"));
    await served[3]!.says("/again >");
  });

  test(`${scheme}: a connection serves the next request after a body that was read only in part`, async () => {
    const place = await start({}, async (request) => {
      await request.body?.getReader().read();
      return new Response(`<${request.method}>`);
    });
    await (await raw(place, post(1_000_000) + "x".repeat(1_000_000) + get("/"))).says("<GET>");
  });

  test(`${scheme}: incomplete frames and pipelined requests share a bound, and the stalled socket goes first`, async () => {
    const warnings: string[] = [];
    const limits = { maxBytes: 1e9, maxBufferedBytes: 1_000_000, warn: (text: string) => warnings.push(text) };
    const place = await start(limits, () => new Promise(() => {}));
    const [dialer] = await pair(transport, place);
    const stalled = [await raw(place, upgrade), await raw(place, upgrade)];
    for (const client of stalled) {
      await client.says("101");
      // The header of a 1 MiB frame, and 600 kB of it.
      client.socket.write(Buffer.concat([Buffer.from("82ff000000000010000000000000", "hex"), Buffer.alloc(600_000)]));
    }
    await until("the end of a stalled socket", () => stalled.some(({ isClosed }) => isClosed));
    for (let count = 1; count <= 20; count++) dialer.connection.send(pattern(200_000, count));
    await dialer.has(20);
    assert.is(stalled.filter(({ isClosed }) => isClosed).length, 1);
    await (await raw(place, get("/").repeat(200))).closes();
    assert.is(warnings.filter((text) => text.startsWith("closing stalled connections")).length, 1);
  });

  test(`${scheme}: a target in absolute form is served, and its host counts`, async () => {
    const place = await start({});
    await (await raw(place, get("http://other:1/a?b"))).says(`<GET ${origin.replace("node", "other:1")}/a?b >`);
    await (await raw(place, get("http://other/a/../b"))).says("HTTP/1.1 400");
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

  test(`${scheme}: a large body that the handler ignores does not block the next request`, async () => {
    const place = await start({}, ({ method }) => new Response(`<${method}>`));
    const client = await raw(place, post(600_000) + "x".repeat(600_000));
    await client.says("<POST>");
    client.socket.write(get("/"));
    await client.says("<GET>");
  });

  test(`${scheme}: a streamed response outlives the deadline, and is cancelled when the client leaves`, async () => {
    const seen: string[] = [];
    let send = (_text: string): void => {};
    const advance = holdLongTimers();
    const place = await start({}, (request) => {
      request.signal.addEventListener("abort", () => seen.push("aborted"));
      const begin = (stream: ReadableStreamDefaultController) => {
        send = (text) => stream.enqueue(new TextEncoder().encode(text));
        send("first");
      };
      return new Response(new ReadableStream({ start: begin, cancel: () => void seen.push("cancelled") }));
    });
    const client = await raw(place, get("/"));
    await client.says("first");
    await (await raw(place)).closes(advance);
    send("second");
    await client.says("second");
    // The handler has dropped its request, and keeps only a listener on the signal.
    collectGarbage();
    client.socket.destroy();
    await until("the cancellation", () => seen.length === 2);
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
    const { listener } = await start({ idleTimeoutMs: 500 }, () => {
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
    await until("the cancellation", () => isCancelled);
  });
}

test.run();
