// Keyv 5 beside Keyv 6, and both on the data of earlier releases.
import Keyv6 from "keyv";
import Keyv from "keyv-5";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyvStore } from "../../src/adapters/keyv.ts";
import { connect } from "../../src/entry/client.ts";
import { startCluster } from "../../src/entry/cluster.ts";
import { kv } from "../../src/entry/kv.ts";
import { issueCredential } from "../../src/hosting/setup/issue-credential.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { Cluster } from "../hosting/http/cluster.ts";
import { cleanUp } from "../transports/recorder.ts";
import recorded from "./keyv-recorded.json" with { type: "json" };

onPacedClock(test);

test("version 6 reads what version 5 wrote, and its namespaces stay apart", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const instances = [];
  for (const { useKeyPrefix = true, ...named } of [{}, { namespace: "a" }, { namespace: "b", useKeyPrefix: false }]) {
    await new Keyv({ store: keyvStore(client), useKeyPrefix, ...named }).set("k", named);
    const cache = new Keyv6({ store: keyvStore(client, { useKeyPrefix }), ...named });
    assert.equal(await cache.get("k"), named);
    instances.push(cache);
  }
  const [unnamed, a] = instances;
  await unnamed.clear();
  assert.equal(await Promise.all(instances.map((cache) => cache.has("k"))), [false, true, true]);
  await a.setMany([
    { key: "x", value: 1, ttl: 600_000 },
    { key: "a:x", value: 2 },
  ]);
  assert.equal(await a.getMany(["x", "a:x", "y"]), [1, 2, undefined]);
  const { expiresInMs } = await client.getWithTtl("keyv/a/a:x");
  assert.ok(expiresInMs > 500_000 && expiresInMs <= 600_001);
  assert.equal(await a.deleteMany(["a:x", "y"]), [true, false]);
  const keys = [];
  for await (const [key] of a.iterator()) keys.push(key);
  assert.equal(keys, ["k", "x"]);
});

test("a second instance that a store cannot tell from the first is refused", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  for (const First of [Keyv, Keyv6]) {
    const store = keyvStore(client);
    const first = new First({ store, namespace: "first" });
    await first.set("k", 1);
    for (const Second of [Keyv, Keyv6]) {
      for (const named of [{}, { namespace: "second" }])
        assert.throws(() => new Second({ store, ...named }), /once for each instance/);
    }
    assert.is(await first.get("k"), 1);
    first.namespace = "renamed";
    assert.is(await first.get("k"), undefined);
  }
});

test("a failed get is reported once", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await client.close();
  for (const Version of [Keyv, Keyv6]) {
    const codes = [];
    const cache = new Version({ store: keyvStore(client) });
    cache.on("error", ({ code }) => codes.push(code));
    await cache.get("k");
    assert.equal(codes, ["Closed"]);
  }
});

/** Stores the entries that the adapter of an earlier release wrote in this case. */
const restore = (client, name: string) =>
  Promise.all(Object.entries(recorded[name]).map(([key, value]) => client.put({ key, value })));
const storedKeys = async (client) => (await client.list({})).entries.map(({ key }) => key);

async function entriesOf(cache) {
  const entries = [];
  for await (const entry of cache.iterator()) entries.push(entry);
  return entries.sort();
}

const on = (store, ...namespaces) => namespaces.map((namespace) => new Keyv6({ store, namespace }));
const PROGRAMS = {
  "a store for each namespace": (open) => [undefined, "a", "b/c", "d::e"].flatMap((name) => on(open(), name)),
  "namespaces on one store": (open) => on(open({ shared: true }), "a", "b", "c::d"),
  "no namespace and then one, on one store": (open) => on(open({ shared: true }), undefined, "a"),
  "a namespace and then none, on a store declared as shared": (open) => on(open({ shared: true }), "a", undefined, "b"),
  "store.namespace set first": (open) =>
    [
      ["s", "a", "b"],
      ["t", "a"],
      ["u", undefined],
    ].flatMap(([namespace, ...names]) => on(Object.assign(open({ shared: true }), { namespace }), ...names)),
};

