// The WebSocket transport over TLS.
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect as connectTcp } from "node:net";
import { connect as connectTls, createServer } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import type { TlsOptions, WebSocketOptions } from "../../transports/websocket.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { authority } from "./certificates.ts";
import { testTransport } from "./conformance.ts";
import { afterwards, cleanUp, dial, echo, listen, pair, pattern } from "./recorder.ts";
import { webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

const anyPort = "wss://127.0.0.1:0";
const ca = authority();
const own = ca.issue();
const trusting = () => webSocket({ tls: { ca: ca.pem } });

testTransport({
  name: "WebSocket over TLS",
  transport: () => webSocket({ tls: { ...own, ca: ca.pem } }),
  freshUrl: () => anyPort,
  badUrls: ["wss://", "wss://127.0.0.1:", "wss://127.0.0.1:70000"],
});

test("a dial fails, and says why, unless the certificate is trusted, valid and for the dialed host", async () => {
  for (const [served, trusted, reason] of [
    [own, undefined, /not trusted.*--tls-ca/],
    [own, authority().pem, /not trusted.*--tls-ca/],
    [ca.issue(["other.example"]), ca.pem, /does not match/],
    [ca.issue(undefined, -1), ca.pem, /expired/],
  ] as const) {
    const place = await listen(webSocket({ tls: served }), anyPort);
    const closed = await dial(webSocket({ tls: { ca: trusted } }), place.listener.url).isClosed();
    assert.match(closed.reason, reason);
    assert.equal([closed.refused, closed.untrusted], [false, true]);
    assert.is(place.taken.length, 0);
  }
});

test("a dial with the wrong scheme fails and suggests the other", async () => {
  const secure = await listen(webSocket({ tls: own }), anyPort);
  assert.match((await dial(trusting(), secure.listener.url.replace("wss:", "ws:")).isClosed()).reason, "wss://");
  const plain = await listen(webSocket(), "ws://127.0.0.1:0");
  assert.match((await dial(trusting(), plain.listener.url.replace("ws:", "wss:")).isClosed()).reason, "ws://");
  assert.is(secure.taken.length + plain.taken.length, 0);
});

test("invalid TLS options are refused without showing the key", async () => {
  for (const [tls, hint] of [
    [true, "PEM text"],
    [async () => own, "synchronous"],
    [{ cert: "node.pem", key: own.key }, "not its name"],
    [{ cert: own.key, key: own.cert }, "tls.cert has no CERTIFICATE"],
    [{ ca: "" }, "tls.ca"],
    [{ cert: own.cert }, "both"],
    [{ rejectUnauthorized: false }, "no option"],
  ] as const) {
    assert.throws(
      () => webSocket({ tls } as WebSocketOptions),
      (error: { code: string; message: string }) =>
        error.code === "InvalidOptions" && error.message.includes(hint) && !error.message.includes("BEGIN"),
      hint,
    );
  }
  for (const [tls, hint] of [
    [{ ca: ca.pem }, "--tls-cert"],
    [{ cert: own.cert, key: ca.issue().key }, "belongs to the certificate"],
  ] as const) {
    const error = await rejection(listen(webSocket({ tls }), anyPort), ViewstampError);
    assert.is(error.code, "InvalidOptions");
    assert.match(error.message, hint);
  }
});

test("a renewed certificate is served at once, a broken one is not, and open connections go on", async () => {
  let current = (): TlsOptions => own;
  const warnings: string[] = [];
  const place = await listen(webSocket({ tls: () => current() }), anyPort, echo, {
    warn: (text) => warnings.push(text),
  });
  const [dialer] = await pair(trusting(), place);
  assert.is(await servedSerial(place.listener.url), serialOf(own));

  const renewed = ca.issue();
  const unreadable = (): TlsOptions => {
    throw new Error("no such file");
  };
  for (const broken of [() => ({ cert: renewed.cert, key: own.key }), unreadable]) {
    current = broken;
    for (const _ of [1, 2]) assert.is(await servedSerial(place.listener.url), serialOf(own));
  }
  assert.is(warnings.length, 2);
  assert.match(warnings[1]!, /previous TLS certificate stays in use.*no such file/);

  current = () => renewed;
  assert.is(await servedSerial(place.listener.url), serialOf(renewed));
  dialer.connection.send(pattern(10, 1));
  await dialer.has(1);
});

test("a dialer follows a change of the authority", async () => {
  const place = await listen(webSocket({ tls: own }), anyPort);
  let trusted = authority().pem;
  const transport = webSocket({ tls: () => ({ ca: trusted }) });
  assert.match((await dial(transport, place.listener.url).isClosed()).reason, "not trusted");
  trusted = ca.pem;
  await pair(transport, place);
});

test("a plain listener works behind a proxy that terminates TLS", async () => {
  const place = await listen(trusting(), "ws://127.0.0.1:0", echo);
  const proxy = createServer(own, (outer) => {
    const inner = connectTcp(Number(new URL(place.listener.url).port), "127.0.0.1");
    for (const socket of [outer, inner]) afterwards(() => socket.destroy());
    outer
      .on("error", () => {})
      .pipe(inner.on("error", () => {}))
      .pipe(outer);
  }).listen(0, "127.0.0.1");
  afterwards(() => proxy.close());
  await once(proxy, "listening");
  const dialer = dial(trusting(), `wss://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  await dialer.isOpen();
  dialer.connection.send(pattern(10, 1));
  await dialer.has(1);
});

test("a ws:// listener refuses a certificate, which it would not use", async () => {
  const error = await listen(webSocket({ tls: own }), "ws://127.0.0.1:0", echo).catch((error) => error);
  assert.is(error.code, "InvalidOptions");
  assert.match(error.message, /not encrypted.*write wss/);
});

test("an intermediate authority alone is trusted, or the reason says that the root is missing", async () => {
  const intermediate = ca.intermediate();
  const place = await listen(webSocket({ tls: intermediate.issue() }), anyPort);
  const dialer = dial(webSocket({ tls: { ca: intermediate.pem } }), place.listener.url);
  await until("the dial's outcome", () => place.taken.length > 0 || dialer.end !== undefined);
  if (dialer.end !== undefined) assert.match(dialer.end.reason, "the root is missing");
});

test("a client shows its certificate to a proxy that asks for one", async () => {
  const identity = ca.issue();
  let shown: string | undefined;
  const proxy = createServer({ ...own, ca: ca.pem, requestCert: true }, (socket) => {
    shown = socket.getPeerCertificate().serialNumber;
    socket.destroy();
  }).listen(0, "127.0.0.1");
  afterwards(() => proxy.close());
  await once(proxy, "listening");
  const url = `wss://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await dial(webSocket({ tls: { ...identity, ca: ca.pem } }), url).isClosed();
  assert.is(shown, serialOf(identity));
});

test("a listener warns once of each stage of expiry, also for an authority in its chain", async () => {
  const oldAuthority = ca.intermediate(-1);
  const stages = [
    [ca.issue(undefined, 10), "valid"],
    [ca.issue(undefined, 2), "expiring"],
    [ca.issue(undefined, -1), "expired"],
    [{ ...oldAuthority.issue(), ca: oldAuthority.pem }, "expired"],
    [{ ...own, ca: oldAuthority.pem + ca.pem }, "valid"],
  ] as const;
  let current: TlsOptions = own;
  const warnings: string[] = [];
  const warn = (text: string) => warnings.push(text.replace(/ at .*/, ""));
  const { listener } = await listen(webSocket({ tls: () => current }), anyPort, echo, { warn });
  for (const [tls, state] of stages) {
    current = tls;
    for (const _ of [1, 2]) assert.is(listener.certificate!().state, state);
  }
  assert.equal(warnings, [
    "the TLS certificate expires",
    "the TLS certificate expired",
    "an authority of the TLS certificate expired",
  ]);
});

const serialOf = ({ cert }: { cert: string }): string => new X509Certificate(cert).serialNumber;

async function servedSerial(url: string): Promise<string> {
  const socket = connectTls({ host: "127.0.0.1", port: Number(new URL(url).port), ca: ca.pem });
  afterwards(() => socket.destroy());
  await once(socket, "secureConnect");
  socket.on("error", () => {});
  return socket.getPeerCertificate().serialNumber;
}

test.run();
