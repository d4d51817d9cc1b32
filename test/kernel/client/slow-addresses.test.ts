// Addresses that answer slowly or never.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cluster, type Node, ScriptedCluster, watch } from "./scripted-cluster.ts";

test("addresses of machines long gone do not make failovers slower and slower", async () => {
  const { world, a, b, c } = cluster();
  const nodes = [a, b, c];
  const urls = nodes.map(({ url }) => url);
  const gone = ["x", "y", "z"].map((id) => Object.assign(world.node(id), { mute: true }));
  const client = world.client({ cluster: [...gone.map(({ url }) => url), a.url] });
  let vid = 1;
  for (let round = 0; round < 9; round++) {
    const [former, next] = [nodes[round % 3], nodes[(round + 1) % 3]] as [Node, Node];
    former.mute = round > 0;
    vid++;
    const news = { vid, primary: next.id, primaryUrl: next.url, urls };
    for (const node of nodes) if (!node.mute) node.tell({ ...node.news, ...news });
    const asked = world.clock.now();
    const call = watch(client.execute("m", "put", vid, { timeoutMs: 60_000 }));
    while (call.state === "waiting") await world.clock.advance(50);
    assert.ok(round === 0 || world.clock.now() - asked < 3000, `${world.clock.now() - asked} ms in round ${round}`);
    former.mute = false;
    former.tell({ ...former.news, ...news });
    await world.clock.advance(20_000);
  }
});

test("behind a proxy a node that is far away gets the time that it needs", async () => {
  const { world, a, b } = cluster();
  const news = {
    ...a.news,
    vid: 2,
    primary: "b",
    primaryUrl: "memory://inner-b",
    urls: ["memory://inner-a", "memory://inner-b"],
  };
  for (const node of [a, b]) node.tell(news);
  b.welcomeMs = 700;
  const call = watch(world.client({ cluster: { a: a.url, b: b.url } }).execute("m", "put", 1));
  await world.clock.advance(6000);
  assert.is(call.state, "resolved");
});

test("nodes behind gateways get the time that they need, also after one that is not has led", async () => {
  const world = new ScriptedCluster();
  const [a, b, c] = [
    world.node("a"),
    world.node("b", { url: "memory://gate-b" }),
    world.node("c", { url: "memory://gate-c" }),
  ];
  const urls = [a.url, "memory://inner-b", "memory://inner-c"];
  const tell = (vid: number, primary: string, primaryUrl = ""): void => {
    for (const node of [a, b, c]) node.tell({ ...node.news, vid, primary, primaryUrl, urls });
  };
  tell(1, "a", a.url);
  for (const node of [b, c]) node.welcomeMs = 700;
  const client = world.client({ cluster: { a: a.url, b: b.url, c: c.url } });
  watch(client.execute("m", "put", 1));
  await world.clock.advance(100);
  a.kill();
  tell(2, "b", "memory://inner-b");
  const call = watch(client.execute("m", "put", 2, { timeoutMs: 60_000 }));
  await world.clock.advance(9000);
  assert.is(call.state, "resolved");
});

test("a primary behind a gateway is found while others are met where they say", async () => {
  for (const isRefused of [true, false]) {
    const world = new ScriptedCluster();
    const [a, b, c] = [world.node("a"), world.node("b", { url: "memory://gate-b" }), world.node("c")];
    if (!isRefused) world.node("inner-b").mute = true;
    const urls = [a.url, "memory://inner-b", c.url];
    const tell = (vid: number, primary: string, primaryUrl: string): void => {
      for (const node of [a, b, c]) node.tell({ ...node.news, vid, primary, primaryUrl, urls });
    };
    tell(1, "a", a.url);
    b.welcomeMs = 700;
    const client = world.client({ cluster: { a: a.url, b: b.url, c: c.url } });
    watch(client.execute("m", "put", 1));
    await world.clock.advance(5000);
    tell(2, "b", "memory://inner-b");
    for (const node of [a, c]) node.answer = () => [];
    const call = watch(client.execute("m", "put", 2, { timeoutMs: 60_000 }));
    await world.clock.advance(12_000);
    assert.is(call.state, "resolved", `inner addresses ${isRefused ? "refuse" : "are silent"}`);
  }
});

