// The law: two tables have the same digest exactly if they have the same rows, whatever their histories.
import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { TableRestoration } from "../../../src/kernel/machine/tables/restoration.ts";
import { rowsOf, Table } from "../../../src/kernel/machine/tables/table.ts";
import { TableState } from "../../../src/kernel/machine/tables/table-state.ts";
import { KEEPS_ALL } from "../../../src/kernel/protocol/codec/stored.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";

const KEYS = [
  ["", "a", "ab", "é€"],
  [0, -0, 1, 1.5, 2 ** 40],
  [0n, 1n],
  [[], [1], ["1"], [1n], ["a", "b"], ["ab"]],
];
const ROWS = [0, 1, "a", { a: 1 }, "x".repeat(600), `${"x".repeat(599)}y`];

test("a digest follows the rows through writes, rollbacks, copies and restores", () => {
  const random = new SeededRandom(1);
  const pick = (choices) => choices[Math.floor(random.next() * choices.length)];
  const digests = new Map<string, number>();
  for (const keys of KEYS) {
    let state = new TableState({ table: new Table() }, KEEPS_ALL);
    for (let step = 0; step < 500; step++) {
      const view = state.view();
      state.begin();
      if (random.next() < 0.1) view.table.clear();
      if (random.next() < 0.1) view.table = new Table(view.table);
      view.table.set(pick(keys), pick(ROWS)).delete(pick(keys));
      if (random.next() < 0.3) state.rollBack();
      else state.commit(view, KEEPS_ALL);
      if (random.next() < 0.1) {
        const restoration = new TableRestoration({}, { buildsMissing: true, log: assert.unreachable });
        for (const value of [...state.snapshot(KEEPS_ALL)].slice(1)) restoration.chunk(value);
        state = restoration.finish();
      }
      const { table } = state.view();
      assert.is(rowsOf(table).digest, rowsOf(new Table([...table].reverse())).digest);
      digests.set(inspect([...table]), rowsOf(table).digest);
    }
  }
  assert.is(new Set(digests.values()).size, digests.size);
});

test("the digests that nodes have stored stay valid", () => {
  const tables = KEYS.map((keys) => new Table(keys.map((key, index) => [key, ROWS[index]] as const)));
  assert.is(tables.map((table) => rowsOf(table).digest).join(), "807457417,2134026704,3431669405,71855930");
});

test.run();
