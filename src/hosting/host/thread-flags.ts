/**
 * Which of the process's flags a node's thread gets.
 * @module
 */
import process from "node:process";
import type { WorkerOptions } from "node:worker_threads";

export interface ThreadFlags {
  readonly options: Pick<WorkerOptions, "execArgv" | "env">;
  /** The application's preloads that run again in the thread, each as `--flag=module`. */
  readonly preloads: readonly string[];
}

const SHORT: Readonly<Record<string, string>> = { "-r": "--require", "-C": "--conditions" };
const TAKES_VALUE = /^--(require|import|(experimental-)?loader|conditions|allow-fs-(read|write))$/;
const PRELOAD = /^--(require|import)=/;
/** tsx and Yarn's Plug'n'Play are preloads that only load modules. */
const LOADER = /^--(require|import)=(tsx(\/|$)|.*node_modules[\\/]tsx[\\/]|.*\.pnp\.c?js$)/;
const PERMISSION_MODEL = /^--(experimental-)?permission(=|$)/;
/** These are listed, because a worker refuses to be given flags of V8 or of the whole process. */
const KEPT = [
  PERMISSION_MODEL,
  /^--allow-(?!natives)/,
  LOADER,
  /^--(experimental-)?(loader|conditions|preserve-symlinks|(strip|transform)-types|no-warnings)(=|$)/,
];

export const isNode = (): boolean => process.versions["deno"] === undefined && process.versions["bun"] === undefined;

/** The flags to start with, and those to start again with if preloads break the thread. */
export function threadFlags(mayNeedPreloads: boolean): readonly [ThreadFlags, ThreadFlags?] {
  const only = (execArgv: string[]): ThreadFlags => ({
    options: { execArgv, env: { ...process.env, NODE_OPTIONS: "" } },
    preloads: [],
  });
  const isRestricted = Object.hasOwn(process, "permission");
  if (!mayNeedPreloads && !isRestricted && !("pnp" in process.versions)) return [only([])];
  const flags = isNode() ? flagsIn(process.env["NODE_OPTIONS"] ?? "", process.execArgv) : [];
  const inherited = { options: {}, preloads: flags.filter((flag) => PRELOAD.test(flag) && !LOADER.test(flag)) };
  // Restrictions from elsewhere, such as a configuration file, reach a thread only by inheritance.
  const mustInherit = isRestricted && !flags.some((flag) => PERMISSION_MODEL.test(flag));
  if (mustInherit || inherited.preloads.length === 0) return [inherited];
  return [inherited, only(flags.filter((flag) => KEPT.some((pattern) => pattern.test(flag))))];
}

/** Gives each flag that matters here one spelling: its long name with dashes, and its value after `=`. */
export function flagsIn(nodeOptions: string, execArgv: readonly string[]): string[] {
  const unquoted = (word: string): string =>
    word.replace(/"((?:\\.|[^"\\])*)"/g, (_, text: string) => text.replace(/\\(.)/g, "$1"));
  const words = [...(nodeOptions.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) ?? []).map(unquoted), ...execArgv];
  const flags: string[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const flag = word.replace(/^-[^=]*/, (name) => SHORT[name] ?? name.replaceAll("_", "-"));
    flags.push(TAKES_VALUE.test(flag) ? `${flag}=${words.shift()}` : flag);
  }
  return flags;
}