test("a silent node is given 4 s, and dialed anew meanwhile if there is no other", async () => {
  const world = new ScriptedCluster();
  const a = world.node("a");
  a.mute = true;
  world.client();
  await world.clock.advance(20_000);
  const gaps = a.dials.slice(1).map((at, n) => Math.round((at - (a.dials[n] as number)) / 100) * 100);
  assert.ok(
    gaps.every((gap) => gap >= 500 && gap <= 700),
    String(gaps),
  );
  assert.ok(a.open.length >= 5 && a.open.length <= 8, String(a.open.length));
});

test("nodes far away that refuse a client are heard, all of them", async () => {
  const { world, a, b, c } = cluster();
  for (const node of [a, b, c]) {
    node.welcomeMs = 1300;
    node.reply = { accepted: false, code: "WrongMachine", text: "there is none" };
  }
  const call = watch(world.client().execute("m", "put", 1, { timeoutMs: 30_000 }));
  await world.clock.advance(5000);
  assert.is(call.code, "WrongMachine");
});

test("a node that answers at once is not asked again and again for those that are silent", async () => {
  const world = new ScriptedCluster();
  const nodes = ["a", "b", "c", "d", "e"].map((id) => world.node(id));
  const urls = nodes.map(({ url }) => url);
  for (const node of nodes) node.tell({ ...node.news, vid: 1, primary: "a", primaryUrl: "memory://a", urls });
  for (const id of [0, 3, 4]) nodes[id]!.mute = true;
  world.client();
  await world.clock.advance(20_000);
  const [other, current] = nodes.slice(1, 3).sort((one, next) => one.open.length - next.open.length);
  assert.ok(other.dials.length <= 12, String(other.dials.length));
  // The client's own node may reach the primary, so it is asked for a relay, on average less than once a second.
  assert.ok(current.open.length > 0 && current.dials.length <= 20, String(current.dials.length));
});

test("a new primary that hears of its view a moment after the others is found at once, a silent one notwithstanding", async () => {
  const world = new ScriptedCluster();
  const [a, b, c] = [world.node("a"), world.node("b"), world.node("c")];
  const nodes = [a, b, c, world.node("d"), world.node("e")];
  for (const node of nodes) node.follow(b, 1);
  const client = world.client();
  watch(client.openSession());
  await world.clock.advance(2000);
  b.mute = true;
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(1900);
  const home = nodes.find((node) => node !== b && node.open.length > 0);
  const next = home === a ? c : a;
  for (const node of nodes) if (node !== b && node !== next) node.follow(next, 2);
  await world.clock.advance(5);
  next.follow(next, 2);
  await world.clock.advance(300);
  assert.is(call.state, "resolved");
});

test("nodes far away are found as fast as they answer, and the others are left again", async () => {
  const { world, a, b, c } = cluster(1);
  for (const node of [a, b, c]) node.welcomeMs = 900;
  const call = watch(world.client().execute("m", "put", 1));
  // One names the primary, and that one is dialed.
  await world.clock.advance(2000);
  assert.is(call.state, "resolved");
  await world.clock.advance(2000);
  assert.is(
    [a, b, c].reduce((sum, { open }) => sum + open.length, 0),
    1,
  );
});

test("behind gateways a connection that closes is made anew at once", async () => {
  const world = new ScriptedCluster();
  const ids = ["a", "b", "c", "d", "e"];
  const nodes = ids.map((id) => world.node(id, { url: `memory://gate-${id}` }));
  const urls = ids.map((id) => Object.assign(world.node(`inner-${id}`), { mute: true }).url);
  for (const node of nodes) node.tell({ ...node.news, vid: 1, primary: "a", primaryUrl: "memory://inner-a", urls });
  const [a] = nodes as [Node];
  const client = world.client({ cluster: nodes.map(({ url }) => url) });
  watch(client.execute("m", "put", 1));
  await world.clock.advance(15_000);
  a.end.close();
  const call = watch(client.execute("m", "put", 2));
  await world.clock.advance(1000);
  assert.is(call.state, "resolved");
});

test.run();
