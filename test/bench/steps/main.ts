// Jobs with recorded steps, from start to result, beside Restate, DBOS and BullMQ. All sync their writes. The products
// of a table run at once and take turns under load. It needs Linux, `redis-server`, and PostgreSQL on the PATH or in
// VIEWSTAMP_POSTGRES. The rest is installed in a temporary folder. Restate also needs root and `ip`, for a network
// namespace.
//
//   --rows=0:1,3:1,3:64            steps and jobs in flight; `3:quiet` rests 20 ms, and gives 1 / the median time
//   --ms=700                       the length of a turn
//   --rounds=5                     the turns of each product for each row; the figures are their medians
//   --nodes=1,3                    the tables; BullMQ has one Redis in both
//   --beside=Restate,DBOS,BullMQ   the other products. A release such as 0.4.0 is built from git history, and
//                                  `no-thread` is a single node with `thread: false`.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { buildRelease, RELEASE_NAMES } from "../../compat/release.ts";
import { freePorts } from "../../harness/ports.ts";
import { Project } from "../../package/project.ts";
import { root } from "../../runtimes.ts";
import { startPostgres } from "../../services/locks/recipes/postgres.ts";
import { cells, inTurn } from "../rates.ts";
import { newDirectory, printTable, startServer, startViewstamp, stopServers } from "../servers.ts";

const { values: options } = parseArgs({
  options: {
    rows: { type: "string", default: "0:1,3:1,3:64,3:quiet" },
    ms: { type: "string", default: "700" },
    rounds: { type: "string", default: "5" },
    nodes: { type: "string", default: "1,3" },
    beside: { type: "string", default: "Restate,DBOS,BullMQ" },
  },
});
const PACKAGES = {
  Restate: ["@restatedev/restate-server@1.8.1", "@restatedev/restate-sdk@1.18.4"],
  DBOS: ["@dbos-inc/dbos-sdk@5.3.0"],
  BullMQ: ["bullmq@6.9.14", "ioredis@6.2.0"],
  "no-thread": [],
};
const ONE_NODE_ONLY = ["DBOS", "no-thread"];
const TURN_MS = Number(options.ms);
const others = options.beside.split(",").filter(Boolean);
for (const name of others)
  if (!(name in PACKAGES) && !RELEASE_NAMES.includes(name)) throw new Error(`--beside has no product ${name}`);

const project = new Project();
const packages = others.flatMap((name) => PACKAGES[name] ?? []);
// Restate's install script would report the installation to its makers.
project.installPackage("--ignore-scripts", ...packages);
const application = join(project.folder, "application.mjs");
copyFileSync(join(root, "test/bench/steps/application.mjs"), application);

/** A product's servers, and what its application is told. */
interface Started {
  readonly settings: object;
  /** The command that the application is run with. */
  readonly prefix?: readonly string[];
  stop(): Promise<void>;
}

async function viewstamp(cli: string, nodes: number, more: object = {}): Promise<Started> {
  const { urls, servers = [] } = nodes === 1 ? {} : await startViewstamp([cli]);
  const place = nodes === 1 ? { data: join(newDirectory(), "data") } : { cluster: urls };
  return {
    settings: { product: "viewstamp", module: join(cli, "../../mod.js"), ...place, ...more },
    stop: () => stopServers(servers),
  };
}

/** Returns the command that runs a program with only a loopback network. */
function isolated(name: string): string[] {
  project.run("ip", ["netns", "add", name]);
  process.on("exit", () => project.run("ip", ["netns", "delete", name], root));
  project.run("ip", ["-n", name, "link", "set", "lo", "up"]);
  return ["ip", "netns", "exec", name];
}

/** Four partitions suit a small machine better than the default of 24. Three nodes keep two copies of each record. */
async function restate(nodes: number): Promise<Started> {
  // Even without telemetry, the server asks GitHub for its latest release.
  const prefix = isolated(`viewstamp-bench-${process.pid}-${nodes}`);
  const [own, ...ports] = await freePorts(1 + 3 * nodes);
  const program = join(
    project.folder,
    `node_modules/@restatedev/restate-server-linux-${process.arch}/bin/restate-server`,
  );
  const servers = Array.from({ length: nodes }, (_, n) =>
    startServer([
      ...prefix,
      "env",
      "--ignore-environment",
      // By default it sends telemetry, and listens on all interfaces.
      "DO_NOT_TRACK=1",
      "RESTATE_DISABLE_TELEMETRY=true",
      "RESTATE_LISTEN_MODE=tcp",
      "RESTATE_BIND_IP=127.0.0.1",
      "RESTATE_ADVERTISED_HOST=127.0.0.1",
      `RESTATE_BIND_PORT=${ports[3 * n]}`,
      `RESTATE_ADMIN__BIND_ADDRESS=127.0.0.1:${ports[3 * n + 1]}`,
      `RESTATE_INGRESS__BIND_ADDRESS=127.0.0.1:${ports[3 * n + 2]}`,
      `RESTATE_METADATA_CLIENT__ADDRESSES=["http://127.0.0.1:${ports[0]}"]`,
      `RESTATE_DEFAULT_REPLICATION=${Math.min(nodes, 2)}`,
      "RESTATE_LOG_FILTER=warn",
      program,
      ...`--node-name r${n} --auto-provision ${n === 0} --default-num-partitions 4`.split(" "),
    ]),
  );
  return {
    prefix,
    settings: { product: "restate", own, admin: ports[1], ingress: ports[2] },
    stop: () => stopServers(servers),
  };
}

