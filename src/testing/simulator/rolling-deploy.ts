/**
 * An orderly deploy of the newest build, while the clients work.
 * @module
 */
import type { SimCluster } from "./world/cluster.ts";

/** Runs the world until the condition holds, and returns false if that takes longer than `ms`. */
export type Until = (ms: number, condition: () => boolean) => Promise<boolean>;

/** A deploy takes about this long for each node, and once more before the first. */
export const DEPLOY_STEP_MS = 1500;
const MAX_STEP_MS = 60_000;

/** Stops one node after another, and waits for each to return. Returns what did not happen, if the deploy is stuck. */
export async function deployInTurn(cluster: SimCluster, until: Until): Promise<string | undefined> {
  const { world, nodes, faults } = cluster;
  const random = world.random.fork("deploy");
  const isServing = (): boolean => cluster.isComplete && nodes.some(({ core }) => core?.activeVid !== undefined);
  for (const node of nodes) node.runsEdits = true;
  for (const node of random.shuffle(nodes)) {
    if (!(await until(MAX_STEP_MS, isServing))) return "the cluster does not serve with all its nodes";
    await until(random.between(0, DEPLOY_STEP_MS), () => false);
    node.stop();
    if (!(await until(MAX_STEP_MS, () => !node.up))) return `node ${node.id} does not stop`;
    node.build = faults.newestBuild;
    node.start();
  }
  if (!(await until(MAX_STEP_MS, () => cluster.isUpgraded))) return "the cluster does not switch to the new version";
  for (const node of nodes) node.runsEdits = false;
  return undefined;
}
