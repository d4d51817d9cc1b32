/**
 * `open`: starts this process's node if it has one, and connects the handle.
 * @module
 */
import { existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { workerData } from "node:worker_threads";
import { webSocket } from "../../transports/websocket.ts";
import { type App, calledMachines } from "../app/app.ts";
import { canonicalUrl } from "../client/connection/cluster-list.ts";
import { APP_OPTION_NAMES, type AppOptions, startApp } from "../entry/app-client.ts";
import type { AppNode, OpenOptions } from "../entry/open-options.ts";
import { invalidOption } from "../protocol/option-checks.ts";
import { CORE_DEFAULTS } from "../protocol/options.ts";
import type { Transport } from "../protocol/transport.ts";
import { areUntouched } from "../storage/names.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { waitForDrainingCopies } from "./leaving.ts";
import { reporterOf } from "./reporter.ts";
import { completed, nodeSettingsOf, picked, SOCKET_NAMES } from "./settings.ts";
import { type NodeShare, shareNode } from "./shared-nodes.ts";
import { startThread } from "./thread.ts";

interface Opened {
  readonly app: App;
  readonly node?: AppNode;
}

export async function openApp(given: OpenOptions): Promise<Opened> {
  if (workerData?.viewstampRelease !== undefined)
    throw invalidOption(
      "machinesUrl",
      "the module of machinesUrl calls open: move the machines to a module of their own",
    );
  const options = await completed(given);
  const transport = options.transport ?? webSocket(picked(options, SOCKET_NAMES));
  const client = { ...picked(options, APP_OPTION_NAMES), transport };
  if (options.data === undefined) return { app: startApp(client) };
  calledMachines(options.machines ?? []);
  const settings = nodeSettingsOf(options);
  const share = mayBeNode(settings) ? await shareNode(settings, () => start(settings, options, transport)) : undefined;
  if (share !== undefined) return openOn(share, { ...client, ...routesOf(share.node, settings, transport) }, options);
  const app = startApp(client);
  const ids = settings.cluster?.flatMap(({ id }) => id ?? []).join(", ") || "none is named";
  const text = `this process is a client, because "${settings.id ?? settings.hostId}" is not among the nodes (${ids})`;
  reporterOf(options.observer)({ event: "warning", text });
  return { app };
}

/** Lets a client start without a thread, and without creating a directory. */
function mayBeNode({ cluster, id, hostId, data }: NodeSettings): boolean {
  if (cluster === undefined || cluster.some((node) => node.id === (id ?? hostId))) return true;
  try {
    return !areUntouched(readdirSync(data));
  } catch (error) {
    // The storage explains any other error.
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

async function openOn({ node, release }: NodeShare, client: AppOptions, options: OpenOptions): Promise<Opened> {
  const stop = async (graceMs: number): Promise<void> => {
    if (!release()) return;
    await waitForDrainingCopies(node, client, graceMs, options.suspectMs ?? CORE_DEFAULTS.suspectMs);
    await node.stop();
  };
  try {
    const { id, url, stopped, status } = node;
    return { app: startApp(client, { stop }), node: { id, url, stopped, status } };
  } catch (error) {
    await stop(0);
    throw error;
  }
}

/** The own node comes first, and is reached without a socket. A single node's stored view may name an old address. */
function routesOf(node: RunningNode, { cluster }: NodeSettings, transport: Transport): AppOptions {
  const own = cluster?.find(({ id }) => id === node.id)?.url ?? node.advertised;
  const names = [own, node.advertised].map(canonicalUrl);
  const isOwn = (url: string): boolean => cluster === undefined || names.includes(canonicalUrl(url));
  return {
    cluster: Object.fromEntries([[node.id, own], ...(cluster ?? []).map(({ id, url }) => [id, url])]),
    transport: {
      dial: (url, handler) => (isOwn(url) ? node.dial(handler) : transport.dial(url, handler)),
      listen: (...all) => transport.listen(...all),
    },
  };
}

async function start(
  settings: NodeSettings,
  options: OpenOptions,
  transport: Transport,
): Promise<RunningNode | undefined> {
  const { tls, machines = [] } = options;
  const observer = reporterOf(options.observer);
  const program = threadProgram(settings);
  const currentTls = typeof tls === "object" ? () => tls : tls;
  let node =
    whyNoThread(options) ??
    (program === undefined
      ? "viewstamp is bundled"
      : await startThread({ program, settings, tls: currentTls, observer }));
  if (typeof node === "string") {
    const { startInMainThread } = await import("./main-thread.ts");
    node = await startInMainThread(settings, { machines, transport, observer, thread: `main thread: ${node}` });
  }
  const effect =
    settings.cluster === undefined ? "calls fail until it is opened again" : "this process is now only a client";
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

/** The build keeps this file beside the thread's program. `new URL(…)` would make bundlers copy that as an asset. */
function threadProgram({ modules }: NodeSettings): string | undefined {
  const [, folder, extension] = /^(.*\/host)\/open-app\.c?([jt]s)(\?.*)?$/.exec(import.meta.url ?? "") ?? [];
  if (folder === undefined) return undefined;
  const shared = `${folder}/viewstamp-thread.${extension}`;
  if (!shared.startsWith("file:")) return shared;
  // The standalone build loads faster, but the user's modules would load the package a second time beside it.
  const programs = modules.length > 0 ? [shared] : [`${folder}/standalone/viewstamp-thread.js`, shared];
  return programs.find((url) => existsSync(fileURLToPath(url)));
}
