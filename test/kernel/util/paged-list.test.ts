import { test } from "uvu";
import * as assert from "uvu/assert";
import { PagedList } from "../../../src/kernel/util/paged-list.ts";
import { fc } from "../../harness/properties.ts";

/** Few, or about whole pages. */
const anyCount = fc
  .tuple(fc.nat(2), fc.integer({ min: -2, max: 2 }))
  .map(([pages, more]) => Math.max(0, 4096 * pages + more));
const anyAct = fc.tuple(fc.constantFrom("push", "keepFirst", "dropFirst", "dropAll"), anyCount);

test("whatever is done to it, it is what an array would be", async () => {
  await fc.assert(
    fc.property(anyCount, fc.array(anyAct, { maxLength: 10 }), (first, acts) => {
      let made = 0;
      const some = (length: number): number[] => Array.from({ length }, () => made++);
      let array = some(first);
      const list = new PagedList(array);
      for (const [act, count] of acts) {
        if (act === "push") {
          const items = some(count);
          for (const item of items) list.push(item);
          array = array.concat(items);
        } else if (act === "keepFirst") {
          list.keepFirst(count);
          array = array.slice(0, count);
        } else {
          const dropped = act === "dropAll" ? array.length : Math.min(count, array.length);
          list.dropFirst(dropped);
          array = array.slice(dropped);
        }
        assert.is(list.length, array.length);
        assert.ok(array.every((item, index) => list.get(index) === item));
        assert.equal([list.get(-1), list.get(array.length)], [undefined, undefined]);
      }
    }),
  );
});

test.run();
