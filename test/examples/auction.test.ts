// The machine and the settlement of examples/auction, and the tutorial that prints them.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { auction } from "../../examples/auction/machine.ts";
import { openLedger, settle } from "../../examples/auction/settlement.ts";
import { openTest } from "../../src/entry/testing.ts";
import { fc, WITH_ERROR } from "../harness/properties.ts";
import { root } from "../runtimes.ts";

const read = (path: string) => readFileSync(join(root, path), "utf8");
const codeOf = (call) => call.then(String, ({ code }) => code);

test("the tutorial prints the example's files", () => {
  const tutorial = read("docs/tutorials/own-machine.md");
  const names = readdirSync(join(root, "examples/auction")).filter((name) => /\.tsx?$/.test(name));
  // The tutorial starts its nodes from a shell.
  for (const name of names.filter((one) => one !== "main.ts" && one !== "node.ts"))
    assert.ok(tutorial.includes(`// ${name}\n${read(`examples/auction/${name}`)}\`\`\``), name);
});

const USERS = ["ada", "bob", "cy"];
const subject = fc.constantFrom(...USERS);
const action = fc.oneof(
  fc.record({ subject, seconds: fc.integer({ min: 1, max: 9 }) }),
  { weight: 4, arbitrary: fc.record({ subject, id: fc.nat(4), price: fc.integer({ min: 1, max: 90 }) }) },
  fc.record({ waits: fc.integer({ min: 1, max: 3 }) }),
);

test("bids, wallets and the ledger equal those of a plain list of lots", async () => {
  const run = async (actions) => {
    await using app = await openTest({ machines: [auction] });
    using db = openLedger(":memory:");
    const market = app.machines.auction;
    const lots = [];
    let now = 0;
    const sum = (chosen) => lots.filter(chosen).reduce((total, { price }) => total + price, 0);
    const coinsOf = (user) =>
      100 + sum(({ seller, end }) => seller === user && end <= now) - sum(({ leader }) => leader === user);
    const refusalOf = (lot, user, price) => {
      if (lot === undefined) return "NO_SUCH_LOT";
      if (lot.end <= now) return "CLOSED";
      if (lot.seller === user) return "OWN_LOT";
      if (price <= lot.price) return "TOO_LOW";
      return price > coinsOf(user) + (lot.leader === user ? lot.price : 0) ? "TOO_FEW_COINS" : undefined;
    };
    for (const { subject, seconds, id, price, waits } of [...actions, { waits: 10 }]) {
      if (waits) {
        now += waits;
        await app.advance(1000 * waits);
      } else if (seconds) {
        const listed = await market.list({ title: "lamp", seconds }, { subject });
        assert.is(listed, lots.push({ seller: subject, end: now + seconds, price: 0 }));
      } else {
        const refusal = refusalOf(lots[id - 1], subject, price);
        assert.is(await codeOf(market.bid({ id, price }, { subject })), `${refusal}`);
        if (refusal === undefined) Object.assign(lots[id - 1], { leader: subject, price });
      }
      const places = lots.map(({ end }, at) => ({ id: at + 1, place: end > now ? end - 1000 : 1000 - end }));
      const { items } = await market.lots({ page: {} });
      assert.equal(
        items.map(({ id }) => id),
        places.toSorted((a, b) => a.place - b.place).map(({ id }) => id),
      );
      for (const subject of USERS) assert.is((await market.mine(undefined, { subject })).coins, coinsOf(subject));
    }
    settle(app.locks, market, db).catch(() => {});
    for await (const sold of market.sold.live()) if (sold.length === 0) break;
    assert.equal(
      db.prepare("SELECT lot, buyer, price FROM sales ORDER BY lot").all().map(Object.values),
      lots.flatMap(({ leader, price }, index) => (leader ? [[index + 1, leader, price]] : [])),
    );
  };
  await fc.assert(fc.asyncProperty(fc.array(action, { minLength: 20 }), run), { numRuns: 10, ...WITH_ERROR });
});

test("only the server settles, and the ledger refuses a holder whose successor has written", async () => {
  await using app = await openTest({ machines: [auction] });
  using db = openLedger(":memory:");
  const market = app.machines.auction;
  const id = await market.list({ title: "lamp", seconds: 1 }, { subject: "ada" });
  assert.is(await codeOf(market.bid({ id, price: 5 })), "NotAllowed");
  await market.bid({ id, price: 5 }, { subject: "bob" });
  await app.advance(1000);
  assert.is(await codeOf(market.settle(id, { subject: "bob" })), "NotAllowed");
  db.prepare("UPDATE ledger SET fence = ?").run(2n ** 62n);
  assert.is(await codeOf(settle(app.locks, market, db)), "Fenced");
  assert.equal([db.prepare("SELECT * FROM sales").all().length, (await market.sold()).length], [0, 1]);
});

test.run();
