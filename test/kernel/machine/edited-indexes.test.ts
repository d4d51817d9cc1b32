// The law: after a restore with any function, `by` equals a scan of the table. It throws exactly while the function
// throws for a stored row. Every row can be deleted or replaced, and the digests are those of a table without indexes.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, MachineError, query, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { tableDigests } from "../../harness/table-digests.ts";
import { drain, hostAt } from "./support.ts";

const box = (byIt, rows = []) =>
  defineMachine({
    name: "box",
    version: 1,
    init: () => ({ rows: new Table(rows), later: new Table([[1, 1]]) }),
    indexes: { rows: byIt ? { byIt } : {} },
    commands: {
      put: command(v.any(), ({ rows }, [key, row, fails]) => {
        if (row) rows.set(key, row);
        else rows.delete(key);
        if (fails) throw new MachineError("NO");
      }),
      copy: command(v.undefined(), (state) => void (state.rows = new Table(state.rows))),
    },
    queries: { keys: query(v.undefined(), ({ rows }) => [...rows.by(byIt)].map(([key]) => key)) },
  });

const snapshotOf = (host) => drain(host.machine.snapshot());
const logOf = (host) => host.faults.flatMap(({ where, error }) => (where === "a rebuild" ? error : [])).join("\n");

/** What `status --verify` compares. */
function verified(host) {
  const digester = host.machine.build.digester();
  for (const chunk of snapshotOf(host)) digester.chunk(chunk);
  return digester.finish();
}

/** The programs that come closest to a needless rebuild: the function that stored the rows, and the one that restores them. */
const HEALTHY = {
  "a minifier has rewritten the function": [(row) => [row.name, row.n], new Function("e", "return[e.name,e.n]")],
  "an edit concerns no stored row": [(row) => [row.n], (row) => (row.isHidden ? undefined : [row.n])],
  "the parts change when they are stored": [
    (row, [id]) => [row.n * -0, row.name.slice(0, 1), BigInt(row.n) << 70n, 1 / row.n, 1 / id],
  ],
  "the function changes its row and its key, and returns one array every time": [
    (
      (shared) => (row, key) =>
        Object.assign(shared, [row.tags.pop(), row.tags.length, key.pop()])
    )([]),
  ],
  "the function reads dates, maps and bytes, and copies its row": [
    (row) => [+new Date(row.at), row.map.get(1), row.bytes.toString("hex"), JSON.stringify(structuredClone(row).tags)],
  ],
  "a generator yields one array every time": [
    function* (row) {
      const parts = [];
      for (const tag of [...row.tags, "a"]) yield Object.assign(parts, [tag]);
    },
  ],
};

for (const [name, [before, after = before]] of Object.entries(HEALTHY))
  test(`a restore keeps the index of a healthy program: ${name}`, () => {
    const host = hostAt(box(before));
    for (let n = 0; n < 60; n++) {
      const data = { at: new Date(n), map: new Map([[1, n]]), bytes: Buffer.of(n), tags: ["a", `${n % 4}`] };
      host.value("box", "put", [
        [n % 40 === 0 ? -0 : n % 40],
        n % 7 ? { n, name: n % 2 ? "😀" : "é", ...data } : undefined,
      ]);
    }
    const restored = hostAt(box(after)).restore(snapshotOf(host));
    deepStrictEqual(restored.ask("box", "keys"), host.ask("box", "keys"));
    assert.equal([restored.faults, restored.machine.report().problem], [[], undefined]);
    assert.equal(tableDigests(restored.machine), tableDigests(host.machine));
  });

test("a node that restores several snapshots of the old code builds the index each time, and logs each cause once", () => {
  for (const before of [undefined, (row) => [row.n]]) {
    const old = hostAt(box(before));
    const updated = hostAt(box((row) => [-row.n]));
    const failing = hostAt(box((row) => [row.missing.field]));
    const keys = [];
    const counts = [1, 2, 3].map((n) => {
      old.value("box", "put", [n, { n }]);
      keys.unshift(n);
      assert.equal(updated.restore(snapshotOf(old)).ask("box", "keys"), keys);
      return [updated.faults.length, failing.restore(snapshotOf(old)).faults.length];
    });
    assert.equal(counts, Array(3).fill([1, 3]));
    assert.match(logOf(updated), /is rebuilt from 1 rows$/);
  }
});