for (const [title, program] of Object.entries(PROGRAMS))
  for (const hasTransact of [true, false])
    test(`the values that 0.2.0 stored are found: ${title}${hasTransact ? "" : ", on a client without transact"}`, async () => {
      await using cluster = await startCluster({ nodes: 1, machine: kv });
      const client = await cluster.connect();
      const keys = ["deleted", "kept", "replaced"];
      // Each instance set these keys to its index.
      await restore(client, title);
      const given = hasTransact ? client : { ...client, transact: undefined };
      for (const [value, cache] of program((options) => keyvStore(given, options)).entries()) {
        assert.equal(await cache.getMany(keys), [value, value, value]);
        const { length } = await storedKeys(client);
        await cache.set("replaced", "new");
        assert.equal(await Promise.all([cache.delete("deleted"), cache.delete("deleted")]), [true, false]);
        assert.is((await storedKeys(client)).length, length - 1);
        assert.equal([await cache.has("kept"), await cache.has("deleted")], [true, false]);
        assert.equal(await entriesOf(cache), [
          ["kept", value],
          ["replaced", "new"],
        ]);
        await cache.clear();
        assert.equal(await cache.hasMany(keys), [false, false, false]);
      }
      assert.equal(await storedKeys(client), []);
    });

test("a value of 0.3.0 hides that of 0.2.0, and a delete removes both", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  for (const namespace of [undefined, "a", "a::b"]) {
    const [cache] = on(keyvStore(client), namespace);
    const [oldest, old] = ["0.2.0", "0.3.0"].map((release) => `${release} in namespace ${namespace}`);
    await Promise.all([restore(client, oldest), restore(client, old)]);
    assert.equal([await cache.get("x::y"), await entriesOf(cache)], [3, [["x::y", 3]]]);
    await cache.delete("x::y");
    assert.equal(await storedKeys(client), []);
    await Promise.all([cache.delete("x::y"), cache.set("x::y", 4)]);
    const [[key, text]] = Object.entries(recorded[old]);
    assert.is((await client.get(key))?.value, text.replace("3", "4"), "a set does not overtake a delete");
    await cache.clear();
  }
});

test("either of two instances with one namespace and one store clears it", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [first, second] = on(keyvStore(await cluster.connect(), { shared: true }), "a", "a");
  for (const [writer, clearer] of [
    [first, second],
    [second, first],
  ]) {
    await writer.set("k", 1);
    assert.is(await clearer.get("k"), 1);
    await clearer.clear();
    assert.is(await writer.get("k"), undefined);
  }
});

test("on a shared store, instances with one namespace list and clear keys of 0.2.0 that contain ::", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await restore(client, "b::k in namespace a, and k in namespace b");
  const [first, again, other] = on(keyvStore(client, { shared: true }), "a", "a", "b");
  for (const cache of [first, again]) assert.equal(await entriesOf(cache), [["b::k", 0]]);
  await first.set("b::k", 2);
  await again.clear();
  assert.equal([await first.get("b::k"), await other.get("k")], [undefined, 1]);
});

test("version 6 reads the empty namespace of version 5, and oldKeys decides what clear deletes", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  for (const [oldKeys, value, left] of [
    ["ignore", undefined, ["keyv//a::k", "keyv//k"]],
    [undefined, 1, ["keyv//a::k"]],
    ["plain", 1, []],
  ]) {
    for (const key of ["k", "a::k"]) await new Keyv({ store: keyvStore(client), namespace: "" }).set(key, 1);
    const [cache] = on(keyvStore(client, { oldKeys }), "");
    assert.equal(await cache.getMany(["k", "a::k"]), [value, value]);
    await cache.clear();
    assert.equal(await storedKeys(client), left);
  }
  assert.throws(() => keyvStore(client, { oldKeys: true }), /oldKeys/);
});

test("a credential for the folder of one namespace is enough", async () => {
  const secret = "0123456789abcdef".repeat(4);
  const { urls } = await Cluster.ready(["a"], { secret });
  const credential = await issueCredential({ secret, subject: "app", rights: ["kv:write:keyv/a/*"] });
  await using client = await connect({ cluster: urls, machine: kv, credential });
  const [cache] = on(keyvStore(client), "a");
  assert.equal(
    [await cache.set("k", 1), await cache.set("l", 2), await cache.get("k"), await cache.delete("k")],
    [true, true, 1, true],
  );
  await cache.clear();
  assert.equal(await entriesOf(cache), []);
});

test.after.each(cleanUp);
test.run();
