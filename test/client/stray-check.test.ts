// A client whose addresses lead to two clusters.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ScriptedCluster, watch } from "./scripted-cluster.ts";

const OWN = "00000000000000dd";

/** The first `size` nodes form a cluster of their own, and the client starts at the first. The others form another. */
function setUp(size, listed, options = {}) {
  const world = new ScriptedCluster();
  const nodes = [..."abcde"]
    .slice(0, listed)
    .map((id, at) => world.node(id, at < size ? { welcome: { clusterId: OWN } } : {}));
  for (const group of [nodes.slice(0, size), nodes.slice(size)]) {
    const urls = group.map(({ url }) => url);
    for (const node of group) node.news = { ...group[0].news, clusterId: node.reply.clusterId, urls };
  }
  world.dice = [0];
  const warnings = [];
  const client = world.client({ warn: (text) => warnings.push(text), ...options });
  const dials = () => nodes.map(({ dials }) => dials.length);
  const open = () => nodes.map(({ open }) => open.length);
  return { world, nodes, client, warnings, dials, open };
}

test("a client at a stray node warns once, names both clusters, and stays where it is", async () => {
  const { world, nodes, client, warnings, dials, open } = setUp(1, 4, { credential: "token", onTrouble() {} });
  await world.settle();
  assert.is(warnings.length, 1);
  assert.match(warnings[0], `memory://a belongs to cluster ${OWN}, but memory://b to cluster 00000000000000cc`);
  assert.is(new TextDecoder().decode(nodes[1].ends[0].hello.authentication), "token");
  nodes[0].follow(nodes[0], 2);
  const call = watch(client.execute("m", "echo", 1));
  await world.clock.advance(60_000);
  assert.is(call.value, 1);
  assert.equal([warnings.length, dials(), open()], [1, [1, 1, 1, 1], [1, 0, 0, 0]]);
});

for (const [size, listed, isChecked] of [
  [1, 1, false],
  [3, 3, false],
  [2, 3, false],
  [3, 5, false],
  [1, 2, true],
  [2, 4, true],
])
  test(`a cluster of ${size} in a list of ${listed} is ${isChecked ? "" : "not "}checked`, async () => {
    const { world, warnings, dials } = setUp(size, listed);
    await world.settle();
    assert.is(warnings.length, Number(isChecked));
    assert.equal(dials().slice(1), Array(listed - 1).fill(Number(isChecked)));
  });

for (const [what, change] of [
  ["are down", (node) => (node.down = true)],
  ["hang", (node) => (node.mute = true)],
  ["have no cluster yet", (node) => (node.reply = { ...node.reply, clusterId: undefined })],
  ["are joining", (node) => (node.reply = { ...node.reply, clusterId: OWN })],
  ["refuse the client", (node) => (node.reply = { accepted: false, code: "Unauthorized", text: "no" })],
])
  test(`a single node whose future peers ${what} serves at once and in silence`, async () => {
    const { world, nodes, client, warnings, dials, open } = setUp(1, 3);
    for (const node of nodes.slice(1)) change(node);
    const call = watch(client.execute("m", "echo", 1));
    await world.settle();
    assert.is(call.value, 1);
    await world.clock.advance(60_000);
    assert.equal([warnings, dials(), open()], [[], [1, 1, 1], [1, 0, 0]]);
  });

test("close ends the dials that have no answer", async () => {
  const { world, nodes, client, open } = setUp(1, 2);
  nodes[1].mute = true;
  await world.settle();
  assert.equal(open(), [1, 1]);
  const closed = watch(client.close());
  await world.settle();
  assert.equal([closed.state, open(), world.clock.timers], ["resolved", [0, 0], 0]);
});

test.run();
