// The runtimes the tests run on. The scenario harness starts its nodes with these command lines too.
import { spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export type RuntimeName = "node" | "bun" | "deno";

export interface Runtime {
  readonly name: RuntimeName;
  /** Append a TypeScript file and its arguments. */
  readonly command: readonly string[];
  readonly version: string;
}

export const runtimeNames: readonly RuntimeName[] = ["node", "bun", "deno"];

/** The root of the checkout. */
export const root: string = fileURLToPath(new URL("..", import.meta.url));

const OWN_NAME = (["bun", "deno"] as const).find((name) => name in process.versions) ?? "node";

/** The oldest versions that viewstamp supports (docs/installing.md). */
const OLDEST: Record<RuntimeName, string> = { node: "26", bun: "1.4.4", deno: "2.9" };

/** The command starts the real binary: killing a wrapper would leave the runtime alive. */
function installed(name: RuntimeName): Runtime | undefined {
  const binary = name === OWN_NAME ? process.execPath : binaries[name]();
  if (binary === undefined) return undefined;
  const version = name === OWN_NAME ? process.versions[name] : versionOf(binary);
  return version === undefined ? undefined : { name, command: [binary, ...FLAGS[name]], version };
}

function isTooOld({ name, version }: Runtime): boolean {
  return version.localeCompare(OLDEST[name], "en", { numeric: true }) < 0;
}

/** The runtime of that name, or undefined when this machine has none or one that is too old. */
export function findRuntime(name: RuntimeName): Runtime | undefined {
  const runtime = installed(name);
  return runtime === undefined || isTooOld(runtime) ? undefined : runtime;
}

/** Why {@link findRuntime} finds none of that name. */
export function whyMissing(name: RuntimeName): string {
  const old = installed(name);
  if (old === undefined) return `${name} is not installed`;
  return `${name} ${old.version} at ${old.command[0]} is too old: the tests need ${OLDEST[name]} or later`;
}

/**
 * Node, Bun and Deno, as far as they are here. Under Node all count, so that a broken `npm ci` cannot hide two of them.
 * But `deno install` brings no Bun, and `deno task test` also runs suites on a Node that it finds.
 */
export function presentRuntimes(): RuntimeName[] {
  // Wine would crash on the Linux binaries of the others.
  if (process.platform === "win32" && "WINEPREFIX" in process.env) return ["node"];
  const needsAll = OWN_NAME === "node" && !existsSync(join(root, "node_modules", ".deno"));
  return runtimeNames.filter((name) => needsAll || findRuntime(name));
}

/** Like {@link findRuntime}, for runtimes that `npm ci` always brings. */
export function getRuntime(name: RuntimeName): Runtime {
  const runtime = findRuntime(name);
  if (runtime === undefined) throw new Error(`${whyMissing(name)}${name === "node" ? "" : "; run npm ci"}`);
  return runtime;
}

/** The one that runs this program. */
export function thisRuntime(): Runtime {
  return getRuntime(OWN_NAME);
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

/** The condition makes the name `viewstamp` lead to the sources. Bun and Deno find them without it. */
const FLAGS: Record<RuntimeName, readonly string[]> = {
  node: ["--conditions=viewstamp-source"],
  bun: [],
  deno: ["run", "--no-check", "--allow-all"],
};

const binaries: Record<RuntimeName, () => string | undefined> = {
  node: nodeOnPath,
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
    const found = join(root, "node_modules", name, file);
    if (existsSync(found) && isBinary(found)) return found;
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

function versionOf(binary: string): string | undefined {
  const { status, stdout } = spawnSync(binary, ["--version"], { encoding: "utf8" });
  return status === 0 ? stdout.match(/\d+\.\d+\.\d+[^\s]*/)?.[0] : undefined;
}
