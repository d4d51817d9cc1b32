import * as v from "valibot";
import { command, defineMachine, open, query, type ReadonlyRow, Table } from "viewstamp";
import { compiles, type Same, yes } from "./support.ts";

type Json = string | number | null | Json[] | { [field: string]: Json };

interface Account {
  cents: number;
  tags: string[];
  pair: [string, { n: number }];
  limits: Map<string, { cents: number }>;
  cards: Set<string>;
  opened: Date;
  photo: Uint8Array;
  extra?: Json;
}

compiles("a row cannot be changed in place, at any depth", () => {
  const row = new Table<string, Account>().get("ada")!;
  // @ts-expect-error
  row.cents++;
  // @ts-expect-error
  row.tags.push("new");
  // @ts-expect-error
  row.pair[1].n = 1;
  // @ts-expect-error
  row.limits.clear();
  // @ts-expect-error
  row.limits.get("day")!.cents = 1;
  // @ts-expect-error
  row.cards.add("visa");
  // @ts-expect-error
  row.opened.setTime(0);
  // @ts-expect-error
  row.photo[0] = 1;
  // @ts-expect-error
  row.photo.fill(0);
});

compiles("a row can be read, and stored again with changes", () => {
  const accounts = new Table<string, Account>();
  for (const [name, row] of accounts) {
    accounts.set(name, { ...row, cents: row.opened.getTime(), tags: [...row.tags, row.pair[0]] });
    row.opened satisfies Date;
    row.photo satisfies Uint8Array;
  }
  // @ts-expect-error
  accounts.set("ada", { cents: 1 });
  // @ts-expect-error
  new Table<{ id: string }, number>();
  const [first] = new Table<[number, string], unknown>().entries([7]);
  yes<Same<NonNullable<typeof first>, [[number, string], unknown]>>();
});

compiles("a table takes its types from its entries", () => {
  const table = new Table(new Map<string, Account>());
  const copy = new Table(table);
  yes<Same<typeof table, Table<string, Account>>>();
  yes<Same<typeof copy, Table<string, Account>>>();
});

compiles("every scan has the iterator helpers, and checks its bounds", () => {
  const posts = new Table<[room: string, at: number], { text: string }>();
  const texts = posts
    .prefix(["lobby"], { reverse: true, after: ["lobby", 7], through: ["lobby", 1] })
    .map(([, { text }]) => text)
    .toArray();
  yes<Same<typeof texts, string[]>>();
  posts.between(["a", 1], ["a", 9]).take(3);
  posts.entries().take(1);
  posts.reversed().drop(1);
  posts.keys().filter(([room]) => room === "a");
  posts.values().some(({ text }) => text === "");
  posts.snapshot().toArray();
  posts.keys() satisfies IterableIterator<[string, number]>;
  // @ts-expect-error
  posts.prefix([7]);
  // @ts-expect-error
  posts.between(["a"], ["b", 1]);
  // @ts-expect-error
  new Table<string, number>().prefix(["a"]);
});

compiles("an index is checked against its table, and by against its parts", () => {
  const byTag = (account: Account) => [account.tags[0] ?? "", account.cents] as const;
  const byCents = (account: ReadonlyRow<Account>) => (account.cents > 0 ? [account.cents] : undefined);
  const init = () => ({ accounts: new Table<string, Account>(), payments: 0 });
  const bank = { name: "bank", version: 1, init, commands: {} } as const;
  const first = defineMachine({
    ...bank,
    indexes: { accounts: { byTag, byCents, inline: (row: Account) => [row.cents] } },
  });
  defineMachine({ ...first, version: 2, previous: first, indexes: { accounts: { byTag } } });
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { acounts: { byTag } } });
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { payments: { byTag } } });
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { accounts: { byDate: (row: Account) => [row.opened] } } });
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { accounts: { byName: (row: { name: string }) => [row.name] } } });

  const { accounts } = init();
  const found = accounts.by(byTag, ["gold"], { after: ["gold", 5, "ada"] }).next().value;
  yes<Same<typeof found, [string, ReadonlyRow<Account>] | undefined>>();
  accounts.by(byCents, [], { from: [5], reverse: true });
  accounts.by(byCents, [5], { after: [5, "ada"], through: [5, "bob"] });
  // @ts-expect-error
  accounts.by(byTag, [5]);
  // @ts-expect-error
  accounts.by(byTag, ["gold"], { after: ["gold", "ada"] });
  // @ts-expect-error
  accounts.by("byTag");
});

compiles("an index gets the key, and a generator's entries have their parts", () => {
  const byName = (_account: Account, name: string) => [name.toLowerCase()] as const;
  function* byTag(account: ReadonlyRow<Account>, name: string) {
    for (const tag of account.tags) yield [tag, name.length] as const;
  }
  const init = () => ({ accounts: new Table<string, Account>() });
  const bank = { name: "bank", version: 1, init, commands: {} } as const;
  defineMachine({ ...bank, indexes: { accounts: { byName, byTag } } });
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { accounts: { byId: (_account: Account, id: number) => [id] } } });
  function* bare(account: Account) {
    yield* account.tags;
  }
  // @ts-expect-error
  defineMachine({ ...bank, indexes: { accounts: { bare } } });

  const { accounts } = init();
  const named = accounts.by(byName, ["ada"]).toArray();
  yes<Same<typeof named, [string, ReadonlyRow<Account>][]>>();
  const tagged = accounts.by(byTag, ["gold"], { after: ["gold", 3, "ada"] }).toArray();
  yes<Same<typeof tagged, [string, ReadonlyRow<Account>, readonly [string, number]][]>>();
  // @ts-expect-error
  accounts.by(byTag, [5]);
});

compiles("the type of a row reaches the client, also after a migration", async () => {
  const first = defineMachine({ name: "bank", version: 1, init: () => new Map<string, Account>(), commands: {} });
  const bank = defineMachine({
    name: "bank",
    version: 2,
    previous: first,
    migrate: (old) => ({ accounts: new Table(old), notes: new Table<number, string>(), payments: 0 }),
    init: () => ({ accounts: new Table<string, Account>(), notes: new Table<number, string>(), payments: 0 }),
    commands: { pay: command(v.string(), (state) => ++state.payments) },
    queries: { find: query(v.string(), ({ accounts }, name) => accounts.get(name)) },
  });
  const cents = (await (await open({ machines: [bank] })).machines.bank.find("ada"))?.cents;
  yes<Same<typeof cents, number | undefined>>();
});
