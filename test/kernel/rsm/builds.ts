/**
 * Programs that are replaced one by one, for the tests of upgrades.
 * @module
 */
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import type { CoreCluster } from "./core-cluster.ts";

export const IDS: readonly string[] = ["a", "b", "c"];
export const OLD: readonly number[] = [1];
export const BOTH: readonly number[] = [1, 2];

export function replace(world: CoreCluster, id: string, versions: readonly number[] = BOTH): void {
  world.kill(id);
  world.run(1000);
  world.programs.set(id, versions);
  world.restart(id);
}

/** Restarts a node with a program that can run these versions, and waits until it is a member again. */
export function upgrade(world: CoreCluster, id: string, versions: readonly number[] = BOTH): void {
  replace(world, id, versions);
  world.until(`${id} is back`, () => IDS.every((one) => world.members(one) === "abc"), 5000);
  world.until("requests are taken", () => IDS.some((one) => world.node(one).core.acceptsRequests));
}

export function primary(world: CoreCluster): string {
  return IDS.find((id) => world.node(id).up && world.node(id).core.acceptsRequests) ?? "none";
}

/** The commands that `id` has executed, with what migrations said among them. */
export function commandsAt(world: CoreCluster, id: string): readonly string[] {
  return world.node(id).machine.commands;
}

export function upgradesIn(world: CoreCluster, id: string): number[] {
  return world
    .node(id)
    .disk.entries.filter(({ kind }) => kind === "upgrade")
    .map(({ seqno }) => seqno);
}

export function refusalOf(run: () => unknown): ViewstampError {
  try {
    run();
  } catch (error) {
    if (error instanceof ViewstampError) return error;
    throw error;
  }
  throw new Error("it was taken");
}
