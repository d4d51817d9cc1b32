import * as assert from "uvu/assert";
import { generateSecret, issueCredential, startCluster, ViewstampError } from "../../../mod.ts";
import { createChannels } from "../../../src/entry/channels.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { kv } from "../../../src/entry/kv.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { rejection } from "../../harness/rejection.ts";
import { test, until } from "../../harness/virtual-time.ts";
import { VirtualCluster } from "./virtual-cluster.ts";

/** Subscribes, and returns the list that receives the messages, gaps and errors. */
async function listen(channels, to, options = {}) {
  const heard = [];
  const onError = (error, { ended }) => heard.push({ error: error.code ?? error.name, ended });
  await channels.subscribe(to, (message) => heard.push(message), {
    onGap: () => heard.push("gap"),
    onError,
    ...options,
  });
  return heard;
}

const outcomeOf = (promise) =>
  promise.then(
    () => "sent",
    ({ code }) => code,
  );
const range = (length) => Array.from({ length }, (_, index) => index);

test("JSON and bytes arrive as they were when published, and earlier messages do not", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  await channels.publish("a", "earlier");
  const heard = await listen(channels, "a");
  const messages = [null, "", 0, "two\nlines \ud800", { id: [7] }, new Uint8Array(), "€".repeat(65_534)];
  const reused = Buffer.from([1]);
  const sent = [...messages, reused, new Date(0)].map((message) => channels.publish("a", message));
  reused[0] = 2;
  await Promise.all(sent);
  await app.drain();
  assert.equal(heard, [...messages, Uint8Array.of(1), "1970-01-01T00:00:00.000Z"]);
});

test("a message in a commit is sent only with the commit, also from a job", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  const heard = await listen(channels, "a");
  await app.commit({ checks: [{ key: "k", version: 9 }], writes: [channels.toWrite("a", "refused")] });
  await app.commit({ writes: [channels.toWrite("a", 1)], jobs: [{ queue: "q", data: 2 }] });
  app.jobs.work("q", (job) => job.commit({ writes: [channels.toWrite("a", job.data)] }));
  await app.drain();
  assert.equal(heard, [1, 2]);
});

test("one write can be committed often, in every way, and keeps its place among a commit's messages", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  const heard = await listen(channels, "a");
  const [first, second] = [channels.toWrite("a", 1), channels.toWrite("a", 2)];
  const writes = [second, first];
  await app.commit({ checks: [{ key: "k", version: 9 }], writes });
  await Promise.all([app.commit({ writes }), app.commit({ writes })]);
  await app.commit({ writes, jobs: ["", "x".repeat(200_000)].map((data) => ({ queue: "q", data })) });
  app.jobs.work("q", (job) => job.commit({ writes }));
  await app.drain();
  assert.equal(heard, [1, 2, 1, 2, 1, 2, 1, 2, 1, 2]);
  assert.is((await app.kv.list({ prefix: "channel/" })).entries.length, 10);
});

test("the format, which no release may change", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  const { key, ...rest } = channels.toWrite("a", { id: 7 });
  assert.match(key, /^channel\/a\/#[\da-f]{28}$/);
  assert.equal(rest, { value: '{"id":7}', ttlMs: 30_000 });
  const heard = await listen(channels, { prefix: "" });
  await createChannels(app.kv, { prefix: "other/" }).publish("a", "elsewhere");
  await app.kv.put({ key: "channel/foreign", value: "0" });
  await app.kv.put({ key, value: "not JSON" });
  await app.kv.put({ key: `channel/a/#${"0".repeat(28)}`, value: "1\n2", ttlMs: 30_000 });
  await app.drain();
  assert.equal(heard, [{ error: "SyntaxError", ended: false }, 1, 2]);
});

