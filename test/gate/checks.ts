// The checks, by the groups that `--only` selects.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isNode } from "../harness/program.ts";
import { getRuntime, type Runtime, type RuntimeName, root, thisRuntime } from "../runtimes.ts";
import { bundleSuites } from "./bundles.ts";
import type { Job } from "./queue.ts";
import { judgeSuite, type Report } from "./report.ts";
import { batchOf, isIn, isShort, REAL_USES } from "./short.ts";
import { rowOf } from "./table.ts";

interface Plan {
  readonly runtimes: readonly Runtime[];
  readonly report: Report;
  readonly match: string;
  readonly tier: "short" | "all" | "full";
  /** An empty folder for the package's consumer. */
  readonly home: string;
}

const MINUTE = 60_000;
const FIXED_SEED = 1;

const jsrEntries = () => Object.values(JSON.parse(readFileSync(join(root, "deno.json"), "utf8")).exports);
const withoutLoader = (runtime: Runtime) => (isNode(runtime) ? [runtime.command[0]!] : runtime.command);

export function groupsOf({ runtimes, report, match, tier, home }: Plan): Record<string, () => Job[] | Promise<Job[]>> {
  const full = tier === "full";
  const host = thisRuntime();
  const run = host.command;
  const tool = (path: string, ...args: string[]) => [...withoutLoader(host), join(root, "node_modules", path), ...args];
  const check = (name: string, command: string[], more = {}): Job => ({
    name,
    command,
    limitMs: 3 * MINUTE,
    seconds: 10,
    ...more,
  });
  const deno = (name: string, ...args: string[]) =>
    check(`deno ${name}`, [getRuntime("deno").command[0]!, ...name.split(" "), ...args]);
  const hasDeno = full || runtimes.some(({ name }) => name === "deno");
  const tarball = join(home, "viewstamp.tgz");
  const needs = check("build and pack", [...run, "test/package/install.ts", home, full ? "--scripts" : ""], {
    alone: full ? "the scripts of npm pack rewrite package.json" : undefined,
  });

  /** A variable that the user has set wins over its default. */
  function suite(file: string, limitMinutes: number, leastSeconds: number, defaults = {}): Job {
    const { alone, seconds = 0 } = rowOf(file);
    const env = Object.fromEntries<string>(Object.entries(defaults).filter(([name]) => !(name in process.env)));
    const limitMs = Math.max(limitMinutes * MINUTE, 2 * seconds * 1000);
    const times = { limitMs, seconds: Math.max(seconds, leastSeconds) };
    return { name: file, file, command: [...run, file], env, alone, judge: judgeSuite, ...times };
  }
  const on = ({ name, command }: Runtime, job: Job): Job => ({
    ...job,
    name: `${name.padEnd(7)} ${job.file}`,
    command: [...command, job.file!],
  });
  const long = (name: string, file: string, ...args: string[]): Job =>
    check(name, [...run, file, ...args], { file, limitMs: 180 * MINUTE, seconds: 1800, alone: rowOf(file).alone });

  function selected(ending: string, isQuick: (file: string) => unknown): string[] {
    if (tier === "short") {
      const files = suites(ending, match).filter(isQuick);
      report.leaveOut(files.filter((file) => !isShort(file)));
      return files.filter(isShort);
    }
    return suites(ending, match).filter((title) => {
      if (!full && !isQuick(title)) report.skip({ title, reason: "runs only in npm run test:full", kind: "expected" });
      return full || isQuick(title);
    });
  }

  return {
    types: () => [
      check("tsc", tool("typescript-7/bin/tsc", "--noEmit"), { seconds: 30 }),
      ...(tier === "short"
        ? []
        : [check("biome check", tool("@biomejs/biome/bin/biome", "check", "--error-on-warnings"), { seconds: 30 })]),
      ...(full ? [deno("check", "mod.ts", "src", "transports", "examples")] : []),
    ],
    package: () => [
      check("publint", tool("publint/src/cli.js", tarball, "--strict"), { needs }),
      check("attw", tool("@arethetypeswrong/cli/dist/index.js", tarball), { needs }),
      ...(full ? [deno("publish --dry-run", "--allow-dirty")] : []),
      ...(hasDeno ? [deno("doc --lint", ...jsrEntries())] : []),
    ],
    consumer: () => [
      ...[
        ["types", tool("typescript/bin/tsc", "-p", home)],
        ...["bundles", "sizes"].map((name) => [name, [process.execPath, join(root, `test/package/${name}.mjs`)]]),
        ...runtimes.flatMap(consumersOn),
      ].map(([name, command]) => check(`consumer ${name}`, command, { needs, cwd: home })),
      ...runtimes.filter(isNode).map(({ name, command }) =>
        check(`consumer ${name} CLI builds`, [...run, "test/package/cli-builds.ts", command[0]!, home], {
          needs,
          judge: judgeSuite,
          seconds: 30,
        }),
      ),
      ...runtimes
        .filter(({ name }) => name !== "newer")
        .map(({ name }) =>
          check(`consumer with only ${name}`, [...run, "test/package/one-runtime.ts", name], {
            ...(name === "node" && { needs, env: { VIEWSTAMP_TARBALL: tarball } }),
            judge: judgeSuite,
            limitMs: 6 * MINUTE,
            seconds: 30,
          }),
        ),
    ],
    async unit() {
      const files = selected(".test.ts", (file) => !rowOf(file).isSlow);
      const bundled = runtimes.some(isNode) ? files.filter((file) => !rowOf(file).unbundled) : [];
      const bundles = bundled.length > 0 ? await bundleSuites(bundled) : undefined;
      return runtimes.flatMap((runtime, index) => {
        const isDue = (file) => (tier === "short" ? isIn(REAL_USES, file) : alsoRunsOn(runtime.name, file, full));
        const isBundled = (file) => isNode(runtime) && bundled.includes(file);
        const pathOf = (file) => (isBundled(file) ? bundles.pathOf(file) : join(root, file));
        // A full run keeps the suites apart, so that each has its own verdict and is known to pass by itself.
        const keyOf = (file) => (!full && batchOf(file)) || file;
        const due = files.filter((file) => index === 0 || isDue(file));
        return [...new Set(due.map(keyOf))].map((key) => {
          const members = due.filter((file) => keyOf(file) === key);
          const start = members.every(isBundled) ? withoutLoader(runtime) : runtime.command;
          const job = { ...on(runtime, suite(members[0], 2, members.length)), explain: bundles?.withSourceLines };
          if (members.length === 1 && tier !== "short") return { ...job, command: [...start, pathOf(job.file)] };
          const list = members.map((name) => ({ name, url: pathToFileURL(pathOf(name)).href }));
          const env = {
            VIEWSTAMP_BATCH: JSON.stringify({ suites: list, ...(tier === "short" && { seed: FIXED_SEED }) }),
          };
          const name = members.length === 1 ? job.name : `${runtime.name.padEnd(7)} ${key} (${members.length} suites)`;
          return { ...job, name, env, command: [...start, "test/gate/batch.mjs"], limitMs: 6 * MINUTE };
        });
      });
    },
    scenarios: () =>
      selected(".scenario.ts", (file) => rowOf(file).titles).map((file) => {
        const quick = { VIEWSTAMP_CACHE: "on", VIEWSTAMP_SCENARIO: rowOf(file).titles?.join("|") };
        const job = suite(file, 10, 60, full ? { VIEWSTAMP_CACHE: "both" } : quick);
        return tier === "short" ? { ...job, alone: undefined, seconds: 20 } : job;
      }),
    sim() {
      const quick = { VIEWSTAMP_SIM_QUICK: "1", ...(tier === "short" && { VIEWSTAMP_SIM_FRESH: "0" }) };
      return [suite("test/simulation/gate.ts", 20, full ? 300 : 50, full ? {} : quick)];
    },
    full: () =>
      suites(".full.ts", match).flatMap((file) => {
        const job = { ...suite(file, 30, 60, { VIEWSTAMP_TARBALL: tarball }), needs };
        return [
          job,
          ...runtimes.filter(({ name }) => rowOf(file).programOn?.includes(name)).map((one) => on(one, job)),
        ];
      }),
    mutants: () => [long("mutants", "test/simulation/sim.ts", "--mutants", "--workers=1")],
    seeds: () => [long("2,000 fresh seeds", "test/simulation/sim.ts", "--seeds=2000", "--workers=1")],
    soak: () => [long("soak", "test/bench/soak/main.ts")],
  };
}

