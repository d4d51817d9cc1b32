/**
 * The options with which every client command reaches a cluster.
 * @module
 */

import { ADDRESS_FORM, parseAddress } from "../../transports/websocket/address.ts";
import { type WebSocketOptions, webSocket } from "../../transports/websocket.ts";
import { readCredential, readTls } from "../hosting/setup/setting-source.ts";
import {
  type GivenAddress,
  normalizeAddress,
  parseClusterList,
  parseNamedCluster,
} from "../kernel/client/connection/cluster-list.ts";
import type { ClientCredential } from "../kernel/client/options.ts";
import { checkId, MAX_TIMEOUT_MS } from "../kernel/protocol/option-checks.ts";
import type { Transport } from "../kernel/protocol/transport.ts";
import { type Arguments, sourceOf } from "./arguments.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpec, OptionSpecs } from "./option-spec.ts";
import { clientTlsOptions, credentialOptions } from "./security-options.ts";

export const clusterOption: OptionSpec = {
  type: "string",
  value: "LIST",
  required: true,
  or: "data",
  environment: true,
  help: "the addresses of one or more nodes: ws://host:7001,… or a=ws://host:7001,…",
};

export const dataOption: OptionSpec = {
  type: "string",
  value: "DIR",
  environment: true,
  help: "the data directory of an application that runs on this machine",
};

const DEFAULT_TIMEOUT_MS = 10_000;
/** The default limit of `status --wait`. */
export const WAIT_TIMEOUT_MS = 300_000;

export const timeoutOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: `give up if the cluster does not answer within MS (default ${DEFAULT_TIMEOUT_MS})`,
};

/** A command's own options, with those that reach the cluster. */
export function clientOptions(own: OptionSpecs): OptionSpecs {
  return { cluster: clusterOption, data: dataOption, ...own, ...credentialOptions, ...clientTlsOptions };
}

/** The options with which the library's clients connect. */
export interface ClusterAccess {
  readonly cluster: readonly string[];
  readonly transport: Transport;
  readonly credential: ClientCredential | undefined;
}

export function accessOf(args: Arguments): ClusterAccess {
  const listed = nodesOf(args).map(({ url }) => url);
  // The directory's node comes first, and knows its own cluster. The others in its list may belong to another.
  const cluster = args.reached === undefined ? listed : listed.slice(0, 1);
  const { transport = transportOf(args), credentials } = args.reached ?? {};
  return { cluster, transport, credential: readCredential(sourceOf(args), "Unauthorized") ?? credentials };
}

export function transportOf(
  args: Arguments,
  options: Pick<WebSocketOptions, "origins" | "idleTimeoutMs"> = {},
): Transport {
  return webSocket({ ...options, tls: readTls(sourceOf(args)) });
}

export function timeoutOf(args: Arguments, fallback: number = DEFAULT_TIMEOUT_MS): number {
  return args.number("timeout-ms", fallback, 1, MAX_TIMEOUT_MS);
}

export function nodesOf(args: Arguments): GivenAddress[] {
  if (args.reached !== undefined) return Object.entries(args.reached.cluster).map(([id, url]) => ({ id, url }));
  const nodes = parseClusterList(args.text("cluster"), args.label("cluster"));
  for (const { url } of nodes) checkedAddress(url, args.label("cluster"));
  return nodes;
}

/** Parses a `--cluster` list that must give every node an id. */
export function namedNodesOf(args: Arguments): Record<string, string> {
  const nodes = parseNamedCluster(args.text("cluster"), args.label("cluster"));
  for (const url of Object.values(nodes)) checkedAddress(url, args.label("cluster"));
  return nodes;
}

/** Returns the address in its standard form. Port 0 is allowed, because a node can listen there. */
export function checkedAddress(text: string, label: string): string {
  const url = normalizeAddress(text, label);
  if (parseAddress(url) !== undefined) return url;
  throw new UsageError(`${label} has ${JSON.stringify(url)}, which is not an address of the form ${ADDRESS_FORM}`);
}

export function checkedId(id: string, label: string): string {
  checkId("id", label, id);
  return id;
}