test("bad input is refused, and writes nothing", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  const large = ["x".repeat(65_535), new Uint8Array(131_073)];
  for (const message of [undefined, () => {}, { n: 1n }, new Map(), new ArrayBuffer(1), Promise.resolve(), ...large])
    await rejection(channels.publish("a", message), "InvalidInput");
  const bytes = [Uint8Array.of(1), Buffer.from("a"), new ArrayBuffer(1)];
  for (const lost of [new Map([[1, 2]]), new Set([1]), new Error("a"), /a/, NaN, Infinity, new Date(NaN), ...bytes])
    for (const message of [{ lost }, [{ deep: { lost } }], { toJSON: () => ({ lost }) }]) {
      assert.match((await rejection(channels.publish("a", message), "InvalidInput")).message, '"lost"');
      assert.throws(() => channels.toWrite("a", message), /would not arrive/);
    }
  for (const name of ["", 7, null, {}, "a/#b", "x".repeat(1025)]) {
    await rejection(channels.publish(name, 1), "InvalidInput");
    await rejection(listen(channels, name), "InvalidInput");
  }
  for (const options of [{ ongap() {} }, { onGap: 1 }, { signal: {} }, { timeoutMs: -1 }])
    await rejection(listen(channels, "a", options), "InvalidOptions");
  await rejection(channels.subscribe("a"), "InvalidOptions");
  for (const given of [[app], [app.kv, { prefix: 1 }], [app.kv, { ttlMs: 1 }]])
    assert.throws(
      () => createChannels(...given),
      ({ code }) => code === "InvalidOptions",
    );
  assert.equal((await app.kv.list({})).entries, []);
});

test("a subscription outlasts callbacks that throw or reject, and logs by default", async () => {
  await using app = await openTest();
  const channels = createChannels(app.kv);
  const [logged, { error }] = [[], console];
  const fail = (thrown) => {
    throw thrown;
  };
  console.error = (...values) => logged.push(values.at(-1));
  try {
    await channels.subscribe("a", fail);
    await channels.subscribe("a", async (n) => fail(10 * n), { onError: fail });
    for (const n of [1, 2]) await channels.publish("a", n);
    await app.drain();
  } finally {
    console.error = error;
  }
  assert.equal(logged.sort(), [1, 10, 2, 20]);
});

test("closing stops a listener at once, and sends what still waits", async () => {
  await using app = await openTest();
  const [channels, other] = [createChannels(app.kv), createChannels(app.kv)];
  const [first, stop] = [[], new AbortController()];
  const subscription = await other.subscribe("a", (n) => first.push(n) && subscription.close());
  const lists = [
    await listen(channels, "a"),
    await listen(other, "a", { signal: stop.signal }),
    await listen(other, "a"),
  ];
  stop.abort("stopped");
  let sent = 0;
  for (const n of range(1000)) void channels.publish("a", n).then(() => sent++);
  await Promise.all([rejection(listen(channels, "a"), "Closed"), channels.close()]);
  assert.is(sent, 1000);
  await app.drain();
  assert.equal([first, ...lists], [[0], [], [], range(1000)]);
  // Jobs still run while their handle closes.
  await channels.publish("a", 1000).then(() => app.drain());
  assert.is(await rejection(listen(other, "a", { signal: stop.signal })), "stopped");
  await app.close();
  await rejection(listen(other, "a"), "Closed");
  await rejection(channels.publish("a", 1), "Closed");
  assert.is(lists[2].length, 1001, "closing the handle is no error");
});

test("messages that wait when the client closes are sent, and later ones are refused", async () => {
  await using cluster = await new VirtualCluster().start();
  const { client, delay } = await cluster.connect();
  const channels = createChannels(client);
  await cluster.run(channels.publish("a", 0));
  delay(100);
  const underWay = outcomeOf(channels.publish("a", 1));
  await cluster.clock.advance(10);
  const waiting = outcomeOf(channels.publish("a", 2));
  const closed = client.close();
  const later = outcomeOf(channels.publish("a", 3));
  await cluster.run(closed);
  assert.equal(await cluster.run(Promise.all([underWay, waiting, later])), ["sent", "sent", "Closed"]);
});

test("an edge client cannot subscribe, and is told which client can", async () => {
  const edge = edgeClient({ cluster: "http://127.0.0.1:1", fetch: () => assert.unreachable("a request") });
  const { message } = await rejection(listen(createChannels(edge.kv), "a"), "InvalidOptions");
  assert.match(message, /edge client can only publish.*open\(\)/);
});

