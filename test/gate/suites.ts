// Stages `unit`, `scenarios`, `sim` and `full`: uvu programs, each in its own process.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { isNode } from "../harness/program.ts";
import { Project } from "../package/project.ts";
import { getRuntime, isNewerNode, type RuntimeName, root } from "../runtimes.ts";
import { bundleSuites } from "./bundles.ts";
import { type Job, type Plan, runJobs } from "./plan.ts";
import { judgeSuite } from "./report.ts";
import {
  FULL_ON_NEWER_NODES,
  FULL_OVERLAPPING,
  isIn,
  MOSTLY_WAITING,
  ON_NEWEST_NODE,
  ON_ONE_RUNTIME,
  QUICK,
  UNBUNDLED,
} from "./selection.ts";

const UNIT_LIMIT_MS = 120_000;
const SCENARIO_LIMIT_MS = 600_000;
const SIMULATION_LIMIT_MS = 600_000;
const FULL_LIMIT_MS = 1_800_000;
const SIMULATION_GATE = "test/simulation/gate.ts";

export async function runUnitSuites(plan: Plan): Promise<void> {
  const files = selected(plan, ".test.ts", (file) => !isIn(QUICK.slowSuites, file));
  if (files.length === 0) return;
  const bundles = await bundleSuites(files);
  const jobsOf = (some: readonly string[]): Job[] =>
    plan.runtimes.flatMap((runtime, index) =>
      some
        .filter((file) => index === 0 || alsoRunsOn(runtime.name, file, plan.full))
        .map((file) => ({
          name: `${runtime.name.padEnd(7)} ${file}`,
          ...(isNode(runtime) && !isIn(UNBUNDLED, file)
            ? {
                command: [runtime.command[0]!, bundles.pathOf(file)],
                explain: (output: string) => bundles.withSourceLines(file, output),
              }
            : { command: [...runtime.command, file] }),
          limitMs: UNIT_LIMIT_MS,
          judge: judgeSuite,
        })),
    );
  const waiting = jobsOf(files.filter((file) => isIn(MOSTLY_WAITING, file)));
  const others = jobsOf(files.filter((file) => !isIn(MOSTLY_WAITING, file)));
  await runJobs(plan, [...waiting, ...others], plan.jobs, 3 * plan.jobs);
}

/** The first runtime of a run takes every suite. This decides for the others. */
export function alsoRunsOn(runtime: RuntimeName, file: string, full: boolean): boolean {
  if (isIn(ON_ONE_RUNTIME, file)) return false;
  if (isNewerNode(runtime)) return isIn(full ? ON_NEWEST_NODE : QUICK.onNewerNodes, file);
  return full || (isIn(QUICK.onEveryRuntime, file) && !isIn(QUICK.onNodeOnly, file));
}

/** One at a time, because each scenario starts its own cluster of processes and has real time limits. */
export async function runScenarios(plan: Plan): Promise<void> {
  const titlesOf = (file: string) => QUICK.scenarios[file.slice("test/".length)];
  const files = selected(plan, ".scenario.ts", (file) => titlesOf(file) !== undefined);
  const jobs = files.map((file) =>
    onNode(
      file,
      SCENARIO_LIMIT_MS,
      plan.full
        ? { VIEWSTAMP_CACHE: "both" }
        : { VIEWSTAMP_CACHE: QUICK.cache, VIEWSTAMP_SCENARIO: titlesOf(file)!.join("|") },
    ),
  );
  await runJobs(plan, jobs, 1);
}

export async function runSimulation(plan: Plan): Promise<void> {
  if (!SIMULATION_GATE.includes(plan.match)) return;
  const quick = {
    VIEWSTAMP_SIM_QUICK: "1",
    VIEWSTAMP_SIM_FIXED: String(QUICK.seeds.fixed),
    VIEWSTAMP_SIM_FRESH: String(QUICK.seeds.fresh),
  };
  await runJobs(plan, [onNode(SIMULATION_GATE, SIMULATION_LIMIT_MS, plan.full ? {} : quick)]);
}

/** The `*.full.ts` programs. They are slow, or need more than Node and npm, and do their own set-up. */
export async function runFullSuites(plan: Plan): Promise<void> {
  const files = suites(".full.ts", plan.match);
  if (files.length === 0) return;
  // Packing rewrites `dist`, so programs that overlap must not do it themselves.
  const tarball = new Project().tarball();
  const jobs = files.map((file) => onNode(file, FULL_LIMIT_MS, { VIEWSTAMP_TARBALL: tarball }));
  const again = plan.runtimes
    .filter(({ name }) => isNewerNode(name))
    .flatMap(({ name, command }) =>
      jobs
        .filter((job) => isIn(FULL_ON_NEWER_NODES, job.name))
        .map((job) => ({ ...job, name: `${name.padEnd(7)} ${job.name}`, command: [...command, job.name] })),
    );
  const all = [...jobs, ...again];
  const overlapping = all.filter(({ command }) => isIn(FULL_OVERLAPPING, command.at(-1)!));
  const solitary = all.filter((job) => !overlapping.includes(job));
  await runJobs(plan, solitary, 1);
  await runJobs(plan, overlapping, 1, plan.jobs + 1);
}

/** A variable that the user has set wins over its default. */
function onNode(file: string, limitMs: number, defaults: Readonly<Record<string, string>>): Job {
  const env = Object.fromEntries(Object.entries(defaults).filter(([name]) => process.env[name] === undefined));
  return { name: file, command: [...getRuntime("node").command, file], limitMs, env, judge: judgeSuite };
}

function selected(plan: Plan, ending: string, isQuick: (file: string) => boolean): string[] {
  const all = suites(ending, plan.match);
  const files = plan.full ? all : all.filter(isQuick);
  for (const title of all.filter((file) => !files.includes(file)))
    plan.report.skip({ title, reason: "runs only in npm run test:full", kind: "expected" });
  return files;
}

/** The files under test/, at any depth, as paths from the root of the checkout. */
export function suites(ending: string, match: string): string[] {
  return readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .map((file) => `test/${file.replaceAll("\\", "/")}`)
    .filter((file) => file.endsWith(ending) && file.includes(match) && !file.includes("/node_modules/"))
    .sort();
}
