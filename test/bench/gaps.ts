// The longest time without an answer that a client sees when a replica is killed or stopped.
import type { Cluster } from "../harness/cluster.ts";
import { steadily } from "../scenarios/steady.ts";
import { quantile } from "./rates.ts";

export interface Gap {
  readonly what: string;
  readonly rounds: number;
  readonly medianMs: number;
  readonly leastMs: number;
  readonly mostMs: number;
}

type Role = "primary" | "backup";

export interface Kill {
  readonly what: string;
  readonly role: Role;
  readonly isGraceful?: boolean;
  /** What is waited for before each. */
  readonly after?: () => Promise<unknown>;
}

/** Each round: a client that asks again and again, SIGKILL, a new view, the victim back in. */
export async function measureGap(
  cluster: Cluster,
  { what, role, after, isGraceful = false }: Kill,
  rounds: number,
  ask: () => Promise<unknown>,
): Promise<Gap> {
  const gaps: number[] = [];
  for (let round = 0; round < rounds; round++) {
    await after?.();
    gaps.push(await oneGap(cluster, role, isGraceful, ask));
  }
  gaps.sort((a, b) => a - b);
  return {
    what: `longest gap after ${isGraceful ? "a graceful stop" : "SIGKILL"} of ${what}`,
    rounds,
    medianMs: quantile(gaps, 0.5),
    leastMs: gaps[0] ?? Number.NaN,
    mostMs: gaps.at(-1) ?? Number.NaN,
  };
}

async function oneGap(cluster: Cluster, role: Role, isGraceful: boolean, ask: () => Promise<unknown>): Promise<number> {
  const { primary, members } = await cluster.view(...cluster.ids);
  const victim = role === "primary" ? primary : members.filter((id) => id !== primary).at(-1)!;
  // Loading a process takes CPU time that the others need now.
  await cluster.warmUp(victim);
  const { longestGapMs } = await steadily(ask, async (goesOn) => {
    await goesOn(300);
    if (isGraceful) await cluster.node(victim).stop();
    await cluster.kill(victim);
    await cluster.view(...cluster.ids.filter((id) => id !== victim));
    await goesOn(300);
  });
  await cluster.restart(victim);
  return longestGapMs;
}
