// While the primary is slow to answer, the client listens at another node for its replacement.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ClientOptions } from "../../../src/kernel/client/options.ts";
import { cluster, type Node, watch } from "./scripted-cluster.ts";

/** A client whose query the primary, a, leaves unanswered. */
async function stalled(options: Partial<ClientOptions> = {}) {
  const { world, a, b, c } = cluster();
  const client = world.client(options);
  watch(client.ask("m", "get", 1));
  await world.settle();
  a.mute = true;
  const call = watch(client.ask("m", "get", 1));
  await world.settle();
  const open = (): number[] => [a, b, c].map((node) => node.open.length);
  return { world, a, b, c, client, call, open };
}

/** Any frame shows that the node is alive. */
const speak = (node: Node): void => node.tell(node.news);

for (const successor of ["b", "c"] as const) {
  test(`the client follows a failover to ${successor} as soon as it is announced`, async () => {
    const { world, call, open, ...nodes } = await stalled();
    await world.clock.advance(499);
    assert.equal(open(), [1, 0, 0]);
    await world.clock.advance(21);
    assert.equal(open(), [1, 1, 0]);
    for (const node of [nodes.b, nodes.c]) node.follow(nodes[successor], 2);
    await world.settle();
    assert.is(call.state, "resolved");
    assert.equal(open(), successor === "b" ? [0, 1, 0] : [0, 0, 1]);
    assert.is(nodes.b.dials.length, 1);
  });
}

test("a failover that is already over is found in the first update", async () => {
  const { world, b, c, call } = await stalled();
  for (const node of [b, c]) node.follow(c, 2);
  await world.clock.advance(501);
  assert.is(call.state, "resolved");
});

test("a slow primary keeps its connection, also in a newer view", async () => {
  const { world, a, b, open } = await stalled();
  await world.clock.advance(600);
  b.follow(a, 2);
  await world.clock.advance(300);
  assert.equal(open(), [1, 1, 0]);
  speak(a);
  await world.settle();
  assert.equal(open(), [1, 0, 0]);
  assert.is(a.dials.length, 1);
});

test("a view of another cluster does not move the client", async () => {
  const { world, b, open } = await stalled();
  await world.clock.advance(600);
  b.tell({ ...b.news, clusterId: "00000000000000dd", vid: 9, primary: "b", primaryUrl: b.url });
  await world.settle();
  assert.is(open()[0], 1);
});

test("a node that is down is skipped, and each is dialed once", async () => {
  const { world, b, c, open } = await stalled();
  b.kill();
  await world.clock.advance(600);
  assert.equal(open(), [1, 0, 1]);
  c.kill();
  await world.clock.advance(300);
  assert.equal([b.dials.length, c.dials.length], [1, 1]);
});

test("a primary that is always slow causes ever fewer dials", async () => {
  const { world, a, b, c } = await stalled({ timeoutMs: 1_000_000 });
  for (let ms = 0; ms < 100_000; ms += 800) {
    await world.clock.advance(800);
    speak(a);
  }
  // After pauses of 7.5, 15 and 30 s; the next is 60 s.
  assert.is(b.dials.length + c.dials.length, 4);
  assert.is(a.dials.length, 1);
});

test("the wait is half of silenceMs", async () => {
  const { world, open } = await stalled({ silenceMs: 6000 });
  await world.clock.advance(2999);
  assert.equal(open(), [1, 0, 0]);
  await world.clock.advance(2);
  assert.equal(open(), [1, 1, 0]);
});

test("closing the client closes the lookout", async () => {
  const { world, client, open } = await stalled();
  await world.clock.advance(600);
  watch(client.close());
  await world.settle();
  assert.equal(open(), [0, 0, 0]);
  assert.is(world.clock.timers, 0);
});

test.run();
