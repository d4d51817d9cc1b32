// Outages, slow look-ups and idle clients: what the client sends, and what its errors say.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { encodeReply } from "../../../src/kernel/protocol/calls.ts";
import type { Connection } from "../../../src/kernel/protocol/transport.ts";
import { cluster, numbers, obey, ScriptedCluster, watch } from "./scripted-cluster.ts";

/** The world's transport with a DNS look-up before each dial. */
function slowDns(world, lookUpMs) {
  return {
    dial(url, handler) {
      let inner: Connection | undefined;
      const timer = world.environment.setTimer(lookUpMs, () => (inner = world.transport.dial(url, handler)));
      return {
        queuedBytes: 0,
        get dialing() {
          return inner === undefined ? 'the DNS look-up of "a.test"' : undefined;
        },
        send: (frame) => inner.send(frame),
        close: (reason) => (inner === undefined ? timer.cancel() : inner.close(reason)),
      };
    },
  };
}

/** The world's transport in a browser, which does not say why a dial has failed. */
function inBrowser(world) {
  const dial = (url, handler) =>
    world.transport.dial(url, {
      opened: () => handler.opened(),
      received: (frame) => handler.received(frame),
      closed: (closed) => handler.closed({ ...closed, refused: false }),
    });
  return { dial };
}

test("with slow DNS the client connects late, and an earlier Timeout names DNS", async () => {
  const { world } = cluster();
  const transport = slowDns(world, 9000);
  const client = world.client({ transport });
  const early = [300, 5000].map((timeoutMs) => watch(client.connected({ timeoutMs })));
  const call = watch(client.execute("m", "put", 1));
  const status = watch(clusterStatus("memory://nobody", world.environment, transport));
  await world.clock.advance(9100);
  for (const { error } of early) assert.match(error.message, /still waiting for the DNS look-up of "a.test"/);
  assert.is(call.value, 1);
  assert.match(status.value[0].error.message, /connection refused/);
});

test("an outage of 20 s stays below the ratio of failed dials at which Chromium delays a WebSocket by seconds", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client({ transport: inBrowser(world) });
  watch(client.openSession());
  await world.settle();
  for (const node of [a, b, c]) node.kill();
  await world.clock.advance(20_000);
  const failed = a.dials.length + b.dials.length + c.dials.length - 1;
  assert.ok(Math.floor(failed / 2) <= 13, `${failed} failed dials after one that succeeded`);
  for (const node of [a, b, c]) node.down = false;
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(3000);
  assert.is(call.state, "resolved");
});

test("a client dials within 200 ms of a restart of all nodes, and seldom in a long outage", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  const dials = () => a.dials.length + b.dials.length + c.dials.length;
  for (const downMs of [500, 1000, 1500, 2000]) {
    for (const node of [a, b, c]) node.kill();
    await world.clock.advance(downMs);
    for (const node of [a, b, c]) node.down = false;
    const [call, failed] = [watch(client.execute("m", "put", 1)), dials()];
    await world.clock.advance(200);
    assert.ok(dials() > failed, `no dial after ${downMs} ms`);
    await world.clock.advance(1000);
    assert.is(call.state, "resolved");
  }
  for (const node of [a, b, c]) node.kill();
  await world.clock.advance(10_000);
  const before = dials();
  await world.clock.advance(10_000);
  assert.ok(dials() - before <= 12, `${dials() - before} dials`);
});

test("a session survives an outage of all nodes that ends a tenth of its TTL before it would expire", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  for (const node of [a, b, c]) node.kill();
  await world.clock.advance(8800);
  for (const node of [a, b, c]) node.down = false;
  await world.clock.advance(5000);
  assert.is(client.session?.id, "1.7");
});

test("a Timeout names a silent cluster as its cause, however short it is", async () => {
  for (const timeoutMs of [1, 100, 500, 1200, 5000]) {
    const { world, a, b, c } = cluster();
    const client = world.client();
    watch(client.openSession());
    await world.settle();
    for (const node of [a, b, c]) node.mute = true;
    const call = watch(client.execute("m", "put", 1, { timeoutMs }));
    await world.clock.advance(timeoutMs);
    assert.equal([call.code, call.error.cause.code], ["Timeout", "NoQuorum"]);
    assert.match(call.error.message, /memory:\/\/a/);
    assert.is(client.trouble?.code, timeoutMs < 250 ? undefined : "NoQuorum");
  }
});

test("only when nothing answers on loopback does the error suggest viewstamp dev", async () => {
  const hints = { "localhost:7001": true, "127.0.0.1:1,[::1]:2": true, "127.0.0.1:1,db:2": false };
  for (const [addresses, isSuggested] of Object.entries(hints)) {
    const world = new ScriptedCluster();
    const call = watch(world.client({ cluster: addresses }).connected({ timeoutMs: 100 }));
    await world.clock.advance(100);
    assert.is(call.error.message.includes("`viewstamp dev`"), isSuggested, addresses);
  }
});

test("MachineFailed carries what was thrown, and only for the reply that follows it", async () => {
  const world = new ScriptedCluster();
  const a = world.node("a");
  const text = "the machine threw something other than a MachineError: each replica's observer is told what";
  const body = encodeReply({ type: "failed", code: "MachineFailed", text });
  const thrown = { type: "thrown", name: "TypeError", message: "x is not a function" };
  a.answer = (message, end) => {
    const { type, session, number } = message;
    return type === "request"
      ? [...(number === 1 ? [thrown] : []), { type: "reply", session, number, body }]
      : obey(message, end);
  };
  const client = world.client();
  const [first, second] = [1, 2].map((input) => watch(client.execute("m", "put", input)));
  await world.settle();
  assert.instance(first.error.cause, Error);
  assert.is(String(first.error.cause), "TypeError: x is not a function");
  assert.is(first.error.message, "m.put: the machine threw TypeError: x is not a function");
  assert.is(second.error.cause, undefined);
  assert.match(second.error.message, /each node logs the details/);
});

test("a session can be written as JSON", async () => {
  const { world } = cluster();
  const opened = watch(world.client().openSession());
  await world.settle();
  const json = { id: "1.7", ttlMs: 10_000, trustedUntil: 10_900, driftPercent: 1, maxBodyBytes: 10_000 };
  assert.equal(JSON.parse(JSON.stringify(opened.value)), json);
});

test("an idle client acknowledges large replies once, and small ones not at all", async () => {
  const { world, a } = cluster();
  const client = world.client();
  watch(client.execute("m", "put", 1));
  await world.clock.advance(5000);
  assert.is(numbers(a.requests()), "1");
  watch(client.execute("m", "put", new Uint8Array(5000)));
  await world.clock.advance(5000);
  const requests = a.requests();
  assert.equal([numbers(requests), requests[1].acknowledgedThrough], ["2 3s", 2]);
});

test("an acknowledgement is left to a command that follows soon, and takes no capacity from one", async () => {
  const { world, a } = cluster();
  const client = world.client({ maxOutstanding: 1 });
  a.answer = (message, end) => (message.skip ? [] : obey(message, end));
  for (const input of [new Uint8Array(5000), 1]) {
    watch(client.execute("m", "put", input));
    await world.clock.advance(100);
  }
  await world.clock.advance(500);
  assert.is(numbers(a.requests()), "1 2");
  watch(client.execute("m", "put", new Uint8Array(5000)));
  await world.clock.advance(300);
  const call = watch(client.execute("m", "put", 5));
  await world.settle();
  assert.equal([numbers(a.requests()), call.value], ["3 4s 5", 5]);
});

test.run();
