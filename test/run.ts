// The runner behind `npm test`, `release:check` and `test:full`. It ends with the line `N passed, N failed`.
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { packageChecks, packing, sourceChecks } from "./gate/checks.ts";
import { killAll } from "./gate/process.ts";
import { type Job, runJobs } from "./gate/queue.ts";
import { Report } from "./gate/report.ts";
import { filesOf, jobOf, type Level, testJobs } from "./gate/suites.ts";
import { getRuntime, presentRuntimes, type Runtime, root, runtimeNames, thisRuntime, whyMissing } from "./runtimes.ts";

const USAGE = `npm test                 types, the central suites on virtual time, and a real cluster on each runtime
npm test -- --all        every *.test.ts, the linter and the packed package
npm run release:check    that, and every *.release.ts
npm run test:full        that with a fresh seed and on every runtime, and every *.full.ts

  PREFIX ...      run only what begins so: a path such as test/services/locks/, or types, lint or package; implies --all
  --runtime=LIST  some of ${runtimeNames.join(", ")}
  --strict        fail if a test is skipped because a program or a right is missing`;

const flag = { type: "boolean" } as const;
const OPTIONS = {
  all: flag,
  release: flag,
  full: flag,
  strict: flag,
  help: flag,
  runtime: { type: "string" },
} as const;

async function main(): Promise<void> {
  const { values: options, positionals: prefixes } = parseArgs({ options: OPTIONS, allowPositionals: true });
  if (options.help) return console.log(USAGE);
  const level = (["full", "release", "all"] as const).find((name) => options[name]) ?? (prefixes[0] ? "all" : "short");
  const runtimes = runtimesOf(options.runtime?.split(",") ?? presentRuntimes());
  for (const { name, version } of runtimes) console.log(`${name.padEnd(4)} ${version}`);
  for (const name of options.runtime === undefined ? runtimeNames : [])
    if (!runtimes.some((runtime) => runtime.name === name)) console.log(`passed over, because ${whyMissing(name)}`);
  process.env["VIEWSTAMP_CACHE"] ??= level === "full" ? "both" : "on";
  if (level === "full") console.log(`VIEWSTAMP_SEED=${(process.env["VIEWSTAMP_SEED"] ??= `${randomInt(2 ** 31)}`)}`);
  const report = new Report(options.strict);
  await run(level, runtimes, prefixes.map(fromRoot), report);
  if (level === "short") console.log("\nThese were the central suites. npm test -- --all runs the others too.");
  report.close();
  process.exitCode = report.failed > 0 || report.passed === 0 ? 1 : 0;
}

async function run(level: Level, runtimes: Runtime[], prefixes: string[], report: Report) {
  const home = mkdtempSync(join(tmpdir(), "viewstamp-gate-"));
  process.on("exit", () => rmSync(home, { recursive: true, force: true }));
  const unused = new Set(prefixes);
  const isChosen = (name: string) => {
    const matching = prefixes.filter((prefix) => name.startsWith(prefix));
    for (const prefix of matching) unused.delete(prefix);
    return prefixes.length === 0 || matching.length > 0;
  };
  const chosen = (jobs: Job[]) => jobs.filter(({ name }) => isChosen(name));
  const programs = (ending, isDue) => chosen(isDue ? filesOf(ending).map((file) => jobOf(thisRuntime(), [file])) : []);
  const release = programs(".release.ts", level === "release" || level === "full");
  const nightly = programs(".full.ts", level === "full");
  const tests = [...chosen(sourceChecks(level)), ...testJobs(level, filesOf(".test.ts").filter(isChosen), runtimes)];
  const consumers = level === "short" ? [] : chosen(packageChecks(level, runtimes, home));
  for (const prefix of unused) throw new Error(`nothing at this level begins with "${prefix}"`);
  // Many suites wait for sockets and timers, so the cores stay busy only with more jobs than there are cores.
  const cores = availableParallelism();
  if (release.length + nightly.length === 0) {
    const needs = packing(home, false);
    const jobs = consumers.length === 0 ? tests : [needs, ...tests, ...consumers.map((job) => ({ ...job, needs }))];
    return runJobs(jobs, 3 * cores, report);
  }
  if (consumers.length > 0 || !process.env["VIEWSTAMP_TARBALL"]) await runJobs([packing(home, true)], 1, report);
  if (report.failed > 0) return;
  process.env["VIEWSTAMP_TARBALL"] ??= join(home, "viewstamp.tgz");
  await runJobs([...release, ...tests, ...consumers], 3 * cores, report);
  // Some of these measure resident memory or start a runner of their own.
  await runJobs(nightly, Math.ceil(cores / 2), report);
}

const fromRoot = (prefix: string) => relative(root, prefix).replaceAll("\\", "/") + (prefix.endsWith("/") ? "/" : "");

/** The one that runs this program comes first. */
function runtimesOf(names: readonly string[]): Runtime[] {
  const unknown = names.find((name) => !runtimeNames.includes(name));
  if (unknown !== undefined) throw new Error(`unknown runtime "${unknown}"; choose from ${runtimeNames.join(", ")}`);
  const own = thisRuntime().name;
  return names.map(getRuntime).sort((a, b) => Number(b.name === own) - Number(a.name === own));
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
process.on("exit", killAll);

await main().catch((error: Error) => {
  console.error(`${error.message}\n\n${USAGE}\n`);
  console.log("0 passed, 1 failed");
  process.exit(1);
});
