import * as v from "valibot";
import { command, dateOf, Table } from "viewstamp";

type Stage = "open" | "sold" | "over";
export type Lot = { title: string; seller: string; closesAt: number; stage: Stage; price: number; leader?: string };

export const init = () => ({
  lots: new Table<number, Lot>(),
  wallets: new Table<string, number>(),
});
export type State = ReturnType<typeof init>;

export const whole = (max: number) => v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(max));

export const list = command(
  v.object({ title: v.pipe(v.string(), v.trim(), v.nonEmpty(), v.maxLength(80)), seconds: whole(86_400) }),
  ({ lots }: State, { title, seconds }, ctx) => {
    const id = lots.size + 1;
    lots.set(id, { title, seller: ctx.subject, closesAt: dateOf(ctx) + 1000 * seconds, stage: "open", price: 0 });
    return id;
  },
  { allow: "user" },
);