function consumersOn(runtime: Runtime): [string, string[]][] {
  const run = [runtime.command[0]!, ...(runtime.name === "deno" ? ["run", "--allow-all"] : [])];
  const program = "node_modules/viewstamp/scripts/viewstamp.js";
  const watch = [process.execPath, join(root, "test/package/watch.mjs"), ...run];
  const commands = {
    library: [...run, "consumer.mjs"],
    viewstamp: [process.execPath, "program.mjs", ...run, program],
    "--watch": [...watch, "--watch"],
    ...(isNode(runtime) && {
      "tsx watch": [...watch, join(root, "node_modules/tsx/dist/cli.mjs"), "watch"],
      preloads: [...run, join(root, "test/package/preloads.mjs")],
      "failed load": [...run, join(root, "test/package/failed-load.mjs")],
      "import and require": [...run, "two-builds.mjs"],
      "lazy loading": [...run, "lazy-loading.mjs"],
      "import has no effect": [...run, "import-only.mjs"],
    }),
  };
  return Object.entries(commands).map(([name, command]) => [`${runtime.name} ${name}`, command]);
}

/** The first runtime of a run takes every unit suite. This decides for the others. */
export function alsoRunsOn(runtime: RuntimeName, file: string, full: boolean): boolean {
  const { quickOn = [], fullOn = ["bun", "deno"] } = rowOf(file);
  return (full ? fullOn : quickOn).includes(runtime);
}

/** The files under test/, at any depth, as paths from the root of the checkout. */
export function suites(ending: string, match: string): string[] {
  return readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .map((file) => `test/${file.replaceAll("\\", "/")}`)
    .filter((file) => file.endsWith(ending) && file.includes(match) && !file.includes("/node_modules/"))
    .sort();
}
