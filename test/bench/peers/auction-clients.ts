// The clients of auction.ts. As a worker, this file sends the bids of a load in flight, which would otherwise wait
// behind the watchers' messages.
import { on, once } from "node:events";
import { parentPort, workerData } from "node:worker_threads";
import * as v from "valibot";
import WebSocket from "ws";
import { auctionMachine, LOTS } from "./auction-machine.mjs";

export type Address =
  | { readonly kind: "viewstamp"; readonly urls: readonly string[]; readonly library: string }
  | { readonly kind: "object"; readonly url: string };

/** `version` counts the row's changes. */
export type Row = { readonly version: number };
export type Rows = readonly (readonly [name: string, row: Row])[];

export interface Client {
  /** Resolves to the three rows that the bid has written. */
  bid(input: { lot: string; user: string }): Promise<Rows>;
  watch(watchers: readonly { id: number; name: string }[], onRow: (id: number, row: Row) => void): void;
}

export async function connectTo(address: Address): Promise<Client> {
  if (address.kind === "object") return connectToObject(address.url);
  const viewstamp = await import(address.library);
  const machine = auctionMachine(viewstamp, v);
  const client = await viewstamp.connect({ cluster: address.urls, machine, timeoutMs: 120_000 });
  return {
    bid: (input) => client.bid(input),
    watch(watchers, onRow) {
      const follow = async (id: number, name: string): Promise<void> => {
        for await (const row of (name.startsWith("lot") ? client.lot : client.wallet).live(name)) onRow(id, row);
      };
      for (const { id, name } of watchers) void follow(id, name);
    },
  };
}

async function connectToObject(url: string): Promise<Client> {
  const socket = new WebSocket(url, { perMessageDeflate: false });
  const waiting = new Map<number, (rows: Rows) => void>();
  let xids = 0;
  let listener: (id: number, row: Row) => void;
  socket.on("message", (text) => {
    const { xid, rows, ids = [], row } = JSON.parse(String(text));
    for (const id of ids) listener(id, row);
    waiting.get(xid)?.(rows);
    waiting.delete(xid);
  });
  await once(socket, "open");
  return {
    bid: (input) =>
      new Promise((resolve) => {
        waiting.set(++xids, resolve);
        socket.send(JSON.stringify({ xid: xids, ...input }));
      }),
    watch(watchers, onRow) {
      listener = onRow;
      socket.send(JSON.stringify({ watchers }));
    },
  };
}

/** The input of the nth bid. It goes round the lots, and among the users who watch. */
export function nthBid(n: number, users: number): { lot: string; user: string } {
  return { lot: `lot-${(n * 37) % LOTS}`, user: `user-${((n * 7919) % (users || 1000)) ^ ((n >> 6) & 7)}` };
}

if (parentPort !== null) {
  const bidder = await connectTo(workerData);
  parentPort.postMessage("ready");
  for await (const [{ inFlight, ms, first, users }] of on(parentPort, "message")) {
    const latest = new Map<string, Row>();
    const began = performance.now();
    let next = first;
    const bidInTurn = async (): Promise<void> => {
      do for (const [name, row] of await bidder.bid(nthBid(next++, users))) latest.set(name, row);
      while (performance.now() - began < ms);
    };
    await Promise.all(Array.from({ length: inFlight }, bidInTurn));
    parentPort.postMessage({ tookMs: performance.now() - began, next, rows: [...latest] });
  }
}
