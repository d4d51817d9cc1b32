// Which of a client's connections a session belongs to.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreCluster } from "./core-cluster.ts";
import { open, request, start } from "./kit.ts";

/** Notes to which connection each reply leaves. */
function repliedTo(world: CoreCluster): number[] {
  const clients: number[] = [];
  world.watch = (_id, _core, step) => {
    for (const effect of step()) {
      if (effect.type === "answer" && effect.message.type === "reply") clients.push(effect.client);
    }
  };
  return clients;
}

test("a late message on a session's old connection does not divert the reply from its new one", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a");
  const clients = repliedTo(world);
  const body = new Uint8Array(1);
  const message = { type: "request", session, number: 1, acknowledgedThrough: 0, skip: false, body } as const;
  // The client gave its first connection up for silent, and said the same again; then the network delivers the first.
  world.client("a", message, 2);
  world.client("a", message, 1);
  world.run(50);
  assert.equal(clients, [2]);
});

test("a session whose connection has closed moves to the next connection that uses it", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a");
  const clients = repliedTo(world);
  world.client("a", { type: "keepAlive", xid: 5, session }, 2);
  world.step("a", { type: "clientGone", client: 2 });
  request(world, "a", session, 1);
  world.run(50);
  assert.equal(clients, [1]);
});

test.run();
