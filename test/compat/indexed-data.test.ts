// A directory with indexes opens whole. The first release with indexes wrote it, as a kill leaves it:
//
//   node -C viewstamp-source test/compat/indexed-data.test.ts --record
//
// It stands for data that users already have. If it no longer opens, fix the code, not the recording.
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../mod.ts";
import { cleanUp } from "../cli/support.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { closeAll, newDirectory, opened } from "../hosting/host/support.ts";
import { filesIn, loadArchive, saveArchive, unpack } from "./archive.ts";

const FILE = fileURLToPath(new URL("directories/indexed-0.16.0.br", import.meta.url));
const LOTS = 1500;

const lotOf = (id) => ({ seller: ["ada", "grüße", "🔒"][id % 3], cents: ((id * 7) % 100) - 50, serial: BigInt(-id) });
const keyOf = (id) => (id % 2 === 0 ? ["even", id] : ["odd", id]);
const bySeller = ({ seller, cents }) => [seller, cents];
const bySerial = ({ cents, serial }) => (cents > 0 ? [serial] : undefined);

const shopOf = (indexes) =>
  defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ lots: new Table(), empty: new Table() }),
    indexes: { lots: indexes, empty: { bySeller } },
    commands: {
      add: command(v.tuple([v.number(), v.number()]), ({ lots }, [from, to]) => {
        for (let id = from; id < to; id++) lots.set(keyOf(id), lotOf(id));
      }),
      sellFirst: command(v.undefined(), ({ lots }) => {
        const [[key]] = lots.by(indexes.bySerial);
        lots.delete(key);
      }),
    },
    queries: { ids: query(v.string(), ({ lots }, index) => [...lots.by(indexes[index])].map(([[, id]]) => id)) },
  });

const shop = (data, indexes = { bySeller, bySerial }) => opened({ data, machines: [shopOf(indexes)], ...PATIENT_NODE });

function recorded(): string {
  const data = newDirectory();
  unpack(loadArchive(FILE), data);
  return data;
}

test.after.each(closeAll);
test.after(cleanUp);

if (process.argv.includes("--record"))
  test("the last ten lots and the sale are recorded in the log after the snapshot", async () => {
    const data = newDirectory();
    const first = await shop(data);
    await first.machines.shop.add([0, LOTS - 10]);
    await first.close();
    const { machines } = await shop(data);
    await Promise.all([machines.shop.add([LOTS - 10, LOTS]), machines.shop.sellFirst()]);
    // A session's file names a process and a host.
    saveArchive(FILE, Object.fromEntries(Object.entries(filesIn(data)).filter(([name]) => !/^session-/.test(name))));
  });

test("the indexes of a snapshot and of the log after it open whole, twice", async () => {
  const all = Array.from({ length: LOTS }, (_, id) => id);
  const [sold, ...bySerials] = all.filter((id) => lotOf(id).cents > 0).reverse();
  const bySellers = all
    .filter((id) => id !== sold)
    .sort((a, b) => (a % 3) - (b % 3) || lotOf(a).cents - lotOf(b).cents || (a % 2) - (b % 2) || a - b);
  const data = recorded();
  for (let round = 0; round < 2; round++) {
    await using app = await shop(data);
    assert.equal(await app.machines.shop.ids("bySeller"), bySellers);
    assert.equal(await app.machines.shop.ids("bySerial"), bySerials);
    assert.not(app.events.some(({ text = "" }) => text.includes("the replay")));
  }
});

test("an edit in place is refused while the last release can open the data, and runs once that time is ended", async () => {
  const data = recorded();
  const machines = [defineMachine({ ...shopOf({ bySeller, bySerial }), version: 2, since: 1 })];
  const { code, message } = await opened({ data, machines }).catch((error) => error);
  assert.match(`${code}: ${message}`, /^InvalidOptions: machine "shop" has since, .* level 9.*upgradeAfterMs: 0/);
  await using app = await opened({ data, machines, upgradeAfterMs: 0 });
  assert.is((await app.machines.shop.ids("bySeller")).length, LOTS - 1);
  assert.is((await app.node.status()).machines.find(({ name }) => name === "shop").version, 2);
});

test.run();
