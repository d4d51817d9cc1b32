/**
 * Runs the node of `open` beside the application, where no thread can or none is wanted.
 * @module
 */

import { invalidOption } from "../../kernel/protocol/option-checks.ts";
import { nextIteration } from "../../kernel/time/iteration.ts";
import { Channel } from "./channel.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { isNamedIn, machinesIn } from "./machines.ts";
import { type NodeParts, startInThisThread } from "./node.ts";

export async function startInMainThread(
  settings: NodeSettings,
  parts: Omit<NodeParts, "passive">,
): Promise<RunningNode | undefined> {
  const given = parts.machines;
  const loaded = await machinesIn(settings.modules[0], given).catch((cause: Error) => {
    // A bundle has the machines, but not their module.
    if (given.length > 0) return { machines: [], passive: [] };
    throw invalidOption("machinesUrl", `machinesUrl could not be loaded: ${cause.message}`);
  });
  const machines = [...given, ...loaded.machines.filter((machine) => !isNamedIn(given, machine))];
  const node = await startInThisThread(settings, { ...parts, machines, passive: loaded.passive });
  if (node === undefined) return undefined;
  const near: Channel = new Channel((message) => void Promise.resolve().then(() => far.receive(message)));
  const far: Channel = new Channel((message) => void Promise.resolve().then(() => near.receive(message)), node.accept);
  void node.stopped.then((error) => near.close(error));
  return { ...node, status: () => node.status().finally(nextIteration), dial: (handler) => near.dial(handler) };
}
