// The history of changes and the two queries that a watch is built on.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { History, MAX_HISTORY_BYTES, MAX_HISTORY_CHANGES } from "../../../src/services/kv/history.ts";
import { type KvChange, type KvScanned, MAX_VALUE_BYTES } from "../../../src/services/kv/machine.ts";
import { Kv } from "./support.ts";

/** Reads to the end, and joins partial pages as a watcher does. */
function batches(store: Kv, after: number, prefix = ""): { version: number; changes: KvChange[] }[] {
  const all = [];
  let changes: KvChange[] = [];
  for (let more = true; more;) {
    const page = store.changes(after, prefix, changes.length)!;
    changes.push(...page.changes);
    ({ more, version: after } = page);
    if (page.partial) continue;
    all.push({ version: after, changes });
    changes = [];
  }
  return all;
}

const brief = (changes: readonly KvChange[]) =>
  changes.map(({ key, value, version }) => `${version} ${key}=${value ?? ""}`);

test("every kind of delete is a change, and a call that changes nothing is none", () => {
  const store = new Kv();
  store.call("transact", {
    writes: [
      { key: "ttl", value: "1", ttlMs: 5 },
      { key: "own", value: "2", ephemeral: true },
      { key: "p/1", value: "3" },
    ],
  });
  store.call("delete", "missing");
  store.call("compareAndSet", { key: "ttl", version: 9 });
  store.call("deletePrefix", "p/");
  store.endSession("1.1");
  store.now += 5;
  store.tick();
  assert.equal(brief(store.changes(0)!.changes), ["1 ttl=1", "1 own=2", "1 p/1=3", "4 p/1=", "5 own=", "6 ttl="]);
  assert.equal(store.changes(4, "p/"), { version: 6, changes: [], more: false });
});

test("a write that finds its key expired records the expiry first", () => {
  const store = new Kv();
  store.put("a", "old", { ttlMs: 5 });
  store.now += 5;
  store.put("a", "new");
  assert.equal(brief(store.changes(1)!.changes), ["2 a=", "2 a=new"]);
});

test("pages have no gap or duplicate, and never split a version, even one that exceeds a reply", () => {
  const store = new Kv();
  const keys = Array.from({ length: 300 }, (_, index) => `k/${index}`.padEnd(2000, "\uffff")).sort();
  for (let index = 0; index < 300; index += 3)
    store.call("transact", { writes: [...keys.slice(index, index + 3), "other"].map((key) => ({ key, value: "x" })) });
  store.call("deletePrefix", "k/");
  store.put("k/last", new Uint8Array(MAX_VALUE_BYTES));
  const all = batches(store, 0, "k/");
  assert.ok(all.length > 10);
  assert.ok(all.flatMap(({ changes }) => changes.map(({ key }) => key)).join() === [...keys, ...keys, "k/last"].join());
  for (const [index, { version, changes }] of all.entries())
    assert.ok(changes.every((change) => change.version <= version && change.version > (all[index - 1]?.version ?? 0)));
});

test("pages of a scan and the changes between them give the state at one version", () => {
  const store = new Kv();
  const keyOf = (index: number) => `k/${(index * 7919) % 900}`;
  for (let index = 0; index < 800; index++) store.put(keyOf(index), "x".repeat(300));
  const copy = new Map<string, unknown>();
  let position: number | undefined;
  let after: string | undefined;
  let pages = 0;
  do {
    const page: KvScanned = store.call("scan", { prefix: "k/", after });
    for (const entry of page.entries) copy.set(entry.key, entry);
    for (let count = 0; count < 50; count++) {
      store.put(keyOf(store.seqno), "y");
      store.call("delete", keyOf(store.seqno * 3));
    }
    for (const { version, changes } of batches(store, position ?? page.version, "k/")) {
      for (const change of changes) change.value === undefined ? copy.delete(change.key) : copy.set(change.key, change);
      position = version;
    }
    after = page.next;
    pages++;
  } while (after !== undefined);
  assert.ok(pages > 3);
  assert.equal(
    [...copy.keys()].sort().map((key) => copy.get(key)),
    store.entries(),
  );
});

test("a replica restored from a snapshot knows the changes after it, and says that it lacks the earlier ones", () => {
  const before = new Kv();
  before.put("a", "x");
  before.call("delete", "a");
  const store = before.restored();
  store.put("b", "y");
  assert.is(store.changes(1), undefined);
  assert.equal(brief(store.changes(2)!.changes), ["3 b=y"]);
});

for (const [bound, count, value] of [
  ["changes", MAX_HISTORY_CHANGES + 1000, ""],
  ["bytes", MAX_HISTORY_BYTES / MAX_VALUE_BYTES + 10, new Uint8Array(MAX_VALUE_BYTES)],
] as const) {
  test(`at its bound in ${bound} the history loses no change silently, and a quiet prefix does not age`, () => {
    const history = new History(0);
    history.add("app/quiet/a", undefined, 1);
    const last = count + 2;
    for (let version = 2; version < last; version++) history.add(`app/busy/${version}`, { value, version }, version);
    history.add("app/quiet/a", undefined, last);

    assert.is(history.page("app/quiet/", 0, 0, last), undefined, "the first delete was dropped");
    assert.equal(brief(history.page("app/quiet/", 1, 0, last)!.changes), [`${last} app/quiet/a=`]);
    let oldest = 0;
    while (history.page("app/busy/", oldest, 0, last) === undefined) oldest++;
    assert.ok(oldest > 2 && oldest < count / 2);
    assert.is(history.page("app/busy/", oldest, 0, last)!.changes[0]?.version, oldest + 1);
    assert.is(history.keysAfter(oldest - 1), undefined);
    assert.is(history.keysAfter(oldest)?.length, last - oldest);
  });
}

test.run();
