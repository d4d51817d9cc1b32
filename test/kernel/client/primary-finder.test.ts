// Finding the primary and staying with it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Welcome } from "../../../src/kernel/protocol/hello.ts";
import { cluster, obey, onlySessions, refuse, ScriptedCluster, watch } from "./scripted-cluster.ts";

test("a client that begins with a backup goes to the primary at once and keeps one connection", async () => {
  const { world, a, b, c } = cluster(1);
  const call = watch(world.client().execute("m", "put", 1));
  await world.settle();
  assert.is(call.state, "resolved");
  assert.equal([a.open.length, b.open.length, c.open.length], [1, 0, 0]);
  assert.is(world.clock.now(), 1000, "without a pause");
});

test("the first address is chosen at random", async () => {
  for (const [start, id] of ["a", "b", "c"].entries()) {
    const { world, ...nodes } = cluster(start);
    world.client();
    await world.settle();
    assert.is(nodes[id as "a"].dials.length, 1);
  }
});

test("an update moves the client to the new primary, and what was outstanding goes there", async () => {
  const { world, a, b, c } = cluster();
  a.answer = onlySessions;
  const client = world.client();
  const call = watch(client.execute("m", "put", 1));
  await world.settle();
  for (const node of [b, c, a]) node.follow(c, 2);
  await world.settle();
  assert.is(call.state, "resolved");
  assert.equal([a.open.length, b.open.length, c.open.length], [0, 0, 1]);
});

test("when the primary is killed the client waits at another node for an update, without polling that node", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.kill();
  await world.settle();
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(400);
  assert.is(call.state, "waiting");
  assert.equal(b.taken(), [], "commands wait for a primary");
  assert.is(b.open.length, 1, "it stays");
  const waited = world.clock.now();
  b.follow(c, 2);
  c.follow(c, 2);
  await world.settle();
  assert.is(call.state, "resolved");
  assert.is(world.clock.now(), waited, "woken at once");
});

test("a node that becomes primary itself is used over the connection that is there", async () => {
  const { world, a, b } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.kill();
  await world.clock.advance(300);
  const call = watch(client.execute("m", "put", 1));
  const dials = b.dials.length;
  b.follow(b, 2);
  await world.settle();
  assert.is(call.state, "resolved");
  assert.is(b.dials.length, dials);
});

test("a primary that only closed its connection is the first to be tried again", async () => {
  const { world, a, b, c } = cluster();
  watch(world.client().openSession());
  await world.settle();
  a.end.close();
  await world.clock.advance(50);
  assert.equal([a.open.length, b.open.length, c.open.length], [1, 0, 0]);
  assert.is(c.dials.length, 0);
});

test("after a lost connection the next address is another one", async () => {
  const { world, a, b } = cluster(2);
  watch(world.client().openSession());
  await world.settle();
  a.kill();
  await world.settle();
  assert.equal([a.dials.length, b.dials.length], [1, 1]);
});

test("a primary that comes back in a newer view is tried at once", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.kill();
  await world.clock.advance(1000);
  const call = watch(client.execute("m", "put", 1));
  a.down = false;
  for (const node of [a, b, c]) node.follow(a, 2);
  await world.settle();
  assert.is(call.state, "resolved");
});

test("a search that is under way ends when home becomes the primary", async () => {
  const { world, a, b, c } = cluster();
  watch(world.client().openSession());
  await world.settle();
  a.kill();
  c.mute = true;
  a.down = false;
  a.mute = true;
  await world.clock.advance(300);
  assert.is(a.open.length + c.open.length, 1);
  b.follow(b, 2);
  await world.settle();
  assert.is(a.open.length + c.open.length, 0);
});

test("a node's stale update does not draw the client back", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  await world.settle();
  for (const node of [a, c]) node.follow(c, 2);
  await world.settle();
  assert.is(c.open.length, 1);
  c.follow(a, 1);
  await world.settle();
  assert.is(c.open.length, 1, "view 1 is over");
  assert.is(b.dials.length, 0);
  const call = watch(client.execute("m", "put", 1));
  await world.settle();
  assert.is(call.state, "resolved");
});

