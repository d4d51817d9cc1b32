// The rows of `--tables=interfaces`. Both HTTP and the edge client stand beside etcd's JSON gateway.
import type { Client } from "./products.ts";

type Call = (client: Client) => Promise<unknown>;

const KEYS = 100;
const WATCHERS = 100;

let calls = 0;
const key = (prefix: string) => `${prefix}/${calls++ % KEYS}`;
const value = (length = 128) => String(calls).padStart(length, "v");

const putThrough =
  (way: "http" | "edge" | "edgeAlone"): Call =>
  (client) =>
    client[way].put(key("small"), value());

export async function writeSmallKeys(client: Client): Promise<void> {
  for (let count = 0; count < KEYS; count++) await client.put(key("small"), value());
}

const getThrough =
  (way: "http" | "edge" | "edgeAlone"): Call =>
  async (client) => {
    if ((await client[way].get(key("small")))?.length !== 128) throw new Error("a get has lost its value");
  };

const watched = new Map<Client, { left: number; done(): void }>();

async function putUntilSeen(client: Client): Promise<unknown> {
  if (!watched.has(client)) {
    const round = { left: 0, done() {} };
    watched.set(client, round);
    for (let count = 0; count < WATCHERS; count++)
      await client.watch("watched/", () => --round.left > 0 || round.done());
  }
  const seen = new Promise((done) => Object.assign(watched.get(client), { left: WATCHERS, done }));
  return Promise.all([seen, client.put("watched/k", value() + calls++)]);
}

/** The name, the call, and the numbers of calls in flight. */
export const INTERFACE_ROWS: readonly [string, Call, number[]][] = [
  ["HTTP put", putThrough("http"), [32, 1]],
  ["HTTP get", getThrough("http"), [32, 1]],
  ["edge put, single", putThrough("edgeAlone"), [32, 1]],
  ["edge put, batched", putThrough("edge"), [32]],
  ["edge get, single", getThrough("edgeAlone"), [32, 1]],
  ["edge get, batched", getThrough("edge"), [32]],
  ["put of 64 KiB", (client) => client.put(key("large"), value(65_536)), [16, 1]],
  [`put until ${WATCHERS} watchers have it`, putUntilSeen, [1]],
];
