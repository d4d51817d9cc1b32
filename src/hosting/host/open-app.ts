/**
 * `open`: starts this process's node if it has one, and connects the handle.
 * @module
 */

import { inspect } from "node:util";
import { workerData } from "node:worker_threads";
import { webSocket } from "../../../transports/websocket.ts";
import { noteSchemasOf } from "../../kernel/machine/checks/asynchronous-input.ts";
import { invalidOption } from "../../kernel/protocol/option-checks.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { type AppHooks, calledMachines } from "../../services/app/app.ts";
import { AppShutdown } from "../../services/app/shutdown.ts";
import { APP_OPTION_NAMES, makeApp } from "../setup/app-client.ts";
import { originsBehind } from "../setup/app-environment.ts";
import { withVariablesNamed } from "../setup/blame.ts";
import { ignoreDroppedPromises } from "../setup/dropped-promises.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import { watchReloads } from "./advice.ts";
import type { NodeSettings, Takeover } from "./contract.ts";
import { exitOnStop } from "./exit-on-stop.ts";
import { exclusiveHandle, type Handle, sharedHandle } from "./handles.ts";
import { startInSomeThread } from "./own-node.ts";
import { mayHoldData, requireData } from "./reach.ts";
import { replaceHandle } from "./replace.ts";
import { reporterOf } from "./reporter.ts";
import { completed, nodeSettingsOf, picked, SOCKET_NAMES } from "./settings.ts";
import { type NodeShare, shareNode } from "./shared-nodes.ts";
import type { Threads } from "./threads.ts";

export async function openApp(given: OpenOptions, threads: Threads): Promise<Handle> {
  if (workerData?.viewstampRelease !== undefined)
    throw invalidOption(
      "machinesUrl",
      "the module of machinesUrl calls open: move the machines to a module of their own",
    );
  const options = completed(given);
  return openCompleted(options, threads).catch((error) => {
    throw withVariablesNamed(error, originsBehind(given, options));
  });
}

async function openCompleted(options: OpenOptions, threads: Threads): Promise<Handle> {
  const { data, cluster, machines = [], observer } = options;
  calledMachines(machines);
  const settings = data === undefined ? undefined : nodeSettingsOf(options);
  const target = settings?.data ?? inspect(cluster);
  const watch = watchReloads({ target, machines, modules: settings?.modules ?? [], observer: reporterOf(observer) });
  const shutdown = new AppShutdown(systemEnvironment);
  const create = (): Promise<Handle> => handleFor(options, settings, threads, { ...watch, shutdown });
  const opening = options.replace ? replaceHandle(target, create, shutdown.done) : create();
  if (options.exitOnStop) exitOnStop(opening, options, shutdown);
  const opened = await opening;
  watch.opened(opened.role);
  return opened;
}

/** `settings` is `undefined` without `data`. */
async function handleFor(
  options: OpenOptions,
  settings: NodeSettings | undefined,
  threads: Threads,
  hooks: AppHooks,
): Promise<Handle> {
  const transport = options.transport ?? webSocket(picked(options, SOCKET_NAMES));
  const client = { ...picked(options, APP_OPTION_NAMES), transport };
  const clientHandle = (): Handle => ({ ...makeApp(client, undefined, hooks), node: undefined });
  if (settings === undefined) return clientHandle();
  // The node may run in another thread, but ends with this one, in which the handle checks its input.
  for (const machine of options.machines ?? []) noteSchemasOf(machine);
  ignoreDroppedPromises();
  if (options.create === false && mayBeNode(settings))
    requireData(settings.data, "create: false (VIEWSTAMP_NO_CREATE)");
  const warn = (text: string): void => reporterOf(options.observer)({ event: "warning", text });
  const take = (dataWaitMs: number, takeover?: Takeover): Promise<NodeShare | undefined> =>
    shareNode(settings, () => startInSomeThread({ ...settings, dataWaitMs, takeover }, options, transport, threads));
  const nodeHandle = settings.shared ? sharedHandle : exclusiveHandle;
  const handle = mayBeNode(settings) ? await nodeHandle({ settings, client, take, warn, hooks }) : undefined;
  if (handle !== undefined) return handle;
  const app = clientHandle();
  const ids = settings.cluster?.flatMap(({ id }) => id ?? []).join(", ") || "none is named";
  warn(`this process is a client, because "${settings.id ?? settings.hostId}" is not among the nodes (${ids})`);
  return app;
}

/** Lets a client start without a thread, and without creating a directory. */
function mayBeNode({ cluster, id, hostId, data }: NodeSettings): boolean {
  return cluster === undefined || cluster.some((node) => node.id === (id ?? hostId)) || mayHoldData(data);
}
