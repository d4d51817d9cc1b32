// The test runner behind `npm test` and `npm run test:full`. It ends with the line `N passed, N failed`.
// test/gate/selection.ts lists what `npm test` leaves to `test:full`.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkPackage, checkTypes } from "./gate/checks.ts";
import { checkConsumer } from "./gate/consumer.ts";
import type { Plan } from "./gate/plan.ts";
import { killAll } from "./gate/process.ts";
import { Report } from "./gate/report.ts";
import { runFullSuites, runScenarios, runSimulation, runUnitSuites } from "./gate/suites.ts";
import { fetchNode, findRuntime, isNewerNode, type Runtime, type RuntimeName, runtimeNames } from "./runtimes.ts";

type Stage = (plan: Plan, folder: string) => Promise<void>;

const stages: Readonly<Record<string, Stage>> = {
  types: checkTypes,
  package: checkPackage,
  consumer: checkConsumer,
  unit: runUnitSuites,
  scenarios: runScenarios,
  sim: runSimulation,
  full: runFullSuites,
};

/** The stages that run files, which `--match` can select. */
const SUITE_STAGES = ["unit", "scenarios", "sim", "full"];

const USAGE = `npm test -- [options]
npm run test:full -- [options]

  --full           run every suite on every runtime, every scenario and the *.full.ts programs
  --only=LIST      run only these stages: ${Object.keys(stages).join(", ")} (the *.full.ts programs)
  --match=TEXT     run only the suites whose path contains TEXT
  --runtime=LIST   runtimes for unit and consumer: node, bun, deno, lts, current
                   (the last two are the newest LTS and the newest Node, which micromamba or conda downloads)
  --strict         fail if a test is skipped because a program or a right is missing
  --jobs=N         run N processes at once (default 2), and up to three times as many while a core is idle
  --patience=N     multiply every time limit by N (default VIEWSTAMP_PATIENCE, or 1)
  --cache=MODE     run lock scenarios with the lock cache on, off or both (default on; both with --full)`;

const { values: options } = parseArgs({
  options: {
    full: { type: "boolean", default: false },
    strict: { type: "boolean", default: false },
    only: { type: "string" },
    runtime: { type: "string" },
    match: { type: "string", default: "" },
    jobs: { type: "string", default: "2" },
    patience: { type: "string", default: process.env["VIEWSTAMP_PATIENCE"] ?? "1" },
    cache: { type: "string" },
    help: { type: "boolean", default: false },
  },
});

async function main(): Promise<void> {
  if (options.help) return console.log(USAGE);
  const report = new Report(options.strict);
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-gate-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  const { match, full } = options;
  const stageNames = options.only === undefined ? usualStages() : chosen(options.only, Object.keys(stages), "stage");
  const usualRuntimes = runtimeNames.filter((name) => full || !isNewerNode(name)).join(",");
  const runtimes = meetRuntimes(report, chosen(options.runtime ?? usualRuntimes, runtimeNames, "runtime"));
  const plan = { runtimes, report, match, full, jobs: positive("jobs"), patience: positive("patience") };
  if (options.cache !== undefined)
    process.env["VIEWSTAMP_CACHE"] = chosen(options.cache, ["both", "on", "off"], "cache")[0];
  for (const name of stageNames) await runStage(name, plan, folder);
  if (report.passed + report.failed === 0) console.log("\nNo test ran with these options.");
  report.close();
  process.exitCode = report.failed > 0 || report.passed === 0 ? 1 : 0;
}

function usualStages(): string[] {
  const names = options.match === "" ? Object.keys(stages) : SUITE_STAGES;
  return names.filter((name) => options.full || name !== "full");
}

function positive(name: "jobs" | "patience"): number {
  const value = Number(options[name]);
  if (value > 0 && Number.isFinite(value)) return value;
  throw new Error(`--${name} must be a positive number, not "${options[name]}"`);
}

function meetRuntimes(report: Report, names: readonly RuntimeName[]): Runtime[] {
  const found: Runtime[] = [];
  for (const name of names) {
    const obstacle = isNewerNode(name) ? fetchNode(name) : undefined;
    const runtime = findRuntime(name);
    if (runtime !== undefined) {
      found.push(runtime);
      console.log(`${title[name].padEnd(15)} ${runtime.version}`);
      continue;
    }
    if (!isNewerNode(name)) throw new Error(`${name} is not installed; run npm ci`);
    const reason = `needs the ${title[name]}: ${obstacle ?? "it does not start here"}`;
    // GitHub shows such a line on the page of the run.
    console.log(`${process.env["GITHUB_ACTIONS"] ? "::warning::" : "WARNING: "}this run ${reason}`);
    report.skip({ title: `every test on the ${title[name]}`, reason, kind: "missing" });
  }
  return found;
}

const title: Readonly<Record<RuntimeName, string>> = {
  node: "installed Node",
  lts: "newest LTS",
  current: "newest Node",
  bun: "Bun",
  deno: "Deno",
};

async function runStage(name: string, plan: Plan, folder: string): Promise<void> {
  console.log(`\n-- ${name}`);
  const startedAt = performance.now();
  await stages[name]!(plan, folder);
  console.log(`-- ${name} took ${((performance.now() - startedAt) / 1000).toFixed(1)} s`);
}

function chosen<Name extends string>(list: string, known: readonly Name[], kind: string): Name[] {
  const names = list.split(",");
  const unknown = names.find((name) => !known.includes(name as Name));
  if (unknown !== undefined) throw new Error(`unknown ${kind} "${unknown}"; choose from ${known.join(", ")}`);
  return known.filter((name) => names.includes(name));
}

for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.on(signal, () => {
    killAll();
    process.exit(130);
  });
}
process.on("exit", killAll);

await main().catch((error: unknown) => {
  console.error(error);
  console.log("0 passed, 1 failed");
  process.exit(1);
});
