/**
 * Starts this process's node, in a thread of its own if it can.
 * @module
 */

import type { Transport } from "../../kernel/protocol/transport.ts";
import { hidesClosedSockets } from "../../kernel/time/environment.ts";
import { printable } from "../../kernel/util/printable.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import { announceMainThread } from "./advice.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { reporterOf } from "./reporter.ts";
import { NoThread, startInOwnThread } from "./thread.ts";
import type { Threads } from "./threads.ts";

/** Resolves to `undefined` if the data shows that this process is only a client. */
export async function startInSomeThread(
  settings: NodeSettings,
  options: OpenOptions,
  transport: Transport,
  threads: Threads,
): Promise<RunningNode | undefined> {
  const { tls, machines = [] } = options;
  const observer = reporterOf(options.observer);
  // Under a fake `nextTick`, no port opens in this thread, and no other process gets an answer from it.
  const isChosen = options.thread === false && namesOneNode(settings) && !hidesClosedSockets();
  const inMainThread = async (reason: string, current: NodeSettings): Promise<RunningNode | undefined> => {
    const { startInMainThread } = await import("./main-thread.ts").catch((cause: Error) => {
      const text = `the node's code could not be loaded (${cause.message}). If the package was replaced, restart this process`;
      throw new Error(text, { cause });
    });
    // A hanging disk must not block an application that has not asked for that.
    const inlineSync = isChosen && current.inlineSync;
    const thread = `main thread: ${reason}`;
    return startInMainThread({ ...current, inlineSync }, { machines, transport, observer, thread });
  };
  let node: RunningNode | undefined;
  const reason = whyMainThread(options) ?? (isChosen ? "it was opened with thread: false" : undefined);
  try {
    node = await (reason === undefined
      ? startInOwnThread({ threads, settings, observer, tls: typeof tls === "object" ? () => tls : tls })
      : inMainThread(reason, settings));
  } catch (error) {
    if (!(error instanceof NoThread)) throw error;
    node = await inMainThread(error.message, error.settings);
    if (node !== undefined) announceMainThread(error.message, observer);
  }
  const unshared =
    settings.cluster === undefined ? "calls fail until it is opened again" : "this process is now only a client";
  const effect = options.shared === true ? "calls wait until a process has started it again" : unshared;
  void node?.stopped.then((error) => {
    if (error !== undefined)
      console.error(`viewstamp: the node in %s has stopped, and ${effect}.`, printable(settings.data), error);
  });
  return node;
}

/** In a larger cluster, an application that blocks its node would cause a failover. */
function namesOneNode({ cluster = [], id = cluster[0]?.id }: NodeSettings): boolean {
  return cluster.every((node) => node.id === id);
}

function whyMainThread({ server, transport, machines = [], machinesUrl }: OpenOptions): string | undefined {
  if (server !== undefined) return "it shares the application's server";
  if (transport !== undefined) return "it uses the application's transport";
  return machines.length > 0 && machinesUrl === undefined ? "its machines were given without machinesUrl" : undefined;
}
