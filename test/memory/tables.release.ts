// A table takes about the memory that the quota counts for it, in whichever order its keys arrive.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { pack, Rows } from "../../src/kernel/machine/tables/rows.ts";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { collectGarbage } from "../harness/garbage.ts";

const ROWS = 100_000;
const ORDERS = {
  ascending: (index) => index,
  descending: (index) => ROWS - index,
  scattered: (index) => (index * 7919) % ROWS,
  "descending, above a full leaf": (index) => (index < 32 ? index : 2 * ROWS - index),
  "descending in groups": (index) => Math.floor(index / 1000) * 1000 + 999 - (index % 1000),
};

function heap() {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

function fill(rows, keyOf) {
  for (let index = 0; index < ROWS; index++) rows.write(keyOf(index), pack(encodeValue({ index })));
  return rows.bytes;
}

const tables = [];
for (const [order, keyOf] of Object.entries(ORDERS)) {
  test(`the count covers a table whose keys are ${order}`, () => {
    const before = heap();
    tables.push(new Rows());
    const counted = fill(tables.at(-1), keyOf);
    const ratio = (heap() - before) / counted;
    console.log(`${order}: ${ratio.toFixed(2)} times the count`);
    assert.ok(ratio <= 1.25, `the table takes ${ratio} times its count`);
  });
}

test.run();
