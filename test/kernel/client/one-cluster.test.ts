// The law: a client's calls reach only the cluster that most of its addresses belong to.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { allowedClusters, generatedList, type Site } from "./address-lists.ts";
import { ScriptedCluster, watch } from "./scripted-cluster.ts";

function setUp(sites: readonly Site[], start = 0) {
  const world = new ScriptedCluster();
  const nodes = sites.map(({ cluster, state }, at) => {
    const node = world.node(`n${at}`, { welcome: { clusterId: cluster || undefined } });
    return Object.assign(node, { down: state === "down", mute: state === "hangs" });
  });
  sites.forEach(({ cluster, lists }, at) => {
    const primary = nodes[sites.findIndex((one) => one.cluster === cluster && one.state === "up")] ?? nodes[at];
    const urls = lists.map((index) => nodes[index]?.url ?? `memory://inner${-index}`);
    const view = { vid: 1, clusterId: cluster, primary: primary.id, primaryUrl: primary.url, active: true, urls };
    const none = { vid: 0, clusterId: "", primary: "", primaryUrl: "", active: false, urls: [] };
    nodes[at].news = { type: "news", ...(cluster === "" ? none : view) };
  });
  world.dice = [start / sites.length];
  const client = world.client({ onTrouble() {} });
  const reached = () => [...new Set(nodes.filter((node) => node.taken().length > 0).map(({ news }) => news.clusterId))];
  return { world, nodes, client, reached, dials: () => nodes.map(({ dials }) => dials.length) };
}

const [A, B] = ["00000000000000aa", "00000000000000bb"];
const site = (cluster: string, lists: number[], state: Site["state"] = "up"): Site => ({ cluster, lists, state });

test("on generated lists, a call goes to the cluster that the reference names, or to none", async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= sample(100, 400); seed++) {
    const random = new SeededRandom(seed);
    const sites = generatedList(random);
    const { world, client, reached } = setUp(sites, Math.floor(random.next() * sites.length));
    const call = watch(client.execute("m", "echo", 1, { timeoutMs: 40_000 }));
    await world.clock.advance(41_000);
    const [allowed, used] = [allowedClusters(sites), reached()];
    const about = `seed ${seed}: ${JSON.stringify(sites)} gave ${call.code} at ${used}`;
    assert.is(call.state, allowed.length > 0 ? "resolved" : "rejected", about);
    assert.ok(used.length === Number(allowed.length > 0) && used.every((id) => allowed.includes(id)), about);
    outcomes.add(call.code ?? "served");
    void client.close();
    await world.clock.advance(10_000);
    assert.is(world.clock.timers, 0, about);
  }
  assert.equal([...outcomes].sort(), ["Timeout", "WrongCluster", "served"]);
});

test("a list of the members costs one dial", async () => {
  const { world, client, dials } = setUp([0, 1, 2].map(() => site(A, [0, 1, 2])));
  const call = watch(client.execute("m", "echo", 1));
  await world.settle();
  assert.equal([call.value, dials()], [1, [1, 0, 0]]);
});

test("behind proxies, a node that hangs delays no call", async () => {
  const { world, nodes, client } = setUp((["up", "hangs", "up"] as const).map((state) => site(A, [-1, -2, -3], state)));
  const call = watch(client.execute("m", "echo", 1));
  await world.settle();
  assert.equal([call.value, nodes.map(({ open }) => open.length)], [1, [1, 0, 0]]);
});

test("a slow majority outnumbers a quick node of another cluster", async () => {
  const { world, nodes, client, reached } = setUp([site(B, [0]), site(A, [0, 1, 2]), site(A, [0, 1, 2])]);
  for (const node of nodes.slice(1)) node.welcomeMs = 3000;
  const call = watch(client.execute("m", "echo", 1));
  await world.clock.advance(20_000);
  assert.equal([call.value, reached()], [1, [A]]);
});

test("a list of two single nodes is refused at once, and the error names both", async () => {
  const { world, client } = setUp([site(A, [0]), site(B, [1])]);
  const call = watch(client.execute("m", "echo", 1));
  await world.settle();
  assert.is(call.code, "WrongCluster");
  assert.match(call.error?.message ?? "", `memory://n0 to ${A}, memory://n1 to ${B}`);
});

test("an advertised address that leads to another cluster's primary is not used", async () => {
  const { world, nodes, client, reached } = setUp([site(A, [0, -1])]);
  const other = world.node("other", { url: "memory://inner1", welcome: { clusterId: B } });
  other.news = { ...other.news, clusterId: B, urls: [other.url] };
  nodes[0].follow(other, 2);
  const call = watch(client.execute("m", "echo", 1, { timeoutMs: 5000 }));
  await world.clock.advance(6000);
  assert.equal([call.code, reached(), other.taken()], ["Timeout", [], []]);
});

test("close ends the dials that have no answer", async () => {
  const { world, nodes, client } = setUp([site(A, [0]), site(A, [0], "hangs")]);
  await world.settle();
  const open = () => nodes.map((node) => node.open.length);
  assert.equal(open(), [1, 1]);
  const closed = watch(client.close());
  await world.settle();
  assert.equal([closed.state, open(), world.clock.timers], ["resolved", [0, 0], 0]);
});

test.run();
