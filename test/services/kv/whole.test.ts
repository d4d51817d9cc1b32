// Through every client, a call on a prefix covers all of its keys or is refused, and a slip deletes nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../src/entry/client.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { deleteAll } from "../../../src/services/kv/client/whole.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { Api } from "../../hosting/http/api.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";

onPacedClock(test);
test.after.each(cleanUp);

const refusalOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "accepted",
    ({ code, message }) => `${code}: ${message}`,
  );

async function fill(
  store,
  prefix: string,
  count: number,
  value: string | Uint8Array,
  batch: number,
): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, at) => `${prefix}${at}`);
  for (let at = 0; at < count; at += batch)
    await store.transact({ writes: keys.slice(at, at + batch).map((key) => ({ key, value })) });
  return keys.sort();
}

async function coversAll(store): Promise<void> {
  await store.put({ key: "other", value: "stays" });
  for (const [count, size, batch] of [
    [0, 1, 1],
    [1000, 1, 1000],
    [2001, 1, 1000],
    [150, 4000, 25],
  ] as const) {
    const keys = await fill(store, "p/", count, "x".repeat(size), batch);
    const listing = await store.list({ prefix: "p/" });
    assert.equal([listing.entries.map(({ key }) => key).join(), listing.next], [keys.join(), undefined]);
    assert.is((await store.list({ prefix: "p/", after: keys[4] })).entries.length, Math.max(0, count - 5));
    assert.is((await store.list({ prefix: "p/", limit: 3 })).next, keys[2]);
    assert.equal(await store.deletePrefix("p/", { timeoutMs: 60_000 }), { deleted: count, more: false });
  }
  const { version } = await store.put({ key: "other", value: "stays", ttlMs: 600_000 });
  const check = { key: "other", version };
  for (const [call, text] of [
    [() => store.deletePrefix(""), /prefix is empty/],
    [() => store.compareAndSet({ ...check, value: undefined }), /value is undefined/],
    [() => store.compareAndSet({ ...check, ttlMs: 5 }), /need a value/],
    [() => store.compareAndSet({ ...check, value: "", ttlMs: undefined }), /has a TTL.*keep: true/],
    [() => store.transact({ writes: [{ key: "other", value: "", ttlMs: undefined }] }), /has a TTL/],
    [() => store.put({ key: "other", value: "", fence: undefined }), /fence is undefined/],
    [() => store.transact({ writes: [{ key: "other", delete: true, fence: undefined }] }), /fence is undefined/],
    [() => store.list({ prefx: "p/" }), /prefx/],
    [() => store.list({}, { timeout: 5 }), /timeout/],
    [() => store.deletePrefix("o", { timeout: 5 }), /timeout/],
  ] as const) {
    const refusal = await refusalOf(call());
    assert.match(refusal, /^Invalid(Input|Options)/);
    assert.match(refusal, text);
  }
  assert.equal((await store.list({})).entries, [{ ...check, value: "stays" }]);
  const kept = await store.compareAndSet({ ...check, value: "kept", keep: true });
  assert.ok((await store.getWithTtl("other")).expiresInMs > 0);
  await store.compareAndSet({ key: "other", version: kept.version, value: "permanent", ttlMs: null });
  assert.is((await store.getWithTtl("other")).expiresInMs, undefined);
}

test("the kv of openTest covers every key", async () => {
  await using app = await openTest();
  await coversAll(app.kv);
});

test("a client and the edge client cover every key", async () => {
  const { urls } = await Cluster.ready(["a"]);
  await using client = await connect({ ...PATIENT_CLIENT, cluster: urls, machine: kv });
  await coversAll(client);
  await coversAll(edgeClient({ cluster: urls, timeoutMs: PATIENT_CLIENT.timeoutMs }).kv);
});

test("a delete of several batches calls optimistic once, and shows its patch until the last", async () => {
  const { urls } = await Cluster.ready(["a"]);
  await using client = await connect({ ...PATIENT_CLIENT, cluster: urls, machine: kv });
  await using app = await openTest();
  for (const keys of [app.kv, client]) {
    const store = keys.get.store((await fill(keys, "p/", 2001, "old", 1000)).at(-1));
    const seen: unknown[] = [];
    const unsubscribe = store.subscribe(({ value }) => value?.value === seen.at(-1) || seen.push(value?.value));
    await store.sync();
    let count = 0;
    const optimistic = (update) => {
      count++;
      update(store, () => ({ value: "going" }));
    };
    assert.equal(await keys.deletePrefix("p/", { optimistic }), { deleted: 2001, more: false });
    assert.equal([count, seen], [1, ["old", "going", undefined]]);
    unsubscribe();
  }
});

