/**
 * Starts this process's node, in a thread of its own if it can.
 * @module
 */

import type { Transport } from "../protocol/transport.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import { announceMainThread, BUNDLED } from "./advice.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { reporterOf } from "./reporter.ts";
import { startThread } from "./thread.ts";
import type { Threads } from "./threads.ts";

export async function startOwnNode(
  settings: NodeSettings,
  options: OpenOptions,
  transport: Transport,
  threads: Threads,
): Promise<RunningNode | undefined> {
  const { tls, machines = [] } = options;
  const observer = reporterOf(options.observer);
  const program = threads.programFor(settings.modules);
  const currentTls = typeof tls === "object" ? () => tls : tls;
  const thread = program === undefined ? undefined : { program, threads, settings, tls: currentTls, observer };
  let node = whyNoThread(options) ?? (thread === undefined ? BUNDLED : await startThread(thread));
  if (typeof node === "string") {
    const reason = node;
    const { startInMainThread } = await import("./main-thread.ts").catch((cause: Error) => {
      const text = `the node's code could not be loaded (${cause.message}). If the package was replaced, restart this process`;
      throw new Error(text, { cause });
    });
    const parts = { machines, transport, observer, thread: `main thread: ${reason}` };
    node = await startInMainThread(thread?.settings ?? settings, parts);
    if (node !== undefined && whyNoThread(options) === undefined) announceMainThread(reason, observer);
  }
  const unshared =
    settings.cluster === undefined ? "calls fail until it is opened again" : "this process is now only a client";
  const effect = options.shared === true ? "calls wait until a process has started it again" : unshared;
  void node?.stopped.then((error) => {
    if (error !== undefined)
      console.error(`viewstamp: the node in ${settings.data} has stopped, and ${effect}.`, error);
  });
  return node;
}

function whyNoThread({ server, transport, machines = [], machinesUrl }: OpenOptions): string | undefined {
  if (server !== undefined) return "it shares the application's server";
  if (transport !== undefined) return "it uses the application's transport";
  return machines.length > 0 && machinesUrl === undefined ? "its machines were given without machinesUrl" : undefined;
}
