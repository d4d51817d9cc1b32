import * as assert from "uvu/assert";
import { connect, startCluster } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { startCore } from "../../../src/kernel/client/core.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { mirror } from "../../../src/services/kv/client/mirror.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";

const hasCode = (code) => (error) => error.code === code;

/** A client whose `link.hold()` delays the messages from the cluster until `link.release()`. */
async function delayed(cluster) {
  let held: (() => void)[] | undefined;
  const dial = (url, handler) =>
    cluster.transport.dial(url, {
      opened: () => handler.opened(),
      closed: (closed) => handler.closed(closed),
      received: (frame) => (held === undefined ? handler.received(frame) : held.push(() => handler.received(frame))),
    });
  const client = await connect({ cluster: cluster.urls, machine: kv, transport: { dial }, silenceMs: 20_000 });
  const release = () => {
    const frames = held;
    held = undefined;
    for (const deliver of frames) deliver();
  };
  return { client, hold: () => void (held = []), release };
}

test("a mirror gives what `get` gives, follows changes and notifies listeners", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await client.put({ key: "flags/b", value: Uint8Array.of(1) });
  await using flags = await client.mirror({ prefix: "flags/" });
  flags.get("flags/b").value[0] = 9;
  assert.equal(flags.get("flags/b"), await client.get("flags/b"));
  const seen = [];
  const unsubscribe = flags.subscribe(() => seen.push(flags.entries().map(({ key }) => key)));
  await client.transact({ writes: ["flags/c", "flags/a", "other"].map((key) => ({ key, value: "on" })) });
  await flags.sync();
  unsubscribe();
  await client.delete("flags/b");
  await flags.sync();
  assert.equal(seen, [["flags/a", "flags/b", "flags/c"]]);
  assert.is(flags.get("flags/b"), undefined);
  assert.throws(() => flags.get("a"), hasCode("InvalidInput"));
});

test("after `sync`, reads include a backlog of many pages from another client", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const writer = await cluster.connect();
  const link = await delayed(cluster);
  await using client = link.client;
  const copy = await client.mirror({ prefix: "a/" });
  link.hold();
  for (let index = 0; index < 10; index++) await writer.put({ key: "a/k", value: `${index}`.padEnd(30_000) });
  await writer.put({ key: "b/k", value: "" });
  const synced = copy.sync();
  link.release();
  await synced;
  assert.is(copy.get("a/k").value[0], "9");
});

test("age counts from sending the probe, not from its answer", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const link = await delayed(cluster);
  await using client = link.client;
  const copy = await client.mirror({ maxStaleMs: Number.POSITIVE_INFINITY });
  link.hold();
  const synced = copy.sync();
  await sleep(101);
  link.release();
  await synced;
  assert.ok(copy.ageMs > 100);
});

test("a copy ages while its host is suspended, when only the wall clock advances", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  let suspendedMs = 0;
  const environment = { ...systemEnvironment, wallNow: () => systemEnvironment.wallNow() + suspendedMs };
  const core = startCore({
    services: CLIENT_SERVICES,
    cluster: cluster.urls,
    transport: cluster.transport,
    environment,
    machines: [kv],
  });
  try {
    const copy = await mirror(core, { maxStaleMs: 60_000 });
    suspendedMs = 3_600_000;
    assert.throws(() => copy.get("k"), hasCode("Stale"));
    await copy.sync();
    assert.is(copy.get("k"), undefined);
  } finally {
    await core.close();
  }
});

test("in an outage reads throw Stale, unless maxStaleMs is Infinity, and afterwards they work again", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await client.put({ key: "k", value: "before" });
  const strict = await client.mirror({ maxStaleMs: 300 });
  const lenient = await client.mirror({ maxStaleMs: Number.POSITIVE_INFINITY });
  await cluster.kill("a");
  await until("the copy is old", () => strict.ageMs > 300);
  assert.throws(() => strict.get("k"), hasCode("Stale"));
  assert.throws(() => strict.entries(), hasCode("Stale"));
  assert.is(lenient.get("k").value, "before");
  assert.is(await strict.sync({ timeoutMs: 20 }).catch(({ code }) => code), "Timeout");
  await cluster.restart("a");
  await client.put({ key: "k", value: "after" });
  await until("the copy is fresh", () => strict.ageMs < 100 && strict.get("k").value === "after");
});

test("a lazy client's mirror waits for the cluster", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  await cluster.kill("a");
  await using client = await cluster.connect({ lazy: true });
  const aborted = client.mirror({}, { signal: AbortSignal.abort(new Error("no longer wanted")) });
  assert.is(await aborted.catch(({ message }) => message), "no longer wanted");
  const loading = client.mirror({}, { timeoutMs: Number.POSITIVE_INFINITY });
  await cluster.restart("a");
  assert.equal((await loading).entries(), []);
});

test("closing the mirror or its client ends reads and a waiting `sync`", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const [one, other] = [await client.mirror(), await client.mirror()];
  await cluster.kill("a");
  const syncs = [one, other].map((copy) => copy.sync().catch(({ code }) => code));
  await one.close();
  await client.close();
  assert.equal(await Promise.all(syncs), ["Closed", "Closed"]);
  await until("both are closed", () => [one, other].every((copy) => isClosed(copy)));
});

function isClosed(copy): boolean {
  try {
    return copy.entries() === undefined;
  } catch (error) {
    return error.code === "Closed";
  }
}

test("bad options are refused", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  for (const options of ["a/", { prefix: 1 }, { maxStaleMs: 0 }, { maxStaleMs: Number.NaN }, { maxAge: 1 }])
    assert.is(await client.mirror(options).catch(({ code }) => code), "InvalidOptions");
});

test.run();
