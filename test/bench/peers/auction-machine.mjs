// The auction of auction.ts. It takes its imports as arguments, so that any build of viewstamp can run it.
export const LOTS = 100;
export const USERS = 10_000;
export const CENTS = 1e9;

export function auctionMachine({ command, defineMachine, query, Table }, v) {
  const rows = (length, prefix, rowOf) => new Table(Array.from({ length }, (_, n) => [prefix + n, rowOf(n)]));
  return defineMachine({
    name: "auction",
    version: 1,
    init: () => ({
      lots: rows(LOTS, "lot-", (n) => ({ price: 0, leader: `user-${n}`, version: 0 })),
      wallets: rows(USERS, "user-", () => ({ cents: CENTS, version: 0 })),
      bids: new Table(),
    }),
    commands: {
      bid: command(v.object({ lot: v.string(), user: v.string() }), ({ lots, wallets, bids }, { lot, user }) => {
        const old = lots.get(lot);
        const next = { price: old.price + 1, leader: user, version: old.version + 1 };
        const pay = (name, cents) => {
          const wallet = wallets.get(name);
          const row = { cents: wallet.cents + cents, version: wallet.version + 1 };
          wallets.set(name, row);
          return [name, row];
        };
        lots.set(lot, next);
        bids.set([lot, next.version], { user, price: next.price });
        return [[lot, next], pay(old.leader, old.price), pay(user, -next.price)];
      }),
    },
    queries: {
      lot: query(v.string(), ({ lots }, lot) => lots.get(lot)),
      wallet: query(v.string(), ({ wallets }, user) => wallets.get(user)),
    },
  });
}
