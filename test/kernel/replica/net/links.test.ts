// The mesh: which node dials which, what a lost connection means, and which peers are admitted.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { AGREED, FakePeer, fetchOf, helloFrom, helloOfClient, peerUp, Stage, visit, welcomeFrom } from "../stories.ts";

const bUrl = "fake://b";

test("a node dials its peers and identifies itself", async () => {
  const stage = new Stage();
  const b = await new FakePeer(stage, "b").listen();
  await stage.start();
  assert.equal(
    stage.net.dials.map(({ url }) => url),
    [bUrl],
  );
  assert.equal(b.hellos(), [helloFrom("a", "a1", { protocol: { least: 3, newest: 3 } })]);
  assert.equal(stage.core.of("linkUp"), [{ type: "linkUp", peer: { id: "b", incarnation: "b1" } }]);
});

test("the peers of the core replace those of the options", async () => {
  const stage = new Stage();
  await new FakePeer(stage, "b").listen();
  const c = await new FakePeer(stage, "c").listen();
  stage.core.answer = (event) =>
    event.type === "linkUp" && event.peer.id === "b"
      ? [{ type: "peers", peers: ["a", "c"].map((id) => ({ id, url: `fake://${id}` })) }]
      : [];
  await stage.start();
  assert.equal(
    stage.core.of("linkUp").map(({ peer }) => peer.id),
    ["b", "c"],
  );
  assert.equal(stage.core.of("linkDown"), [{ type: "linkDown", id: "b", refused: false }]);
  assert.is(c.connections.length, 1);
  await stage.clock.advance(2000);
  assert.is(stage.net.dialsTo(bUrl).length, 1);
});

test("the peers stored on disk are used, however long the core took to start", async () => {
  const stage = new Stage();
  stage.wakeMs = 5;
  await new FakePeer(stage, "b").listen();
  const c = await new FakePeer(stage, "c").listen();
  let isFirst = true;
  stage.core.answer = () => {
    const peers = ["a", "b", "c"].map((id) => ({ id, url: `fake://${id}` }));
    const effects = isFirst ? [{ type: "peers", peers } as const] : [];
    isFirst = false;
    return effects;
  };
  await stage.start();
  await stage.clock.advance(100);
  const linked = stage.core.of("linkUp").map(({ peer }) => peer.id);
  assert.equal([linked.sort(), c.connections.length], [["b", "c"], 1]);
  assert.equal(stage.core.of("measured"), [], "there was nothing to restore");
});

test("a peer with a new address is dialed there", async () => {
  const stage = new Stage();
  await new FakePeer(stage, "b").listen();
  stage.core.answer = (event) =>
    event.type === "linkUp" ? [{ type: "peers", peers: [{ id: "b", url: "fake://b2" }] }] : [];
  await stage.start();
  assert.is(stage.net.dialsTo("fake://b2").length > 0, true);
  assert.equal(stage.core.of("linkDown")[0], { type: "linkDown", id: "b", refused: false });
});

/** From its first tick on the core knows b there. */
function knownAt(url: string): Stage {
  const stage = new Stage();
  stage.core.answer = ({ type }) => (type === "tick" ? [{ type: "peers", peers: [{ id: "b", url }] }] : []);
  return stage;
}

test("a peer that is not at its stored address is dialed at the configured one", async () => {
  const stage = knownAt("fake://old");
  await stage.start();
  await stage.clock.advance(1000);
  await new FakePeer(stage, "b").listen();
  await stage.clock.advance(1000);
  assert.ok(stage.net.dialsTo("fake://old").length > 0);
  assert.equal(stage.core.of("linkUp"), [{ type: "linkUp", peer: { id: "b", incarnation: "b1" } }]);
});

test("a peer that was reached is redialed only at that address", async () => {
  const stage = knownAt("fake://moved");
  const b = await new FakePeer(stage, "b", "fake://moved").listen();
  await stage.start();
  await stage.clock.advance(1000);
  const before = stage.net.dialsTo(bUrl).length;
  await b.die();
  await stage.clock.advance(3000);
  assert.equal(stage.core.of("linkDown").at(-1), { type: "linkDown", id: "b", refused: true });
  assert.is(stage.net.dialsTo(bUrl).length, before);
});

