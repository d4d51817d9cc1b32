// What an agent needs of its jobs: streams beside DBOS's, their memory, and a large value on slow links. It needs
// Linux. The table `streams` needs PostgreSQL on the PATH or in VIEWSTAMP_POSTGRES, and installs DBOS in a temporary
// folder. The table `link` needs root, `ip` and `tc`.
//
//   --tables=streams,memory,link
//   --rounds=3          the turns of each product; the figures are their medians
//   --values=10000      the values of each of viewstamp's jobs
//   --dbos-values=100   the values of each of DBOS's jobs, since 10,000 take it many minutes
//   --mbits=50          the rate of each link
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePorts } from "../../harness/ports.ts";
import { applications, buildCurrent } from "../../memory/backlog.ts";
import { Project } from "../../package/project.ts";
import { root } from "../../runtimes.ts";
import { startPostgres } from "../../services/locks/recipes/postgres.ts";
import { inTurn, median, shown } from "../rates.ts";
import { newDirectory, printTable, startServer, startViewstamp, stopServers } from "../servers.ts";
import { slowHosts } from "./network.ts";

const { values: options } = parseArgs({
  options: {
    tables: { type: "string", default: "streams,memory,link" },
    rounds: { type: "string", default: "3" },
    values: { type: "string", default: "10000" },
    "dbos-values": { type: "string", default: "100" },
    mbits: { type: "string", default: "50" },
  },
});
const DBOS = "@dbos-inc/dbos-sdk@5.3.0";
const JOBS = 100;
const KEPT_JOBS = 500;
const VALUES = Number(options.values);
const FIRST_VALUES_PER_TURN = 15;

const TABLES = { streams, memory, link };
const tables = options.tables.split(",");
for (const name of tables) if (!Object.hasOwn(TABLES, name)) throw new Error(`--tables has no table ${name}`);

const built = buildCurrent();
const cli = join(built, "dist/entry/cli.js");
const viewstamp = { product: "viewstamp", module: join(built, "dist/mod.js") };
const project = new Project();
const application = join(project.folder, "application.mjs");
copyFileSync(join(root, "test/bench/agents/application.mjs"), application);

async function startApplication(settings: object, prefix: readonly string[] = []): Promise<ChildProcess> {
  const [program, ...args] = [...prefix, process.execPath, application, JSON.stringify(settings)];
  const child = spawn(program, args, { cwd: project.folder, stdio: ["ignore", "inherit", "inherit", "ipc"] });
  child.on("exit", () => {
    if (!child.killed) throw new Error(`the application with ${JSON.stringify(settings)} has ended`);
  });
  await once(child, "message");
  return child;
}

const stopApplication = (child: ChildProcess) => child.kill("SIGKILL") && once(child, "exit");

async function ask(child: ChildProcess, action: string, input: object = {}) {
  child.send([action, input]);
  return (await once(child, "message"))[0];
}

const whole = (value: number) => Math.round(value).toLocaleString("en-US");
const seconds = (ms: number) => (ms / 1000).toFixed(1);

