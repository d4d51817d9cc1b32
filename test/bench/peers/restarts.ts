// The time from restarting killed nodes to a new client's first lock, with default options. The checkout runs as it is
// built, because loading the modules is much of that time. The products take turns, each turn with a new cluster. Its
// nodes are killed right after the last write, and again after a rest, in which viewstamp's nodes save their state.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildCheckout } from "../../compat/release.ts";
import { within } from "../../harness/within.ts";
import { cells, inTurn } from "../rates.ts";
import { directoryOf, retrying, startServer, stopServers } from "../servers.ts";
import { type Client, type Product, viewstamp } from "./products.ts";

const IN_FLIGHT = 256;
const DOWN_MS = 1000;
/** Longer than `IDLE_MS` of early-saves.ts, with time for the snapshot. */
const REST_MS = 5000;
/** The "longest" log is this share of the interval between two snapshots. */
const NEARLY = 0.9;
const SNAPSHOTS_BEFORE = 4;
/** etcd's default interval between snapshots. It reads that log at a start, but executes none of it. */
const ETCD_ENTRIES = 100_000;
const ETCD_KEYS_PER_TRANSACTION = 100;

let serial = 0;
const value = () => String(serial++).padStart(128, "v");
const CALLS = {
  puts: (client: Client) => client.put(`k${serial % IN_FLIGHT}`, value()),
  locks: async (client: Client) => (await client.lock(`l${serial++}`, false))(),
  jobs: (client: Client) => client.job(value()),
  keys: (client: Client) => client.put(`k${serial}`, value()),
};
export const STATES: readonly string[] = ["empty", ...Object.keys(CALLS)];

/** Repeats `call` while `goesOn` holds for the count of calls, and returns that count. */
async function repeat(call: () => Promise<unknown>, goesOn: (count: number) => boolean, inFlight = IN_FLIGHT) {
  let count = 0;
  const lane = async () => {
    while (goesOn(count)) {
      count++;
      await call();
    }
  };
  await Promise.all(Array.from({ length: inFlight }, lane));
  return count;
}

async function viewstampSide(product: Product, state: string, keys: number) {
  const cluster = await product.start();
  const folder = join(directoryOf(cluster.servers[0]), "data");
  const newestSnapshot = () => readdirSync(folder).findLast((name) => name.startsWith("snapshot-"));
  const untilSnapshot = (client: Client) => {
    const before = newestSnapshot();
    return repeat(
      () => CALLS[state](client),
      (count) => count % 64 > 0 || newestSnapshot() === before,
    );
  };
  const isSettled = async () => {
    const all = await Promise.all(
      cluster.urls.map(async (url) => (await fetch(`${url.replace("ws", "http")}/status`)).json()),
    );
    if (!all.every(({ active, role, applied }) => active && role !== "learner" && applied === all[0].applied))
      throw new Error("a node is still catching up");
  };
  const client = await cluster.connect();
  await retrying(isSettled);
  if (state !== "empty") {
    let interval = 0;
    if (state !== "keys") for (let n = 0; n < SNAPSHOTS_BEFORE; n++) interval = await untilSnapshot(client);
    await repeat(
      () => CALLS[state](client),
      (count) => count < (state === "keys" ? keys : NEARLY * interval),
    );
  }
  await client.close();
  return {
    cluster,
    settle: () => retrying(isSettled),
    async firstLock() {
      const client = await cluster.connect();
      await client.lock(`l${serial++}`, false);
      return client;
    },
  };
}

/** Its gRPC client backs off for seconds, so the first lock goes through the HTTP gateway. */
async function etcdSide(product: Product, state: string, keys: number) {
  const cluster = await product.start();
  const post = async (route: string, body: object, url = cluster.urls[0]) => {
    const response = await fetch(`${url}/v3/${route}`, { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  if (state === "keys") {
    const put = () => ({ request_put: { key: btoa(`k${serial}`), value: btoa(value()) } });
    const putMany = () => post("kv/txn", { success: Array.from({ length: ETCD_KEYS_PER_TRANSACTION }, put) });
    await repeat(putMany, (count) => count < keys / ETCD_KEYS_PER_TRANSACTION, 8);
  } else if (state !== "empty") {
    const client = await cluster.connect();
    await repeat(
      () => CALLS[state](client),
      (count) => count < (NEARLY * ETCD_ENTRIES) / (state === "locks" ? 2 : 1),
    );
    client.close();
  }
  const lockAt = async (url: string) => {
    const { ID } = await post("lease/grant", { TTL: 10 }, url);
    await post("lock/lock", { name: btoa(`l${serial++}`), lease: ID }, url);
  };
  return {
    cluster,
    settle: () => retrying(() => Promise.all(cluster.urls.slice(0, 3).map(lockAt))),
    // A request that arrives before the election may hang, so the attempts overlap.
    firstLock() {
      let timer: NodeJS.Timeout;
      return new Promise<undefined>((resolve) => {
        timer = setInterval(() => lockAt(cluster.urls[serial++ % 3]).then(resolve, () => {}), 50);
      }).finally(() => clearInterval(timer));
    },
  };
}

async function secondsToLock({ cluster, settle, firstLock }, killed: string, restMs: number): Promise<number> {
  await settle();
  await sleep(restMs);
  const { servers } = cluster;
  const spared = killed === "all" ? undefined : servers[await cluster.primary()];
  const victims = servers.filter((server) => server !== spared);
  await stopServers(victims);
  await sleep(DOWN_MS);
  const began = performance.now();
  for (const old of victims) servers[servers.indexOf(old)] = startServer(old.spawnargs, directoryOf(old));
  const client = await within("the first lock", firstLock());
  const seconds = (performance.now() - began) / 1000;
  await client?.close();
  return seconds;
}

interface Rows {
  readonly rounds: number;
  readonly keys: number;
  readonly states: readonly string[];
  readonly killed: readonly string[];
}

/** `etcd` has one product or none. */
export async function restartRows(etcd: readonly Product[], { rounds, keys, states, killed }: Rows) {
  const products = [viewstamp((await buildCheckout()).cli), ...etcd];
  const rows = [["state", "killed", "seconds of rest", ...products.map(({ name }) => name)]];
  for (const state of states)
    for (const nodes of killed) {
      // Empty nodes have nothing to save.
      const rests = state === "empty" ? [REST_MS] : [0, REST_MS];
      const times = rests.map(() => products.map((): number[] => []));
      for (let round = 0; round < rounds; round++)
        for (const [index, product] of inTurn([...products.entries()], round)) {
          if (index > 0 && state === "jobs") continue;
          const side = await (index === 0 ? viewstampSide : etcdSide)(product, state, keys);
          for (const [row, restMs] of rests.entries()) times[row][index].push(await secondsToLock(side, nodes, restMs));
          await stopServers(side.cluster.servers);
        }
      const label = state === "keys" ? `${keys.toLocaleString("en")} keys` : state;
      rows.push(...rests.map((restMs, row) => [label, nodes, `${restMs / 1000}`, ...cells(times[row], "less")]));
    }
  return rows;
}
