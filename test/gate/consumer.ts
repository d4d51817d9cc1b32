// Stage `consumer`: the packed tarball, installed in an empty folder, as a user would install it.
import { spawnSync } from "node:child_process";
import { copyFileSync, cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isNode } from "../harness/program.ts";
import { type Runtime, root } from "../runtimes.ts";
import { buildTarball, packageJson } from "./checks.ts";
import { type Job, type Plan, runJobs, tool } from "./plan.ts";

const limitMs = 60_000;

export async function checkConsumer(plan: Plan, folder: string): Promise<void> {
  const tarball = await buildTarball(plan, folder);
  if (tarball === undefined)
    return plan.report.skip({ title: "consumer", reason: "needs the tarball", kind: "expected" });
  const home = join(folder, "consumer");
  install(tarball, home);
  for (const file of ["consumer.mjs", "program.mjs", "two-builds.mjs", "import-only.mjs", "lazy-loading.mjs"])
    copyFileSync(join(root, "test/package", file), join(home, file));
  const files = ["types.mts", "types.cts"];
  for (const file of files) writeFileSync(join(home, file), importAll(home));
  cpSync(join(root, "test/types"), join(home, "types"), { recursive: true });
  const config = { compilerOptions: usersOptions, files, include: ["types"] };
  writeFileSync(join(home, "tsconfig.json"), JSON.stringify(config));
  const types: Job = {
    name: "consumer types",
    command: tool("typescript/bin/tsc", "-p", home),
    limitMs,
    cwd: home,
  };
  const bundles = ["bundles", "sizes"].map((name): Job => {
    const command = [process.execPath, join(root, `test/package/${name}.mjs`)];
    return { name: `consumer ${name}`, command, limitMs, cwd: home };
  });
  await runJobs(plan, [types, ...bundles, ...plan.runtimes.flatMap((runtime) => jobsOn(runtime, home))]);
}

function jobsOn(runtime: Runtime, home: string): Job[] {
  const run = [runtime.command[0]!, ...(runtime.name === "deno" ? ["run", "--allow-all"] : [])];
  const program = "node_modules/viewstamp/dist/entry/cli.js";
  const watch = [process.execPath, join(root, "test/package/watch.mjs"), ...run];
  const commands = {
    library: [...run, "consumer.mjs"],
    viewstamp: [process.execPath, "program.mjs", ...run, program],
    "--watch": [...watch, "--watch"],
    ...(isNode(runtime) && {
      "tsx watch": [...watch, join(root, "node_modules/tsx/dist/cli.mjs"), "watch"],
      preloads: [...run, join(root, "test/package/preloads.mjs")],
      "import and require": [...run, "two-builds.mjs"],
      "lazy loading": [...run, "lazy-loading.mjs"],
      "import has no effect": [...run, "import-only.mjs"],
    }),
  };
  return Object.entries(commands).map(([name, command]) => ({
    name: `consumer ${runtime.name} ${name}`,
    command,
    limitMs,
    cwd: home,
  }));
}

/** By hand, so that it needs no network: the dependencies are those of the checkout. */
function install(tarball: string, home: string): void {
  const modules = join(home, "node_modules");
  const target = join(modules, packageJson().name);
  mkdirSync(target, { recursive: true });
  writeFileSync(join(home, "package.json"), '{ "private": true, "type": "module" }\n');
  const { status, stderr } = spawnSync("tar", ["-xzf", tarball, "-C", target, "--strip-components=1"], {
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`tar could not unpack ${tarball}: ${stderr}`);
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  const required = Object.keys(packages).filter((path) => path !== "" && packages[path].dev !== true);
  // `viewstamp/otel` cannot be imported without its optional peer.
  for (const path of [...required, "node_modules/@opentelemetry/api"])
    cpSync(join(root, path), join(home, path), { recursive: true });
}

function importAll(home: string): string {
  const { name, exports } = JSON.parse(readFileSync(join(home, "node_modules/viewstamp/package.json"), "utf8"));
  const paths = Object.keys(exports).filter((path) => path !== "./package.json");
  const lines = paths.map((path, index) => `import * as module${index} from "${name}${path.slice(1)}";`);
  return `${lines.join("\n")}\nexport const all = [${paths.map((_, index) => `module${index}`).join(", ")}];\n`;
}

/** No Node types and no skipLibCheck: our declarations must stand alone. */
const usersOptions = {
  target: "ES2022",
  module: "Node16",
  types: [],
  strict: true,
  exactOptionalPropertyTypes: true,
  allowImportingTsExtensions: true,
  noEmit: true,
  skipLibCheck: false,
};
