/**
 * What `open` loads first. It imports little, so that the node's thread can load while this one loads the rest.
 * @module
 */
import { existsSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import type { OpenOptions } from "../setup/open-options.ts";
import type { Handle } from "./handles.ts";
import { isNode } from "./thread-flags.ts";
import { Threads } from "./threads.ts";

const PROGRAM = {
  name: "viewstamp-thread",
  /**
   * Never called. Tools that follow imports, such as Deno's installer and Next.js's file tracer, find the file by it.
   */
  load: (): Promise<unknown> => import("./viewstamp-thread.ts"),
};

/** One import keeps the calls in order. Later ones have nothing left to load, and may find their node running. */
let rest: Promise<typeof import("./open-app.ts")> | undefined;

export async function loadAndOpen(options: OpenOptions): Promise<Handle> {
  const threads = new Threads(threadProgram);
  if (rest === undefined && isNode() && isPlainNode(Object(options))) threads.spawnSpare();
  try {
    rest ??= import("./open-app.ts");
    rest.catch(() => (rest = undefined));
    return await (await rest).openApp(options, threads);
  } finally {
    threads.dropSpare();
  }
}

/** A guess from unchecked options that a thread will run only the built-in machines. A wrong one costs only time. */
function isPlainNode(options: OpenOptions): boolean {
  const { data, shared, cluster, server, transport, machines, machinesUrl, thread } = options;
  const { VIEWSTAMP_DATA, VIEWSTAMP_CLUSTER, VIEWSTAMP_MACHINE } = process.env;
  const others = [
    thread === false,
    shared,
    cluster,
    server,
    transport,
    machines?.length,
    machinesUrl,
    VIEWSTAMP_CLUSTER,
    VIEWSTAMP_MACHINE,
  ];
  return Boolean(data ?? VIEWSTAMP_DATA) && !others.some(Boolean);
}

/**
 * The build puts this code into open-host.js, beside the thread's program. `new URL(…)` would make bundlers copy
 * that as an asset.
 */
function threadProgram(modules: readonly string[]): string | undefined {
  const [, folder, extension] = /^(.*\/host)\/open-host\.c?([jt]s)(\?.*)?$/.exec(import.meta.url ?? "") ?? [];
  if (folder === undefined) return undefined;
  const shared = `${folder}/${PROGRAM.name}.${extension}`;
  if (!shared.startsWith("file:")) return shared;
  // The standalone build loads faster, but the user's modules would load the package a second time beside it.
  const programs = modules.length > 0 ? [shared] : [`${folder}/standalone/${PROGRAM.name}.js`, shared];
  return programs.find((url) => existsSync(fileURLToPath(url)));
}
