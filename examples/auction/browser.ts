import { connect, pagedStore, type UpdateStore } from "viewstamp/client";
import type { auction } from "./machine.ts";

declare const CLUSTER: string; // set by web.ts

export const user = new URLSearchParams(location.search).get("user") || "ada";

async function credential(): Promise<string> {
  const response = await fetch(`/credential?${new URLSearchParams({ user })}`);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

export const client = await connect<typeof auction>({
  cluster: CLUSTER,
  machine: "auction",
  queries: ["lots", "mine", "sold"],
  credential,
  lazy: true,
  sessionTtlMs: 300_000, // a command learns its outcome after any shorter outage
});
export const lots = pagedStore(client.lots, {}, { pageSize: 20 });
export const mine = client.mine.store(undefined, { timeoutMs: 5000 });

export type Lot = NonNullable<ReturnType<typeof lots.getSnapshot>["value"]>[number];

export function bid({ id }: Lot, price: number) {
  const optimistic = (update: UpdateStore) =>
    update(lots, (all) =>
      all.map((lot) => (lot.id === id && price > lot.price ? { ...lot, price, leader: user } : lot)),
    );
  return client.bid({ id, price }, { optimistic, timeoutMs: Infinity });
}
