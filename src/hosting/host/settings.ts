/**
 * Completes the options of `open` from the environment, and checks those that the node does not check itself.
 * @module
 */
import { existsSync, realpathSync } from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { isMainThread } from "node:worker_threads";
import { addressesOf, type GivenAddress } from "../../kernel/client/connection/cluster-list.ts";
import {
  checkId,
  checkNumber,
  checkOption,
  invalidOption,
  MAX_TIMEOUT_MS,
  refuseUnknown,
} from "../../kernel/protocol/option-checks.ts";
import { CORE_NAMES } from "../../kernel/replica/setup/core-options.ts";
import { asStorageError } from "../../kernel/storage/errors.ts";
import { refuseDoomedPath } from "../../kernel/storage/file/doomed-paths.ts";
import { APP_OPTION_NAMES } from "../setup/app-client.ts";
import { environmentSource, requireVariables, withEnvironment } from "../setup/app-environment.ts";
import { heapLimitBytes, memoryLimitBytes } from "../setup/heap-limit.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import { FILE_SETTINGS, readTls } from "../setup/setting-source.ts";
import { flagOf, NODE_SETTINGS, parseListen, readSettings, type Settings } from "../setup/settings.ts";
import type { NodeSettings } from "./contract.ts";

/** Longer than a previous process takes to close with the default grace. */
const DATA_WAIT_MS = 15_000;
/** The rest is the application's, whether the two share a heap or only a container. */
const NODE_HEAP_SHARE = 1 / 2;

const VARIABLE_NAMES = [...Object.keys(NODE_SETTINGS), "dataWaitMs"];
export const SOCKET_NAMES = ["tls", "origins", "server", "idleTimeoutMs"] as const;
const OTHER_NAMES = ["machinesUrl", "observer", "exitOnStop"];
const SWITCH_NAMES = ["shared", "create", "replace", "thread"] as const;

/** @throws {ViewstampError} `InvalidOptions` */
export function completed(given: OpenOptions): OpenOptions {
  const lists = [VARIABLE_NAMES, APP_OPTION_NAMES, OTHER_NAMES, SWITCH_NAMES, SOCKET_NAMES];
  const names = [...new Set(lists.flat())].filter((name) => name !== "inlineSync");
  refuseUnknown(given, names, "open");
  const [socketOption] = Object.keys(picked(given, SOCKET_NAMES));
  if (given.transport !== undefined && socketOption !== undefined)
    throw invalidOption(socketOption, `with transport, pass ${socketOption} to webSocket() instead`);
  const source = environmentSource();
  // Ignoring the file could leave the node without its secret.
  if (source.text("config") !== undefined)
    throw invalidOption("config", "open reads no config file: unset VIEWSTAMP_CONFIG, and use options or variables");
  const unset = VARIABLE_NAMES.filter((name) => Object(given)[name] === undefined);
  const merged: OpenOptions = {
    ...readSettings(source, unset),
    machinesUrl: source.text("machine"),
    tls: given.tls ?? readTls(source),
    ...picked(given, names),
  };
  const options = withEnvironment(merged, source);
  const { data, cluster, observer, exitOnStop = false } = options;
  if (data !== undefined) requireVariables([...unset.map(flagOf), "secret", ...FILE_SETTINGS]);
  if (data === undefined && cluster === undefined)
    throw invalidOption(
      "data",
      'open needs { data: "./data" } to run a node in this process, or { cluster: "ws://host:7001" } to connect to ' +
        "one; VIEWSTAMP_DATA and VIEWSTAMP_CLUSTER set them too",
    );
  checkOption(observer === undefined || typeof observer === "function", "observer", "a function", observer);
  for (const [name, value] of Object.entries(picked(options, SWITCH_NAMES)))
    checkOption(typeof value === "boolean", name, "true or false", value);
  const isExitOnStop = typeof exitOnStop === "boolean" || typeof exitOnStop === "function";
  checkOption(isExitOnStop, "exitOnStop", "true, false or a function", exitOnStop);
  if (exitOnStop && !isMainThread)
    throw invalidOption(
      "exitOnStop",
      "exitOnStop needs the main thread, where signals arrive: call app.close() instead",
    );
  return options;
}

/** @throws {ViewstampError} `InvalidOptions` */
export function nodeSettingsOf(options: OpenOptions & Settings): NodeSettings {
  const { data, id, advertise, origins = [], idleTimeoutMs, machines = [], machinesUrl } = options;
  checkOption(typeof data === "string" && /^[^\0]+$/.test(data), "data", "the path of a directory", data);
  refuseDoomedPath(data);
  if (id !== undefined) checkId("id", "id", id);
  const cluster = options.cluster === undefined ? undefined : addressesOf(options.cluster, options.transport);
  if (options.server !== undefined && cluster === undefined && options.listen === undefined)
    throw invalidOption(
      "listen",
      'server needs the address of the node on it, as in listen: "ws://host:8080/viewstamp"',
    );
  return {
    data: realPathOf(resolve(data)),
    dataWaitMs: checkNumber("dataWaitMs", options.dataWaitMs ?? DATA_WAIT_MS, 0, MAX_TIMEOUT_MS),
    shared: options.shared === true,
    cluster,
    id,
    hostId: cluster === undefined || id !== undefined ? "" : hostIdIn(cluster),
    listen: options.listen === undefined ? undefined : parseListen(options.listen),
    advertise,
    origins,
    idleTimeoutMs,
    inlineSync: options.inlineSync ?? true,
    heapBytes: Math.floor(heapLimitBytes() * NODE_HEAP_SHARE),
    memoryBytes: memoryLimitBytes(),
    modules: machinesUrl === undefined ? [] : [moduleUrlOf(machinesUrl)],
    machines: machines.map(({ name, version }) => ({ name, version })),
    replica: picked(options, [...CORE_NAMES, "maxClients", "secret", "allowAnonymous"]) as NodeSettings["replica"],
  };
}

/** Those of the named options that are set. */
export function picked(options: OpenOptions, names: readonly string[]): OpenOptions {
  return Object.fromEntries(
    Object.entries(options).filter(([name, value]) => names.includes(name) && value !== undefined),
  );
}

/** Some systems report the host's name with its domain. */
function hostIdIn(cluster: readonly GivenAddress[]): string {
  const name = hostname();
  return [name, name.split(".")[0]].find((one) => cluster.some(({ id }) => id === one)) ?? name;
}

function moduleUrlOf(given: NonNullable<OpenOptions["machinesUrl"]>): string {
  const text = typeof given === "string" ? given : given?.href;
  checkOption(typeof text === "string", "machinesUrl", "the URL or the path of a module", given);
  // A single letter before the colon is a drive.
  return /^[a-z]{2,}:/.test(text) ? text : pathToFileURL(resolve(text)).href;
}

/** One spelling for a directory, which may not exist yet. */
function realPathOf(path: string): string {
  if (!existsSync(path)) return dirname(path) === path ? path : join(realPathOf(dirname(path)), basename(path));
  try {
    return realpathSync(path);
  } catch (error) {
    throw asStorageError(error, path);
  }
}