async function streams(): Promise<void> {
  project.write({ "package.json": { private: true } });
  project.install("--ignore-scripts", DBOS);
  const [port] = await freePorts(1);
  const postgres = await startPostgres(port);
  process.on("exit", postgres.stop);
  console.log(`${DBOS}, PostgreSQL ${postgres.run("SHOW server_version")}, fsync ${postgres.run("SHOW fsync")}`);
  const { urls, servers } = await startViewstamp([cli]);
  const sideOf = async (name: string, values: number, settings: object) => {
    const child = await startApplication(settings);
    await ask(child, "finish", { count: JOBS, values: Math.ceil(values / 5) });
    await ask(child, "firstValues", { count: 5 });
    return { name, values, child, finishMs: [] as number[], firstMs: [] as number[][] };
  };
  const url = `postgresql://test:unused@127.0.0.1:${port}/agent`;
  const sides = [
    await sideOf("one node", VALUES, { ...viewstamp, data: join(newDirectory(), "data") }),
    await sideOf("three nodes", VALUES, { ...viewstamp, cluster: urls }),
    await sideOf("DBOS", Number(options["dbos-values"]), { product: "dbos", url }),
  ];
  for (let round = 0; round < Number(options.rounds); round++)
    for (const { child, values, finishMs, firstMs } of inTurn(sides, round)) {
      firstMs.push(await ask(child, "firstValues", { count: FIRST_VALUES_PER_TURN }));
      finishMs.push(await ask(child, "finish", { count: JOBS, values }));
    }
  const ratesOf = ({ values, finishMs }) => finishMs.map((ms) => (1000 * JOBS * values) / ms);
  const dbosRates = ratesOf(sides.at(-1));
  const rows = {
    "values in each job": ({ values }) => whole(values),
    "seconds until all are done": ({ finishMs }) => seconds(median(finishMs)),
    "values a second": (side) => whole(median(ratesOf(side))),
    "times DBOS's rate": (side) => shown(median(ratesOf(side).map((rate, round) => rate / dbosRates[round]))),
    "ms until a reader has the first value, median / worst": ({ firstMs }) =>
      `${median(firstMs.map(median)).toFixed(1)} / ${Math.max(...firstMs.flat()).toFixed(1)}`,
    "DBOS's time to the first value, divided by this": ({ firstMs }) =>
      shown(median(firstMs.map((times, round) => median(sides.at(-1).firstMs[round]) / median(times)))),
  };
  printTable("Streams beside DBOS", [
    [`${JOBS} jobs at once`, ...sides.map(({ name }) => name)],
    ...Object.entries(rows).map(([title, cellOf]) => [title, ...sides.map(cellOf)]),
  ]);
  await Promise.all(sides.map(({ child }) => stopApplication(child)));
  await Promise.all([stopServers(servers), postgres.stop()]);
}

async function memory(): Promise<void> {
  const rows = [[`${KEPT_JOBS} done jobs`, "peak resident MiB", "whole streams", "both again after a restart"]];
  const load = { queue: "agent", count: KEPT_JOBS, values: VALUES };
  for (const nodes of [1, 3]) {
    await using apps = await applications(nodes);
    const figures = async () => {
      const kept = await apps.programs.a.ask("countWholeStreams", load);
      return [apps.peakMiB(), kept];
    };
    await apps.start(built);
    await apps.programs.a.ask("stream", load);
    const before = await figures();
    await apps.kill();
    await apps.start(built);
    rows.push([nodes === 1 ? "one node" : "three nodes", ...before, (await figures()).join("; ")]);
  }
  printTable("Applications with a node and the heap limit of a container of 512 MiB", rows);
}

async function link(): Promise<void> {
  const [client, ...hosts] = slowHosts(4, Number(options.mbits));
  const urls = hosts.map(({ address }) => `ws://${address}:7001`);
  const cluster = urls.map((url, n) => `n${n}=${url}`).join(",");
  const serve = [process.execPath, cli, "serve", "--cluster", cluster, "--data", "data", "--allow-anonymous"];
  const servers = hosts.map(({ prefix }, n) => startServer([...prefix, ...serve, "--id", `n${n}`]));
  const child = await startApplication({ ...viewstamp, cluster: urls }, client.prefix);
  const { addedMs, doneMs, viewChanges, errors } = await ask(child, "echo");
  printTable("10 MiB as a job's data, its step's result and its result", [
    ["links", "seconds until it is added", "until the caller has the result", "view changes", "worker's errors"],
    [`${options.mbits} Mbit/s`, seconds(addedMs), seconds(doneMs), viewChanges, errors],
  ]);
  await Promise.all([stopApplication(child), stopServers(servers)]);
}

console.log(`Node ${process.versions.node}`);
for (const name of tables) await TABLES[name]();
