import { dateOf, type StepContext } from "viewstamp";
import { pay } from "./bids.ts";
import type { Lot, State } from "./lots.ts";

export const byStage = (lot: Lot) => [lot.stage, lot.closesAt];

export const calendarDeadline = ({ lots }: State) => lots.by(byStage, ["open"]).next().value?.[1].closesAt;

export function tick(state: State, ctx: StepContext) {
  for (const [id, lot] of state.lots.by(byStage, ["open"]).take(1000)) {
    if (lot.closesAt > dateOf(ctx)) return;
    state.lots.set(id, { ...lot, stage: lot.leader === undefined ? "over" : "sold" });
    pay(state, lot.seller, lot.price);
  }
}
