/**
 * `viewstamp dev`: a whole cluster in one process, over real sockets, to try things out on one machine.
 * @module
 */
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { httpRoutes } from "../../hosting/setup/http-routes.ts";
import { refuseLostSecret } from "../../hosting/setup/lost-secret.ts";
import { resolveSetup } from "../../hosting/setup/replica-setup.ts";
import { readSettings } from "../../hosting/setup/settings.ts";
import { hostUptime } from "../../hosting/setup/uptime.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { TuningOptions } from "../../kernel/protocol/options.ts";
import type { NodeId } from "../../kernel/protocol/view.ts";
import type { ReplicaDriver } from "../../kernel/replica/replica.ts";
import { CORE_NAMES } from "../../kernel/replica/setup/core-options.ts";
import { startDriver } from "../../kernel/replica/start.ts";
import { fileStorage } from "../../kernel/storage/file.ts";
import { memoryStorage } from "../../kernel/storage/memory.ts";
import { type Arguments, sourceOf } from "../arguments.ts";
import type { Command } from "../command.ts";
import { transportOf } from "../connection.ts";
import { exitCode, exitCodeOf } from "../exit-codes.ts";
import { onInterruption } from "../interruption.ts";
import { machineOption, machinesOf } from "../machine-option.ts";
import { inFlagTerms, nodeOptions } from "../node-options.ts";
import { eventLogger } from "../output/event-log.ts";
import type { Terminal } from "../output/terminal.ts";

const MAX_NODES = 9;

export const dev: Command = {
  name: "dev",
  summary: "Run a whole cluster in one local process, for development",
  positionals: [],
  options: {
    nodes: { type: "string", value: "N", help: `the number of nodes, 1 to ${MAX_NODES} (default 3)` },
    port: {
      type: "string",
      value: "N",
      help: "the first node's port; the others use the next ones; 0 picks free ports (default 7001)",
    },
    data: { type: "string", value: "DIR", help: "store the data in DIR/a, DIR/b, … (default: in memory)" },
    machine: machineOption,
    // A handler that is edited between two runs with --data leads to a warning that names this flag.
    "accept-results-through": nodeOptions["accept-results-through"]!,
    "upgrade-after": nodeOptions["upgrade-after"]!,
    origins: {
      type: "string",
      value: "LIST",
      help: "web origins that may connect in addition to localhost: https://app.example,… or *",
    },
    json: { type: "boolean", help: "log each event as a line of JSON on standard output" },
  },
  details: [
    "Prints the value for --cluster or VIEWSTAMP_CLUSTER, and the dashboard's address on standard error. The nodes " +
      "listen on 127.0.0.1 and have no secret. They share one process, so they fail together; in production " +
      "run viewstamp serve on separate machines.",
    "The first SIGTERM or SIGINT closes the nodes. A second one exits at once.",
  ],
  run: (args, terminal) =>
    run(args, terminal).catch((error: unknown) => {
      throw inFlagTerms(error, args);
    }),
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const machines = await machinesOf(args);
  const cluster = await clusterOf(args);
  const list = Object.entries(cluster).map((node) => node.join("="));
  const isJson = args.has("json");
  let stopWatching = (): void => {};
  const ended = new Promise<number>((resolve) => {
    stopWatching = onInterruption(() => resolve(exitCode.ok));
  });
  const replicas: ReplicaDriver[] = [];
  try {
    for (const id of Object.keys(cluster)) replicas.push(await startOne(id, cluster, machines, args, terminal));
    if (!isJson) {
      terminal.data(list.join(","));
      terminal.message(`dashboard: ${replicas[0]!.url.replace(/^ws/, "http")}/ui`);
    }
    return await Promise.race([ended, ...replicas.map(failureOf)]);
  } finally {
    await Promise.all(replicas.map((replica) => replica.kill()));
    stopWatching();
  }
}

async function clusterOf(args: Arguments): Promise<Readonly<Record<NodeId, string>>> {
  const nodes = args.integer("nodes", 3, 1, MAX_NODES);
  const port = args.integer("port", 7001, 0, 65_536 - nodes);
  const ids = Array.from({ length: nodes }, (_, index) => String.fromCharCode("a".charCodeAt(0) + index));
  const ports = port === 0 ? await freePorts(nodes) : ids.map((_, index) => port + index);
  return Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
}

/** Holds every port until the last is found, so that no port is returned twice. */
async function freePorts(count: number): Promise<number[]> {
  const holders = Array.from({ length: count }, () => createServer());
  await Promise.all(holders.map((holder) => new Promise<void>((held) => holder.listen(0, "127.0.0.1", held))));
  const ports = holders.map((holder) => (holder.address() as AddressInfo).port);
  await Promise.all(holders.map((holder) => new Promise((freed) => holder.close(freed))));
  return ports;
}

async function startOne(
  id: NodeId,
  cluster: Readonly<Record<NodeId, string>>,
  machines: readonly AnyMachine[],
  args: Arguments,
  terminal: Terminal,
): Promise<ReplicaDriver> {
  const storage = args.has("data") ? fileStorage(join(args.text("data"), id)) : memoryStorage();
  const observer = eventLogger(id, args.has("json"), terminal);
  const { origins = [] } = readSettings(sourceOf(args), ["origins"]);
  const transport = transportOf(args, { origins: ["localhost", ...origins] });
  const options = {
    id,
    cluster,
    machines,
    storage,
    transport,
    observer,
    ...(readSettings(sourceOf(args), CORE_NAMES) as Partial<TuningOptions>),
  };
  refuseLostSecret(options);
  return startDriver({ ...resolveSetup(options, { uptime: hostUptime() }), http: httpRoutes });
}

/** Resolves only if the replica fails. The failure has already been logged as an event. */
function failureOf({ stopped }: ReplicaDriver): Promise<number> {
  return new Promise((resolve) => {
    void stopped.then((error: ViewstampError | undefined) => error !== undefined && resolve(exitCodeOf(error)));
  });
}