test("a client without jobs spares its later writes, however many, and close sends them", async () => {
  const { urls } = await Cluster.ready(["a"]);
  const options = { ...PATIENT_CLIENT, cluster: urls, machine: kv };
  await using client = await connect({ ...options, maxOutstanding: 16 });
  await fill(client, "p/", 1500, "x", 750);
  const keys = Array.from({ length: 40 }, (_, n) => `p/z${10 + n}`);
  await Promise.all([client.deletePrefix("p/"), ...keys.map((key) => client.put({ key, value: "" })), client.close()]);
  await using reader = await connect(options);
  assert.equal(
    (await reader.list({ prefix: "p/" })).entries.map(({ key }) => key),
    keys,
  );
});

test("HTTP lists every key, and refuses a conditional write that does not state the key's lifetime", async () => {
  const { urls } = await Cluster.ready(["a"]);
  await using client = await connect({ ...PATIENT_CLIENT, cluster: urls, machine: kv });
  const api = new Api(urls[0]!);
  await fill(client, "p/", 1200, "x", 600);
  assert.is((await api.send("GET /v1/kv?prefix=p/")).json.entries.length, 1200);
  await client.put({ key: "k", value: "old", ttlMs: 600_000, ephemeral: true });
  const put = async (query: string, headers: object = { "If-Match": "*" }) =>
    (await api.send(`PUT /v1/kv/k${query}`, { body: "new", headers })).status;
  assert.equal(
    [await put(""), await put("?fence=1"), await put("?ttlMs=9"), await put("?keep=true", {})],
    [400, 400, 400, 400],
  );
  assert.is(await put("?keep=true"), 200);
  assert.ok((await client.getWithTtl("k"))!.expiresInMs! > 0);
  assert.is((await api.send("POST /v1/commit", { body: { writes: [{ key: "k", value: "new" }] } })).status, 400);
  assert.is(await put("?ttlMs=null"), 200);
  assert.is((await client.getWithTtl("k"))!.expiresInMs, undefined);
});

test("every client and route takes neverEarly, which needs a TTL", async () => {
  const { urls } = await Cluster.ready(["a"]);
  await using client = await connect({ ...PATIENT_CLIENT, cluster: urls, machine: kv });
  const sent = { ttlMs: 600_000, neverEarly: true };
  for (const [name, store] of Object.entries({
    client,
    edge: edgeClient({ cluster: urls, timeoutMs: PATIENT_CLIENT.timeoutMs }).kv,
  })) {
    await store.put({ key: `put/${name}`, value: "v", ...sent });
    await store.increment({ key: `increment/${name}`, ...sent });
    assert.match(
      await refusalOf(store.put({ key: "k", value: "v", neverEarly: true })),
      /InvalidInput: .*needs a ttlMs/,
    );
  }
  const put = async (path: string, headers = {}) =>
    (await new Api(urls[0]!).send(`PUT /v1/kv/${path}`, { body: "v", headers })).status;
  assert.is(await put("plain?ttlMs=600000&neverEarly=true"), 200);
  assert.is(await put("created?ttlMs=600000&neverEarly=true", { "If-None-Match": "*" }), 200);
  for (const query of ["neverEarly=true", "ttlMs=null&neverEarly=true", "ttlMs=9&neverEarly=1"])
    assert.is(await put(`k?${query}`), 400);
  assert.is((await client.list({ prefix: "" })).entries.length, 6);
});

test("a listing that is too large is refused, and the error names the call that reads it", async () => {
  await using app = await openTest();
  await fill(app.kv, "p/", 129, new Uint8Array(128 * 1024), 1);
  assert.match(await refusalOf(app.kv.list({ prefix: "p/" })), /^InvalidInput.*entriesOf/);
  assert.match(await refusalOf(app.kv.list.live({ prefix: "p/" }).next()), /^InvalidInput.*watch/);
  await fill(app.kv, "q/", 150, "x", 150);
  for await (const { entries } of app.kv.list.live({ prefix: "q/" })) return assert.is(entries.length, 150);
});

test("an error after the first batch says that some keys are gone", async () => {
  const batch = async (step: number) => {
    if (step === 2) throw new ViewstampError("Closed", "closed");
    return { deleted: 1000, more: true };
  };
  const error = await deleteAll(batch).catch((error) => error);
  assert.equal([error.code, error.outcomeUnknown], ["Closed", true]);
  assert.match(error.message, "2000");
});

test.run();
