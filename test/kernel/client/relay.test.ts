// One address is enough: real nodes behind a load balancer, and the relay by itself.
import * as assert from "uvu/assert";
import { connect, issueCredential, memoryStorage, startReplica } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { connectLocks, locks } from "../../../src/entry/locks.ts";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { downloadState } from "../../../src/kernel/client/admin/backup.ts";
import { clientHello } from "../../../src/kernel/client/connection/hello.ts";
import { decodeHelloReply } from "../../../src/kernel/protocol/codec/hello-codec.ts";
import { UnreadBudget } from "../../../src/kernel/replica/net/unread-budget.ts";
import { Relay } from "../../../src/kernel/replica/relay.ts";
import { systemEnvironment as environment } from "../../../src/kernel/time/environment.ts";
import { memory } from "../../../transports/memory.ts";
import { test } from "../../harness/virtual-time.ts";
import { cluster, obey, onlySessions, ScriptedCluster, watch } from "./scripted-cluster.ts";

const BALANCER = "memory://balancer";
const secret = "0123456789abcdef0123456789abcdefghijklmn";

/** Three secured nodes, and a transport that reaches only a balancer which never picks the primary. */
async function behindBalancer() {
  const transport = memory();
  const urls = { a: "memory://a", b: "memory://b", c: "memory://c" };
  const start = (id) =>
    startReplica({ id, cluster: urls, machines: [kv, locks], storage: memoryStorage(), transport, secret });
  const replicas = Object.fromEntries(await Promise.all(Object.keys(urls).map(async (id) => [id, await start(id)])));
  const admin = await issueCredential({ secret, subject: "admin", rights: ["admin"] });
  const direct = await connect({ cluster: urls, machine: kv, transport, credential: admin });
  const self = {
    replicas,
    admin,
    dials: 0,
    primary: "",
    stop: undefined,
    transport: undefined,
    findPrimary: undefined,
  };
  self.findPrimary = async () => {
    await direct.put({ key: "up", value: "1" });
    const answers = await clusterStatus(urls, environment, transport, 30_000, admin);
    self.primary = answers.find(({ status }) => status?.role === "primary").status.id;
  };
  self.transport = {
    dial(url, handler) {
      if (url !== BALANCER) return transport.dial("memory://unresolvable", handler);
      self.dials++;
      return transport.dial(urls[Object.keys(replicas).find((id) => id !== self.primary)], handler);
    },
  };
  self.stop = () => Promise.all([direct.close(), ...Object.values(replicas).map((replica) => replica.stop())]);
  await self.findPrimary();
  return self;
}

test("behind a balancer a watch goes on through a failover without a second snapshot", async () => {
  const setup = await behindBalancer();
  try {
    await using client = await connect({
      cluster: BALANCER,
      machine: kv,
      transport: setup.transport,
      credential: setup.admin,
    });
    const watcher = client.watch({ prefix: "up" });
    assert.is((await watcher.next()).value.type, "snapshot");
    const waiting = watcher.next();
    await setup.replicas[setup.primary].stop();
    delete setup.replicas[setup.primary];
    await setup.findPrimary();
    assert.equal(
      (await waiting).value.changes.map(({ key }) => key),
      ["up"],
    );
  } finally {
    await setup.stop();
  }
});

test("behind a balancer a client connects with one dial, and keeps its lock through a failover", async () => {
  const setup = await behindBalancer();
  try {
    const credential = () => issueCredential({ secret, subject: "job", rights: ["locks:write:x"], ttlMs: 60_000 });
    await using client = await connectLocks({ cluster: BALANCER, transport: setup.transport, credential });
    const lock = await client.acquire("x");
    assert.is(setup.dials, 1);
    await setup.replicas[setup.primary].stop();
    delete setup.replicas[setup.primary];
    await setup.findPrimary();
    assert.equal(
      (await client.query()).held.map(({ name }) => name),
      ["x"],
    );
    assert.is(lock.signal.aborted, false);
    await lock.release();
  } finally {
    await setup.stop();
  }
});

test("the primary checks a relayed client's own rights, and an operator can save a backup through the relay", async () => {
  const setup = await behindBalancer();
  const { transport } = setup;
  try {
    const credential = await issueCredential({ secret, subject: "app", rights: ["kv:write:app/*"] });
    await using client = await connect({ cluster: BALANCER, machine: kv, transport, credential });
    await client.put({ key: "app/1", value: "1" });
    const refused = await client.put({ key: "other", value: "1" }).catch((error) => error);
    assert.equal([refused.code, refused.outcomeUnknown], ["Forbidden", false]);
    const anonymous = await connect({ cluster: BALANCER, machine: kv, transport }).catch((error) => error);
    assert.is(anonymous.code, "Unauthorized");
    const options = { cluster: BALANCER, environment, transport, timeoutMs: 30_000, take: async () => {} };
    assert.ok((await downloadState({ ...options, credential: setup.admin })).chunks > 0);
  } finally {
    await setup.stop();
  }
});

/** Makes the fake backup `b` answer a request for a relay as the primary `a`. */
function relaying() {
  const all = cluster();
  const { a, b } = all;
  b.reply = { ...b.reply, protocol: 2 };
  b.greet = ({ relay }) => (relay ? { ...a.reply, relayedBy: "b" } : undefined);
  return all;
}