for (const stray of ["a", "b", "c"]) {
  test(`a node that knows a later view of the cluster before, with ${stray} as its primary, does not draw the client away`, async () => {
    for (const start of [0, 1, 2]) {
      const { world, a, b, c } = cluster(start);
      const clusterId = "00000000000000dd";
      c.reply = { ...(c.reply as Welcome), clusterId };
      c.answer = (message) =>
        message.type === "open"
          ? [{ type: "declined", xid: message.xid, code: "BUSY", outcomeUnknown: false, text: "" }]
          : [];
      c.tell({ ...c.news, clusterId, vid: 5, primary: stray, primaryUrl: `memory://${stray}`, active: false });
      const call = watch(world.client().execute("m", "put", 1));
      await world.clock.advance(3000);
      assert.is(call.state, "resolved", `begins at ${start}`);
      assert.equal([a.open.length, b.open.length, c.open.length], [1, 0, 0]);
    }
  });
}

test("when home is dead without a word and the primary of its last update knows nothing any more, the others are asked", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.kill();
  await world.settle();
  assert.is(b.open.length, 1, "home is b, which never says anything again");
  // It lost its disk: it is a node without a view.
  a.news = { type: "news", vid: 0, clusterId: "", primary: "", primaryUrl: "", active: false, urls: [] };
  a.down = false;
  c.follow(c, 2);
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(2000);
  assert.is(call.state, "resolved");
  assert.is(c.open.length, 1);
});

test("when home is dead without a word and was no primary, its address is dialed anew, be it the only one", async () => {
  const world = new ScriptedCluster();
  const a = world.node("a");
  const created = a.news;
  a.news = { type: "news", vid: 0, clusterId: "", primary: "", primaryUrl: "", active: false, urls: [] };
  const call = watch(world.client({ silenceMs: 1000 }).execute("m", "put", 1));
  await world.settle();
  // Its machine loses power, so the connection is never closed. The node that comes back knows nothing of it.
  a.end.isOpen = false;
  await world.clock.advance(900);
  assert.is(a.dials.length, 1, "a home that may be well is not polled");
  a.news = created;
  await world.clock.advance(400);
  assert.is(call.state, "resolved");
  assert.is(a.open.length, 1);
});

test("a client whose backup lost power during an outage finds the primary when that returns", async () => {
  const { world, a, b, c } = cluster(1);
  b.reply = { ...(b.reply as Welcome), protocol: 2 };
  a.down = true;
  c.down = true;
  const call = watch(world.client().execute("m", "put", 1));
  await world.settle();
  // The connection to b stays open, but b refuses every new one.
  b.down = true;
  await world.clock.advance(10_000);
  assert.is(call.state, "waiting");
  a.down = false;
  await world.clock.advance(15_000);
  assert.is(call.state, "resolved");
});

test("NOTPRIMARY from a node that the last update calls primary makes the client ask the others", async () => {
  const { world, a, b } = cluster();
  a.answer = (message, end) => (message.type === "request" ? [refuse(message, "NOTPRIMARY")] : obey(message, end));
  const client = world.client();
  const call = watch(client.execute("m", "put", 1));
  b.follow(b, 2);
  await world.clock.advance(50);
  assert.is(call.state, "resolved");
  assert.equal([a.open.length, b.open.length], [0, 1]);
});

test("NOTPRIMARY everywhere is asked again with pauses, until someone is primary", async () => {
  const { world, a } = cluster();
  const healed = a.answer;
  let refusals = 0;
  a.answer = (message) => {
    if (message.type !== "open") return [];
    refusals++;
    return [{ type: "declined", xid: message.xid, code: "NOTPRIMARY", outcomeUnknown: false, text: "" }];
  };
  const call = watch(world.client().execute("m", "put", 1));
  await world.clock.advance(3000);
  assert.ok(refusals > 5 && refusals < 60, String(refusals));
  a.answer = healed;
  await world.clock.advance(1000);
  assert.is(call.state, "resolved");
});

test("a primary that stays BUSY is left when another node knows a newer view", async () => {
  const { world, a, b, c } = cluster();
  a.answer = (message, end) => (message.type === "request" ? [refuse(message, "BUSY")] : obey(message, end));
  const client = world.client();
  const call = watch(client.execute("m", "put", 1));
  await world.settle();
  for (const node of [b, c]) node.follow(b, 2);
  await world.clock.advance(190);
  assert.is(b.dials.length + c.dials.length, 0, "a short BUSY is no reason to look around");
  await world.clock.advance(200);
  assert.is(call.state, "resolved");
  assert.equal([a.open.length, b.open.length, c.open.length], [0, 1, 0]);
});

