// The law: whatever the tables and the keys of a backup hold, its export reads back equal.
import { deepStrictEqual } from "node:assert";
import { randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../mod.ts";
import { writeDatabase } from "../../src/cli/export/sqlite-file.ts";
import { BackupEncoder } from "../../src/cli/offline/backup.ts";
import { withoutSystem } from "../../src/kernel/protocol/machine-versions.ts";
import { SessionTable } from "../../src/kernel/rsm/state/sessions.ts";
import { chunksOfState } from "../../src/kernel/rsm/state/state-chunks.ts";
import { withSystem } from "../../src/services/assembly/machines.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { locks } from "../../src/services/locks/machine/machine.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { fc, WITH_ERROR } from "../harness/properties.ts";
import { sample } from "../harness/seeds.ts";
import { drain, Host } from "../kernel/machine/support.ts";
import { anyString, carriedValue } from "../kernel/protocol/arbitraries.ts";
import { exported, select } from "./exported.ts";
import { cleanUp, fileWith, folder, saysOnly, viewstamp } from "./support.ts";

const holding = (name: string, state: object, more = {}) =>
  defineMachine({ name, version: 1, init: () => state, commands: { nothing: command(v.any(), () => {}) }, ...more });
const hostOf = (...machines) => new Host(withSystem(machines));

function backupOf({ machine, now }: Host, edit = (chunks: Uint8Array[]) => chunks): string {
  const at = { vid: 1, seqno: 9 };
  const chunks = edit(drain(chunksOfState({ at, time: now, hash: 0 }, new SessionTable(), machine.snapshot())));
  const encoder = new BackupEncoder("ab".repeat(16));
  const info = { clusterId: "c1", at, savedAt: 0, machines: withoutSystem(machine.versions) };
  const blocks = [encoder.head(), ...chunks.map((chunk) => encoder.chunk(chunk)), encoder.end(info, false)];
  return fileWith(`${randomUUID()}.backup`, Buffer.concat(blocks));
}

function emptyFolder(): string {
  const path = join(folder, randomUUID());
  mkdirSync(path);
  return path;
}

const awkward = fc.constantFrom(
  "",
  "a",
  "A",
  "a b",
  "a_b",
  "1",
  "01",
  "a\0b",
  "\ufeff",
  '"; DROP TABLE kv; --',
  "rows",
);
const text = fc.oneof(awkward, anyString);
const number = fc.oneof(fc.integer({ min: -2, max: 2 }), fc.maxSafeInteger(), fc.double({ noNaN: true }));
const bigint = fc.oneof(fc.bigInt(-2n, 2n), fc.constantFrom(2n ** 63n, 2n ** 63n - 1n, -(2n ** 63n)), fc.bigInt());
const parts = fc.oneof(
  { weight: 9, arbitrary: fc.array(fc.oneof(text, number, bigint), { maxLength: 4 }) },
  { weight: 1, arbitrary: fc.constantFrom(100, 101, 2100).map((length) => Array.from({ length }, (_, at) => at)) },
);
const tag = fc.constantFrom("$bytes", "$bigint", "$undefined", "$number", "$date", "$map", "$set", "$object");
const row = fc.oneof(
  carriedValue.filter((value) => value !== undefined),
  fc.constantFrom(Number.NaN, -0, Infinity, { gone: undefined }, [undefined], JSON.parse('{"__proto__":{"a":1}}')),
  fc
    .tuple(tag, carriedValue, fc.boolean())
    .map(([name, one, more]) => ({ [name]: one, ...(more && { x: undefined }) })),
  fc.array(fc.tuple(carriedValue, carriedValue), { maxLength: 2 }).map((pairs) => new Map(pairs)),
);
const table = fc
  .constantFrom<fc.Arbitrary<unknown>>(text, number, bigint, parts)
  .chain((key) => fc.array(fc.tuple(key, row), { maxLength: 12 }));
const machines = fc.dictionary(
  fc.constantFrom("a", "A", "a_b", "$", "sqlite", "viewstamp", "kv_"),
  fc.dictionary(fc.oneof(text, fc.constantFrom("b", "tables", "master")), table, { minKeys: 1, maxKeys: 5 }),
  { maxKeys: 3 },
);
const entries = fc.array(fc.record({ key: text, value: fc.oneof(text, fc.uint8Array()) }), { maxLength: 12 });

test("a generated state of every kind of value reads back equal", async () => {
  const property = fc.asyncProperty(machines, entries, async (generated, puts) => {
    const states = Object.entries(generated).map(([name, tables]) => {
      const filled = Object.entries(tables).map(([field, rows]) => [field, new Table(rows as never)]);
      return { name, state: Object.fromEntries(filled) as Record<string, Table<string, unknown>> };
    });
    const host = hostOf(kv, ...states.map(({ name, state }) => holding(name, state)));
    const expected = new Map(puts.map((put) => [put.key, { ...put, ...(host.value("kv", "put", put) as object) }]));
    const { rowsOf, keys, tables } = await exported(backupOf(host));
    deepStrictEqual(new Map(keys().map((entry) => [entry.key, entry])), new Map([...expected]));
    const fields = states.flatMap(({ name, state }) => Object.entries(state).map((one) => [name, ...one] as const));
    for (const [name, field, rows] of fields) deepStrictEqual(rowsOf(name, field), [...rows]);
    assert.is(tables.length, fields.length + 1);
  });
  await fc.assert(property, { ...WITH_ERROR, numRuns: sample(25, 150) });
});

test("SQL finds rows by their keys' parts and by their fields", async () => {
  const issues = new Table<[string, number | bigint], object>([
    [["web", 1], { title: 'it\'s "slow"', closedAt: undefined }],
    [["web", 2], { title: "007", closedAt: new Date(0) }],
    [["007", 2n ** 40n], { title: "large", slots: Object.assign([], { 1: 5 }), bytes: Buffer.from([1]) }],
  ]);
  const host = hostOf(kv, holding("tracker", { issues }));
  host.value("kv", "put", { key: "config", value: '{"colour":"green"}' });
  const { file } = await exported(backupOf(host));
  const all = (sql: string) => select(file, sql).map(Object.values);
  assert.equal(all("SELECT key2, row ->> 'title' AS title FROM tracker_issues WHERE key1 = 'web'"), [
    [1, 'it\'s "slow"'],
    [2, "007"],
  ]);
  assert.equal(all("SELECT count(row ->> 'closedAt') AS closed FROM tracker_issues"), [[1]]);
  assert.equal(all("SELECT row ->> '$.closedAt.$date' AS day FROM tracker_issues WHERE key2 = 2"), [
    ["1970-01-01T00:00:00.000Z"],
  ]);
  assert.equal(all("SELECT key1, typeof(key2) AS type, row FROM tracker_issues WHERE key2 = 1099511627776"), [
    ["007", "integer", '{"title":"large","slots":[{"$undefined":true},5],"bytes":{"$bytes":"AQ=="}}'],
  ]);
  assert.equal(all("SELECT value ->> 'colour' AS colour FROM kv WHERE key = 'config'"), [["green"]]);
});

test("the output names each table, and whatever is not exported", async () => {
  const indexes = { items: { byOwner: ({ owner }) => [owner] } };
  const shop = holding("shop", { items: new Table([[1, { owner: "ada" }]]), next: 2, "\x1b[2J": null }, { indexes });
  const host = hostOf(kv, locks, shop, holding("counter", { count: 1 }));
  host.value("kv", "put", { key: "lasts", value: "", ttlMs: 5000 });
  host.value("kv", "put", { key: "expired", value: "", ttlMs: 5 });
  host.now += 10;
  const file = join(emptyFolder(), "out.db");
  const { code, out, err } = await viewstamp("snapshot", "export", backupOf(host), "--sqlite", file);
  assert.equal([code, err], [0, ""]);
  assert.match(out, /^shop_items +1 +shop\.items$/m);
  assert.not.match(out, "\x1b");
  const omitted = out.split("\n").flatMap((line) => /^not exported: (.*)/.exec(line)?.[1] ?? []);
  for (const what of ["state of counter", "TTLs", "the locks", "shop.next", "[2J", "shop.items.byOwner", "leases"])
    assert.is(omitted.filter((line) => line.includes(what)).length, 1, what);
  assert.is(omitted.length, 7);
  assert.equal(select(file, "SELECT key FROM kv"), [{ key: "lasts" }]);
});

test("a machine of the user's that is named kv is not taken for the keys", async () => {
  const plain = await exported(backupOf(hostOf(holding("kv", { count: 1 }))));
  assert.equal(plain.tables, []);
  assert.ok(plain.notExported.includes("the state of kv, which has no tables"));
  const tabled = await exported(backupOf(hostOf(holding("kv", { pairs: new Table([["a", 1]]) }))));
  assert.equal(tabled.rowsOf("kv", "pairs"), [["a", 1]]);
});

test("a large table and a large row arrive whole, with progress on the way", async () => {
  const many = new Table(Array.from({ length: 60_000 }, (_, n) => [n, n]));
  const backup = backupOf(hostOf(holding("big", { many, wide: new Table([[1, "é".repeat(200_000)]]) })));
  const file = join(emptyFolder(), "out.db");
  const { err } = await viewstamp("snapshot", "export", backup, "--sqlite", file);
  assert.match(err, /^viewstamp: read \d+% of the backup, wrote 5\d{4} rows$/);
  assert.equal(select(file, "SELECT count(DISTINCT key) AS n FROM big_many WHERE key = row ->> '$'"), [{ n: 60_000 }]);
  assert.equal(select(file, "SELECT length(row ->> '$') AS n FROM big_wide"), [{ n: 200_000 }]);
});

const small = () => hostOf(holding("shop", { items: new Table([[1, "apple"]]) }));

test("no file is overwritten, and no earlier database's journal is adopted", async () => {
  const [backup, directory] = [backupOf(small()), emptyFolder()];
  const into = (file: string) => viewstamp("snapshot", "export", backup, "--sqlite", file);
  for (const name of ["old.db", "deleted.db-wal"]) writeFileSync(join(directory, name), "mine");
  saysOnly(await into(join(directory, "old.db")), 2, /old.db already exists/);
  saysOnly(await into(join(directory, "deleted.db")), 2, /deleted.db-wal already exists/);
  saysOnly(await into(backup), 2, /already exists/);
  saysOnly(await into(`${directory}/`), 2, /names a directory/);
  saysOnly(await into(join(directory, "absent", "new.db")), 2, /absent/);
  saysOnly(await viewstamp("snapshot", "export", backup), 2, /--sqlite is missing/);
  saysOnly(await viewstamp("snapshot", "verify", backup, "--sqlite", "x"), 2, /only to snapshot export/);
  const late = join(directory, "late.db");
  const appears = writeDatabase(late, new AbortController().signal, async () => writeFileSync(late, "mine"));
  assert.match(await appears.catch(String), "late.db already exists");
  const contents = readdirSync(directory).map((name) => readFileSync(join(directory, name), "utf8"));
  assert.equal(contents, ["mine", "mine", "mine"]);
});

needing(test, POSIX)("the file is private, and is not written through a link", async () => {
  const backup = backupOf(small());
  assert.is(statSync((await exported(backup)).file).mode & 0o777, 0o600);
  const link = join(emptyFolder(), "link.db");
  symlinkSync("nowhere", link);
  saysOnly(await viewstamp("snapshot", "export", backup, "--sqlite", link), 2, /already exists/);
});

test("a failure or an interruption leaves no file", async () => {
  const directory = emptyFolder();
  const file = join(directory, "out.db");
  const from = (backup: string) => viewstamp("snapshot", "export", backup, "--sqlite", file);
  saysOnly(await from(fileWith("cut.backup", readFileSync(backupOf(small())).subarray(0, -9))), 6, /corrupt/);
  // Its blocks are intact, so the fault shows only once the new file is begun.
  saysOnly(await from(backupOf(small(), (chunks) => chunks.slice(0, -1))), 1, /its end is missing/);
  const interruption = new AbortController();
  const interrupted = writeDatabase(file, interruption.signal, async (database, pause) => {
    database.exec("CREATE TABLE begun (a)");
    assert.is(readdirSync(directory).length, 1, "a full disk would leave a journal behind");
    interruption.abort(new Error("interrupted"));
    await pause();
    assert.unreachable();
  });
  assert.is(await interrupted.catch(String), "Error: interrupted");
  assert.equal(readdirSync(directory), []);
});

test("an export removes what a killed one to the same file has left, and nothing else", async () => {
  const directory = emptyFolder();
  const file = join(directory, "out.db");
  const signal = new AbortController().signal;
  const [leftover] = await writeDatabase(file, signal, async () => readdirSync(directory));
  renameSync(file, join(directory, leftover));
  const others = [`my-${leftover}`, `${leftover}.old`, leftover.replace(".", "-"), "out.db-1.tmp", "out.db.tmp"];
  for (const name of others) writeFileSync(join(directory, name), "mine");
  await writeDatabase(file, signal, async () => {});
  assert.equal(readdirSync(directory).sort(), [...others, "out.db"].sort());
});

test.after(cleanUp);
test.run();
