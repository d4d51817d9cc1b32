/**
 * Each customer's credits.
 * @module
 */
import * as v from "valibot";
import { type Command, command, defineMachine, type Machine, type Query, query, Table } from "viewstamp";

// Only this repository's `isolatedDeclarations` needs the machine's type written out; `defineMachine` infers it.
type Books = { credits: Table<string, number> };
type Ledger = Machine<
  "ledger",
  Books,
  { charge: Command<Books, string, boolean> },
  { left: Query<Books, string, number> }
>;

const left = ({ credits }: Books, customer: string): number => credits.get(customer) ?? 100;

export const ledger: Ledger = defineMachine({
  name: "ledger",
  version: 1,
  init: (): Books => ({ credits: new Table() }),
  commands: {
    charge: command(v.string(), (books, customer) => {
      const credits = left(books, customer);
      if (credits > 0) books.credits.set(customer, credits - 1);
      return credits > 0;
    }),
  },
  queries: { left: query(v.string(), left) },
});
