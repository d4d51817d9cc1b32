// The machine of the benchmarks of tables.
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";

export const BATCH = 500;
export const idOf = (n: number) => `acct-${String(n).padStart(9, "0")}`;

const calls = {
  commands: {
    create: command(v.number(), ({ accounts }, from) => {
      for (let n = from; n < from + BATCH; n++)
        accounts.set(idOf(n), { owner: `user${n}@example.com`, cents: 1000, plan: "pro" });
    }),
    pay: command(
      v.object({ from: v.string(), to: v.string(), note: v.optional(v.string()) }),
      (state, { from, to }) => {
        const payer = state.accounts.get(from);
        state.accounts.set(from, { ...payer, cents: payer.cents - 1 });
        const payee = state.accounts.get(to);
        state.accounts.set(to, { ...payee, cents: payee.cents + 1 });
        state.payments++;
      },
    ),
  },
  queries: {
    totals: query(v.undefined(), ({ accounts, payments }) => [accounts.size, payments]),
    cents: query(v.number(), ({ accounts }, from) =>
      Array.from({ length: BATCH }, (_, at) => accounts.get(idOf(from + at)).cents),
    ),
  },
};

export const bank = defineMachine({
  name: "bank",
  version: 1,
  init: () => ({ accounts: new Table(), payments: 0 }),
  ...calls,
});

const byCents = (account) => [account.cents];

export const upgradedBank = () =>
  defineMachine({
    name: "bank",
    version: 2,
    previous: bank,
    migrate: (old) => ({ ...old, cards: new Table() }),
    init: () => ({ ...bank.init(), cards: new Table() }),
    indexes: { accounts: { byCents } },
    commands: calls.commands,
    queries: {
      ...calls.queries,
      poorest: query(v.undefined(), ({ accounts }) => accounts.by(byCents).next().value[0]),
    },
  });
