// Rights hold for subscriptions, also while they wait.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { fingerprintOf } from "../../../src/kernel/protocol/fingerprint.ts";
import { memory } from "../../../transports/memory.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { within } from "../../harness/within.ts";
import { bodyOf, credential, HOUR_MS, outcome, TestNode, URL_OF_NODE } from "./kit.ts";

const codeOf = (promise) =>
  within(
    "the iteration ends",
    promise.then(
      () => "resolved",
      ({ code }) => code,
    ),
  );

async function start() {
  const node = await TestNode.start();
  const as = async (rights, ttlMs = HOUR_MS) => {
    const presented = await credential("reader", rights, undefined, ttlMs);
    return connect({
      cluster: URL_OF_NODE,
      machine: kv,
      transport: memory(node.network),
      credential: presented,
      ...PATIENT_CLIENT,
    });
  };
  const admin = await as(["admin"]);
  return { node, as, admin, [Symbol.asyncDispose]: () => admin.close().then(() => node.replica.kill()) };
}

/** Leaves a subscription to the key "a" waiting under xid 7. */
async function hold(client) {
  const body = bodyOf("kv.get", "a");
  const first = await client.ask({ type: "subscribe", known: "", body });
  client.send({ type: "subscribe", xid: 7, known: fingerprintOf(first.body), body });
  await client.query("kv.get", "a");
}

const answersTo7 = (client) => client.received.filter(({ xid }) => xid === 7).map(outcome);

test("a watch needs the right to its whole prefix", async () => {
  await using setup = await start();
  await using client = await setup.as(["kv:read:a/*", "kv:read:b"]);
  for (const prefix of ["", "a", "b"]) {
    assert.is(await codeOf(client.watch({ prefix }).next()), "Forbidden");
    assert.is(await codeOf(client.watch({ prefix, after: 0 }).next()), "Forbidden");
  }
  assert.is(await codeOf(client.get.live("c").next()), "Forbidden");
  assert.is((await client.watch({ prefix: "a/1" }).next()).value.type, "snapshot");
});

test("callers with different rights do not share a result", async () => {
  await using setup = await start();
  await setup.admin.transact({ writes: ["a", "b"].map((key) => ({ key, value: "" })) });
  await using first = await setup.as(["kv:read:a"]);
  await using second = await setup.as(["kv:read:b"]);
  const pages = await Promise.all([setup.admin, first, second].map((client) => client.list.live({}).next()));
  assert.equal(
    pages.map(({ value }) => value.entries.map(({ key }) => key).join()),
    ["a,b", "a", "b"],
  );
});

test("a subscription gets nothing after its credential has expired", async () => {
  await using setup = await start();
  const client = await setup.node.login("reader", ["kv:read:a"], HOUR_MS / 4);
  await hold(client);
  setup.node.skewMs = HOUR_MS / 2;
  await setup.admin.put({ key: "a", value: "secret" });
  await client.until(() => answersTo7(client).length > 0);
  assert.equal(answersTo7(client), ["BUSY"]);
});

test("an idle watch ends with Unauthorized when its credential expires", async () => {
  await using setup = await start();
  await using client = await setup.as(["kv:read:*"], HOUR_MS / 4);
  const watcher = client.watch();
  await watcher.next();
  const ended = codeOf(watcher.next());
  await client.get("a read after the pull");
  setup.node.skewMs = HOUR_MS / 2;
  assert.is(await ended, "Unauthorized");
});

test("a subscription survives a renewal with the same rights, but not one with fewer", async () => {
  await using setup = await start();
  const client = await setup.node.login("reader", ["kv:read:*"]);
  const renew = async (rights) => client.ask({ type: "authenticate", credential: await credential("reader", rights) });
  await hold(client);
  await renew(["kv:read:*"]);
  assert.equal((await client.ask({ type: "ping" })).unchanged, [7]);
  await renew(["kv:read:b"]);
  await setup.admin.put({ key: "a", value: "secret" });
  assert.equal((await client.ask({ type: "ping" })).unchanged, []);
  assert.equal(answersTo7(client), ["BUSY"]);
});

test("a parked subscription is resumed only on its connection, and with the rights that it had", async () => {
  await using setup = await start();
  const [client, other] = [await setup.node.login("reader", ["kv:read:*"]), await setup.node.login("other", [])];
  const resume = (from, { xid }) => from.ask({ type: "resume", known: "", parked: xid });
  const first = await client.ask({ type: "subscribe", known: "", body: bodyOf("kv.get", "a"), keeps: true });
  assert.is(outcome(await resume(other, first)), "INVALID");
  await client.ask({ type: "authenticate", credential: await credential("reader", ["kv:read:b"]) });
  assert.is(outcome(await resume(client, first)), "INVALID");
});

test("a parked subscription is not resumed after its credential has expired", async () => {
  await using setup = await start();
  const client = await setup.node.login("reader", ["kv:read:a"], HOUR_MS / 4);
  const { xid } = await client.ask({ type: "subscribe", known: "", body: bodyOf("kv.get", "a"), keeps: true });
  setup.node.skewMs = HOUR_MS / 2;
  assert.is(outcome(await client.ask({ type: "resume", known: "", parked: xid })), "UNAUTHORIZED");
});

test.run();
