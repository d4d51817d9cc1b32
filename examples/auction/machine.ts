import * as v from "valibot";
import { command, dateOf, defineMachine, MachineError, pageOf, query, Table } from "viewstamp";

type Wallets = Table<string, number>;
type Stage = "open" | "sold" | "over"; // a sold lot is over once it is settled
type Lot = { title: string; seller: string; closesAt: number; stage: Stage; price: number; leader?: string };

const byStage = (lot: Lot) => [lot.stage, lot.closesAt];
const byLeader = (lot: Lot) => (lot.leader === undefined ? undefined : [lot.leader, lot.closesAt]);
// Open lots come first, with the next to close on top. The closed ones follow, newest first.
const byPlace = (lot: Lot) => (lot.stage === "open" ? [0, lot.closesAt] : [1, -lot.closesAt]);

const whole = (max: number) => v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(max));
const title = v.pipe(v.string(), v.trim(), v.nonEmpty(), v.maxLength(80));

const withId = ([id, lot]: [number, Lot]) => ({ id, ...lot });
const coinsOf = (wallets: Wallets, user: string) => wallets.get(user) ?? 100;
const pay = (wallets: Wallets, user: string, coins: number) => wallets.set(user, coinsOf(wallets, user) + coins);

export const auction = defineMachine({
  name: "auction",
  version: 1,
  calendar: true,
  init: () => ({ wallets: new Table<string, number>(), lots: new Table<number, Lot>() }),
  indexes: { lots: { byStage, byLeader, byPlace } },

  commands: {
    list: command(
      v.object({ title, seconds: whole(86_400) }),
      ({ lots }, { title, seconds }, ctx) => {
        const id = lots.size + 1;
        const closesAt = dateOf(ctx) + 1000 * seconds;
        lots.set(id, { title, seller: ctx.subject, closesAt, stage: "open", price: 0 });
        return id;
      },
      { allow: "user" },
    ),

    bid: command(
      v.object({ id: v.number(), price: whole(1_000_000) }),
      ({ lots, wallets }, { id, price }, ctx) => {
        const lot = lots.get(id);
        if (lot === undefined) throw new MachineError("NO_SUCH_LOT");
        if (lot.stage !== "open" || lot.closesAt <= dateOf(ctx)) throw new MachineError("CLOSED");
        if (lot.seller === ctx.subject) throw new MachineError("OWN_LOT");
        if (price <= lot.price) throw new MachineError("TOO_LOW");

        // The house holds the coins of the leading bid.
        if (lot.leader !== undefined) pay(wallets, lot.leader, lot.price);
        pay(wallets, ctx.subject, -price);
        // This refusal undoes both payments.
        if (coinsOf(wallets, ctx.subject) < 0) throw new MachineError("TOO_FEW_COINS");
        lots.set(id, { ...lot, price, leader: ctx.subject });
      },
      { allow: "user" },
    ),

    settle: command(
      v.number(),
      ({ lots }, id) => {
        const lot = lots.get(id);
        if (lot?.stage === "sold") lots.set(id, { ...lot, stage: "over" });
      },
      { allow: "server" },
    ),
  },

  queries: {
    lots: query(
      v.object({ page: v.any() }),
      ({ lots }, { page }) => pageOf(page, (range) => lots.by(byPlace, [], range).map(withId)),
      { allow: "anyone" },
    ),

    mine: query(
      v.undefined(),
      ({ lots, wallets }, _input, ctx) => {
        const led = lots.by(byLeader, [ctx.subject], { reverse: true });
        return { coins: coinsOf(wallets, ctx.subject), lots: led.take(50).map(withId).toArray() };
      },
      { allow: "user" },
    ),

    sold: query(v.undefined(), ({ lots }) => lots.by(byStage, ["sold"]).take(50).map(withId).toArray(), {
      allow: "server",
    }),
  },

  calendarDeadline: ({ lots }) => lots.by(byStage, ["open"]).next().value?.[1].closesAt,

  tick({ lots, wallets }, ctx) {
    for (const [id, lot] of lots.by(byStage, ["open"]).take(1000)) {
      if (lot.closesAt > dateOf(ctx)) return;
      lots.set(id, { ...lot, stage: lot.leader === undefined ? "over" : "sold" });
      pay(wallets, lot.seller, lot.price);
    }
  },
});
