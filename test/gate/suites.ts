// Stages `unit`, `scenarios` and `sim`: uvu programs, each in its own process.
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { isNode } from "../harness/program.ts";
import { getRuntime, type RuntimeName, root } from "../runtimes.ts";
import { bundleSuites } from "./bundles.ts";
import { type Job, type Plan, runJobs } from "./plan.ts";
import { judgeSuite } from "./report.ts";

const unitLimitMs = 120_000;
const scenarioLimitMs = 420_000;
const simulationLimitMs = 600_000;
const simulationGate = "test/simulation/gate.ts";

export async function runUnitSuites(plan: Plan): Promise<void> {
  const files = suites(".test.ts", plan.match);
  if (files.length === 0) return plan.report.skip("unit", "no test/**/*.test.ts");
  const bundled = await bundleSuites(files);
  const jobsOf = (some: readonly string[]): Job[] =>
    plan.runtimes.flatMap((runtime, index) =>
      some
        .filter((file) => index === 0 || !saysTheSame(runtime.name, file))
        .map((file) => ({
          name: `${runtime.name.padEnd(7)} ${file}`,
          command: isNode(runtime) ? [runtime.command[0]!, ...bundled(file)] : [...runtime.command, file],
          limitMs: unitLimitMs,
          judge: judgeSuite,
        })),
    );
  await runJobs(plan, jobsOf(files.filter(waitsMuch)), 2 * plan.jobs);
  await runJobs(plan, jobsOf(files.filter((file) => !waitsMuch(file))));
}

/** These use a processor for half of their time: they wait for processes, disks and sockets, in real time. */
const waiting = ["cli/", "storage/file.", "storage/unreadable.", "transports/websocket."];

function waitsMuch(file: string): boolean {
  return waiting.some((beginning) => file.startsWith(`test/${beginning}`));
}

/** What a suite of these folders comes to depends on files, sockets or processes, which change from Node to Node. */
const outside = ["cli", "client", "entry", "harness", "replica", "storage", "transports"];

/** House rules read the sources, and two Nodes differ in nothing that has no outside. */
function saysTheSame(runtime: RuntimeName, file: string): boolean {
  const [, folder = ""] = file.split("/");
  return folder === "house" || (runtime === "current" && !outside.includes(folder));
}

/** One at a time: each starts a cluster of real processes on every runtime by itself. */
export async function runScenarios(plan: Plan): Promise<void> {
  const files = suites(".scenario.ts", plan.match);
  if (files.length === 0) return plan.report.skip("scenarios", "no test/scenarios/*.scenario.ts");
  const jobs = files.map((file) => ({
    name: file,
    command: [...getRuntime("node").command, file],
    limitMs: scenarioLimitMs,
    judge: judgeSuite,
  }));
  await runJobs(plan, jobs, 1);
}

export async function runSimulation(plan: Plan): Promise<void> {
  if (!existsSync(join(root, simulationGate))) return plan.report.skip("sim", `no ${simulationGate}`);
  const command = [...getRuntime("node").command, simulationGate];
  await runJobs(plan, [{ name: simulationGate, command, limitMs: simulationLimitMs, judge: judgeSuite }]);
}

function suites(ending: string, match: string): string[] {
  const files = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" });
  return files
    .filter((file) => file.endsWith(ending))
    .map((file) => `test/${file.replaceAll("\\", "/")}`)
    .filter((file) => file.includes(match))
    .sort();
}