test("a process that is gone is noticed at once: its connection is lost and the redial refused", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  stage.core.seen.length = 0;
  await b.die();
  await stage.clock.advance(3);
  assert.equal(stage.core.of("linkDown"), [
    { type: "linkDown", id: "b", refused: false },
    { type: "linkDown", id: "b", refused: true },
  ]);
  await stage.clock.advance(3000);
  assert.is(stage.core.of("linkDown").length, 2);
});

test("a node that was never there is not reported as gone", async () => {
  const stage = new Stage();
  await stage.start();
  await stage.clock.advance(3000);
  assert.equal(stage.core.of("linkDown"), [{ type: "linkDown", id: "b", refused: false }]);
});

test("redials back off, doubling from 10 to 500 ms", async () => {
  const stage = new Stage();
  await stage.start();
  await stage.clock.advance(5000);
  const at = stage.net.dialsTo(bUrl).map((dial) => dial.at);
  const gaps = at.slice(1).map((time, i) => time - (at[i] as number) - 1);
  assert.is(gaps[0], 0);
  for (const [i, gap] of gaps.slice(1).entries()) {
    const longest = Math.min(500, 10 * 2 ** i);
    assert.ok(gap >= longest / 2 && gap <= longest, `${gap} ms at ${i}`);
  }
  assert.ok(gaps.length < 25);
});

test("a lost connection is redialed at once, and with back-off if connections keep failing", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  await stage.clock.advance(1500);
  const before = stage.net.dialsTo(bUrl).length;
  b.drop();
  await stage.clock.advance(2);
  assert.is(stage.net.dialsTo(bUrl).length, before + 1);
  for (let i = 0; i < 40; i++) {
    b.drop();
    await stage.clock.advance(20);
  }
  assert.ok(stage.net.dialsTo(bUrl).length - before < 15, `${stage.net.dialsTo(bUrl).length - before} dials`);
});

test("a dial without an answer is given up, and is no sign that the process is gone", async () => {
  const stage = new Stage();
  stage.net.mute.add(bUrl);
  await stage.start();
  await stage.clock.advance(5000);
  assert.equal(
    stage.net.dialsTo(bUrl).map(({ at }) => Math.round(at / 1000)),
    [0, 2, 4],
  );
  assert.equal(stage.core.of("linkDown"), [{ type: "linkDown", id: "b", refused: false }]);
});

test("liveness probes detect a connection that drops everything", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  await stage.clock.advance(30_000);
  assert.is(stage.core.of("linkUp").length, 1);
  b.mute();
  await stage.clock.advance(4500);
  assert.is(stage.core.of("linkUp").length, 2);
  assert.equal(stage.core.of("linkDown").at(-1), { type: "linkDown", id: "b", refused: false });
});

test("a liveness probe is echoed unchanged", async () => {
  const stage = new Stage();
  await stage.start();
  const visitor = await visit(stage, helloFrom("b", "b1"));
  visitor.sendFrame(new Uint8Array(0));
  await stage.clock.advance(5);
  assert.is(visitor.frames.at(-1)?.length, 0);
});

test("messages come over the connection that the peer dialed, with the identity it gave", async () => {
  const stage = new Stage();
  await stage.start();
  const visitor = await visit(stage, helloFrom("b", "b7"));
  assert.equal(visitor.reply(), welcomeFrom("a", "a1"));
  visitor.say(fetchOf(1), fetchOf(2));
  await stage.clock.advance(5);
  const from = { id: "b", incarnation: "b7" };
  assert.equal(stage.core.of("inboundUp"), [{ type: "inboundUp", peer: { ...from, url: "fake://b" } }]);
  assert.equal(stage.core.of("message"), [
    { type: "message", from, message: fetchOf(1) },
    { type: "message", from, message: fetchOf(2) },
  ]);
  visitor.leave();
  await stage.clock.advance(5);
  assert.equal(stage.core.of("inboundDown"), [{ type: "inboundDown", id: "b" }]);
});