test("local answers of a BUSY primary do not hide that it cannot serve", async () => {
  const { world, a, b, c } = cluster();
  a.answer = (message, end) => (message.type === "request" ? [refuse(message, "BUSY")] : obey(message, end));
  const client = world.client();
  watch(client.execute("m", "put", 1));
  let tries = 0;
  for (let n = 0; n < 100; n++) {
    watch(client.ask("m", "get", 1, { consistency: "local" }));
    await world.clock.advance(20);
    tries += a.requests().length;
  }
  assert.ok(tries < 30, String(tries));
  assert.ok(b.dials.length + c.dials.length > 5 && b.dials.length + c.dials.length < 15);
});

test("looking around ends when the BUSY primary works again", async () => {
  const { world, a, b, c } = cluster();
  a.answer = (message, end) => (message.type === "request" ? [refuse(message, "BUSY")] : obey(message, end));
  const call = watch(world.client().execute("m", "put", 1));
  await world.clock.advance(1000);
  assert.ok(b.dials.length + c.dials.length > 0);
  a.answer = obey;
  await world.clock.advance(200);
  assert.is(call.state, "resolved");
  const dials = b.dials.length + c.dials.length;
  await world.clock.advance(20_000);
  assert.is(b.dials.length + c.dials.length, dials);
  assert.equal([a.open.length, b.open.length, c.open.length], [1, 0, 0]);
});

test("a primary that leaves questions unanswered and says nothing is given up after silenceMs", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.mute = true;
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(999);
  assert.is(a.open.length, 1);
  for (const node of [b, c]) node.follow(b, 2);
  await world.clock.advance(2);
  assert.is(a.open.length, 0);
  await world.clock.advance(50);
  assert.is(call.state, "resolved");
});

test("a silent primary is given up also if every call gives up before", async () => {
  const { world, a, b, c } = cluster();
  const client = world.client();
  const read = async (): Promise<string> => {
    const call = watch(client.ask("m", "get", 1, { timeoutMs: 500 }));
    await world.clock.advance(5000);
    return call.state;
  };
  assert.is(await read(), "resolved");
  a.mute = true;
  for (const node of [b, c]) node.follow(b, 2);
  assert.is(await read(), "rejected");
  await read();
  assert.is(await read(), "resolved");
});

test("anything that arrives breaks the silence", async () => {
  const { world, a } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  a.answer = () => [];
  watch(client.execute("m", "put", 1));
  for (let n = 0; n < 5; n++) {
    await world.clock.advance(900);
    a.tell(a.news);
  }
  assert.is(a.dials.length, 1);
  await world.clock.advance(1000);
  assert.is(a.open.length, 0);
});

test("silence counts from the question, not from what was said before it", async () => {
  const { world, a } = cluster();
  const client = world.client();
  watch(client.openSession());
  await world.settle();
  await world.clock.advance(950);
  a.mute = true;
  watch(client.execute("m", "put", 1));
  await world.clock.advance(990);
  assert.is(a.open.length, 1);
  await world.clock.advance(10);
  assert.is(a.open.length, 0);
});

test("an idle connection may be silent as long as it likes", async () => {
  const { world, a } = cluster();
  world.client();
  await world.clock.advance(3_600_000);
  assert.is(a.open.length, 1);
  assert.is(a.dials.length, 1);
});

test("a node that takes the connection and never answers the hello is passed over", async () => {
  const { world, a, b } = cluster();
  a.mute = true;
  for (const node of [b, a]) node.news = { ...node.news, vid: 2, primary: "b", primaryUrl: b.url };
  const call = watch(world.client().execute("m", "put", 1));
  await world.clock.advance(499);
  assert.is(b.dials.length, 0);
  await world.clock.advance(10);
  assert.is(call.state, "resolved");
});

