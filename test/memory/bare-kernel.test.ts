// Locks and keys have the same quota on the kernel alone as on a node with all services.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectClient } from "../../src/kernel/client/connect.ts";
import { launch } from "../../src/kernel/replica/launch.ts";
import { BARE_HOST } from "../../src/kernel/replica/setup/host.ts";
import { memoryStorage } from "../../src/kernel/storage/memory.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { assemble } from "../../src/services/assembly/machines.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { locks } from "../../src/services/locks/machine/machine.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { onPacedClock } from "../harness/paced-clock.ts";

onPacedClock(test);

const QUOTA = 100_000;
const HOSTS = { "the kernel alone": BARE_HOST, "all services": { ...BARE_HOST, assemble } };
const WANTED = { mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };

async function start(host) {
  const reach = { machines: [kv, locks], transport: memory(memoryNetwork()) };
  const own = { id: "a", cluster: { a: "memory://a" }, storage: memoryStorage(), maxStateBytes: QUOTA };
  const replica = await launch({ ...reach, ...own }, { host: async () => host, prepare: async () => ({}) });
  const options = { ...reach, cluster: ["memory://a"], environment: systemEnvironment, timeoutMs: 180_000 };
  const client = await connectClient(options);
  return {
    client,
    gauge: async (wanted: string) => (await replica.status()).gauges.find(({ name }) => name === wanted),
    [Symbol.asyncDispose]: () => client.close().then(() => replica.stop()),
  };
}

/** Repeats a call until the quota refuses it. */
async function refusalOf(call: (count: number) => Promise<unknown>): Promise<string> {
  for (let count = 1; count < 2000; count++) {
    const refusal = await call(count).then(
      () => undefined,
      (error) => error,
    );
    if (refusal === undefined) continue;
    assert.is(refusal.code, "QuotaExceeded", refusal.message);
    return refusal.message;
  }
  throw new Error("the quota has refused nothing");
}

for (const [title, host] of Object.entries(HOSTS)) {
  test(`with ${title}, locks go on in a full cluster until their reserve is used up`, async () => {
    await using node = await start(host);
    const { client, gauge } = node;
    const full = await refusalOf((count) => client.kv.put({ key: `key ${count}`, value: "v".repeat(4000) }));
    assert.match(full, /reached its quota of 100000 bytes: machine kv takes \d+ KiB; delete data/);
    const grants: object[] = [];
    const acquire = (xid: number) => client.locks.acquire({ name: `lock ${xid}`, xid, ...WANTED });
    const refused = await refusalOf(async (xid) => grants.push(await acquire(xid)));
    assert.match(refused, /reached its quota of 100000 bytes and the locks' reserve: machine kv takes/);
    const { value, limit } = await gauge("lock_bytes");
    assert.ok(grants.length > 5 && value >= limit && limit >= QUOTA / 8, `${grants.length}: ${value} of ${limit}`);
    for (let xid = 1; xid <= grants.length; xid++) await client.locks.cancel({ name: `lock ${xid}`, xid });
    assert.is((await acquire(5000)).status, grants[0].status);
  });

  test(`with ${title}, a refusal says if the fences of deleted keys fill the quota`, async () => {
    await using node = await start(host);
    const refused = await refusalOf(async (count) => {
      await node.client.kv.put({ key: `key ${count}`, value: "", fence: 1n });
      await node.client.kv.delete(`key ${count}`);
    });
    assert.match(refused, /machine kv takes \d+ KiB, much of it for the fences of \d+ deleted or expired keys/);
  });
}

test.run();
