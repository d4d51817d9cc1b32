import * as v from "valibot";
import { command, dateOf, defineMachine, MachineError, query, Table } from "viewstamp";

type Wallets = Table<string, number>;
type Stage = "open" | "sold" | "over"; // a sold lot is over once it is settled
type Lot = { title: string; seller: string; closesAt: number; stage: Stage; price: number; leader?: string };

const byStage = (lot: Lot) => [lot.stage, lot.closesAt];
const byLeader = (lot: Lot) => (lot.leader === undefined ? undefined : [lot.leader, lot.closesAt]);
const firstOf = (scan: IteratorObject<[number, Lot]>) => Array.from(scan.take(50), ([id, lot]) => ({ id, ...lot }));
const whole = (max: number) => v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(max));
const listing = v.object({ title: v.pipe(v.string(), v.nonEmpty(), v.maxLength(80)), seconds: whole(86_400) });
const bidding = v.object({ id: v.number(), price: whole(1_000_000) });

function refuse(code: string): never {
  throw new MachineError(code);
}

const coinsOf = (wallets: Wallets, user: string) => wallets.get(user) ?? 100;
const pay = (wallets: Wallets, user: string, by: number) => wallets.set(user, coinsOf(wallets, user) + by);

export const auction = defineMachine({
  name: "auction",
  version: 1,
  calendar: true,
  init: () => ({ wallets: new Table<string, number>(), lots: new Table<number, Lot>() }),
  indexes: { lots: { byStage, byLeader } },
  commands: {
    list: command(
      listing,
      ({ lots }, { title, seconds }, ctx) => {
        const closesAt = dateOf(ctx) + 1000 * seconds;
        lots.set(lots.size + 1, { title, seller: ctx.subject, closesAt, stage: "open", price: 0 });
        return lots.size;
      },
      { allow: "user" },
    ),
    bid: command(
      bidding,
      ({ lots, wallets }, { id, price }, ctx) => {
        const [user, lot] = [ctx.subject, lots.get(id) ?? refuse("NO_SUCH_LOT")];
        if (lot.stage !== "open" || lot.closesAt <= dateOf(ctx)) refuse("CLOSED");
        if (price <= lot.price) refuse("TOO_LOW");
        if (lot.leader !== undefined) pay(wallets, lot.leader, lot.price);
        pay(wallets, user, -price);
        if (coinsOf(wallets, user) < 0) refuse("TOO_FEW_COINS"); // this undoes both payments
        lots.set(id, { ...lot, price, leader: user });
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
    lots: query(v.undefined(), ({ lots }) => firstOf(lots.reversed()), { allow: "anyone" }),
    mine: query(
      v.undefined(),
      ({ lots, wallets }, _input, ctx) => {
        const led = lots.by(byLeader, [ctx.subject], { reverse: true });
        return { coins: coinsOf(wallets, ctx.subject), lots: firstOf(led) };
      },
      { allow: "user" },
    ),
    sold: query(v.undefined(), ({ lots }) => firstOf(lots.by(byStage, ["sold"])), { allow: "server" }),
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
