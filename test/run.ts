// The runner behind `npm test`, `test:full` and `release:check`. It ends with the line `N passed, N failed`.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { groupsOf } from "./gate/checks.ts";
import { killAll } from "./gate/process.ts";
import { runJobs } from "./gate/queue.ts";
import { Report } from "./gate/report.ts";
import { openVerdicts, type Verdicts } from "./gate/verdicts.ts";
import {
  fetchNewerNode,
  findRuntime,
  presentRuntimes,
  type Runtime,
  type RuntimeName,
  root,
  runtimeNames,
  thisRuntime,
} from "./runtimes.ts";

const SHORT = "types,unit,scenarios,sim";
/** In the short tier, a time limit only ends a hang. */
const SHORT_PATIENCE = "20";
const QUICK = "types,package,consumer,unit,scenarios,sim";

const USAGE = `npm test                            the short tier: types, suites on virtual time, fixed seeds and a few real uses
npm test -- --all [options]         the quick part of ${QUICK}
npm run test:full -- [options]      all of those on every runtime, and full (the *.full.ts programs)
npm run release:check -- [options]  also mutants,seeds,soak; reuses the verdicts in .verdicts

  --only=LIST      run only these of the groups above; implies --all
  --match=TEXT     run only the suites whose path contains TEXT; implies --all
  --runtime=LIST   runtimes for unit and consumer: node, bun, deno, newer
                   (newer runs only if named: a later line of Node, which micromamba or conda downloads)
  --strict         fail if a test is skipped because a program or a right is missing
  --jobs=N         run N processes at once (default 2), and up to three times as many while a core is idle
  --patience=N     multiply every time limit by N (default VIEWSTAMP_PATIENCE, or 1; ${SHORT_PATIENCE} in the short tier)
  --cache=MODE     run lock scenarios with the lock cache on, off or both (default on; both with --full)`;

const { values: options } = parseArgs({
  options: {
    all: { type: "boolean", default: false },
    full: { type: "boolean", default: false },
    release: { type: "boolean", default: false },
    strict: { type: "boolean", default: false },
    only: { type: "string" },
    runtime: { type: "string" },
    match: { type: "string", default: "" },
    jobs: { type: "string", default: "2" },
    patience: { type: "string" },
    cache: { type: "string" },
    help: { type: "boolean", default: false },
  },
});

async function main(): Promise<void> {
  if (options.help) return console.log(USAGE);
  const report = new Report(options.strict);
  const home = mkdtempSync(join(tmpdir(), "viewstamp-gate-"));
  process.on("exit", () => rmSync(home, { recursive: true, force: true }));
  const { match, release } = options;
  const full = options.full || release;
  const tier = full ? "full" : options.all || options.only !== undefined || match !== "" ? "all" : "short";
  options.patience ??= process.env["VIEWSTAMP_PATIENCE"] ?? (tier === "short" ? SHORT_PATIENCE : "1");
  const [atOnce, patience] = [positive("jobs"), positive("patience")];
  const usualRuntimes = full ? "node,bun,deno" : presentRuntimes().join(",");
  const runtimes = meetRuntimes(report, chosen(options.runtime ?? usualRuntimes, runtimeNames, "runtime"));
  // The first runtime takes every suite.
  const own = thisRuntime().name;
  runtimes.sort((a, b) => Number(b.name === own) - Number(a.name === own));
  if (options.cache !== undefined)
    process.env["VIEWSTAMP_CACHE"] = chosen(options.cache, ["both", "on", "off"], "cache")[0];
  const verdicts = release ? storedVerdicts(report) : undefined;
  const groups = groupsOf({ runtimes, report, match, tier, home });
  const usual = release ? Object.keys(groups).join() : { short: SHORT, all: QUICK, full: `${QUICK},full` }[tier];
  const names = chosen(options.only ?? usual, Object.keys(groups), "group");
  const all = (await Promise.all(names.map((name) => groups[name]!()))).flat();
  const jobs = all.filter(({ file }) => file?.includes(match) ?? (match === "" || options.only !== undefined));
  await runJobs(jobs, { report, atOnce, patience, verdicts });
  for (const path of verdicts?.edited() ?? []) report.fail(`${path} changed during the run; run again to resume`);
  if (report.passed + report.failed === 0) console.log("\nNo test ran with these options.");
  report.close();
  process.exitCode = report.failed > 0 || report.passed === 0 ? 1 : 0;
}

function git(...args: string[]): string {
  const { status, stdout, stderr, error } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  if (status === 0) return stdout;
  throw new Error(`release:check needs git, and a clone with its history: ${error?.message ?? stderr.trim()}`);
}

/** Patience is not part of the setting, because a pass also holds at any higher patience. */
function storedVerdicts(report: Report): Verdicts {
  const paths = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0").filter(Boolean);
  const variables = Object.entries(process.env)
    .filter(([name]) => /^(VIEWSTAMP_(?!PATIENCE$)|NODE_OPTIONS$|TZ$)/.test(name))
    .sort();
  const versions = runtimeNames.map((name) => findRuntime(name)?.version);
  const setting = [process.platform, process.arch, versions, variables];
  return openVerdicts(root, [...paths, "node_modules/.package-lock.json"], git("rev-parse", "HEAD"), setting, report);
}

function positive(name: "jobs" | "patience"): number {
  const value = Number(options[name]);
  if (value > 0 && Number.isFinite(value)) return value;
  throw new Error(`--${name} must be a positive number, not "${options[name]}"`);
}

function meetRuntimes(report: Report, names: readonly RuntimeName[]): Runtime[] {
  const found: Runtime[] = [];
  for (const name of names) {
    const obstacle = name === "newer" ? fetchNewerNode() : undefined;
    const runtime = findRuntime(name);
    if (runtime !== undefined) {
      found.push(runtime);
      console.log(`${title[name].padEnd(15)} ${runtime.version}`);
      continue;
    }
    if (name !== "newer") throw new Error(`${name} is not installed; run npm ci`);
    const reason = `needs a ${title[name]}: ${obstacle ?? "it does not start here"}`;
    // GitHub shows such a line on the page of the run.
    console.log(`${process.env["GITHUB_ACTIONS"] ? "::warning::" : "WARNING: "}this run ${reason}`);
    report.skip({ title: `every test on a ${title[name]}`, reason, kind: "missing" });
  }
  return found;
}

const title: Readonly<Record<RuntimeName, string>> = {
  node: "installed Node",
  newer: "newer Node",
  bun: "Bun",
  deno: "Deno",
};

function chosen<Name extends string>(list: string, known: readonly Name[], kind: string): Name[] {
  const names = list.split(",");
  const unknown = names.find((name) => !known.includes(name as Name));
  if (unknown !== undefined) throw new Error(`unknown ${kind} "${unknown}"; choose from ${known.join(", ")}`);
  return known.filter((name) => names.includes(name));
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
process.on("exit", killAll);

await main().catch((error: unknown) => {
  console.error(error);
  console.log("0 passed, 1 failed");
  process.exit(1);
});
