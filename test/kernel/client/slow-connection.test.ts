// Clients whose own batches fill a slow connection, and clients of a primary that stays busy.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Request } from "../../../src/kernel/protocol/client-messages.ts";
import type { Transport } from "../../../src/kernel/protocol/transport.ts";
import { cluster, obey, refuse, replyTo, ScriptedCluster, watch } from "./scripted-cluster.ts";

/** What is sent arrives one after the other, so many bytes in a millisecond. */
function slowTransport(world: ScriptedCluster, rate: number): Transport {
  return {
    ...world.transport,
    dial: (url, handler) => {
      let isOver = false;
      let freeAt = 0;
      const connection = world.transport.dial(url, {
        opened: () => handler.opened(),
        received: (frame) => handler.received(frame),
        closed: (closed) => {
          isOver = true;
          handler.closed(closed);
        },
      });
      return {
        queuedBytes: 0,
        send: (frame) => {
          const copy = frame.slice();
          freeAt = Math.max(freeAt, world.clock.now()) + frame.length / rate;
          world.environment.setTimer(freeAt - world.clock.now(), () => isOver || connection.send(copy));
        },
        close: (reason, abrupt) => {
          isOver = true;
          connection.close(reason, abrupt);
        },
      };
    },
  };
}

test("a large batch does not cost the session: its keep-alives do not wait for all of that", async () => {
  const world = new ScriptedCluster();
  const node = world.node("a", { welcome: { maxBodyBytes: 262_144 } });
  const client = world.client({ transport: slowTransport(world, 1250) });
  watch(client.openSession());
  await world.clock.advance(1000);
  const body = "x".repeat(20_000);
  const calls = Array.from({ length: 1000 }, () => watch(client.execute("m", "put", body)));
  for (let second = 0; second < 25; second++) await world.clock.advance(1000);
  assert.ok(calls.every(({ state }) => state === "resolved"));
  assert.is(node.dials.length, 1);
});

test("a command that takes long to upload gets through", async () => {
  const world = new ScriptedCluster();
  world.node("a", { welcome: { maxBodyBytes: 262_144 } });
  const client = world.client({ timeoutMs: 8000, transport: slowTransport(world, 100) });
  watch(client.openSession());
  await world.clock.advance(1000);
  const large = watch(client.execute("m", "put", "x".repeat(120_000)));
  await world.clock.advance(20);
  const small = watch(client.execute("m", "put", "small"));
  await world.clock.advance(9000);
  assert.equal([large.state, small.state], ["resolved", "resolved"]);
});

test("a pause of its own, long ago, has no client notice a dead primary too late", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client({});
  const changes: string[] = [];
  client.onSession(({ type }) => changes.push(type));
  watch(client.openSession());
  await world.clock.advance(1000);
  let held: Request | undefined;
  a.answer = (message, end) => {
    if (message.type !== "request") return obey(message, end);
    held = message;
    return [];
  };
  watch(client.execute("m", "put", 1));
  await world.settle();
  world.clock.jump(4500);
  a.end.send(replyTo(held!));
  a.answer = obey;
  await world.clock.advance(5000);
  for (const node of [b, c]) node.follow(b, 2);
  a.kill();
  await world.clock.advance(3000);
  a.down = false;
  a.follow(b, 2);
  await world.clock.advance(20_000);
  // It loses its power: no connection is closed, nothing is answered.
  b.mute = true;
  for (const end of b.open) end.send = () => {};
  await world.clock.advance(600);
  for (const node of [a, c]) node.follow(c, 3);
  await world.clock.advance(15_000);
  assert.equal(changes, ["opened"]);
});

test("the others are asked ever more rarely about a primary that stays busy", async () => {
  const { world, a, b, c } = cluster();
  const busy = { code: "BUSY", outcomeUnknown: false, text: "a view change" } as const;
  a.answer = (message, end) => {
    if (message.type === "open") return [{ type: "declined", xid: message.xid, ...busy }];
    return message.type === "request" ? [refuse(message, "BUSY")] : obey(message, end);
  };
  watch(world.client({}).execute("m", "put", 1, { timeoutMs: 1_000_000 }));
  const dials = (): number => b.dials.length + c.dials.length;
  await world.clock.advance(1000);
  assert.ok(dials() >= 4, "soon at first: it may have been replaced");
  await world.clock.advance(9000);
  const before = dials();
  await world.clock.advance(30_000);
  assert.ok(dials() - before <= 20, `${dials() - before} dials in 30 s`);
  const last = dials();
  a.kill();
  await world.clock.advance(250);
  assert.ok(dials() > last, "home is gone: there is nothing to wait for");
});

test.run();
