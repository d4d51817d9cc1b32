// Rounds of SIGKILL of one, two or all replicas at random moments under load; after each every acknowledged write is
// there.
import { CORE_DEFAULTS } from "../../src/kernel/protocol/options.ts";
import type { Cluster, ClusterOptions } from "../harness/cluster.ts";
import type { TestClient, Visitors } from "../harness/visitors.ts";
import { within } from "../harness/within.ts";
import { Acknowledged } from "./acknowledged.ts";

const LANES = 6;

/**
 * Snapshots come every few rounds: so some deaths strike while one is written, and some nodes come back by a transfer.
 * A node that keeps dying waits up to 64 times `suspectMs` for its admission, so that must be short.
 */
export const TORTURED: ClusterOptions = {
  nodes: 3,
  core: { suspectMs: CORE_DEFAULTS.suspectMs, snapshotEveryBytes: 64 * 1024 },
};

/**
 * Between two writes of a lane while nodes come back. At full speed each round would leave the more to be loaded and
 * checked, the longer the last one took for that.
 */
const EASY_MS = 200;

/** One death in two is that of a single node. */
const HOW_MANY = [1, 1, 1, 2, 2, 3];

function pick<Value>(values: readonly Value[]): Value {
  return values[Math.floor(Math.random() * values.length)]!;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function victimsOf(ids: readonly string[]): string[] {
  const shuffled = [...ids].sort(() => Math.random() - 0.5);
  return shuffled.slice(0, pick(HOW_MANY));
}

/** Writes on all lanes, at full speed until `ease`, until the story has ended and everything asked is answered. */
async function underWrites(
  clients: readonly TestClient[],
  written: Acknowledged,
  round: number,
  story: (ease: () => void) => Promise<void>,
): Promise<void> {
  let over = false;
  let isEasy = false;
  const lane = async (number: number): Promise<void> => {
    while (!over) {
      await written.write(clients[number % clients.length]!, round);
      if (isEasy) await pause(Math.random() * 2 * EASY_MS);
    }
  };
  const lanes = Array.from({ length: LANES }, (_, number) => lane(number));
  try {
    await story(() => {
      isEasy = true;
    });
  } finally {
    over = true;
    await Promise.all(lanes);
  }
}

async function oneRound(
  cluster: Cluster,
  clients: readonly TestClient[],
  written: Acknowledged,
  round: number,
): Promise<number> {
  const victims = victimsOf(cluster.ids);
  await cluster.warmUp(...victims);
  await underWrites(clients, written, round, async (ease) => {
    await pause(Math.random() * 200);
    await cluster.kill(...victims);
    ease();
    await pause(Math.random() < 0.5 ? 0 : Math.random() * 1000);
    for (const victim of victims) {
      await cluster.restart(victim);
      await pause(Math.random() < 0.5 ? 0 : Math.random() * 200);
    }
    await cluster.view(...cluster.ids);
  });
  return victims.length;
}

/** Of a cluster that is up. Says how it gets on. @throws if anything acknowledged is missing */
export async function torture(
  cluster: Cluster,
  visitors: Visitors,
  rounds: number,
  say: (text: string) => void,
): Promise<void> {
  const clients = [await visitors.client(), await visitors.client()];
  const written = new Acknowledged();
  let kills = 0;
  let checked = 0;
  const began = performance.now();
  for (let round = 1; round <= rounds; round++) {
    kills += await within(`round ${round}`, oneRound(cluster, clients, written, round));
    checked = await written.check(clients[0]!);
    if (round % 10 === 0) say(`${round} rounds, ${kills} kills, ${written.count} writes acknowledged, none lost`);
  }
  await visitors.agree(...cluster.ids);
  const seconds = Math.round((performance.now() - began) / 1000);
  say(`torture: ${rounds} rounds, ${kills} kills, ${checked} acknowledged writes checked, none lost, in ${seconds} s`);
}
