import { test } from "uvu";
import * as assert from "uvu/assert";
import { BatchSorter } from "../../../src/kernel/util/batch-sorter.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED } from "../../harness/seeds.ts";

test("the items come out as a sort gives them, whatever their number and order", () => {
  const random = new SeededRandom(SEED);
  const compare = (a, b) => a - b;
  for (const length of [0, 1, 2047, 2048, 2049, 12_000])
    for (const itemAt of [(at) => at, (at) => -at, (at) => at % 3, () => random.next()]) {
      const items = Array.from({ length }, (_, at) => itemAt(at) + 0);
      const sorter = new BatchSorter(compare);
      for (const item of items) sorter.add(item);
      assert.equal(
        Array.from({ length: length + 1 }, () => sorter.take()),
        [...items.sort(compare), undefined],
      );
    }
});

test.run();