test("a forbidden or oversized message fails alone", async () => {
  const secret = generateSecret();
  await using cluster = await startCluster({ nodes: 1, machine: kv, secret, maxBodyBytes: 16_384 });
  const having = async (right) =>
    createChannels(
      await cluster.connect({ credential: await issueCredential({ secret, subject: "s", rights: [right] }) }),
    );
  const [writer, reader] = [await having("kv:write:channel/a/*"), await having("kv:read:channel/a/#*")];
  const heard = await listen(reader, "a");
  const messages = [
    ["a", 1],
    ["ab", 0],
    ["ab", 0],
    ["a", 2],
    ["a", "x".repeat(20_000)],
    ["a", 3],
    ["a/b", 0],
  ];
  const outcomes = await Promise.all(messages.map((one) => outcomeOf(writer.publish(...one))));
  assert.equal(outcomes, ["sent", "Forbidden", "Forbidden", "sent", "InvalidInput", "sent", "sent"]);
  await rejection(reader.publish("a", 0), "Forbidden");
  for (const to of ["a/b", { prefix: "a" }]) await rejection(listen(reader, to), "Forbidden");
  await until("three messages", () => heard.length >= 3);
  assert.equal(heard, [1, 2, 3]);
});

test("a batch whose outcome is unknown is never sent again", async () => {
  let calls = 0;
  const transact = () => Promise.reject(new ViewstampError("Forbidden", `${++calls}`, { outcomeUnknown: true }));
  const channels = createChannels({ transact });
  await Promise.all(["a", "b"].map((name) => rejection(channels.publish(name, 1), "Forbidden")));
  assert.is(calls, 1);
});

test("in an outage, the waiting bytes are bounded and every wait ends", async () => {
  await using cluster = await new VirtualCluster().start();
  const { client, cut } = await cluster.connect();
  const channels = createChannels(client);
  const publish = () => outcomeOf(channels.publish("a", new Uint8Array(131_072)));
  cut(true);
  const outcomes = [];
  for (const n of range(256)) void publish().then((outcome) => (outcomes[n] = outcome));
  await cluster.clock.advance(29_000);
  const late = outcomeOf(channels.publish("a", 1));
  await cluster.clock.advance(2000);
  assert.equal(outcomes, [...Array(255).fill("Timeout"), "Overloaded"]);
  await rejection(cluster.run(listen(channels, "a", { timeoutMs: 1000 })), "Timeout");
  cut(false);
  assert.equal(await cluster.run(Promise.all([late, publish()])), ["sent", "sent"]);
});

for (const [awayMs, expected] of [
  [0, [1, 2, 3]],
  [31_000, [1, "gap", 3]],
]) {
  test(`a subscriber that is away for ${awayMs} ms and a restart hears ${expected}`, async () => {
    await using cluster = await new VirtualCluster().start();
    const [reader, { client }] = [await cluster.connect(), await cluster.connect()];
    const heard = await cluster.run(listen(createChannels(reader.client), "a"));
    const publish = (n) => cluster.run(createChannels(client).publish("a", n));
    await publish(1);
    await cluster.clock.advance(100);
    reader.cut(true);
    await publish(2);
    await cluster.clock.advance(awayMs);
    await cluster.run(client.put({ key: "enough for a snapshot", value: "x".repeat(20_000) }));
    await cluster.end("stop");
    await cluster.start();
    await publish(3);
    assert.is(await cluster.run(client.changes({ prefix: "", after: 1 })), undefined, "the history is gone");
    reader.cut(false);
    await cluster.clock.advance(10_000);
    assert.equal(heard, expected);
  });
}

for (const [delayMs, title, expected] of [
  [100, "within 30 s loses nothing, each time", [0, ...range(150), 0, ...range(150)]],
  [300, "for 30 s goes on from the present after a gap", [0, "gap", 0, "gap"]],
]) {
  test(`a subscriber that reads a snapshot ${title}`, async () => {
    await using cluster = await new VirtualCluster({ snapshotEveryBytes: 1 << 26 }).start();
    const [reader, { client }] = [await cluster.connect(), await cluster.connect()];
    const channels = createChannels(client);
    const heard = await cluster.run(listen(createChannels(reader.client), "a"));
    reader.delay(delayMs);
    for (const _ of range(2)) {
      await cluster.run(channels.publish("a", 0));
      await cluster.clock.advance(1000);
      reader.cut(true);
      // Each fills a page, and together they exceed the history.
      await cluster.run(Promise.all(range(150).map((n) => channels.publish("a", new Uint8Array(60_000).fill(n)))));
      reader.cut(false);
      await cluster.clock.advance(60_000);
    }
    assert.equal(
      heard.map((one) => (one instanceof Uint8Array ? one[0] : one)),
      expected,
    );
  });
}

