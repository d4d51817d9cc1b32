/**
 * Chooses the workers' runtime. A seed is the same run on each, so the fastest installed one is used.
 * @module
 */
import { findRuntime, type RuntimeName } from "../../runtimes.ts";

/** A young generation that holds a whole run, because little outlives the run. */
const V8_FLAG = "--max-semi-space-size=64";

const FLAGS: Readonly<Record<RuntimeName, readonly string[]>> = {
  node: [V8_FLAG],
  bun: [],
  deno: ["run", "--no-check", "--allow-all", `--v8-flags=${V8_FLAG}`],
};

/** Newer engines first: Deno's needs two thirds of the time that Node 20's does, and is warm sooner. */
const FASTEST_FIRST: readonly RuntimeName[] = ["deno", "node", "bun"];

/**
 * The command that starts a bundled program; append its file and arguments.
 * @throws if the runtime is not installed
 */
export function workerCommand(name?: RuntimeName): readonly string[] {
  for (const one of name === undefined ? FASTEST_FIRST : [name]) {
    const [binary] = findRuntime(one)?.command ?? [];
    if (binary !== undefined) return [binary, ...FLAGS[one]];
  }
  throw new TypeError(`--runtime: there is no ${name ?? "runtime"} here`);
}
