// A node is killed as soon as it has answered, and starts again with an index's function edited in place.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { unlessThrown } from "../../../src/kernel/util/unless-thrown.ts";
import { cleanUp } from "../../cli/support.ts";
import { filesIn, unpack } from "../../compat/archive.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { rejection } from "../../harness/rejection.ts";
import { closeAll, newDirectory, opened } from "./support.ts";

const shopOf = (byCents) =>
  defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ lots: new Table() }),
    indexes: { lots: { byCents } },
    commands: {
      add: command(v.array(v.number()), ({ lots }, prices) => {
        for (const cents of prices) lots.set(cents, { cents });
      }),
      sellFirst: command(v.undefined(), ({ lots }) => {
        const [[key]] = lots.by(byCents);
        lots.delete(key);
      }),
    },
    queries: { left: query(v.undefined(), ({ lots }) => [...lots.keys()]) },
  });

const cheapest = (lot) => [lot.cents];
const dearest = (lot) => [-lot.cents];
const shop = (data, index) => opened({ data, machines: [shopOf(index)], ...PATIENT_NODE });

/** The directory as a kill would leave it at the moment of the last reply. */
async function killedAfter(use) {
  const [data, copy] = [newDirectory(), newDirectory()];
  const app = await shop(data, cheapest);
  await use(app.machines.shop);
  // The thread pool may finish one rename during the first reading.
  unpack(unlessThrown(() => filesIn(data)) ?? filesIn(data), copy);
  await app.close();
  return copy;
}

const sellsOne = (calls) => Promise.all([calls.add([1, 2, 3]), calls.sellFirst()]);

test.after.each(closeAll);
test.after(cleanUp);

test("the start is refused if the last commands choose a row by the index, and the old code finds its data", async () => {
  const data = await killedAfter(sellsOne);
  await rejection(shop(data, dearest), "Diverged");
  assert.equal(await (await shop(data, cheapest)).machines.shop.left(), [2, 3]);
});

test("the edit is accepted if the last commands only fill the index", async () => {
  const { machines } = await shop(await killedAfter((calls) => calls.add([1, 2, 3])), dearest);
  await machines.shop.sellFirst();
  assert.equal(await machines.shop.left(), [1, 2]);
});

test("after a clean stop, the index is rebuilt, and the log says so", async () => {
  const data = newDirectory();
  const first = await shop(data, cheapest);
  await first.machines.shop.add(Array.from({ length: 20_000 }, (_, cents) => cents));
  await first.close();
  const { machines, events } = await shop(data, dearest);
  assert.ok(events.some(({ text }) => /^machine "shop": the index "lots.byCents" differs.* 20000 rows$/.test(text)));
  await machines.shop.sellFirst();
  assert.is((await machines.shop.left()).at(-1), 19_998);
});

test("a function with another text and the same parts is accepted", async () => {
  const app = await shop(await killedAfter(sellsOne), ({ cents }) => [cents]);
  assert.equal(await app.machines.shop.left(), [2, 3]);
});

test.run();
