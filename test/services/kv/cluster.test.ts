// kv version 2 through a real client and a cluster in this process.
import * as assert from "uvu/assert";
import { connect, startCluster, ViewstampError } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";

test("refusals reach the caller as typed errors with its own values", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  await client.put({ key: "a", value: "x".repeat(1000), fence: 7n });
  const fenced = await rejection(client.put({ key: "a", value: "y", fence: 6n }), ViewstampError);
  assert.equal([fenced.code, fenced.outcomeUnknown], ["Fenced", false]);
  assert.equal(fenced.data, { key: "a", token: 6n, greatest: 7n });
  assert.is(JSON.stringify(fenced.data), '{"key":"a","token":"6","greatest":"7"}');
  for (const [call, message] of [
    [() => client.increment({ key: "a" }), 'cannot increment "a"'],
    [() => client.getMany(Array(300).fill("a")), "ask for fewer keys"],
    [() => client.put({ key: "a", value: "", ttlMs: 0 }), "at ttlMs"],
    [() => client.transact({ writes: [{ key: "a", value: "", ttlMs: 0.5 }] }), "at writes[0].ttlMs"],
  ] as const) {
    const error = await rejection(call(), ViewstampError);
    assert.is(error.code, "InvalidInput");
    assert.match(error.message, message);
  }
});

test("an ephemeral key goes with the client that wrote it", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [service, reader] = await Promise.all([cluster.connect(), cluster.connect()]);
  await service.put({ key: "api/1", value: "10.0.0.1", ephemeral: true });
  assert.is((await reader.get("api/1"))?.value, "10.0.0.1");
  await service.close();
  assert.is(await reader.get("api/1"), undefined);
});

test("a failover does not renew a TTL, and a key expires no earlier than its TTL", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: kv });
  const client = await cluster.connect();
  const began = performance.now();
  await client.transact({
    writes: [
      { key: "short", value: "", ttlMs: 200 },
      { key: "long", value: "", ttlMs: 600_000 },
    ],
  });
  while ((await client.get("short")) !== undefined);
  assert.ok(performance.now() - began >= 199);
  await cluster.kill((await cluster.status("a")).primary!);
  assert.is(await client.get("short"), undefined);
  assert.ok((await client.getWithTtl("long"))!.expiresInMs! <= 600_000 - 200);
});

test("a client uses a cluster that runs version 1, and is told which calls need version 2", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv.previous });
  const client = await connect({ cluster: cluster.urls, transport: cluster.transport, machine: kv });
  try {
    const { version } = await client.put({ key: "a", value: "x", ttlMs: undefined, ephemeral: false });
    assert.equal(await client.list({}), { entries: [{ key: "a", value: "x", version }] });
    for (const call of [() => client.put({ key: "a", value: "y", ttlMs: 5 }), () => client.getMany(["a"])]) {
      const error = await rejection(call(), ViewstampError);
      assert.equal([error.code, error.outcomeUnknown], ["WrongMachine", false]);
      assert.match(error.message, "needs version 2");
    }
    assert.equal(await client.get("a"), { value: "x", version });
  } finally {
    await client.close();
  }
});

test.run();