test("an overloaded watch starts again, and an expired key in its snapshot does not rule out a gap", async () => {
  await using app = await openTest();
  await createChannels(app.kv).publish("a", 1);
  const { entries, version } = await app.kv.scan({ prefix: "" });
  let watches = 0;
  async function* watch() {
    if (watches++ === 0) throw new ViewstampError("Overloaded", "the snapshot started over");
    await app.advance(30_000);
    yield { type: "snapshot", version: version + 2, entries };
  }
  const heard = await listen(createChannels({ ...app.kv, watch }), "a");
  assert.is(await until("a gap", () => heard[0]), "gap");
});

test("another cluster at the same address, as after a restore, ends a subscription", async () => {
  await using cluster = await new VirtualCluster().start();
  const { client } = await cluster.connect();
  const heard = await cluster.run(listen(createChannels(client), "a"));
  await cluster.end("kill");
  cluster.storages = {};
  await cluster.start();
  await cluster.clock.advance(20_000);
  assert.equal(heard, [{ error: "WrongCluster", ended: true }]);
});

test("a message that waits while its session expires is sent in the next session", async () => {
  await using cluster = await new VirtualCluster().start();
  const { client, cut } = await cluster.connect();
  const channels = createChannels(client);
  await cluster.run(channels.publish("a", 0));
  const heard = await cluster.run(listen(channels, "a"));
  cut(true);
  await cluster.clock.advance(5000);
  const outcome = outcomeOf(channels.publish("a", 1));
  await cluster.clock.advance(12_000);
  cut(false);
  await cluster.clock.advance(10_000);
  assert.equal([await outcome, heard], ["sent", [1]]);
});

test("a subscription outlasts a credential function that throws for a while", async () => {
  const secret = generateSecret();
  await using cluster = await startCluster({ nodes: 1, machine: kv, secret });
  const issue = () => issueCredential({ secret, subject: "s", rights: ["kv:write:channel/*"], ttlMs: 2000 });
  let credential = issue;
  const client = await cluster.connect({ credential: () => credential() });
  const heard = await listen(createChannels(client), "a");
  credential = () => Promise.reject(new Error("down"));
  await until("the expiry", async () => (await outcomeOf(client.get("channel/a"))) === "Unauthorized");
  credential = issue;
  await createChannels(client).publish("a", 1);
  assert.is(await until("the message", () => heard[0]), 1);
});

test("a credential for another subject ends a subscription, a watch and a live query", async () => {
  const secret = generateSecret();
  await using cluster = await startCluster({ nodes: 1, machine: kv, secret });
  let subject = "ada";
  const client = await cluster.connect({
    credential: () => issueCredential({ secret, subject, rights: ["kv:read:*"], ttlMs: 2000 }),
  });
  const heard = await listen(createChannels(client), "a");
  const streams = [client.watch({ prefix: "k" }), client.get.live("k", { onTrouble() {} })];
  const ends = streams.map((stream) => Array.fromAsync(stream).catch(({ data }) => data.reason));
  subject = "bob";
  assert.equal(await until("the end", () => heard[0]), { error: "Unauthorized", ended: true });
  assert.equal(await Promise.all(ends), ["otherSubject", "otherSubject"]);
});

test("lost rights end a subscription", async () => {
  const secret = generateSecret();
  await using cluster = await startCluster({ nodes: 1, machine: kv, secret });
  let rights = ["kv:read:channel/*"];
  const client = await cluster.connect({
    credential: () => issueCredential({ secret, subject: "s", rights, ttlMs: 2000 }),
  });
  const heard = await listen(createChannels(client), "a");
  rights = ["kv:read:other/*"];
  assert.equal(await until("the end", () => heard[0]), { error: "Forbidden", ended: true });
});

test.run();
