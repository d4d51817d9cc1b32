import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";

/** Another `price` stands for an edit without a new version. */
export const priced = (price: () => number) =>
  defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ rows: new Table<number, number>(), seats: new Table<number, boolean>() }),
    commands: {
      book: command(v.number(), ({ rows, seats }, seat) => rows.set(seat, price()).size + seats.set(seat, true).size),
      quote: command(v.undefined(), () => price()),
    },
    queries: { prices: query(v.undefined(), ({ rows }) => [...rows.values()]) },
  });

export default priced(() => 25);
