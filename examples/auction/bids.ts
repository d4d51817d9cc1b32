import * as v from "valibot";
import { command, dateOf, MachineError } from "viewstamp";
import { type State, whole } from "./lots.ts";

export const coinsOf = ({ wallets }: State, user: string) => wallets.get(user) ?? 100;
export const pay = (state: State, user: string, coins: number) => state.wallets.set(user, coinsOf(state, user) + coins);

export const bid = command(
  v.object({ id: v.number(), price: whole(1_000_000) }),
  (state: State, { id, price }, ctx) => {
    const lot = state.lots.get(id);
    if (lot === undefined) throw new MachineError("NO_SUCH_LOT");
    if (lot.stage !== "open" || lot.closesAt <= dateOf(ctx)) throw new MachineError("CLOSED");
    if (lot.seller === ctx.subject) throw new MachineError("OWN_LOT");
    if (price <= lot.price) throw new MachineError("TOO_LOW");

    if (lot.leader !== undefined) pay(state, lot.leader, lot.price);
    pay(state, ctx.subject, -price);
    if (coinsOf(state, ctx.subject) < 0) throw new MachineError("TOO_FEW_COINS"); // undoes both payments
    state.lots.set(id, { ...lot, price, leader: ctx.subject });
  },
  { allow: "user" },
);