test("a newer connection of a peer replaces the older, whose late frames are thrown away", async () => {
  const stage = new Stage();
  await stage.start();
  const older = await visit(stage, helloFrom("b", "b1"));
  const newer = await visit(stage, helloFrom("b", "b2"));
  older.say(fetchOf(1));
  newer.say(fetchOf(2));
  await stage.clock.advance(5);
  assert.ok(older.lost);
  assert.equal(stage.core.of("message"), [
    { type: "message", from: { id: "b", incarnation: "b2" }, message: fetchOf(2) },
  ]);
  assert.equal(stage.core.of("inboundDown"), []);
  newer.leave();
  await stage.clock.advance(5);
  assert.is(stage.core.of("inboundDown").length, 1);
});

for (const [what, gapMs, leaves, expected] of [
  ["connections that keep replacing each other are reported once", 400, false, 1],
  ["a burst of delayed dials is not reported", 0, false, 0],
  ["a half-open connection every few seconds is not reported", 3000, false, 0],
  ["a peer that keeps restarting is not reported", 400, true, 0],
])
  test(`${what} as a duplicate id`, async () => {
    const stage = new Stage();
    await stage.start();
    for (let dials = 0; dials < 20; dials++) {
      const visitor = await visit(stage, helloFrom("b", "b1"));
      if (leaves) visitor.leave();
      await stage.clock.advance(gapMs);
    }
    assert.is(stage.events.filter(({ text }) => /two processes run as node "b"/.test(text)).length, expected);
  });

test("a malformed frame closes only that peer's connection", async () => {
  const stage = new Stage();
  await stage.start();
  const visitor = await visit(stage, helloFrom("b", "b1"));
  visitor.sendFrame(new Uint8Array([1, 250, 3]));
  await stage.clock.advance(5);
  assert.ok(visitor.lost);
  assert.equal(stage.core.of("message"), []);
  assert.is(stage.of("cutOff").length, 1);
  assert.is(stage.of("cutOff")[0]?.who, 'node "b"');
  assert.is(stage.of("stopped").length, 0);
});

test("a pending handshake is closed if it is malformed or silent", async () => {
  const stage = new Stage();
  await stage.start();
  const loud = await visit(stage);
  const silent = await visit(stage);
  const nonsense = stage.net.dial("fake://a", silent);
  await stage.clock.advance(5);
  nonsense.send(new Uint8Array([1, 2, 3]));
  await stage.clock.advance(5);
  assert.equal(
    stage.of("cutOff").map(({ who }) => who),
    ["an unidentified connection"],
  );
  const mute = stage.net.dial("fake://a", loud);
  await stage.clock.advance(2500);
  assert.is(mute.other?.closedWith, "no handshake within 2000 ms");
});

test("the number of pending handshakes is limited", async () => {
  const stage = new Stage();
  await stage.start({}, { maxPendingHandshakes: 2 });
  const held = [1, 2, 3].map(() => stage.net.dial("fake://a", { opened() {}, received() {}, closed() {} }));
  await stage.clock.advance(5);
  assert.equal(
    held.map(({ other }) => other?.closedWith),
    [undefined, undefined, "too many connections are waiting for their handshake"],
  );
});

test("a peer that is too slow is cut off, and dialed again", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  b.near.queuedBytes = 17 * 1024 * 1024;
  const near = b.near;
  stage.core.answer = (event) =>
    event.type === "tick" ? [{ type: "send", to: "b", message: fetchOf(1), after: 0 }] : [];
  await stage.clock.advance(60);
  assert.is(near.closedWith, `it reads too slowly: ${17 * 1024 * 1024} bytes are waiting to be sent to it`);
  assert.is(stage.of("cutOff").length, 1);
  assert.is(stage.core.of("linkUp").length, 2);
  assert.is(stage.core.of("linkDown").at(-1)?.refused, false);
});

test("incompatible nodes report the reason, and retry after a long delay", async () => {
  const stage = new Stage();
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => ({ accepted: false, code: "WrongMachine", text: "other machines" });
  await stage.start();
  await stage.clock.advance(2500);
  assert.equal(stage.of("rejected")[0], {
    event: "rejected",
    by: "them",
    who: 'node "b" at fake://b',
    code: "WrongMachine",
    text: "other machines",
  });
  assert.equal(
    stage.net.dialsTo(bUrl).map(({ at }) => Math.floor(at / 1000)),
    [0, 1],
  );
  assert.equal(stage.core.of("linkUp"), []);
});

