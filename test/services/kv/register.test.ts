import * as assert from "uvu/assert";
import { startCluster } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { register } from "../../../src/services/kv/client/register.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { test, until } from "../../harness/virtual-time.ts";

const entry = { key: "services/1", value: "10.0.0.5" };

test("the key is present until the registration is closed, also after someone deletes it", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const registration = await client.register(entry);
  assert.is((await client.get(entry.key)).value, entry.value);
  await client.delete(entry.key);
  await until("the key is back", () => client.get(entry.key));
  await registration.close();
  assert.is(await client.get(entry.key), undefined);
});

test("after an outage that ends the session, the key moves to the next session", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect({ sessionTtlMs: 500 });
  const observer = await cluster.connect();
  await client.register(entry);
  const { version } = await observer.get(entry.key);
  await cluster.kill("a");
  await until("the session is lost", () => client.session === undefined);
  await cluster.restart("a");
  await until("the key is written again", async () => (await observer.get(entry.key))?.version > version);
  await client.close();
  assert.is(await observer.get(entry.key), undefined);
});

test("closing leaves the key of a successor, and a survivor takes it back", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [first, second, third] = [await cluster.connect(), await cluster.connect(), await cluster.connect()];
  const old = await first.register({ key: "k", value: "first" });
  await second.register({ key: "k", value: "second" });
  await third.register({ key: "k", value: "third" });
  await old.close();
  assert.is((await first.get("k")).value, "third");
  await third.close();
  await until("the survivor has the key", async () => (await first.get("k"))?.value === "second");
});

test("closing in an outage resolves, and the key goes when the cluster is back", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect({ sessionTtlMs: 60_000 });
  const registration = await client.register(entry);
  await cluster.kill("a");
  await registration.close();
  await cluster.restart("a");
  await until("the key is gone", async () => (await client.get(entry.key)) === undefined);
});

test("an update that timed out in an outage is written under the next session, and ends with it", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [client, observer] = [await cluster.connect({ sessionTtlMs: 500 }), await cluster.connect()];
  const registration = await client.register(entry);
  await cluster.kill("a");
  await until("the session is lost", () => client.session === undefined);
  await rejection(registration.update("ready", { timeoutMs: 1 }), "Timeout");
  await cluster.restart("a");
  await until("the new value", async () => (await observer.get(entry.key))?.value === "ready");
  await client.close();
  assert.is(await observer.get(entry.key), undefined);
});

test("under generated updates, aborts and deletes, the key takes the last value, and close deletes it", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const [client, random] = [await cluster.connect(), new SeededRandom(1)];
  const below = (limit) => Math.floor(limit * random.next());
  for (let round = 0; round < sample(30, 100); round++) {
    const key = `k${round}`;
    const registration = await client.register({ key, value: "0" });
    const last = 1 + below(4);
    for (let value = 1; value <= last; value++) {
      const controller = new AbortController();
      const updated = registration.update(`${value}`, { signal: controller.signal }).catch(() => {});
      for (let turns = below(4); turns > 0; turns--) await undefined;
      await [() => controller.abort(), () => updated, () => client.delete(key), () => {}][below(4)]();
    }
    if (below(2) === 0) await until(`${key} is ${last}`, async () => (await client.get(key))?.value === `${last}`);
    await rejection(registration.update(1), "InvalidInput");
    await registration.close();
    await rejection(registration.update("late"), "Closed");
  }
  await until("all keys are gone", async () => (await client.list({ prefix: "k" })).entries.length === 0);
});

test("bad input is refused before anything is written", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: kv });
  const client = await cluster.connect();
  const codeOf = (options) => client.register(options).catch(({ code }) => code);
  assert.is(await codeOf({ key: "k", value: 1 }), "InvalidInput");
  assert.is(await codeOf({ ...entry, ttlMs: 5 }), "InvalidOptions");
  assert.is(client.session, undefined);
});

test("a key that cannot be written again is logged once by default", async () => {
  const [logged, { error }] = [[] as string[], console];
  let puts = 0;
  // Without a current session, the registration writes again at once.
  const core = {
    environment: { ...systemEnvironment, setTimer: (_, run) => systemEnvironment.setTimer(1, run) },
    openSession: async () => ({ id: "1.1" }),
    async execute() {
      if (++puts > 1) throw new ViewstampError("QuotaExceeded", "the store is full");
      return { version: 1 };
    },
  };
  console.error = (text) => void logged.push(text);
  try {
    await using _ = await register(core as never, { key: "k", value: "v" });
    await until("three retries", () => puts > 4);
  } finally {
    console.error = error;
  }
  assert.equal(logged, ['viewstamp: "k" is not registered: the store is full']);
});

test.run();
