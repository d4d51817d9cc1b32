// Snapshots of a prefix that changes faster than its pages can be read.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { watch } from "../../../src/services/kv/client/watch.ts";
import { MAX_PINNED_BYTES, MAX_PINS, PIN_IDLE_MS } from "../../../src/services/kv/pinned-scans.ts";
import { Kv } from "./support.ts";

/** Two of these do not fit one page. */
const large = (text) => `${text}`.padEnd(20_000);

function filled(keys = 20): Kv {
  const store = new Kv();
  for (let index = 0; index < keys; index++) store.put(`doc/${100 + 2 * index}`, large(index));
  return store;
}

/** The first batch of a watch. `beforePull` runs before each query is answered. */
async function snapshotOf(store: Kv, beforePull: (input, pulls: number) => void) {
  let pulls = 0;
  const pull = async (_machine, query, input) => {
    beforePull(input, ++pulls);
    return { value: store.call(query, input), at: store.seqno };
  };
  const { value } = await watch({ pull, environment: systemEnvironment }, { prefix: "doc/" }).next();
  return { ...value, pulls };
}

/** Replaces, creates and deletes keys all over the prefix, and records the state at each version. */
function churn(store: Kv, states: Map<number, unknown>, count: number): void {
  for (let done = 0; done < count; done++) {
    const key = `doc/${99 + ((store.seqno * 7) % 43)}`;
    if (store.seqno % 3 === 0) store.call("delete", key);
    else store.put(key, large(store.seqno));
    states.set(store.seqno, store.entries("doc/"));
  }
}

test("a snapshot finishes although each round trip brings more changes than a page holds", async () => {
  const store = filled();
  const states = new Map();
  const { version, entries, pulls } = await snapshotOf(store, () => churn(store, states, 4));
  assert.ok(JSON.stringify(entries) === JSON.stringify(states.get(version)), "the state at one version");
  assert.ok(pulls < entries.length + 8, `${pulls} round trips for ${entries.length} pages`);
});

test("a snapshot finishes although each round trip overflows the history", async () => {
  const store = filled(4);
  const { entries } = await snapshotOf(store, () => {
    for (let count = 0; count < 70; count++) store.put("doc/hot", new Uint8Array(128 * 1024));
  });
  assert.is(entries.length, 5);
});

test("a snapshot that can never finish fails", async () => {
  const store = filled(2);
  const pull = async (_machine, query, { at: _, ...input }) => {
    store.put("other", "");
    return { value: query === "scan" ? store.call(query, input) : undefined, at: store.seqno };
  };
  const first = watch({ pull, environment: systemEnvironment }, { prefix: "doc/" }).next();
  assert.is(await first.catch(({ code }) => code), "Overloaded");
});

const pin = (store: Kv, prefix = "doc/") => store.call("scan", { prefix, at: 0 }).version;
const isPinned = (store: Kv, at: number, prefix = "doc/") => {
  store.put("other", "");
  return store.call("scan", { prefix, after: "doc/~", at }).version === at;
};

test("a pin ends when it is idle", () => {
  const store = filled(2);
  const at = pin(store);
  store.now += PIN_IDLE_MS - 1;
  assert.ok(isPinned(store, at));
  store.now += PIN_IDLE_MS;
  assert.not.ok(isPinned(store, at));
});

test("pins are bounded in number, and those that exist stay", () => {
  const store = filled(2);
  const versions = Array.from({ length: MAX_PINS + 1 }, () => {
    store.put("other", "");
    return pin(store);
  });
  assert.equal([isPinned(store, versions[0]), isPinned(store, versions.at(-1))], [true, false]);
});

test("pins are bounded in bytes", () => {
  const store = new Kv();
  const value = new Uint8Array(128 * 1024);
  const keys = Array.from({ length: MAX_PINNED_BYTES / value.length }, (_, index) => `doc/${index}`);
  for (const key of keys) store.put(key, value);
  const at = pin(store);
  for (const key of keys.slice(2)) store.call("delete", key);
  assert.ok(isPinned(store, at));
  for (const key of keys.slice(0, 2)) store.call("delete", key);
  assert.not.ok(isPinned(store, at));
});

test.run();
