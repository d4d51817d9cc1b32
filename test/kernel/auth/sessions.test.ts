// A session belongs to its subject across connections, restarts, a rotation and the move from open to secured.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ReplicaOptions } from "../../../src/kernel/replica/setup/options.ts";
import { extendHash } from "../../../src/kernel/rsm/state/hash.ts";
import {
  acquisition,
  credential,
  HOUR_MS,
  OTHER_SECRET,
  outcome,
  resultOf,
  SECRET,
  TestNode,
  textOf,
  type WireClient,
} from "./kit.ts";

const RIGHTS = ["locks:write:a/*", "kv:write:a/*"];
const nodes: TestNode[] = [];

async function start(options?: Partial<ReplicaOptions>): Promise<TestNode> {
  nodes.push(await TestNode.start(options));
  return nodes.at(-1)!;
}

test.after.each(() => Promise.all(nodes.splice(0).map(({ replica }) => replica.kill())).then(() => {}));

async function reconnect(node: TestNode, client: WireClient, subject = "app", secret = SECRET): Promise<WireClient> {
  return (await node.connect(await credential(subject, RIGHTS, secret))).resume(client);
}

test("the credential's lifetime comes before the cluster info, and the ticket before its session", async () => {
  const client = await (await start()).login("app", RIGHTS);
  assert.equal(
    client.received.map(({ type }) => type),
    ["authenticated", "news", "sessionTicket", "opened"],
  );
  const { expiresInMs } = client.received[0] as { expiresInMs: number };
  assert.ok(expiresInMs > HOUR_MS / 2 && expiresInMs <= HOUR_MS);
});

test("on a new connection a session needs its ticket and its subject, also for an admin", async () => {
  const node = await start();
  const first = await node.login("app", RIGHTS);
  const withoutTicket = await node.connect(await credential("app", RIGHTS));
  withoutTicket.session = first.session;
  assert.is(outcome(await withoutTicket.keepAlive()), "FORBIDDEN");
  assert.is(outcome(await (await reconnect(node, first, "other")).keepAlive()), "FORBIDDEN");
  assert.is(
    outcome(await (await node.connect(await credential("root", ["admin"]))).resume(first).keepAlive()),
    "FORBIDDEN",
  );
  assert.is(outcome(await (await reconnect(node, first)).keepAlive()), "keptAlive");
});

test("a ticket is good for one session of one cluster", async () => {
  const [node, twin] = [await start(), await start()];
  const [first, second] = [await node.login("app", RIGHTS), await node.login("app", RIGHTS)];
  first.send({ ...first.ticket!, session: second.session });
  assert.is(outcome(await first.ask({ type: "end", session: second.session })), "FORBIDDEN");
  assert.equal((await twin.login("app", RIGHTS)).session, first.session);
  assert.is(outcome(await (await reconnect(twin, first)).keepAlive()), "FORBIDDEN");
});

test("a session outlives the secret under which it was opened", async () => {
  const node = await start();
  const first = await node.login("app", RIGHTS);
  await node.restart({ secret: [OTHER_SECRET, SECRET] });
  const second = await reconnect(node, first);
  assert.is(outcome(await second.keepAlive()), "keptAlive");
  await node.restart({ secret: OTHER_SECRET });
  assert.is(outcome(await (await reconnect(node, second, "app", OTHER_SECRET)).keepAlive()), "keptAlive");
  assert.is(outcome(await (await reconnect(node, first, "app", OTHER_SECRET)).keepAlive()), "FORBIDDEN");
  assert.is((await node.connect(await credential("app", RIGHTS))).rejection, "Unauthorized");
});

test("a session that was opened on an open node gets its ticket during the transition, and keeps its lock", async () => {
  const node = await start({});
  const first = await node.login("app", RIGHTS);
  const { token } = resultOf<{ token: bigint }>(await first.command("locks.acquire", acquisition("a/1")));
  assert.is(first.ticket, undefined);
  await node.restart({ secret: SECRET, allowAnonymous: true });
  const second = await reconnect(node, first);
  assert.is(outcome(await second.keepAlive()), "keptAlive");
  await node.restart({ secret: SECRET });
  const third = await reconnect(node, second);
  assert.is(outcome(await third.keepAlive()), "keptAlive");
  const page = resultOf<{ requests: { token: bigint }[] }>(await third.query("locks.list", { name: "", index: 0 }));
  assert.is(page.requests[0]?.token, token);
});

test("during the transition no ticket is issued for a session that does not exist yet", async () => {
  const node = await start({ secret: SECRET, allowAnonymous: true });
  const client = await node.connect(await credential("app", RIGHTS));
  client.session = { vid: 9, seqno: 9 };
  assert.is(outcome(await client.keepAlive()), "BUSY");
  assert.is(client.ticket, undefined);
});

