// A warehouse whose state is a table.
import * as v from "valibot";
import { command, defineMachine, query, Table } from "viewstamp";

export default defineMachine({
  name: "stock",
  version: 1,
  init: () => ({ items: new Table() }),
  commands: {
    fill: command(v.number(), ({ items }, count) => {
      for (let id = items.size, end = id + count; id < end; id++) items.set(id, { left: id % 50, shelves: [id % 7] });
    }),
    restock: command(v.number(), ({ items }, below) => {
      let count = 0;
      for (const [id, item] of items) {
        if (item.left >= below) continue;
        items.set(id, { ...item, left: item.left + 50 });
        count++;
      }
      return count;
    }),
    take: command(v.number(), ({ items }, id) => {
      const item = items.get(id);
      items.set(id, { ...item, left: item.left - 1 });
    }),
    takeOneOfEach: command(v.undefined(), ({ items }) => {
      for (const [id, item] of items) {
        item.left--;
        items.set(id, item);
      }
      return items.size;
    }),
  },
  queries: { total: query(v.undefined(), ({ items }) => [...items.values()].reduce((sum, { left }) => sum + left, 0)) },
});
