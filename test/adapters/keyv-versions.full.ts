// Keyv 5 beside Keyv 6. Keyv 6 is installed here, because as a development dependency it makes `npm ci` warn on Node 20.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import Keyv from "keyv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyvStore } from "../../src/adapters/keyv.ts";
import { startCluster } from "../../src/entry/cluster.ts";
import { kv } from "../../src/entry/kv.ts";
import { Project } from "../package/project.ts";

const project = new Project();
project.write({ "package.json": { private: true }, "keyv.mjs": 'export { default } from "keyv";' });
project.install("keyv@6.2.0");
const { default: Keyv6 } = await import(pathToFileURL(join(project.folder, "keyv.mjs")).href);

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

test.run();