test("during the transition a caller without a credential may do everything and is listed; a credential is still checked", async () => {
  const node = await start({ secret: SECRET, allowAnonymous: true });
  const known = await node.login("app", RIGHTS);
  assert.is(outcome(await known.query("kv.get", "b/1")), "FORBIDDEN");
  assert.is((await node.connect(await credential("app", RIGHTS, OTHER_SECRET))).rejection, "Unauthorized");
  assert.equal((await node.replica.status()).anonymous, []);
  const [one] = [await node.connect(undefined), await node.connect(undefined)];
  assert.is(outcome(await one.query("kv.get", "b/1")), "answer");
  assert.equal((await node.replica.status()).anonymous, ["client at an unknown address (2 connections)"]);
  await one.ask({ type: "authenticate", credential: await credential("app", RIGHTS) });
  assert.equal((await node.replica.status()).anonymous, ["client at an unknown address"]);
});

test("an expired credential stops keep-alives, and renewing it on the connection resumes them", async () => {
  const node = await start();
  const client = await node.login("app", RIGHTS);
  node.skewMs = HOUR_MS;
  assert.is(outcome(await client.keepAlive()), "UNAUTHORIZED");
  const renewed = await credential("app", RIGHTS, SECRET, 3 * HOUR_MS);
  assert.is(outcome(await client.ask({ type: "authenticate", credential: renewed })), "authenticated");
  assert.is(outcome(await client.keepAlive()), "keptAlive");
});

test("a renewal cannot change the subject, and only one is verified at a time", async () => {
  const client = await (await start()).login("app", RIGHTS);
  const admin = await credential("root", ["admin"]);
  client.send({ type: "authenticate", xid: 1, credential: admin }, { type: "authenticate", xid: 2, credential: admin });
  const refusals = (): string[] => client.received.filter(({ type }) => type === "declined").map(outcome);
  await client.until(() => refusals().length === 2);
  assert.equal(refusals(), ["BUSY", "UNAUTHORIZED"]);
  assert.match(textOf(client.received.at(-1)), 'is for "root", but this client is "app"');
  assert.is(outcome(await client.query("kv.get", "b/1")), "FORBIDDEN");
});

test("a client whose rights were taken away can still give back its lock, skip a number and end its session", async () => {
  const client = await (await start()).login("app", RIGHTS);
  const { token } = resultOf<{ token: bigint }>(await client.command("locks.acquire", acquisition("a/1")));
  await client.ask({ type: "authenticate", credential: await credential("app", []) });
  assert.is(outcome(await client.command("kv.delete", "a/1")), "FORBIDDEN");
  assert.is(outcome(await client.command("kv.delete", "a/1", true)), "reply");
  assert.is(resultOf(await client.command("locks.release", { name: "a/1", xid: 1, token })), "held");
  assert.is(outcome(await client.ask({ type: "end", session: client.session })), "ended");
});

test("a right to one key shows no key after it, in no page and no cursor", async () => {
  const node = await start();
  const admin = await node.login("root", ["admin"]);
  for (const key of ["a", "b", "b/1", "bb", "c"]) {
    resultOf(await admin.command("kv.put", { key, value: "" }));
    resultOf(await admin.command("locks.acquire", acquisition(key)));
  }
  const client = await node.login("app", ["kv:read:b", "locks:read:b"]);
  const keys = resultOf<{ entries: { key: string }[]; next?: string }>(await client.query("kv.list", { limit: 1 }));
  assert.equal([keys.entries.map(({ key }) => key), keys.next], [["b"], undefined]);
  const held = resultOf<{ requests: { name: string }[]; next?: object }>(
    await client.query("locks.list", { name: "", index: 0, limit: 1 }),
  );
  assert.equal([held.requests.map(({ name }) => name), held.next], [["b"], undefined]);
  assert.is(
    outcome(await client.command("kv.compareAndSet", { key: "b", version: 1 })),
    "FORBIDDEN",
    "read is not write",
  );
});

test("a log that was written under rights replays to the same state on a node with other settings", async () => {
  const node = await start();
  const client = await node.login("app", RIGHTS);
  resultOf(await client.command("kv.put", { key: "a/1", value: "allowed" }));
  assert.is(outcome(await client.command("kv.put", { key: "b/1", value: "refused" })), "FORBIDDEN");
  const first = await node.replica.status();
  for (const options of [{}, { secret: OTHER_SECRET }]) {
    await node.restart(options);
    const { hash, applied } = await node.replica.status();
    // Each start logs the date in a tick, which may have been executed by now.
    const ticks = (await node.ticksThrough(applied)).filter(({ seqno }) => seqno > first.applied);
    const expected = ticks.reduce((sum, tick) => extendHash(sum, tick, new Uint8Array()), first.hash);
    assert.is(hash, expected);
  }
});

test("a node without a secret accepts any credential and reports no expiry", async () => {
  const node = await start({});
  const client = await node.connect("not a credential");
  assert.equal(client.received[0], { type: "authenticated", xid: 0, expiresInMs: undefined });
  assert.is(outcome(await client.ask({ type: "authenticate", credential: "" })), "authenticated");
  assert.is((await node.replica.status()).anonymous, undefined);
});

test.run();
