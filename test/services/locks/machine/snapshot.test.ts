// The lock table in slices, and back.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import { MAX_NAME_LENGTH } from "../../../../src/services/locks/machine/messages.ts";
import { acquire, acquireAll } from "../../../../src/services/locks/machine/requests.ts";
import { restoreTable, sliceTable } from "../../../../src/services/locks/machine/snapshot.ts";
import type { LockStep } from "../../../../src/services/locks/machine/state.ts";
import { LockTable } from "../../../../src/services/locks/machine/state.ts";
import { throwsCode } from "./support.ts";

const WANTED = { xid: 1, mode: "exclusive", owner: "", how: "wait", keep: false, ageMs: 0 } as const;

function at(seqno: number): LockStep {
  return { now: 0, seqno, notify: () => {} };
}

/** A client holds x, and a group stands in line for x and y. */
function withGroup(): unknown[] {
  const table = new LockTable();
  acquire(table, "1.1", { ...WANTED, name: "x" }, at(1));
  acquireAll(table, "1.2", { ...WANTED, names: ["x", "y"] }, at(2));
  return [...sliceTable(table)];
}

function restored(slices: readonly unknown[]): LockTable {
  const restoration = restoreTable();
  for (const slice of slices) restoration.chunk(slice);
  return restoration.finish();
}

test("a queued group is restored with its lock names", () => {
  const slices = withGroup();
  assert.equal([...sliceTable(restored(slices))], slices);
  assert.equal(restored(slices).groups.names("1.2", 1), ["x", "y"]);
});

test("a snapshot is taken in small slices, however many locks there are and however long their wait queues", () => {
  const table = new LockTable();
  let xid = 0;
  for (let lock = 0; lock < 5000; lock++) acquire(table, "1.1", { ...WANTED, xid: ++xid, name: `${lock}` }, at(xid));
  for (let waiter = 0; waiter < 5000; waiter++)
    acquire(table, `2.${waiter}`, { ...WANTED, owner: "x".repeat(200), name: "0" }, at(++xid));
  const bytes = [...sliceTable(table)].map((slice) => encodeValue(slice).length);
  assert.ok(bytes.length > 10 && Math.max(...bytes) < 256 * 1024, `${Math.max(...bytes)} bytes`);
});

test("a snapshot with a queued group but without its lock names is refused", () => {
  const lines = withGroup().filter((slice) => Array.isArray(slice));
  throwsCode("BadMessage", () => restored(lines));
});

test("claims with the longest keys come in short slices, too", () => {
  const table = new LockTable();
  for (let count = 0; count < 20; count++) table.once.put([`${count}`.padEnd(MAX_NAME_LENGTH, "鍵"), "id", 1000]);
  const slices = [...sliceTable(table)];
  assert.ok(Math.max(...slices.map((slice) => encodeValue(slice).length)) < 100_000);
  assert.equal([...sliceTable(restored(slices))], slices);
});

test.run();