test("a refused peer that is now accepted is dialed without delay, but not repeatedly", async () => {
  const stage = new Stage();
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => ({ accepted: false, code: "OptionsDisagree", text: "other options" });
  await stage.start();
  await stage.clock.advance(4500);
  const before = stage.net.dialsTo(bUrl).length;
  for (let times = 0; times < 3; times++) await visit(stage, helloFrom("b", "b1"));
  await stage.clock.advance(10);
  assert.is(stage.net.dialsTo(bUrl).length, before + 1);
  b.reply = () => welcomeFrom("b", "b2");
  await visit(stage, helloFrom("b", "b2"));
  await stage.clock.advance(1000);
  assert.is(stage.core.of("linkUp").length, 1, "a second after the last refusal, not ten");
});

test("a restarted peer that connects is dialed at once", async () => {
  const stage = new Stage();
  await stage.start();
  const b = await peerUp(stage);
  await b.die();
  await stage.clock.advance(3000);
  const dials = stage.net.dialsTo(bUrl).length;
  while (stage.net.dialsTo(bUrl).length === dials) await stage.clock.advance(1);
  await stage.clock.advance(5);
  await b.listen();
  await visit(stage, helloFrom("b", "b1"));
  await stage.clock.advance(10);
  assert.is(stage.core.of("linkUp").length, 2);
});

test("an unreachable peer that keeps connecting does not cause a dial each time", async () => {
  const stage = new Stage();
  await stage.start();
  await stage.clock.advance(3000);
  const before = stage.net.dialsTo(bUrl).length;
  for (let times = 0; times < 40; times++) await visit(stage, helloFrom("b", "b1"));
  const dials = stage.net.dialsTo(bUrl).length - before;
  assert.ok(dials < 10, `${dials} dials`);
});

test("a different node at a peer's address is detected", async () => {
  const stage = new Stage();
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => welcomeFrom("z", "z1");
  await stage.start();
  assert.is(stage.of("rejected")[0]?.code, "InvalidOptions");
  assert.is(stage.of("rejected")[0]?.by, "us");
  assert.equal(stage.core.of("linkUp"), []);
});

test("nodes of different clusters refuse each other, on either side", async () => {
  const stage = new Stage();
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => welcomeFrom("b", "b1", "c2");
  await stage.start();
  assert.is(stage.of("rejected")[0]?.code, "WrongCluster");
  const visitor = await visit(stage, helloFrom("b", "b1", { clusterId: "c2" }));
  const reply = visitor.reply();
  assert.is(!reply.accepted && reply.code, "WrongCluster");
  assert.ok(visitor.lost);
  assert.equal(stage.core.of("inboundUp"), []);
});

test("the cluster id is sent as soon as it is known", async () => {
  const stage = new Stage();
  stage.core.id = undefined;
  await stage.start();
  const b = await peerUp(stage);
  await stage.clock.advance(1500);
  stage.core.id = "c9";
  b.reply = () => welcomeFrom("b", "b1", "c9");
  b.drop();
  await stage.clock.advance(10);
  assert.equal(
    b.hellos().map(({ clusterId }) => clusterId),
    [undefined, "c9"],
  );
  const visitor = await visit(stage, helloFrom("b", "b1", { clusterId: undefined }));
  const reply = visitor.reply();
  assert.is(reply.accepted && reply.clusterId, "c9");
});

test("peers whose machines have a version in common are let in, whatever else each can run", async () => {
  const stage = new Stage();
  await stage.start();
  const visitor = await visit(stage, helloFrom("b", "b1", { machines: [{ name: "kv", versions: [1, 2] }] }));
  assert.ok(visitor.reply().accepted);
});

