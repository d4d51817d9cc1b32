/**
 * Validates the options of a replica and fills in the defaults.
 * @module
 */
import * as v from "valibot";
import { webSocket } from "../../transports/websocket.ts";
import { normalizeAddress, parseNamedCluster } from "../client/cluster-list.ts";
import { canonicalUrl } from "../client/options.ts";
import type { AnyMachine } from "../machine/definition.ts";
import type { MachineFault } from "../machine/parts.ts";
import { checkMachines, replicated } from "../machine/replicated.ts";
import { withSystem } from "../machine/system.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { withoutSystem } from "../protocol/machine-versions.ts";
import { CORE_DEFAULTS, type CoreOptions } from "../protocol/options.ts";
import type { Storage } from "../protocol/storage.ts";
import { MAX_FRAME_BYTES, type Transport } from "../protocol/transport.ts";
import type { NodeId } from "../protocol/view.ts";
import { type Address, HAND_LIMITS, type ReplicaEvent, type ReplicaSetup, tellObserver } from "../replica/contract.ts";
import { realBrain } from "../replica/core-factory.ts";
import { withinOpenFiles } from "../replica/net/connection-limits.ts";
import { memoryDefaults } from "../rsm/memory-defaults.ts";
import { systemEnvironment } from "./environment.ts";
import { heapLimitBytes } from "./heap-limit.ts";
import type { Host } from "./host.ts";
import { runtimeName } from "./runtime.ts";