test("a relayed client goes direct once it can, with nothing in flight during the move", async () => {
  const { world, a, b } = relaying();
  a.down = true;
  const client = world.client({ cluster: [b.url], silenceMs: 3000 });
  watch(client.openSession());
  await world.clock.advance(3000);
  b.answer = onlySessions;
  const calls = [watch(client.execute("m", "put", 1))];
  a.down = false;
  await world.clock.advance(2000);
  calls.push(watch(client.execute("m", "put", 2)));
  await world.settle();
  const [request, ...others] = b.requests();
  assert.equal([a.open.length, a.requests(), others], [1, [], []]);
  b.end.send(...obey(request, b.end));
  await world.settle();
  assert.equal([calls.map(({ value }) => value), a.requests().length, b.open.length], [[1, 2], 1, 0]);
});

test("a client with several addresses asks for a relay only after the primary has failed it", async () => {
  const { world, a, b } = relaying();
  a.down = true;
  const call = watch(world.client().execute("m", "put", 1));
  await world.clock.advance(100);
  assert.equal([call.value, b.ends.map(({ hello }) => hello.relay)], [1, [undefined, true]]);
});

test("a relayed client has few calls in flight until it knows that their replies are small", async () => {
  const { world, a, b } = relaying();
  a.down = true;
  b.answer = onlySessions;
  const client = world.client({ cluster: [b.url] });
  const calls = Array.from({ length: 500 }, (_, n) => watch(client.execute("m", "put", n)));
  await world.settle();
  const first = b.requests();
  b.end.send(...first.flatMap((request) => obey(request, b.end)));
  await world.settle();
  const second = b.requests();
  assert.equal([first.length, second.length], [32, 166]);
  b.answer = obey;
  b.end.send(...second.flatMap((request) => obey(request, b.end)));
  await world.settle();
  assert.ok(calls.every(({ value }, n) => value === n));
});

/** A relay on node `b`, and one client that asks it for a relay. */
async function tunnel(prepare = () => {}, hello = clientHello({ credential: "mine", relay: true })) {
  const world = new ScriptedCluster();
  const a = world.node("a");
  const seen = { frames: [], events: [], news: a.news };
  prepare(a, seen);
  const { environment, transport } = world;
  const relay = new Relay({
    environment,
    transport,
    self: "b",
    listed: [],
    maxQueuedBytes: 2 ** 20,
    unread: new UnreadBudget(2 ** 24, environment),
    clusterInfo: () => seen.news,
  });
  const connection = { queuedBytes: 0, send: (frame) => seen.frames.push(frame) };
  const seat = { end: () => seen.events.push("end"), cutOff: () => seen.events.push("cutOff") };
  const guest = relay.admit(hello, connection, seat, () => seen.events.push("serveHere"));
  await world.settle();
  return { world, a, relay, guest, connection, seen };
}

test("the relay forwards the client's own credential, and asks for no further relay", async () => {
  const { a, seen, guest, world, relay } = await tunnel();
  assert.equal([new TextDecoder().decode(a.end.hello.authentication), a.end.hello.relay], ["mine", undefined]);
  assert.is(decodeHelloReply(seen.frames[0]).relayedBy, "b");
  guest.left();
  await world.settle();
  assert.equal([a.open.length, relay.count, world.clock.timers], [0, 0, 0]);
});

test("a node relays no client that has not asked, and none while it is the primary or knows none", async () => {
  const all = [
    await tunnel(undefined, clientHello({ credential: undefined })),
    ...(await Promise.all(["b", ""].map((primary) => tunnel((a, seen) => (seen.news = { ...a.news, primary }))))),
  ];
  for (const { guest, a } of all) assert.equal([guest, a.dials], [undefined, []]);
});

test("the node serves the client itself if the primary is down, silent or someone else", async () => {
  for (const prepare of [
    (a) => (a.down = true),
    (a) => (a.mute = true),
    (a) => (a.reply = { ...a.reply, node: { ...a.reply.node, id: "z" } }),
    (a) => (a.reply = { ...a.reply, clusterId: "00000000000000dd" }),
  ]) {
    const { world, seen, relay } = await tunnel(prepare);
    await world.clock.advance(3000);
    assert.equal([seen.events, seen.frames, relay.count], [["serveHere"], [], 0]);
  }
});

test("the primary's refusal reaches the client", async () => {
  const { seen } = await tunnel((a) => (a.reply = { accepted: false, code: "Unauthorized", text: "no" }));
  assert.equal([seen.frames.map((frame) => decodeHelloReply(frame).code), seen.events], [["Unauthorized"], ["end"]]);
});

test("a new primary ends the connections to the old one", async () => {
  const { world, a, seen, relay } = await tunnel();
  seen.news = { ...a.news, vid: 2, primary: "c" };
  relay.followView();
  await world.settle();
  assert.equal([seen.events, a.open.length], [["end"], 0]);
});

test("a client that does not read is cut off before the relay queues more than its bound", async () => {
  const { world, a, seen, connection } = await tunnel();
  const before = seen.frames.length;
  connection.queuedBytes = 2 ** 20;
  a.end.send(a.news);
  await world.settle();
  assert.equal([seen.events, seen.frames.length, a.open.length], [["cutOff"], before, 0]);
});

test.run();