async function dbos(): Promise<Started> {
  const [port] = await freePorts(1);
  const { run, stop } = await startPostgres(port);
  process.on("exit", stop);
  console.log(`PostgreSQL ${run("SHOW server_version")}, fsync ${run("SHOW fsync")}`);
  return { settings: { product: "dbos", url: `postgresql://test:unused@127.0.0.1:${port}/flow` }, stop };
}

async function bullmq(): Promise<Started> {
  const [port] = await freePorts(1);
  console.log(project.run("redis-server", ["--version"]).split(" sha")[0]);
  const server = startServer([
    ...`redis-server --bind 127.0.0.1 --port ${port} --appendonly yes --appendfsync always --save`.split(" "),
    "",
  ]);
  return { settings: { product: "bullmq", host: "127.0.0.1", port }, stop: () => stopServers([server]) };
}

const installed = join(project.folder, "node_modules/viewstamp/dist/entry/cli.js");
const starters = {
  viewstamp: (nodes) => viewstamp(installed, nodes),
  "no-thread": (nodes) => viewstamp(installed, nodes, { thread: false }),
  Restate: restate,
  DBOS: dbos,
  BullMQ: bullmq,
};
for (const name of RELEASE_NAMES.filter((one) => others.includes(one))) {
  const { cli } = await buildRelease(name);
  starters[name] = (nodes) => viewstamp(cli, nodes);
}

async function jobsPerSecond(child: ChildProcess, load: object): Promise<number> {
  // The previous product gets a moment for its background work.
  await sleep(100);
  child.send(load);
  return (await once(child, "message"))[0];
}

async function measure(children: ChildProcess[], row: string): Promise<string[]> {
  const [steps, inFlight] = row.split(":").map((part) => (part === "quiet" ? part : Number(part)));
  const sides = children.map((child) => ({ child, rates: [] as number[] }));
  for (const child of children) await jobsPerSecond(child, { steps, inFlight, ms: 4 * TURN_MS });
  for (let round = 0; round < Number(options.rounds); round++)
    for (const { child, rates } of inTurn(sides, round))
      rates.push(await jobsPerSecond(child, { steps, inFlight, ms: TURN_MS }));
  const rates = sides.map((side) => side.rates);
  return [`${steps} steps, ${inFlight === "quiet" ? "quiet" : `${inFlight} in flight`}`, ...cells(rates, "more")];
}

console.log([`Node ${process.versions.node}`, ...packages].join(", "));
for (const nodes of options.nodes.split(",").map(Number)) {
  const names = ["viewstamp", ...others.filter((name) => nodes === 1 || !ONE_NODE_ONLY.includes(name))];
  const started: Started[] = [];
  const children: ChildProcess[] = [];
  for (const name of names) {
    started.push(await starters[name](nodes));
    const { settings, prefix = [] } = started.at(-1)!;
    const [program, ...args] = [...prefix, process.execPath, application, JSON.stringify(settings)];
    const child = spawn(program, args, { cwd: project.folder, stdio: ["ignore", "inherit", "inherit", "ipc"] });
    child.on("exit", () => {
      if (!child.killed) throw new Error(`the application of ${name} has ended`);
    });
    children.push(child);
    await once(child, "message");
  }
  const rows = [["jobs per second", ...names]];
  for (const row of options.rows.split(",")) rows.push(await measure(children, row));
  printTable(
    `${nodes === 1 ? "One node" : "Three nodes"}. In brackets: viewstamp's rate divided by that product's.`,
    rows,
  );
  await Promise.all(children.map((child) => child.kill("SIGKILL") && once(child, "exit")));
  await Promise.all(started.map(({ stop }) => stop()));
}
