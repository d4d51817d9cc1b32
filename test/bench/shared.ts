// Processes on one directory, from the tarball: a second process's puts beside the owner's, and the time from a kill of
// the owner until all three others have had a put answered. `--runtime=bun` or `deno` chooses where they run, and
// `--containers` gives each its own pid and network namespace.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { Project } from "../package/project.ts";
import { getRuntime, root } from "../runtimes.ts";

const { values } = parseArgs({
  options: { runtime: { type: "string", default: "node" }, containers: { type: "boolean" } },
});
const { command, version } = getRuntime(values.runtime);
const project = new Project();
project.installPackage();
copyFileSync(join(root, "test/bench/shared-program.mjs"), join(project.folder, "program.mjs"));

async function start(data) {
  const args = [...(values.runtime === "deno" ? command.slice(1) : []), "program.mjs", data];
  const container = values.containers ? ["unshare", "-Urfpn", "--mount-proc", "--kill-child"] : [];
  const [binary, ...rest] = [...container, command[0], ...args];
  const child = spawn(binary, rest, { cwd: project.folder, stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface(child.stdout);
  const ask = async (task) => {
    child.stdin.write(`${task}\n`);
    return (await once(lines, "line"))[0];
  };
  await ask("put");
  return { ask, kill: () => child.kill("SIGKILL") && once(child, "exit") };
}

function printMedian(name, figures) {
  const sorted = figures.map((figure) => Number(figure.toPrecision(3))).sort((a, b) => a - b);
  console.log(`${name}: ${sorted[sorted.length >> 1]} (${sorted[0]} to ${sorted.at(-1)})`);
}

console.log(`${values.runtime} ${version}`);
const pair = [await start("puts"), await start("puts")];
for (const inFlight of [64, 1]) {
  const rates = [[], []];
  for (const one of pair) await one.ask(inFlight);
  for (let round = 0; round < 10; round++) rates[round % 2].push(Number(await pair[round % 2].ask(inFlight)));
  const ratios = rates[1].map((rate, round) => rate / rates[0][round]);
  printMedian(`the owner's puts a second, ${inFlight} in flight`, rates[0]);
  printMedian(`a second process's share of that`, ratios);
}
await Promise.all(pair.map(({ kill }) => kill()));

const four = await Promise.all([1, 2, 3, 4].map(() => start("takeovers")));
const putInAll = () => Promise.all(four.map(({ ask }) => ask("put")));
const takeovers = [];
for (let round = 0; round < 15; round++) {
  const [owner] = four.splice((await putInAll()).indexOf("node"), 1);
  const began = performance.now();
  await owner.kill();
  await putInAll();
  takeovers.push(performance.now() - began);
  four.push(await start("takeovers"));
}
printMedian("takeover, ms", takeovers);
await Promise.all(four.map(({ kill }) => kill()));
