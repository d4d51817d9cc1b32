// The law: after a restore with any function, `by` equals a scan of the table, or the restore is refused. It is refused
// only if the function gives other parts for a stored row, also if a newer version follows.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, hostAt, throwsCode } from "./support.ts";

const REFUSAL = /^the index "rows.byIt" of machine "box" was stored by another function .* raise the version/;

const box = (byIt, rows = []) =>
  defineMachine({
    name: "box",
    version: 1,
    init: () => ({ rows: new Table(rows) }),
    indexes: { rows: { byIt } },
    commands: {
      put: command(v.any(), ({ rows }, [key, row]) => void (row ? rows.set(key, row) : rows.delete(key))),
    },
    queries: { keys: query(v.undefined(), ({ rows }) => [...rows.by(byIt)].map(([key]) => key)) },
  });

const snapshotOf = (host) => drain(host.machine.snapshot());

/** The programs that come closest to a refusal: the function that stored the rows, and the one that restores them. */
const HEALTHY = {
  "a minifier has rewritten the function": [(row) => [row.name, row.n], new Function("e", "return[e.name,e.n]")],
  "an edit concerns no stored row": [(row) => [row.n], (row) => (row.isHidden ? undefined : [row.n])],
  "the parts change when they are stored": [
    (row) => [row.n * -0, row.name.slice(0, 1), BigInt(row.n) << 70n, 1 / row.n],
  ],
  "the function changes its row, and returns one array every time": [
    (
      (shared) => (row) =>
        Object.assign(shared, [row.tags.pop(), row.tags.length])
    )([]),
  ],
  "the function reads dates, maps and bytes, and copies its row": [
    (row) => [+new Date(row.at), row.map.get(1), row.bytes.toString("hex"), JSON.stringify(structuredClone(row).tags)],
  ],
};

for (const [name, [before, after = before]] of Object.entries(HEALTHY))
  test(`a restore accepts a healthy program: ${name}`, () => {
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
    assert.equal([restored.faults, restored.machine.problem()], [[], undefined]);
    assert.equal(restored.machine.tableDigests(), host.machine.tableDigests());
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
  test(`an edited function gives a scan's rows or a refusal, seed ${seed}`, () => {
    const random = new SeededRandom(seed);
    const below = (limit: number) => Math.floor(random.next() * limit);
    const outcomes = new Set();
    for (const [at, edit] of [...EDITS, ...EDITS].entries()) {
      const size = [0, 3, 40, 40, 700][(seed + at) % 5];
      const newRow = () => ({ n: below(size + 2), group: below(3) });
      const rows = new Map(Array.from({ length: size }, (_, key) => [key, newRow()]));
      const stored = snapshotOf(hostAt(box(original, [...rows])));
      // Half of the edits concern one value, which a sample of the rows would miss.
      const only = at < EDITS.length ? undefined : below(size + 2);
      const applies = ({ n }) => only === undefined || n === only;
      const byIt = (row) => (applies(row) ? edit(row) : original(row));
      const fails = (row) => FAILING.includes(edit) && applies(row);
      const text = (parts) => parts?.map((part) => typeof part + part).join();
      const differs = [...rows.values()].some((row) => fails(row) || text(byIt(row)) !== text(original(row)));
      outcomes.add(differs);

      const previous = box(byIt);
      let host = hostAt(previous);
      if (differs) {
        throwsCode(() => host.restore(stored), "MachineFailed", REFUSAL);
        assert.equal(host.ask("box", "keys"), [], "a refused snapshot replaces nothing");
        const raised = (first) => hostAt(defineMachine({ ...previous, version: 2, previous: first }));
        throwsCode(() => raised(previous).restore(stored), "MachineFailed", REFUSAL);
        host = raised(box(original));
        const to = host.machine.versions;
        host.restore(stored);
        deepStrictEqual(host.ask("box", "keys"), scanned(rows, original));
        for (const [key, row] of rows) if (fails(row) && rows.delete(key)) host.value("box", "put", [key]);
        if (below(2) === 0) host.restore(snapshotOf(host));
        if (below(2) === 0) drain(host.machine.dryRunMigration());
        assert.ok(host.machine.upgrade(to, host.context()));
      } else host.restore(stored);

      for (let left = 10; left > 0; left--) {
        const [key, row] = [below(size + 3), below(3) === 0 ? undefined : newRow()];
        if (row !== undefined && fails(row)) continue;
        host.value("box", "put", [key, row]);
        if (row === undefined) rows.delete(key);
        else rows.set(key, row);
      }
      deepStrictEqual(host.ask("box", "keys"), scanned(rows, byIt));
      deepStrictEqual(host.restore(snapshotOf(host)).ask("box", "keys"), scanned(rows, byIt));
      assert.is(host.machine.problem(), undefined);
    }
    assert.is(outcomes.size, 2);
  });

test("a function whose text is the same is refused if its constant has changed", () => {
  const above = (limit) => (row) => (row.n > limit ? [row.n] : undefined);
  const stored = snapshotOf(hostAt(box(above(1), [[1, { n: 2 }]])));
  throwsCode(() => hostAt(box(above(2))).restore(stored), "MachineFailed", /has 1 of the rows.* now selects 0/);
});

test("an index is removed or renamed only by a new version", () => {
  const first = box(original, [[1, { n: 1, group: 1 }]]);
  const stored = snapshotOf(hostAt(first));
  for (const indexes of [undefined, { rows: {} }, { rows: { renamed: original } }]) {
    const edited = defineMachine({ ...first, indexes });
    const raised = (previous) => defineMachine({ ...edited, version: 2, previous });
    for (const machine of [edited, raised(edited)])
      throwsCode(() => hostAt(machine).restore(stored), "MachineFailed", /"rows.byIt" .* no longer declares it/);
    const host = hostAt(raised(first));
    const to = host.machine.versions;
    assert.ok(host.restore(stored).machine.upgrade(to, host.context()));
    const withoutFirst = hostAt(defineMachine({ ...edited, version: 2 })).restore(snapshotOf(host));
    assert.equal(withoutFirst.machine.tableDigests(), host.machine.tableDigests());
  }
});

test("each chunk checks only its own rows, and the end of a restore checks none", () => {
  let calls = 0;
  const byIt = (row) => [++calls && row];
  const rows = Array.from({ length: 2000 }, (_, key) => [key, "x".repeat(100)]);
  const chunks = snapshotOf(hostAt(box(byIt, rows)));
  const restoration = hostAt(box(byIt)).machine.restore();
  calls = 0;
  for (const chunk of chunks) {
    const before = calls;
    restoration.chunk(chunk);
    assert.ok(calls - before <= chunk.length / 100);
  }
  assert.is(calls, rows.length);
  restoration.finish();
  assert.is(calls, rows.length);
});

test.run();
