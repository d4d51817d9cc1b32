// The runtimes the tests run on. The scenario harness starts its nodes with these command lines too.
import { spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, readSync, renameSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

/** `node` is the installed Node, and `newer` the newest of a later line. */
export type RuntimeName = "node" | "newer" | "bun" | "deno";

export interface Runtime {
  readonly name: RuntimeName;
  /** Append a TypeScript file and its arguments. */
  readonly command: readonly string[];
  readonly version: string;
}

export const runtimeNames: readonly RuntimeName[] = ["node", "newer", "bun", "deno"];

/** The root of the checkout. */
export const root: string = fileURLToPath(new URL("..", import.meta.url));

/** Any of these installs packages of conda-forge. */
const CONDA: readonly string[] = ["micromamba", "mamba", "conda"];
const newerFolder = join(root, "node_modules", ".cache", "viewstamp", "nodejs-newer");
const newerBinary = join(newerFolder, "bin", "node");
const OWN_NAME = (["bun", "deno"] as const).find((name) => name in process.versions) ?? "node";
const require = createRequire(import.meta.url);

/**
 * The runtime of that name, or undefined when this machine does not have it.
 * The command starts the real binary: killing a wrapper would leave the runtime alive.
 */
export function findRuntime(name: RuntimeName): Runtime | undefined {
  const binary = name === OWN_NAME ? process.execPath : binaries[name]();
  if (binary === undefined) return undefined;
  const version = name === OWN_NAME ? process.versions[name] : versionOf(binary);
  return version === undefined ? undefined : { name, command: [binary, ...flags[name]()], version };
}

/**
 * Node, Bun and Deno, as far as they are here. Under Node all count, so that a broken `npm ci` cannot hide two of them.
 * But `deno install` brings no Bun, and `deno task test` also runs suites on a Node that it finds.
 */
export function presentRuntimes(): RuntimeName[] {
  const needsAll = OWN_NAME === "node" && !existsSync(join(root, "node_modules", ".deno"));
  return (["node", "bun", "deno"] as const).filter((name) => needsAll || findRuntime(name));
}

/** Like {@link findRuntime}, for runtimes that `npm ci` always brings. */
export function getRuntime(name: RuntimeName): Runtime {
  const runtime = findRuntime(name);
  if (runtime === undefined) throw new Error(`${name} is not installed; run npm ci`);
  return runtime;
}

/** The one that runs this program. */
export function thisRuntime(): Runtime {
  return getRuntime(OWN_NAME);
}

/**
 * Fetches a newer Node from conda-forge, where there is a program for that, and keeps it until the next `npm ci`.
 * Node's makers have no package of it on npm.
 *
 * @returns undefined when it is there, else why it is not.
 */
export function fetchNewerNode(): string | undefined {
  if (existsSync(newerBinary)) return undefined;
  const installer = CONDA.find((program) => versionOf(program) !== undefined);
  if (installer === undefined) return `none of ${CONDA.join(", ")} is here to install it`;
  const staging = `${newerFolder}.${process.pid}`;
  const spec = `nodejs>=${Number.parseInt(getRuntime("node").version, 10) + 1}`;
  const from = ["-c", "conda-forge", "--override-channels"];
  try {
    const done = spawnSync(installer, ["create", "-y", "-p", staging, ...from, spec], {
      encoding: "utf8",
      timeout: 120_000,
    });
    if (done.status !== 0) return `${installer} could not install ${spec}: ${done.error ?? lastLine(done.stderr)}`;
    if (!existsSync(newerFolder)) renameSync(staging, newerFolder);
    return existsSync(newerBinary) ? undefined : `${spec} has no bin/node`;
  } catch (error) {
    return String(error);
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

/** Runs npm with an environment that does not carry the settings of an npm script around us. */
export function npm(
  args: readonly string[],
  timeoutMs: number,
): { status: number | null; stdout: string; stderr: string } {
  const script = process.env["npm_execpath"];
  const [file, before] = script?.endsWith("js") ? [getRuntime("node").command[0]!, [script]] : ["npm", []];
  const env = Object.fromEntries(Object.entries(process.env).filter(([key]) => !key.toLowerCase().startsWith("npm_")));
  return spawnSync(file, [...before, ...args], { cwd: root, env, encoding: "utf8", timeout: timeoutMs });
}

/** Under Wine the installed esbuild cannot run, so host/windows.full.ts bundles all programs into this folder. */
export const PREBUNDLED: string | undefined = process.env["VIEWSTAMP_PREBUNDLED"];

const flags: Record<RuntimeName, () => string[]> = {
  node: () => (PREBUNDLED ? [] : ["--import", tsxLoader()]),
  newer: () => ["--import", tsxLoader()],
  bun: () => [],
  deno: () => ["run", "--no-check", "--allow-all"],
};

const binaries: Record<RuntimeName, () => string | undefined> = {
  node: nodeOnPath,
  newer: () => existing(newerBinary),
  bun: () =>
    packagedBinary([
      [bunPackage(), executable("bin/bun")],
      ["bun", "bin/bun.exe"],
    ]),
  deno: () =>
    packagedBinary([
      [`@deno/${process.platform}-${process.arch}-glibc`, "deno"],
      [`@deno/${process.platform}-${process.arch}`, executable("deno")],
      ["deno", executable("deno")],
    ]),
};

/** An absolute address, because a bare `tsx` would be looked up from the child's working directory. */
function tsxLoader(): string {
  return pathToFileURL(require.resolve("tsx")).href;
}

/** Where there is no Node, Bun and Deno answer to its name. */
function nodeOnPath(): string | undefined {
  const code = 'process.versions.bun || process.versions.deno ? "" : process.execPath';
  const { status, stdout } = spawnSync("node", ["-p", code], { encoding: "utf8" });
  return (status === 0 && stdout.trim()) || undefined;
}

function executable(name: string): string {
  return process.platform === "win32" ? `${name}.exe` : name;
}

function bunPackage(): string {
  const platform = process.platform === "win32" ? "windows" : process.platform;
  return `@oven/bun-${platform}-${process.arch === "arm64" ? "aarch64" : process.arch}`;
}

/** Looks into the platform package first: after `npm ci --ignore-scripts` only that one has the binary. */
function packagedBinary(places: readonly (readonly [string, string])[]): string | undefined {
  for (const [name, file] of places) {
    const found = existing(join(root, "node_modules", name, file));
    if (found !== undefined && isBinary(found)) return found;
  }
  return undefined;
}

/** Without its install script the package `bun` holds a shell stub in place of the binary. */
function isBinary(file: string): boolean {
  const head = new Uint8Array(2);
  const descriptor = openSync(file, "r");
  readSync(descriptor, head);
  closeSync(descriptor);
  return String.fromCharCode(...head) !== "#!";
}

function existing(file: string): string | undefined {
  return existsSync(file) ? file : undefined;
}

function versionOf(binary: string): string | undefined {
  const { status, stdout } = spawnSync(binary, ["--version"], { encoding: "utf8" });
  return status === 0 ? stdout.match(/\d+\.\d+\.\d+[^\s]*/)?.[0] : undefined;
}

function lastLine(text: string): string {
  return text.trim().split("\n").at(-1) ?? "";
}
