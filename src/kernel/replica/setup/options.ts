/**
 * Defines the options of `startReplica`, and checks their shape and their addresses.
 * @module
 */
import {
  canonicalUrl,
  normalizeAddress,
  parseNamedCluster,
  refusePassword,
} from "../../client/connection/cluster-list.ts";
import type { AnyMachine } from "../../machine/definitions/definition.ts";
import {
  checkId,
  checkOption,
  checkWhole,
  invalidOption,
  refuseUnknown,
  shownValue,
} from "../../protocol/option-checks.ts";
import type { TuningOptions } from "../../protocol/options.ts";
import type { Storage } from "../../protocol/storage.ts";
import type { Transport } from "../../protocol/transport.ts";
import type { NodeId } from "../../protocol/view.ts";
import type { ReplicaEvent } from "../contract.ts";
import { CORE_NAMES } from "./core-options.ts";

/** Options of `startReplica`. Times are milliseconds, sizes are bytes. */
export interface ReplicaOptions extends Partial<TuningOptions> {
  /** This node's id: up to 64 letters, digits, `.`, `_` and `-`. A data directory stays bound to its id. */
  readonly id: NodeId;
  /**
   * Every node's id and address, the same on all nodes: `{ a: "ws://host:7001", … }` or `"a=ws://host:7001,b=…"`. A new
   * cluster starts once all of them are up. Two nodes have no fault tolerance: use three or five.
   */
  readonly cluster: Readonly<Record<NodeId, string>> | string;
  /** The machine to replicate. Give either this or `machines`. */
  readonly machine?: AnyMachine;
  /** Several machines in one cluster; clients call them by name. */
  readonly machines?: readonly AnyMachine[];
  /** This node's own storage: `fileStorage(dir)`, or `memoryStorage()` for tests. */
  readonly storage: Storage;
  /** The network transport. Default: `webSocket()`. */
  readonly transport?: Transport;
  /** The address to listen on. Default: this node's address in `cluster`. */
  readonly listen?: string;
  /** The address that peers and clients dial. Default: this node's address in `cluster`. */
  readonly advertise?: string;
  /**
   * The most client connections. Further clients are refused with `Overloaded` and retry with back-off. The node lowers
   * this limit if the process may not open enough files (`ulimit -n`). Set it yourself on Windows, and on Deno outside
   * Linux or without `-A`, where a node cannot read its limit on open files.
   *
   * A node that is short of memory for its connections answers HTTP requests with status 503, and disconnects the
   * clients that read most slowly.
   * @default 10_000, or fewer below a heap limit of 1 GiB
   */
  readonly maxClients?: number;
  /**
   * The cluster's secret, at least 32 characters: `viewstamp secret` prints one. Peers must prove that they know it,
   * and clients need a credential signed with it. During a rotation, give a list; all are accepted. Only a node on
   * loopback needs no secret.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * Admits unauthenticated peers and clients, with every right. A node without a `secret` needs this option if other
   * hosts can reach it, or if it last ran with a secret. With a `secret`, `status` lists them under `anonymous`.
   * @default false
   */
  readonly allowAnonymous?: boolean | undefined;
  /** Receives the node's events, for logging. Exceptions are ignored. Default: the node is silent. */
  readonly observer?: (event: ReplicaEvent) => void;
  /**
   * Cancels the start, which then rejects with `Closed`. A start can take minutes, because a node waits for its own
   * host name to resolve. The signal has no effect on a node that has started.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options once `cluster` is parsed. */
type Named = Omit<ReplicaOptions, "cluster"> & { readonly cluster: Readonly<Record<NodeId, string>> };

const MAX_URL_LENGTH = 2048;
const NODE_NAMES: readonly Exclude<keyof ReplicaOptions, keyof TuningOptions>[] = [
  "id",
  "cluster",
  "machine",
  "machines",
  "storage",
  "transport",
  "listen",
  "advertise",
  "maxClients",
  "secret",
  "allowAnonymous",
  "observer",
  "signal",
];
const CLUSTER_EXAMPLE = '{ a: "ws://host:7001", … }';

/** Normalizes the addresses as clients do. Invalid values are left for `checkShape`, whose errors name the option. */
export function withStandardAddresses(given: ReplicaOptions, defaultTransport: () => Transport): Named {
  if (typeof given !== "object" || given === null || Array.isArray(given)) return given as Named;
  const { cluster, listen, advertise } = given;
  for (const [option, value] of Object.entries({ cluster, listen, advertise })) refusePassword(value, option);
  const standard = (url: string): string => {
    try {
      const isAccepted =
        canonicalUrl(url) !== undefined && (given.transport ?? defaultTransport()).refusal?.(url) === undefined;
      return isAccepted ? url : normalizeAddress(url);
    } catch {
      return url;
    }
  };
  const isRecord = typeof cluster === "object" && cluster !== null && !Array.isArray(cluster);
  return {
    ...given,
    ...(typeof cluster === "string" && { cluster: parseNamedCluster(cluster) }),
    ...(isRecord && { cluster: Object.fromEntries(Object.entries(cluster).map(([id, url]) => [id, standard(url)])) }),
    ...(listen !== undefined && { listen: standard(listen) }),
    ...(advertise !== undefined && { advertise: standard(advertise) }),
  } as Named;
}

/** Does not check `secret`: these errors show the invalid value, so `parseSecrets` checks it instead. */
export function checkShape(options: Named): void {
  if (typeof options !== "object" || options === null)
    throw invalidOption("options", "the options of a replica must be an object");
  refuseUnknown(options, [...NODE_NAMES, ...CORE_NAMES], "a replica");
  for (const [name, example] of Object.entries({
    id: '"a"',
    cluster: CLUSTER_EXAMPLE,
    storage: 'fileStorage("data/a")',
  })) {
    if (!(name in options)) throw invalidOption(name, `${name} is missing: give one, such as ${example}`);
  }
  const { id, cluster, storage, transport, listen, advertise, maxClients, allowAnonymous, observer, signal } = options;
  checkId("id", "id", id);
  if (typeof cluster !== "object" || cluster === null || Array.isArray(cluster))
    throw invalidOption("cluster", `cluster must name each node: ${CLUSTER_EXAMPLE}, not ${shownValue(cluster)}`);
  for (const [node, url] of Object.entries(cluster)) {
    checkId("cluster", "an id in cluster", node);
    checkAddress("cluster", `cluster.${node}`, url);
  }
  checkOption(hasMethods(storage, "open", "write"), "storage", "a storage: fileStorage(dir)", storage);
  if (transport !== undefined)
    checkOption(hasMethods(transport, "dial", "listen"), "transport", "a transport: webSocket()", transport);
  if (listen !== undefined) checkAddress("listen", "listen", listen);
  if (advertise !== undefined) checkAddress("advertise", "advertise", advertise);
  if (maxClients !== undefined) checkWhole("maxClients", maxClients, 1, 1_000_000);
  if (allowAnonymous !== undefined)
    checkOption(typeof allowAnonymous === "boolean", "allowAnonymous", "true or false", allowAnonymous);
  if (observer !== undefined) checkOption(typeof observer === "function", "observer", "a function", observer);
  if (signal !== undefined) checkOption(hasMethods(signal, "addEventListener"), "signal", "an AbortSignal", signal);
}

function checkAddress(option: string, label: string, url: unknown): void {
  const refuse = (rule: string): Error => invalidOption(option, `${label} must ${rule}, not ${shownValue(url)}`);
  if (typeof url === "string" && url.length > MAX_URL_LENGTH) throw refuse(`have at most ${MAX_URL_LENGTH} characters`);
  if (typeof url !== "string" || canonicalUrl(url) === undefined) throw refuse('be an address like "ws://host:7001"');
}

interface Addresses {
  readonly own: string | undefined;
  readonly listen: string;
  readonly advertise: string | undefined;
}

export function addressesOf({ id, cluster, listen, advertise }: Named): Addresses {
  const urls = Object.entries(cluster);
  if (urls.length === 0) throw invalidOption("cluster", "cluster is empty: name every node with its address");
  const own = Object.hasOwn(cluster, id) ? cluster[id] : undefined;
  const at = listen ?? own;
  if (at === undefined)
    throw invalidOption(
      "cluster",
      `cluster has no node "${id}": add it to the list, or set listen if the node joins through "viewstamp members add"`,
    );
  const byUrl = new Map<string, string>();
  for (const [node, url] of urls) {
    const other = byUrl.get(canonicalUrl(url) as string);
    if (other !== undefined)
      throw invalidOption("cluster", `"${other}" and "${node}" have the same address: give each node its own`);
    byUrl.set(canonicalUrl(url) as string, node);
    if (urls.length > 1 && new URL(url).port === "0")
      throw invalidOption("cluster", `the address of "${node}" has port 0: the other nodes need its real port`);
  }
  const advertised = advertise ?? own;
  if (advertised === undefined && /^(0\.0\.0\.0|\[::\])$/.test(new URL(at).hostname))
    throw invalidOption(
      "advertise",
      `${at} listens on all interfaces: set advertise to the address that other nodes dial`,
    );
  return {
    own,
    listen: at,
    advertise: advertised !== undefined && new URL(advertised).port === "0" ? undefined : advertised,
  };
}

/**
 * Refuses addresses that the transport cannot dial, because the node would otherwise wait forever without an error.
 * Port 0 is never dialed.
 */
export function checkDialed({ cluster, advertise }: Named, transport: Transport): void {
  for (const url of [...Object.values(cluster), ...(advertise === undefined ? [] : [advertise])]) {
    const refusal = new URL(url).port === "0" ? undefined : transport.refusal?.(url);
    if (refusal !== undefined) throw invalidOption(url === advertise ? "advertise" : "cluster", refusal);
  }
}

function hasMethods(value: unknown, ...names: readonly string[]): boolean {
  if (typeof value !== "object" || value === null) return false;
  const methods = value as Readonly<Record<string, unknown>>;
  return names.every((name) => typeof methods[name] === "function");
}