const original = ({ n, group }) => (n % 5 === 0 ? undefined : [group, n]);

/** Each changes the results for the rows that it is applied to, or for some of them. */
const EDITS = [
  () => undefined,
  ({ n, group }) => [group, n],
  (row) => original(row)?.concat(0),
  (row) => original(row)?.slice(0, 1),
  (row) => original(row)?.reverse(),
  (row) => original(row)?.map((part) => -part),
  (row) => original({ ...row, n: row.n ^ 1 }),
  (row) => original(row)?.map((part) => part + 0.5),
  (row) => original(row)?.map(BigInt),
  (row) => row.missing.field,
  () => [Date.now()],
];
const FAILING = EDITS.slice(-2);

function scanned(rows: Map<number, unknown>, index): number[] {
  const listed = [...rows].flatMap(([key, row]) => (index(row) ? [{ key, parts: index(row) }] : []));
  const order = (a, b): number => {
    const at = a.findIndex((part, at) => at < b.length && part !== b[at]);
    if (at < 0) return a.length - b.length;
    return (typeof a[at] === typeof b[at] ? a[at] < b[at] : typeof a[at] < typeof b[at]) ? -1 : 1;
  };
  return listed.sort((a, b) => order(a.parts, b.parts) || a.key - b.key).map(({ key }) => key);
}

for (let seed = 1; seed <= Number(process.env["VIEWSTAMP_SEEDS"] ?? sample(2, 20)); seed++)
  test(`an edited function gives a scan's rows, and locks no row away, seed ${seed}`, () => {
    const random = new SeededRandom(seed);
    const below = (limit: number) => Math.floor(random.next() * limit);
    const outcomes = new Set();
    for (const [at, edit] of [...EDITS, ...EDITS].entries()) {
      const size = [0, 3, 40, 40, 700][(seed + at) % 5];
      const newRow = () => ({ n: below(size + 2), group: below(3) });
      const rows = new Map(Array.from({ length: size }, (_, key) => [key, newRow()]));
      const isStored = below(5) > 0;
      const stored = snapshotOf(hostAt(box(isStored ? original : undefined, [...rows])));
      // Half of the edits concern one value, which a sample of the rows would miss.
      const only = at < EDITS.length ? undefined : below(size + 2);
      const applies = ({ n }) => only === undefined || n === only;
      const byIt = (row) => (applies(row) ? edit(row) : original(row));
      const fails = (row) => FAILING.includes(edit) && applies(row);
      const text = (parts) => parts?.map((part) => typeof part + part).join();
      const differs = [...rows.values()].some((row) => fails(row) || text(byIt(row)) !== text(original(row)));
      outcomes.add(differs);

      const host = hostAt(defineMachine({ ...box(byIt), version: 2, previous: box(byIt) }));
      const to = host.machine.versions;
      const [edited, unindexed] = [host.restore(stored), hostAt(box(undefined)).restore(stored)];
      assert.is(/"rows.byIt" .* rebuilt/.test(logOf(edited)), differs || !isStored);
      const check = () => {
        const isReadable = ![...rows.values()].some(fails);
        assert.is(host.machine.report().problem === undefined, isReadable);
        if (isReadable) deepStrictEqual(host.ask("box", "keys"), scanned(rows, byIt));
        else assert.is(host.query("box", "keys").code, "MachineFailed");
      };
      const put = (key, row) => {
        if (below(4) === 0) assert.is.not(host.run("box", "put", [key, row, true]).type, "ok");
        if (row !== undefined && fails(row)) return assert.is(host.run("box", "put", [key, row]).code, "MachineFailed");
        for (const one of [host, unindexed]) one.value("box", "put", [key, row]);
        assert.equal(host.writes.splice(0), unindexed.writes.splice(0));
        if (row === undefined) rows.delete(key);
        else rows.set(key, row);
      };
      check();
      assert.equal(verified(host), verified(unindexed));
      assert.is(host.machine.stateDigest(), unindexed.machine.stateDigest());
      for (let left = 10; left > 0; left--) {
        const key = below(size + 3);
        put(key, [undefined, newRow(), newRow(), rows.get(key)][below(4)]);
        if (below(10) === 0) for (const one of [host, unindexed]) one.value("box", "copy");
        check();
      }
      if (below(2) === 0) {
        host.faults.length = 0;
        assert.not.match(logOf(host.restore(snapshotOf(host))), /rebuilt/);
      }
      if (below(2) === 0) {
        drain(host.machine.dryRunMigration());
        assert.not(host.faults.some(({ where }) => where === "indexes"));
        assert.ok(host.machine.upgrade(to, host.context()));
      }
      check();
      for (const [key, row] of [...rows]) if (fails(row)) put(key, only && below(2) ? { ...row, n: -1 } : undefined);
      check();
      assert.is(host.machine.report().problem, undefined);
    }
    assert.is(outcomes.size, 2);
  });

