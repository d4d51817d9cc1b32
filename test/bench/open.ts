// `open({ data })` from the tarball, beside one local Redis with `appendfsync always` on the same disk. It needs
// `redis-server` on the PATH, and Linux.
//
//   --runtime=node   where the application runs: `node`, `bun` or `deno`
//   --rounds=5       the starts, and the turns of each product for each row; the figures are their medians
//   --ms=1500        the length of a turn
import { spawn } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { freePorts } from "../harness/ports.ts";
import { Project } from "../package/project.ts";
import { getRuntime, root } from "../runtimes.ts";

const { values } = parseArgs({
  options: {
    runtime: { type: "string", default: "node" },
    rounds: { type: "string", default: "5" },
    ms: { type: "string", default: "1500" },
  },
});
const { command, version } = getRuntime(values.runtime);
const project = new Project();
project.installPackage("ioredis@6.2.0");
copyFileSync(join(root, "test/bench/open-program.mjs"), join(project.folder, "program.mjs"));
const flags = values.runtime === "deno" ? command.slice(1) : [];
const run = (...args) => JSON.parse(project.run(command[0], [...flags, "program.mjs", ...args]));

function printMedians(rounds) {
  for (const name of Object.keys(rounds[0])) {
    const sorted = rounds.map((round) => Number(round[name].toPrecision(3))).sort((a, b) => a - b);
    console.log(`${name}: ${sorted[sorted.length >> 1]} (${sorted[0]} to ${sorted.at(-1)})`);
  }
}

console.log(`${values.runtime} ${version}, ${project.run("redis-server", ["--version"]).split(" sha")[0]}`);
printMedians(Array.from({ length: Number(values.rounds) }, () => run()));

const [port] = await freePorts(1);
const settings = `--bind 127.0.0.1 --port ${port} --appendonly yes --appendfsync always`.split(" ");
const redis = spawn("redis-server", [...settings, "--save", "", "--dir", project.folder]);
try {
  for await (const line of createInterface(redis.stdout)) if (line.includes("Ready to accept")) break;
  printMedians(run(`${port}`, values.rounds, values.ms));
} finally {
  redis.kill("SIGKILL");
}
