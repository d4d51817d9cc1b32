/**
 * `viewstamp serve`: runs one node with the built-in machines until it is told to stop.
 * @module
 */

import { webSocket } from "../../../transports/websocket.ts";
import { clusterStatus } from "../../client/admin.ts";
import { systemEnvironment } from "../../entry/environment.ts";
import { type Replica, startReplica } from "../../entry/replica.ts";
import type { Storage } from "../../protocol/storage.ts";
import { fileStorage } from "../../storage/file.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Arguments } from "../arguments.ts";
import { builtInMachines } from "../built-in.ts";
import { signalCode } from "../child.ts";
import { checkedAddress, parseNamedCluster } from "../cluster-list.ts";
import type { Command } from "../command.ts";
import { coreOptionSpecs, coreOptionsOf } from "../core-options.ts";
import { endProcess } from "../ending.ts";
import { exitCode, exitCodeOf, UsageError } from "../exit-codes.ts";
import { teller, tellStory } from "../output/facts.ts";
import type { Terminal } from "../output/terminal.ts";

export const serve: Command = {
  name: "serve",
  summary: "Run one node with the built-in machines (locks and kv) until SIGTERM or SIGINT",
  positionals: [],
  options: {
    id: { type: "string", value: "ID", required: true, help: "this node's name" },
    cluster: {
      type: "string",
      value: "LIST",
      required: true,
      help: "every node of the cluster: a=ws://host:7001,b=…,c=…",
    },
    data: { type: "string", value: "DIR", help: "keep the data here; one node per directory" },
    memory: { type: "boolean", help: "keep the data in memory: a stopped node comes back empty" },
    listen: { type: "string", value: "URL", help: "take connections here (default: this node's address in --cluster)" },
    advertise: {
      type: "string",
      value: "URL",
      help: "where others reach this node (default: its address in --cluster)",
    },
    origins: {
      type: "string",
      value: "LIST",
      help: "web pages that may connect: https://app.example,… or * for any (default none)",
    },
    json: { type: "boolean", help: "write one line of JSON to standard output for each thing that happens" },
    "with-parent": { type: "boolean", help: "stop also when standard input ends" },
    ...coreOptionSpecs,
  },
  details: [
    "The first SIGTERM or SIGINT hands over and stops; a second one stops at once.",
    "A fresh cluster starts once every node in --cluster has been seen.",
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const id = args.text("id");
  const cluster = parseNamedCluster(args.text("cluster"));
  const isJson = args.has("json");
  // Also while it starts, which may take long: in a container nobody else heeds a signal.
  const stopping = new Stopping();
  let patience: ReturnType<typeof setTimeout> | undefined;
  try {
    const say = (text: string): void => {
      if (isJson) terminal.news(JSON.stringify({ event: "waiting", id, text }));
      else tellStory(id, terminal.messageStyle.yellow(text), terminal);
    };
    patience = setTimeout(() => say("is still reading its data, or waits for its disk"), PATIENCE_MS);
    const replica = await startReplica({
      id,
      cluster,
      listen: listenAddress(args, id, cluster),
      ...(args.has("advertise") && { advertise: checkedAddress(args.text("advertise"), "--advertise") }),
      machines: builtInMachines,
      storage: storageFor(args),
      transport: webSocket(args.has("origins") ? { origins: listOf(args.text("origins")) } : {}),
      ...coreOptionsOf(args),
      observer: teller(id, isJson, terminal),
    });
    clearTimeout(patience);
    patience = setTimeout(() => void tellWhyItWaits(replica, cluster, say), PATIENCE_MS);
    return await Promise.race([endOf(replica), stopping.of(replica, args.has("with-parent"))]);
  } finally {
    clearTimeout(patience);
    stopping.unwatch();
  }
}

/** So long a fresh cluster may take to come together before anyone wonders. */
const PATIENCE_MS = 3000;

/** A fresh node would else wait for the others without a word. */
async function tellWhyItWaits(
  replica: Replica,
  cluster: Readonly<Record<string, string>>,
  say: (text: string) => void,
): Promise<void> {
  const answers = await clusterStatus(cluster, systemEnvironment, webSocket());
  const statuses = answers.flatMap(({ status }) => status ?? []);
  const troubles = statuses.filter(({ trouble }) => trouble !== "");
  // One that has set its own data aside says so by itself, as does one that a cluster does not admit.
  if (troubles.some(({ id }) => id === replica.id) || statuses.some(({ vid }) => vid > 0)) return;
  const missing = Object.entries(cluster).filter(
    ([id, url]) => id !== replica.id && answers.some((one) => one.url === url && one.status === undefined),
  );
  if (troubles.length > 0) {
    const reasons = troubles.map(({ id, trouble }) => `${id}: ${trouble}`).join("; ");
    say(`waits for a node with healthy data: the cluster is not a fresh one (${reasons})`);
  } else if (missing.length > 0) {
    const names = missing.map(([id, url]) => `${id} (${url})`).join(" and ");
    say(`waits for ${names}: a fresh cluster begins once every node of it runs`);
  } else say("waits, though all nodes run: see that --cluster names the same nodes on each of them");
}

/** What stopped it has been told as an event. */
async function endOf(replica: Replica): Promise<number> {
  const error = await replica.stopped;
  return error === undefined ? exitCode.ok : exitCodeOf(error);
}

function listenAddress(args: Arguments, id: string, cluster: Readonly<Record<string, string>>): string {
  const own = Object.hasOwn(cluster, id) ? cluster[id] : undefined;
  if (own === undefined && !args.has("listen"))
    throw new UsageError(`--cluster has no node "${id}": name it there, or give --listen for a node added later`);
  return checkedAddress(args.text("listen", own), "--listen");
}

function listOf(text: string): string[] {
  return text.split(",").map((part) => part.trim());
}

function storageFor(args: Arguments): Storage {
  if (args.has("memory") === args.has("data")) throw new UsageError("give either --data DIR or --memory");
  return args.has("memory") ? memoryStorage() : fileStorage(args.text("data"));
}

/**
 * What SIGTERM and SIGINT do. While a node starts they end the program, which the system does by itself, but for the first process
 * of a container; then the first one has it stop in good order.
 */
class Stopping {
  #stop: (signal?: NodeJS.Signals) => void = (signal) => void endProcess(signalCode(signal ?? null));
  #unwatch: () => void = () => {};

  constructor() {
    if (process.pid === 1) this.#watch();
  }

  /** Resolves at the second signal. */
  of(replica: Replica, withParent: boolean): Promise<number> {
    return new Promise((resolve) => {
      let isAsked = false;
      this.#stop = () => {
        if (isAsked) return resolve(exitCode.failed);
        isAsked = true;
        void replica.stop();
      };
      this.unwatch();
      this.#watch();
      if (!withParent) return;
      process.stdin.on("end", () => this.#stop());
      process.stdin.resume();
    });
  }

  unwatch(): void {
    this.#unwatch();
  }

  #watch(): void {
    const heard = (signal: NodeJS.Signals): void => this.#stop(signal);
    for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, heard);
    this.#unwatch = () => {
      for (const signal of ["SIGTERM", "SIGINT"] as const) process.off(signal, heard);
    };
  }
}