test("the log and `by` name a row that makes an index unreadable, whatever its key is", () => {
  for (const key of [7, "a", [], [1], ["a", 2]]) {
    const host = hostAt(box((row) => [row.name.length])).restore(snapshotOf(hostAt(box(undefined, [[key, {}]]))));
    const named = `the index "byIt" failed for the row ${JSON.stringify(key).replace(",", ", ")}: `;
    assert.ok(logOf(host).includes(named));
    host.query("box", "keys");
    assert.ok(host.faults.at(-1).error.message.startsWith(named));
    host.value("box", "put", [key, { name: "ada" }]);
    assert.equal(host.ask("box", "keys"), [key]);
  }
});

test("a row stays deletable if its function begins or ceases to throw for it", () => {
  let isBroken = false;
  const byIt = (row) => (isBroken ? row.missing.field : [row.n]);
  const host = hostAt(
    box(
      byIt,
      [1, 2, 3].map((n) => [n, { n }]),
    ),
  );
  isBroken = true;
  host.value("box", "put", [1]);
  assert.equal(host.ask("box", "keys"), [2, 3]);
  host.restore(snapshotOf(host));
  isBroken = false;
  host.value("box", "put", [2]);
  host.value("box", "put", [3, { n: 3 }]);
  assert.equal(host.ask("box", "keys"), [3]);
});

test("a renamed index is built, and a removed one frees its memory", () => {
  const rows = [[1, { n: 1, group: 1 }]];
  const stored = snapshotOf(hostAt(box(original, rows)));
  for (const indexes of [undefined, { rows: { renamed: original } }]) {
    const edited = defineMachine({ ...box(original, rows), indexes });
    const figures = ({ machine }) => [machine.memory.counted().bytes, tableDigests(machine)];
    assert.equal(figures(hostAt(edited).restore(stored)), figures(hostAt(edited)));
  }
});

test("below level 9, the digests include the index, and one that differs is rebuilt too", () => {
  const rows = [1, 2].map((n) => [n, { n, group: 1 }]);
  const host = hostAt(box(original, rows), 8);
  const edited = hostAt(
    box(({ n }) => [-n]),
    8,
  ).restore(snapshotOf(host));
  assert.equal(edited.ask("box", "keys"), [2, 1]);
  assert.is.not(edited.machine.stateDigest(), host.machine.stateDigest());
  assert.not.equal(verified(edited), verified(host));
});

test("each chunk checks only its own rows, a rebuild takes many steps, and the end of a restore checks no row", () => {
  let calls = 0;
  const byIt = (row) => [++calls && row];
  const rows = Array.from({ length: 2000 }, (_, key) => [key, "x".repeat(100)]);
  for (const stored of [byIt, () => []]) {
    const chunks = snapshotOf(hostAt(box(stored, rows)));
    const restoration = hostAt(box(byIt)).machine.restore();
    calls = 0;
    for (const chunk of chunks) {
      const before = calls;
      restoration.chunk(chunk);
      assert.ok(calls - before <= chunk.length / 100);
    }
    assert.is(calls, rows.length);
    for (let before = calls; restoration.rebuild(); before = calls) assert.ok(calls - before <= 200);
    const total = stored === byIt ? rows.length : 2 * rows.length;
    assert.is(calls, total);
    restoration.finish();
    assert.is(calls, total);
  }
});

test.run();