test("a primary that says that it serves again is not doubted any more, even if it gets no request", async () => {
  const { world, a, b, c } = cluster();
  a.answer = (message) =>
    message.type === "query"
      ? [{ type: "declined", xid: message.xid, code: "BUSY", outcomeUnknown: false, text: "" }]
      : [];
  const client = world.client();
  const call = watch(client.ask("m", "get", 1, { timeoutMs: 1000 }));
  await world.clock.advance(3000);
  assert.is(call.state, "rejected");
  a.tell({ ...a.news, active: true });
  await world.clock.advance(1000);
  const dials = b.dials.length + c.dials.length;
  await world.clock.advance(60_000);
  assert.is(b.dials.length + c.dials.length, dials);
});

test("dead addresses are tried in turn, with pauses that grow to a bound", async () => {
  const { world, a, b, c } = cluster();
  for (const node of [a, b, c]) node.down = true;
  world.client();
  await world.clock.advance(10_000);
  const dials = [a, b, c].map((node) => node.dials.length);
  assert.ok(Math.min(...dials) >= 5 && Math.max(...dials) <= 7, String(dials));
  assert.ok(Math.max(...dials) - Math.min(...dials) <= 1, String(dials));
});

test("addresses learned from updates are kept beside the given ones", async () => {
  const { world, a, b, c } = cluster();
  a.news = { ...a.news, urls: [a.url, b.url, c.url] };
  const client = world.client({ cluster: [a.url] });
  watch(client.openSession());
  await world.settle();
  a.kill();
  c.follow(c, 2);
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(500);
  assert.is(call.state, "resolved");
  assert.ok(c.dials.length > 0);
});

test("the addresses of the newest update replace those of older ones, never the given ones", async () => {
  const { world, a, b, c } = cluster();
  a.news = { ...a.news, urls: [a.url, b.url] };
  world.client({ cluster: [a.url] });
  await world.settle();
  a.tell({ ...a.news, vid: 2, urls: [a.url, c.url] });
  await world.settle();
  a.kill();
  c.down = true;
  await world.clock.advance(3000);
  assert.is(b.dials.length, 0);
  assert.ok(c.dials.length > 2 && a.dials.length > 2);
});

test("the address that a record gives for the primary's id is preferred to the one in the update", async () => {
  const world = new ScriptedCluster();
  const proxy = world.node("a", { url: "memory://proxy-of-a" });
  const a = world.node("a", { url: "memory://a" });
  const b = world.node("b");
  for (const node of [proxy, a, b]) node.follow(a, 1);
  world.dice = [0.9];
  const call = watch(world.client({ cluster: { a: proxy.url, b: b.url } }).execute("m", "put", 1));
  await world.settle();
  assert.is(call.state, "resolved");
  assert.equal([proxy.dials.length, a.dials.length], [1, 0]);
});

test("a preferred address that fails gives way to the one in the update", async () => {
  const world = new ScriptedCluster();
  const proxy = world.node("a", { url: "memory://proxy-of-a" });
  const a = world.node("a", { url: "memory://a" });
  const [b, c] = [world.node("b"), world.node("c")];
  for (const node of [proxy, a, b, c]) node.follow(a, 1);
  world.dice = [0.5];
  proxy.down = true;
  const client = world.client({ cluster: { a: proxy.url, b: b.url, c: c.url } });
  const call = watch(client.execute("m", "put", 1));
  await world.clock.advance(50);
  assert.is(call.state, "resolved");
  assert.equal(
    [proxy, a, b, c].map((node) => node.dials.length),
    [1, 1, 1, 0],
  );
});

test("a connection that is accepted and closed again and again is not hammered", async () => {
  const world = new ScriptedCluster();
  const a = world.node("a");
  const client = world.client();
  a.answer = (_, end) => {
    end.close();
    return [];
  };
  watch(client.execute("m", "put", 1));
  await world.clock.advance(2000);
  assert.ok(a.dials.length < 40, String(a.dials.length));
});

test("the same seed does the same at the same times", async () => {
  const story = async (): Promise<string> => {
    const { world, a, b, c } = cluster(2);
    world.dice.push(0.1, 0.9, 0.3, 0.7);
    const client = world.client();
    watch(client.execute("m", "put", 1));
    await world.clock.advance(20);
    a.kill();
    c.down = true;
    watch(client.execute("m", "put", 2));
    await world.clock.advance(700);
    b.follow(b, 2);
    await world.clock.advance(300);
    return JSON.stringify([a, b, c].map((node) => [node.dials, node.taken().map(({ type }) => type)]));
  };
  assert.is(await story(), await story());
});

test.run();
