// Faults that wait for a message, and messages that are lost one by one.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { PeerMessage } from "../../../src/kernel/protocol/messages.ts";
import { type Transmission, Triggers } from "../../../src/testing/simulator/faults/triggers.ts";
import type { SimNode } from "../../../src/testing/simulator/world/node.ts";
import { Host } from "../../../src/testing/simulator/world/process.ts";
import { World } from "../../../src/testing/simulator/world/world.ts";

const A = { id: "a" } as SimNode;
const B = { id: "b" } as SimNode;

function transmission(from: SimNode, to: SimNode, type: "alive" | "fetch"): Transmission {
  return { from, to, message: { type, vid: 1 } as PeerMessage };
}

const triggers = suite("aims");

triggers("strike once, at a message of their kind, after those that are spared", () => {
  const all = new Triggers();
  const injected: string[] = [];
  all.arm({
    matches: ({ from, message }) => from === A && message.type === "alive",
    skip: 1,
    fire: ({ to }) => {
      injected.push(to.id);
      return false;
    },
  });
  assert.not(all.isEmpty);
  assert.equal(
    [
      all.mayLeave(transmission(A, B, "fetch")),
      all.mayLeave(transmission(B, A, "alive")),
      all.mayLeave(transmission(A, B, "alive")),
      all.mayLeave(transmission(A, B, "alive")),
      all.mayLeave(transmission(A, B, "alive")),
    ],
    [true, true, true, false, true],
  );
  assert.equal(injected, ["b"]);
  assert.ok(all.isEmpty);
});

triggers("lose messages until they are told to stop", () => {
  const all = new Triggers();
  assert.ok(all.losesNothing);
  const heal = all.lose(({ to }) => to === B);
  assert.ok(all.isLost(transmission(A, B, "alive")));
  assert.not(all.isLost(transmission(B, A, "alive")));
  heal();
  assert.not(all.isLost(transmission(A, B, "alive")));
  all.lose(() => true);
  all.disarm();
  assert.ok(all.losesNothing);
});

triggers("wait for a client's next keep-alive, and strike after it has left", async () => {
  const all = new Triggers();
  const world = new World(1);
  const [host, other] = [new Host(world, "client1"), new Host(world, "client2")];
  let injected = 0;
  all.keepAlive.set(host, () => injected++);
  assert.ok(all.keepAlive.awaits(host));
  assert.not(all.keepAlive.awaits(other));
  all.keepAlive.met(host);
  assert.is(injected, 0);
  await world.run(1);
  assert.is(injected, 1);
  assert.not(all.keepAlive.awaits(host));
});

triggers("wait for the next notice to a client, and strike while it is on its way", async () => {
  const all = new Triggers();
  const world = new World(1);
  const [host, other] = [new Host(world, "client1"), new Host(world, "client2")];
  let injected = 0;
  all.notice.set(host, () => injected++);
  assert.ok(all.notice.awaits(host));
  assert.not(all.notice.awaits(other));
  all.notice.met(host);
  await world.run(1);
  assert.is(injected, 1);
  assert.not(all.notice.awaits(host));
});

triggers.run();