for (const [what, changes, code, says] of [
  ["old protocols", { protocol: { least: 1, newest: 2 } }, "WrongProtocol", "upgrade the other side"],
  ["protocols", { protocol: { least: 8, newest: 9 } }, "WrongProtocol", "upgrade this node"],
  ["machines", { machines: [{ name: "kv", versions: [2] }] }, "WrongMachine", '"kv" version 2'],
  ["options", { options: { ...AGREED, driftPercent: 5 } }, "OptionsDisagree", "driftPercent is 5 there and 1 here"],
  [
    "one name",
    { node: { id: "a", incarnation: "x", url: "fake://x" } },
    "InvalidOptions",
    'both nodes have the id "a"',
  ],
] as const) {
  test(`peers with incompatible ${what} are refused with the reason`, async () => {
    const stage = new Stage();
    await stage.start();
    const visitor = await visit(stage, helloFrom("b", "b1", changes));
    const reply = visitor.reply();
    assert.is(!reply.accepted && reply.code, code);
    assert.ok(!reply.accepted && reply.text.includes(says), JSON.stringify(reply));
    assert.is(stage.of("rejected")[0]?.code, code);
    assert.ok(visitor.lost);
  });
}

test("a peer of another cluster is ignored once this node has a cluster id", async () => {
  const stage = new Stage();
  stage.core.id = undefined;
  await stage.start();
  const visitor = await visit(stage, helloFrom("b", "b1", { clusterId: "other" }));
  visitor.say(fetchOf(1));
  await stage.clock.advance(5);
  assert.is(stage.core.of("message").length, 1);
  stage.core.id = "c1";
  visitor.say(fetchOf(2));
  await stage.clock.advance(5);
  assert.is(stage.core.of("message").length, 1);
  assert.equal(stage.core.of("inboundDown"), [{ type: "inboundDown", id: "b" }]);
  assert.match(stage.of("cutOff")[0]?.reason ?? "", "belongs to cluster c1");
});

test("a node does not announce a cluster id that is not yet durable, and refuses nodes of other clusters", async () => {
  const stage = new Stage();
  stage.core.id = undefined;
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => welcomeFrom("b", "b1", "other");
  await stage.start();
  const early = await visit(stage, helloFrom("b", "b1", { clusterId: "other" }));
  stage.core.answer = (event) =>
    event.type === "tick" ? [{ type: "send", to: "b", message: fetchOf(7), after: 0 }] : [];
  stage.core.newId = "c1";
  early.say(fetchOf(2));
  await stage.clock.advance(60);
  assert.equal(stage.core.of("message"), []);
  assert.equal(b.messageFrames(), []);
  const late = await visit(stage, helloFrom("b", "b1", { clusterId: "other" }));
  const reply = late.reply();
  assert.is(!reply.accepted && reply.code, "WrongCluster");
  const visitor = await visit(stage, helloFrom("b", "b1", { clusterId: undefined }));
  const welcome = visitor.reply();
  assert.ok(welcome.accepted && welcome.clusterId === undefined);
});

test("a client of another cluster is ignored once this node has a cluster id", async () => {
  const stage = new Stage();
  stage.core.id = undefined;
  await stage.start();
  const visitor = await visit(stage, helloOfClient({ clusterId: "other" }));
  stage.core.id = "c1";
  visitor.ask(1);
  await stage.clock.advance(5);
  assert.equal(stage.core.of("client"), []);
  assert.is(stage.core.of("clientGone").length, 1);
});

test("nothing is sent to a node of another cluster once this node has a cluster id", async () => {
  const stage = new Stage();
  stage.core.id = undefined;
  const b = await new FakePeer(stage, "b").listen();
  b.reply = () => welcomeFrom("b", "b1", "other");
  await stage.start();
  assert.is(stage.core.of("linkUp").length, 1);
  stage.core.answer = (event) => {
    if (event.type !== "tick") return [];
    stage.core.id = "c1";
    return [{ type: "send", to: "b", message: fetchOf(7), after: 0 }];
  };
  await stage.clock.advance(1000);
  assert.equal(b.messageFrames(), []);
  assert.equal(stage.core.of("linkDown"), [{ type: "linkDown", id: "b", refused: false }]);
  assert.is(stage.of("rejected")[0]?.code, "WrongCluster");
});

test.run();
