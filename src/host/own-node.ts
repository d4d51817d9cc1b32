/**
 * Starts this process's node, in a thread of its own if it can.
 * @module
 */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Transport } from "../protocol/transport.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import { announceMainThread, BUNDLED } from "./advice.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { reporterOf } from "./reporter.ts";
import { startThread } from "./thread.ts";

const PROGRAM = {
  name: "viewstamp-thread",
  /** Never called. Tools that follow imports, such as Deno's installer and Next.js's file tracer, find the file by it. */
  load: (): Promise<unknown> => import("./viewstamp-thread.ts"),
};

export async function startOwnNode(
  settings: NodeSettings,
  options: OpenOptions,
  transport: Transport,
): Promise<RunningNode | undefined> {
  const { tls, machines = [] } = options;
  const observer = reporterOf(options.observer);
  const program = threadProgram(settings);
  const currentTls = typeof tls === "object" ? () => tls : tls;
  const thread = program === undefined ? undefined : { program, settings, tls: currentTls, observer };
  let node = whyNoThread(options) ?? (thread === undefined ? BUNDLED : await startThread(thread));
  if (typeof node === "string") {
    const reason = node;
    const { startInMainThread } = await import("./main-thread.ts");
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

/**
 * The build puts this code into open-app.js, beside the thread's program. `new URL(…)` would make bundlers copy
 * that as an asset.
 */
function threadProgram({ modules }: NodeSettings): string | undefined {
  const [, folder, extension] =
    /^(.*\/host)\/(?:own-node|open-app)\.c?([jt]s)(\?.*)?$/.exec(import.meta.url ?? "") ?? [];
  if (folder === undefined) return undefined;
  const shared = `${folder}/${PROGRAM.name}.${extension}`;
  if (!shared.startsWith("file:")) return shared;
  // The standalone build loads faster, but the user's modules would load the package a second time beside it.
  const programs = modules.length > 0 ? [shared] : [`${folder}/standalone/${PROGRAM.name}.js`, shared];
  return programs.find((url) => existsSync(fileURLToPath(url)));
}
