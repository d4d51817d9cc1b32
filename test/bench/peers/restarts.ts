// The time from restarting killed nodes to a new client's first lock, with default options. The checkout and the last
// release run as they are built, because loading the modules is much of that time. The products take turns.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildCheckout, buildRelease, RELEASE_NAMES } from "../../compat/release.ts";
import { within } from "../../harness/within.ts";
import { quantile } from "../rates.ts";
import { directoryOf, retrying, startServer, stopServers } from "../servers.ts";
import { type Client, type Product, viewstamp } from "./products.ts";

const IN_FLIGHT = 256;
const KEYS = 200_000;
const DOWN_MS = 1000;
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

async function viewstampSide(product: Product, state: string) {
  const cluster = await product.start();
  const folder = join(directoryOf(cluster.servers[0]), "data");
  const newestSnapshot = () => readdirSync(folder).findLast((name) => name.startsWith("snapshot-"));
  const withClient = async (work: (client: Client) => Promise<unknown>) => {
    const client = await cluster.connect();
    await work(client);
    await client.close();
  };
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
  let interval = 0;
  await withClient(async (client) => {
    if (state === "keys")
      await repeat(
        () => CALLS.keys(client),
        (count) => count < KEYS,
      );
    else if (state !== "empty") for (let n = 0; n < SNAPSHOTS_BEFORE; n++) interval = await untilSnapshot(client);
  });
  return {
    cluster,
    settle: () => retrying(isSettled),
    // A restart may end in a snapshot, so each begins with a new log.
    async lengthenLog() {
      if (interval === 0) return;
      await withClient(async (client) => {
        await untilSnapshot(client);
        await repeat(
          () => CALLS[state](client),
          (count) => count < NEARLY * interval,
        );
      });
    },
    async firstLock() {
      const client = await cluster.connect();
      await client.lock(`l${serial++}`, false);
      return client;
    },
  };
}

/** Its gRPC client backs off for seconds, so the first lock goes through the HTTP gateway. */
async function etcdSide(product: Product, state: string) {
  const cluster = await product.start();
  const post = async (route: string, body: object, url = cluster.urls[0]) => {
    const response = await fetch(`${url}/v3/${route}`, { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  if (state === "keys") {
    const put = () => ({ request_put: { key: btoa(`k${serial}`), value: btoa(value()) } });
    const putMany = () => post("kv/txn", { success: Array.from({ length: ETCD_KEYS_PER_TRANSACTION }, put) });
    await repeat(putMany, (count) => count < KEYS / ETCD_KEYS_PER_TRANSACTION, 8);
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
    async lengthenLog() {},
    // A request that arrives before the election may hang, so the attempts overlap.
    firstLock() {
      let timer: NodeJS.Timeout;
      return new Promise<undefined>((resolve) => {
        timer = setInterval(() => lockAt(cluster.urls[serial++ % 3]).then(resolve, () => {}), 50);
      }).finally(() => clearInterval(timer));
    },
  };
}

async function secondsToLock({ cluster, settle, lengthenLog, firstLock }, killed: string): Promise<number> {
  await lengthenLog();
  await settle();
  const { servers } = cluster;
  const spared = killed === "all three" ? undefined : servers[await cluster.primary()];
  const victims = servers.filter((server) => server !== spared);
  await stopServers(victims);
  await sleep(DOWN_MS);
  const began = performance.now();
  for (const old of victims) servers[servers.indexOf(old)] = startServer(old.spawnargs, directoryOf(old));
  const client = await within("the first lock", firstLock());
  const seconds = (performance.now() - began) / 1000;
  await client?.close();
  await settle();
  return seconds;
}

/** `etcd` has one product or none. An empty cluster of the last release shows the machine's speed during each row. */
export async function restartRows(etcd: readonly Product[], rounds: number): Promise<string[][]> {
  const last = RELEASE_NAMES.at(-1);
  const [checkout, release] = [await buildCheckout(), await buildRelease(last)].map(({ cli }) => viewstamp(cli));
  const rows = [["state", "killed", "viewstamp", `${last}, empty`, ...etcd.map(({ name }) => name)]];
  for (const state of ["empty", ...Object.keys(CALLS)]) {
    const sides = [await viewstampSide(checkout, state), await viewstampSide(release, "empty")];
    if (state !== "jobs") for (const product of etcd) sides.push(await etcdSide(product, state));
    for (const killed of ["both backups", "all three"]) {
      const times = sides.map(() => []);
      for (let round = 0; round < rounds; round++)
        for (const [index, side] of sides.entries()) times[index].push(await secondsToLock(side, killed));
      rows.push([
        state,
        killed,
        ...times.map((all) =>
          quantile(
            all.toSorted((a, b) => a - b),
            0.5,
          ).toFixed(2),
        ),
      ]);
    }
    await stopServers(sides.flatMap(({ cluster }) => cluster.servers));
  }
  return rows;
}