/** Options of `startReplica`. Times are milliseconds, sizes are bytes. */
export interface ReplicaOptions extends Partial<CoreOptions> {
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
   * this limit if the process may not open enough files (`ulimit -n`).
   * @default 10_000
   */
  readonly maxClients?: number;
  /**
   * The cluster's secret, at least 32 characters: `viewstamp secret` prints one. Peers must prove it, and clients need a
   * credential signed with it. During a rotation, give a list; all are accepted. Default: anyone may connect.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * With `secret`: also admit peers and clients that present no proof, with every right. Use it only while securing a
   * running cluster; `status` lists them under `anonymous`.
   * @default false
   */
  readonly allowAnonymous?: boolean | undefined;
  /** Receives the node's events, for logging. Exceptions are ignored. Default: the node is silent. */
  readonly observer?: (event: ReplicaEvent) => void;
  /**
   * Cancels the start, which then rejects with `Closed`. A start can take minutes, because a node waits for its own host
   * name to resolve. The signal has no effect on a node that has started.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options once `cluster` is parsed. */
type Named = Omit<ReplicaOptions, "cluster"> & { readonly cluster: Readonly<Record<NodeId, string>> };

const MAX_ID_LENGTH = 64;
const MAX_URL_LENGTH = 2048;
const LONGEST_MS = 24 * 3600 * 1000;
const MOST_BYTES = 1024 * 1024 * 1024;
/** A returning peer may be sent this much twice at once; beyond `maxQueuedBytes` it would be disconnected each time. */
const MOST_IN_FLIGHT = HAND_LIMITS.maxQueuedBytes / 4;
/** What is around a body, an entry or a message in a frame fits into this. */
const FRAME_SLACK = 16 * 1024;

function whole(least: number, most: number): v.GenericSchema<number> {
  const text = `must be a whole number from ${least} to ${most}`;
  return v.pipe(v.number(text), v.integer(text), v.minValue(least, text), v.maxValue(most, text));
}

const percent = "must be a number from 0 to 50";
const id = v.pipe(
  v.string("must be a string"),
  v.regex(/^[\w.-]+$/, 'must be letters, digits, ".", "_" and "-"'),
  v.maxLength(MAX_ID_LENGTH, `must have at most ${MAX_ID_LENGTH} characters`),
);
const address = v.pipe(
  v.string("must be an address"),
  v.maxLength(MAX_URL_LENGTH, `must have at most ${MAX_URL_LENGTH} characters`),
  v.check((url) => canonicalUrl(url) !== undefined, 'must be an address like "ws://host:7001"'),
);

const schema = v.strictObject({
  id,
  cluster: v.pipe(
    v.custom<object>((value) => !Array.isArray(value), 'must name each node: { a: "ws://host:7001", … }'),
    v.record(id, address, 'must name each node: { a: "ws://host:7001", … }'),
  ),
  machine: v.optional(v.unknown()),
  machines: v.optional(v.unknown()),
  storage: v.custom<Storage>((value) => hasMethods(value, "open", "write"), "must be a storage: fileStorage(dir)"),
  transport: v.optional(
    v.custom<Transport>((value) => hasMethods(value, "dial", "listen"), "must be a transport: webSocket()"),
  ),
  listen: v.optional(address),
  advertise: v.optional(address),
  maxClients: v.optional(whole(1, 1_000_000)),
  // Checked by `parseSecrets`, whose errors never show the value.
  secret: v.optional(v.unknown()),
  allowAnonymous: v.optional(v.boolean("must be true or false")),
  observer: v.optional(v.function("must be a function")),
  signal: v.optional(v.custom<AbortSignal>((value) => hasMethods(value, "addEventListener"), "must be an AbortSignal")),
  heartbeatMs: v.optional(whole(5, 60_000)),
  suspectMs: v.optional(whole(15, 600_000)),
  minSuspectMs: v.optional(whole(200, 600_000)),
  minCopies: v.optional(whole(1, 100)),
  forgetAfterMs: v.optional(whole(1000, 365 * LONGEST_MS)),
  driftPercent: v.optional(v.pipe(v.number(percent), v.minValue(0, percent), v.maxValue(50, percent))),
  maxBodyBytes: v.optional(whole(1024, MAX_FRAME_BYTES / 2)),
  maxInvokeBytes: v.optional(whole(1024, MAX_FRAME_BYTES / 2)),
  maxInFlightBytes: v.optional(whole(1024, MOST_IN_FLIGHT)),
  maxPendingEntries: v.optional(whole(1, 10_000_000)),
  maxPendingBytes: v.optional(whole(1024, MOST_BYTES)),
  maxSessionReplies: v.optional(whole(1, 1_000_000)),
  maxRetainedReplyBytes: v.optional(whole(1024, Number.MAX_SAFE_INTEGER)),
  maxStateBytes: v.optional(whole(1024, Number.MAX_SAFE_INTEGER)),
  snapshotEveryEntries: v.optional(whole(16, Number.MAX_SAFE_INTEGER)),
  acceptResultsThrough: v.optional(whole(1, Number.MAX_SAFE_INTEGER)),
  maxSessions: v.optional(whole(1, 10_000_000)),
  maxSubscriptions: v.optional(whole(0, 10_000_000)),
  minSessionTtlMs: v.optional(whole(50, LONGEST_MS)),
  maxSessionTtlMs: v.optional(whole(50, LONGEST_MS)),
  snapshotEveryBytes: v.optional(whole(1024, Number.MAX_SAFE_INTEGER)),
});

/**
 * Everything a replica needs, defaults filled in.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function setupOf(given: ReplicaOptions, { security, maxOpenFiles }: Host = {}): ReplicaSetup {
  const options = withStandardAddresses(given);
  checkShape(options);
  if (options.secret !== undefined && security === undefined)
    throw invalid("secret", "only startReplica takes a secret: an in-process cluster has no network to protect");
  if (options.allowAnonymous === true && security === undefined)
    throw invalid("allowAnonymous", "allowAnonymous needs a secret: without one, a node admits everyone anyway");
  const { cluster, machine, machines, storage, transport = webSocket(), observer } = options;
  const { own, listen, advertise } = addressesOf(options);
  checkDialed(options, transport);
  if ((machine === undefined) === (machines === undefined))
    throw invalid("machine", "give exactly one of the options machine and machines");
  const all = checkMachines(machines ?? (machine as AnyMachine));
  const listed = Object.entries(cluster).map(([id, url]): Address => ({ id, url }));
  const core = coreOptionsOf(options, listed.length);
  const trace = (fault: MachineFault): void => tellObserver(observer, { event: "warning", text: textOf(fault) });
  return {
    id: options.id,
    cluster: own === undefined ? [...listed, { id: options.id, url: advertise ?? listen }] : listed,
    listen,
    advertise,
    storage,
    transport,
    machine: () => replicated(withSystem(all), { trace, maxReplyBytes: core.maxBodyBytes }),
    machines: withoutSystem(all),
    options: core,
    limits: {
      ...HAND_LIMITS,
      ...withinOpenFiles(
        { maxClients: options.maxClients ?? HAND_LIMITS.maxClients, maxStrangers: HAND_LIMITS.maxStrangers },
        maxOpenFiles,
        listed.length,
      ),
      // Commands wait in order rather than be refused, so this stays well below the limit at which the core refuses.
      maxBacklog: Math.max(HAND_LIMITS.maxBacklog, Math.floor(core.maxPendingEntries / 5)),
      // Three times there and back: for TCP, the WebSocket and the hello.
      helloMs: Math.max(HAND_LIMITS.helloMs, 4 * core.suspectMs),
    },
    security,
    environment: systemEnvironment,
    runtime: runtimeName(),
    makeBrain: realBrain,
    observer,
    tap: undefined,
  };
}

/** Nodes accept the same spellings as clients. Anything else is left for `checkShape`, which names the option. */
function withStandardAddresses(given: ReplicaOptions): Named {
  if (typeof given !== "object" || given === null) return given;
  const { cluster, listen, advertise } = given;
  const standard = (url: string): string => {
    try {
      const isAccepted =
        canonicalUrl(url) !== undefined && (given.transport ?? webSocket()).refusal?.(url) === undefined;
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

function checkShape(options: unknown): void {
  const parsed = v.safeParse(schema, options, { abortPipeEarly: true });
  const issue = parsed.issues?.[0];
  if (issue === undefined) return;
  const path = v.getDotPath(issue);
  if (path === null) throw invalid("options", "the options of a replica must be an object");
  const name = path.split(".")[0] as string;
  if (issue.type === "strict_object") {
    const known = Object.keys(schema.entries);
    if (!known.includes(name))
      throw invalid(name, `a replica has no option "${name}"; its options are: ${known.join(", ")}`);
    throw invalid(name, `${name} is missing${Object.hasOwn(usual, name) ? `: give one, such as ${usual[name]}` : ""}`);
  }
  throw invalid(name, `${path} ${issue.message}, not ${shown(issue.input)}`);
}

const usual: Readonly<Record<string, string>> = {
  storage: 'fileStorage("data/a")',
  cluster: '{ a: "ws://host:7001", … }',
};

function shown(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, 100));
  if (typeof value === "function") return "a function";
  if (Array.isArray(value)) return "a list";
  return typeof value === "object" && value !== null ? "an object" : String(value);
}

interface Addresses {
  readonly own: string | undefined;
  readonly listen: string;
  readonly advertise: string | undefined;
}

function addressesOf({ id, cluster, listen, advertise }: Named): Addresses {
  const urls = Object.entries(cluster);
  if (urls.length === 0) throw invalid("cluster", "cluster is empty: name every node with its address");
  const own = Object.hasOwn(cluster, id) ? cluster[id] : undefined;
  const at = listen ?? own;
  if (at === undefined)
    throw invalid(
      "cluster",
      `cluster has no node "${id}": add it to the list, or set listen if the node joins through "viewstamp members add"`,
    );
  const byUrl = new Map<string, string>();
  for (const [node, url] of urls) {
    const other = byUrl.get(canonicalUrl(url) as string);
    if (other !== undefined)
      throw invalid("cluster", `"${other}" and "${node}" have the same address: give each node its own`);
    byUrl.set(canonicalUrl(url) as string, node);
    if (urls.length > 1 && new URL(url).port === "0")
      throw invalid("cluster", `the address of "${node}" has port 0: the other nodes need its real port`);
  }
  const told = advertise ?? own;
  if (told === undefined && /^(0\.0\.0\.0|\[::\])$/.test(new URL(at).hostname))
    throw invalid("advertise", `${at} listens on all interfaces: set advertise to the address that other nodes dial`);
  return { own, listen: at, advertise: told !== undefined && new URL(told).port === "0" ? undefined : told };
}

/** What the others cannot dial is found out here, not by waiting for them. Port 0 is this node's own business. */
function checkDialed({ cluster, advertise }: Named, transport: Transport): void {
  for (const url of [...Object.values(cluster), ...(advertise === undefined ? [] : [advertise])]) {
    const refusal = new URL(url).port === "0" ? undefined : transport.refusal?.(url);
    if (refusal !== undefined) throw invalid(url === advertise ? "advertise" : "cluster", refusal);
  }
}

function coreOptionsOf(given: ReplicaOptions, nodes: number): CoreOptions {
  const names = Object.keys(CORE_DEFAULTS) as (keyof CoreOptions)[];
  const chosen = Object.fromEntries(names.flatMap((name) => (given[name] === undefined ? [] : [[name, given[name]]])));
  const options: CoreOptions = {
    ...CORE_DEFAULTS,
    ...memoryDefaults(heapLimitBytes()),
    minCopies: Math.min(CORE_DEFAULTS.minCopies, nodes),
    minSuspectMs: given.suspectMs ?? CORE_DEFAULTS.minSuspectMs,
    ...chosen,
  };
  checkRelations(options, nodes);
  return options;
}

function checkRelations(options: CoreOptions, nodes: number): void {
  const { heartbeatMs, suspectMs, minCopies, forgetAfterMs, minSessionTtlMs, maxSessionTtlMs } = options;
  const { maxBodyBytes, maxInvokeBytes, maxInFlightBytes, maxPendingBytes } = options;
  if (suspectMs <= 2 * heartbeatMs)
    throw invalid("suspectMs", `suspectMs (${suspectMs}) must exceed twice heartbeatMs (${heartbeatMs})`);
  if (minCopies > nodes)
    throw invalid("minCopies", `minCopies (${minCopies}) must not exceed the ${nodes} nodes of the cluster`);
  if (forgetAfterMs !== undefined && forgetAfterMs <= 2 * suspectMs)
    throw invalid("forgetAfterMs", `forgetAfterMs (${forgetAfterMs}) must exceed twice suspectMs (${suspectMs})`);
  if (minSessionTtlMs > maxSessionTtlMs)
    throw invalid("minSessionTtlMs", `minSessionTtlMs (${minSessionTtlMs}) must not exceed maxSessionTtlMs`);
  if (maxInvokeBytes + maxBodyBytes > MAX_FRAME_BYTES - FRAME_SLACK)
    throw invalid("maxBodyBytes", `maxBodyBytes and maxInvokeBytes must fit into one frame of ${MAX_FRAME_BYTES}`);
  if (maxInFlightBytes < maxInvokeBytes || maxInFlightBytes < maxBodyBytes)
    throw invalid("maxInFlightBytes", "maxInFlightBytes must be at least maxInvokeBytes and maxBodyBytes");
  if (maxPendingBytes < maxBodyBytes) throw invalid("maxPendingBytes", "maxPendingBytes must be at least maxBodyBytes");
}

function hasMethods(value: unknown, ...names: readonly string[]): boolean {
  if (typeof value !== "object" || value === null) return false;
  const methods = value as Readonly<Record<string, unknown>>;
  return names.every((name) => typeof methods[name] === "function");
}

function textOf({ machine, where, viewstamp, error }: MachineFault): string {
  const place = viewstamp === undefined ? "" : ` at ${viewstamp.vid}.${viewstamp.seqno}`;
  const why = error instanceof Error ? error.message : String(error);
  const advice = where === "migrate" ? MIGRATE_ADVICE : "";
  return `machine "${machine}" failed in ${where}${place}: ${why}${lineOf(error)}${advice}`;
}

/** Where in the machine's code it was thrown. */
function lineOf(error: unknown): string {
  const [, line] = /\n\s*at ([^\n]+)/.exec((error instanceof Error && error.stack) || "") ?? [];
  return line === undefined ? "" : ` (at ${line})`;
}

const MIGRATE_ADVICE =
  ". The previous version keeps running: fix migrate under the same version number, then restart the nodes one by one";

function invalid(option: string, text: string): ViewstampError {
  return new ViewstampError("InvalidOptions", text, { data: { option } });
}
