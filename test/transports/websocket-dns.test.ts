// The WebSocket transport with a slow or failing resolver.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { mockDns } from "./mock-dns.ts";
import { cleanUp, dial, echo, listen, pair } from "./recorder.ts";
import { HOUR_MS, holdLongTimers, webSocket } from "./timeouts.ts";

test.after.each(cleanUp);

async function namedListener(): Promise<string> {
  const { listener } = await listen(webSocket(), "ws://127.0.0.1:0");
  return listener.url.replace("127.0.0.1", "a.test");
}

test("a look-up may take longer than the dial timeout, and dials share it", async () => {
  const url = await namedListener();
  const answer = Promise.withResolvers<string>();
  const asked = mockDns(() => answer.promise);
  const advance = holdLongTimers();
  const transport = webSocket({ dialTimeoutMs: HOUR_MS });
  const dialers = [dial(transport, url), dial(transport, url)];
  await until("the look-up", () => asked.length > 0);
  advance(HOUR_MS);
  assert.is(dialers[0]!.connection.dialing, 'the DNS look-up of "a.test"');
  answer.resolve("127.0.0.1");
  for (const dialer of dialers) await dialer.isOpen();
  assert.is(dialers[0]!.connection.dialing, undefined);
  assert.equal(asked, ["a.test"]);
});

test("a failed look-up names DNS, and is not taken for a dead process", async () => {
  mockDns(() => "ENOTFOUND");
  const closed = await dial(webSocket(), await namedListener()).isClosed();
  assert.equal(closed, { refused: false, reason: 'the DNS look-up of "a.test" failed (ENOTFOUND)' });
});

test("the last known address is used while the resolver is down or hangs, but not once the name is gone", async () => {
  const url = await namedListener();
  let answer: string | Promise<string> = "127.0.0.1";
  mockDns(() => answer);
  const transport = webSocket();
  await dial(transport, url).isOpen();
  answer = "EAI_AGAIN";
  await dial(transport, url).isOpen();
  let finish = (_answer: string): void => {};
  answer = new Promise((resolve) => {
    finish = resolve;
  });
  await dial(transport, url).isOpen();
  finish("ENOTFOUND");
  await new Promise((resolve) => setTimeout(resolve));
  assert.match((await dial(transport, url).isClosed()).reason, "ENOTFOUND");
});

test("a dial can be closed during its look-up", async () => {
  const asked = mockDns(() => new Promise(() => {}));
  const dialer = dial(webSocket(), await namedListener());
  await until("the look-up", () => asked.length > 0);
  dialer.connection.close("no longer needed");
  assert.is((await dialer.isClosed()).reason, "no longer needed");
});

test("a listener waits for its own name, and says so once", async () => {
  const asked = mockDns(() => (asked.length < 3 ? "ENOTFOUND" : "127.0.0.1"));
  const warnings: string[] = [];
  const { signal } = new AbortController();
  const place = await listen(webSocket(), "ws://a.test:0", echo, { signal, warn: (text) => warnings.push(text) });
  assert.match(place.listener.url, /^ws:\/\/a\.test:[1-9]/);
  assert.is(warnings.filter((text) => text.includes("waiting")).length, 1);
  assert.match(warnings[0]!, /waiting.*DNS look-up of "a.test"/);
  await pair(webSocket(), place);
});

test("a listener says that its own name is a loopback address, unless that was asked for", async () => {
  mockDns(() => "127.0.0.1");
  const warnings: string[] = [];
  for (const host of ["localhost", "127.0.0.1", "web1.test"])
    await listen(webSocket(), `ws://${host}:0`, echo, { warn: (text) => warnings.push(text) });
  assert.is(warnings.length, 1);
  assert.match(
    warnings[0]!,
    /"web1.test" resolves to the loopback address.*\/etc\/hosts.*ws:\/\/0\.0\.0\.0:0 \(listen/,
  );
});

test("the signal ends a listener's wait for its name", async () => {
  mockDns(() => "EAI_AGAIN");
  const stop = new AbortController();
  const options = { signal: stop.signal, warn: () => queueMicrotask(() => stop.abort()) };
  assert.is((await rejection(listen(webSocket(), "ws://a.test:0", echo, options), ViewstampError)).code, "Closed");
});

test.run();
