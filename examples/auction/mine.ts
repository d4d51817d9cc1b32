import * as v from "valibot";
import { query } from "viewstamp";
import { coinsOf } from "./bids.ts";
import type { Lot, State } from "./lots.ts";

export const byLeader = (lot: Lot) => (lot.leader === undefined ? undefined : [lot.leader, lot.closesAt]);
export const withId = ([id, lot]: [number, Lot]) => ({ id, ...lot });

export const mine = query(
  v.undefined(),
  (state: State, _input, ctx) => {
    const led = state.lots.by(byLeader, [ctx.subject], { reverse: true });
    return { coins: coinsOf(state, ctx.subject), lots: led.take(50).map(withId).toArray() };
  },
  { allow: "user" },
);
