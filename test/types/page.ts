// The types of stores, and of a client that has only its machine's type.
import * as v from "valibot";
import { command, defineMachine, open, pageOf, query, Table } from "viewstamp";
import { connect, type MachineClient, pagedStore, type QueryStore, type StoreSnapshot } from "viewstamp/client";
import type { kv } from "viewstamp/kv";
import { openTest } from "viewstamp/testing";
import { compiles, type Same, yes } from "./support.ts";

const cluster = "ws://127.0.0.1:7001";
const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => new Map<string, number>(),
  commands: { add: command(v.string(), (state, sku) => void state.set(sku, 1)) },
  queries: {
    count: query(v.string(), (state, sku) => state.get(sku) ?? 0),
    skus: query(v.undefined(), (state) => [...state.keys()]),
  },
});

declare function useSyncExternalStore<Value>(
  subscribe: (changed: () => void) => () => void,
  get: () => Value,
  onServer: () => Value,
): Value;
declare function svelteValue<Value>(store: { subscribe(run: (value: Value) => void): () => void }): Value;

compiles("a store has the types of its query, and fits React and Svelte", async () => {
  const client = await connect({ cluster, machine: stock });
  const store = client.count.store("bolt", { subject: "ada" });
  yes<Same<typeof store, QueryStore<number>>>();
  const inReact = useSyncExternalStore(store.subscribe, store.getSnapshot, store.getServerSnapshot);
  yes<Same<typeof inReact.value, number | undefined>>();
  const inSvelte = svelteValue(client.skus.store());
  yes<Same<typeof inSvelte, StoreSnapshot<string[]>>>();
  (await open({ machines: [stock] })).machines.stock.skus.store() satisfies QueryStore<string[]>;
  (await openTest({ machines: [stock] })).machines.stock.skus.store() satisfies QueryStore<string[]>;
  await client.add("bolt", { optimistic: (update) => update(client.skus.store(), (old) => [...old, "bolt"]) });
  await store.sync({ timeoutMs: 1000 });
  // @ts-expect-error: a patch keeps the type of the result
  await client.add("bolt", { optimistic: (update) => update(store, (old) => `${old}`) });
  // @ts-expect-error: a query changes no store
  await client.count("bolt", { optimistic() {} });
  // @ts-expect-error: the input is required
  client.count.store();
  // @ts-expect-error: a store ends with its last listener
  client.skus.store(undefined, { signal: new AbortController().signal });
  // @ts-expect-error: a command has no store
  client.add.store("bolt");
});

compiles("a paged store has its query's input without the page, and the items of its scan", async () => {
  const byRoom = (row: { room: string }) => [row.room] as const;
  const chat = defineMachine({
    name: "chat",
    version: 1,
    init: () => ({ rows: new Table<number, { room: string }>() }),
    commands: { say: command(v.string(), () => {}) },
    queries: {
      ids: query(v.object({ room: v.string(), page: v.any() }), ({ rows }, { room, page }) =>
        pageOf(page, (range) => rows.by(byRoom, [room], { ...range, reverse: true }).map(([id]) => id)),
      ),
      count: query(v.object({ room: v.string() }), () => 0),
    },
  });
  const client = await connect({ cluster, machine: chat });
  const list = pagedStore(client.ids, { room: "lobby" }, { pageSize: 10 });
  const { value, hasMore } = useSyncExternalStore(list.subscribe, list.getSnapshot, list.getServerSnapshot);
  yes<Same<[typeof value, typeof hasMore], [number[] | undefined, boolean]>>();
  await client.say("hello", { optimistic: (update) => update(list, (ids) => [0, ...ids]) });
  // @ts-expect-error: the room is missing
  pagedStore(client.ids, {});
  // @ts-expect-error: the query gives no page
  pagedStore(client.count, { room: "lobby" });
});

compiles("a client by name has the machine's calls, and needs its name and all its queries", async () => {
  const client = await connect<typeof stock>({ cluster, machine: "stock", version: 1, queries: ["skus", "count"] });
  yes<Same<typeof client, MachineClient<typeof stock>>>();
  await connect<typeof stock>({ cluster, machine: "stock", queries: { count: true, skus: true } });
  // @ts-expect-error: another name
  await connect<typeof stock>({ cluster, machine: "stocks", queries: ["count", "skus"] });
  // @ts-expect-error: a query is missing
  await connect<typeof stock>({ cluster, machine: "stock", queries: ["count"] });
  // @ts-expect-error: a query is missing
  await connect<typeof stock>({ cluster, machine: "stock", queries: { count: true } });
  // @ts-expect-error: a command is no query
  await connect<typeof stock>({ cluster, machine: "stock", queries: ["count", "add"] });
  // @ts-expect-error: the queries are required
  await connect<typeof stock>({ cluster, machine: "stock" });
  // @ts-expect-error: the client of a built-in machine has further methods
  await connect<typeof kv>({ cluster, machine: "kv", queries: undefined as never });
});

compiles("a machine without queries lists none", async () => {
  const plain = defineMachine({ name: "plain", version: 1, init: () => ({}), commands: {} });
  await connect<typeof plain>({ cluster, machine: "plain", queries: [] });
  // @ts-expect-error: it has no such query
  await connect<typeof plain>({ cluster, machine: "plain", queries: ["count"] });
});
