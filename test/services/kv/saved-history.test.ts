// The law: a replica that restarts from a snapshot and its saved history tells a watcher exactly the changes that were
// made, or that it no longer knows them. It knows the newest ones, and that a quiet prefix had none.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { History, type KvChange, MAX_HISTORY_CHANGES, SAVED_HISTORY_BYTES } from "../../../src/services/kv/history.ts";
import { entryBytes, packed } from "../../../src/services/kv/values.ts";
import { fc } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";

function changesOf(history: History, prefix: string, after: number, latest: number): KvChange[] | undefined {
  const all: KvChange[] = [];
  for (let more = true, skip = 0; more;) {
    const page = history.page(prefix, after, skip, latest);
    if (page === undefined) return undefined;
    all.push(...page.changes);
    skip = page.partial ? skip + page.changes.length : 0;
    ({ more, version: after } = page);
  }
  return all;
}

function add(history: History, changes: readonly KvChange[]): void {
  for (const { key, value, version } of changes)
    history.add(key, value === undefined ? undefined : packed(value, version), version);
}

const VALUES = [undefined, "", "é\ud800", Uint8Array.of(1, 2), "x".repeat(2000), "y".repeat(60_000)];
const transaction = fc.record({
  prefix: fc.constantFrom("a/", "b/"),
  value: fc.constantFrom(...VALUES),
  count: fc.constantFrom(1, 2, 30),
});
/** The node goes on with `late` while it saves, and replays those after its restart. */
const life = fc.record({
  early: fc.array(transaction, { maxLength: 8 }),
  late: fc.array(transaction, { maxLength: 2 }),
});

test("generated changes are known through generated restarts", async () => {
  await fc.assert(
    fc.property(fc.array(life, { minLength: 1, maxLength: 3 }), (lives) => {
      const made: KvChange[] = [];
      let version = 0;
      const make = (transactions): KvChange[] =>
        transactions.flatMap(({ prefix, value, count }) => {
          version++;
          return Array.from({ length: count }, (_, n) => ({ key: `${prefix}${n}`, value, version }));
        });
      let history = new History(0);
      for (const { early, late } of lives) {
        const before = make(early);
        const through = version;
        const after = make(late);
        made.push(...before, ...after);
        add(history, [...before, ...after]);
        const saved = history.save(through)?.slice();
        history = new History(through);
        if (saved !== undefined) history.recall(saved);
        add(history, after);
      }
      for (const prefix of ["", "a/"])
        for (let after = 0; after <= version; after += 1 + (after % 3)) {
          const later = made.filter((change) => change.version > after);
          const bytes = later.reduce((sum, { key, value }) => sum + entryBytes(key, value), 0);
          const known = changesOf(history, prefix, after, version);
          if (known === undefined && bytes > SAVED_HISTORY_BYTES / 2) continue;
          assert.equal(
            known,
            later.filter(({ key }) => key.startsWith(prefix)),
          );
        }
    }),
    { numRuns: sample(20, 60) },
  );
});

test("the saved part is bounded, and a quiet prefix stays known beyond it", () => {
  const busy = (from: number) =>
    Array.from({ length: MAX_HISTORY_CHANGES }, (_, n) => ({
      key: `busy/${n}`,
      value: "v".repeat(99),
      version: from + n,
    }));
  const history = new History(0);
  add(history, [{ key: "quiet/1", value: "v", version: 1 }, ...busy(2)]);
  const through = 1 + MAX_HISTORY_CHANGES;
  const saved = history.save(through)!;
  assert.ok(saved.length < SAVED_HISTORY_BYTES);
  for (const replayed of [[], busy(through + 1)]) {
    const restarted = new History(through);
    restarted.recall(saved);
    add(restarted, replayed);
    const known = (prefix: string, after: number) => changesOf(restarted, prefix, after, through)?.length;
    assert.equal([known("quiet/", 1), known("quiet/", 0), known("busy/", 1)], [0, undefined, undefined]);
    assert.is(known("busy/", through - 5000), replayed.length === 0 ? 5000 : undefined);
  }
});

test.run();
