/**
 * `--machine FILE`: the user's own machines beside the built-in ones.
 * @module
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { machinesIn } from "../host/machines.ts";
import { isMachine } from "../machine/define.ts";
import type { AnyMachine } from "../machine/definition.ts";
import type { Arguments } from "./arguments.ts";
import { builtInMachines } from "./built-in.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpec } from "./option-spec.ts";

export const machineOption: OptionSpec = {
  type: "string",
  value: "FILE",
  repeats: true,
  help: "also run the machine that FILE exports by default, or else all that it exports; may be repeated",
};

/**
 * Which exports of a file count if its default export is a machine. A node takes only that one, as it always has,
 * because adding a machine to a cluster cannot be undone. A replay runs only the machines that the data names.
 */
type Exports = "default" | "all";

/** The built-in machines and those of the given files. @throws {UsageError} */
export async function machinesOf(args: Arguments, exports: Exports = "default"): Promise<readonly AnyMachine[]> {
  const machines = [...builtInMachines];
  const spare: AnyMachine[] = [];
  const isTaken = (machine: AnyMachine): boolean => machines.some(({ name }) => name === machine.name);
  for (const file of args.list("machine")) {
    const what = `${args.label("machine")} ${file}`;
    const { main, all } = await exportsOf(file, what);
    for (const machine of main === undefined ? all : [main]) {
      if (isTaken(machine))
        throw new UsageError(`${what}: this node already has a machine named "${machine.name}"; rename it`);
      machines.push(exports === "all" ? (all.find(({ name }) => name === machine.name) ?? machine) : machine);
    }
    if (exports === "all") spare.push(...all);
  }
  for (const machine of spare) if (!isTaken(machine)) machines.push(machine);
  return machines;
}

async function exportsOf(file: string, what: string): Promise<{ main: AnyMachine | undefined; all: AnyMachine[] }> {
  const isPath = existsSync(file);
  if (!isPath && !/^[a-z]{2,}:/.test(file)) throw new UsageError(`${what}: there is no such file`);
  const url = isPath ? pathToFileURL(resolve(file)).href : file;
  try {
    const { default: exported } = await import(/* webpackIgnore: true */ url);
    // A module that was compiled to CommonJS has its default export one level down.
    const main = exported?.__esModule === true ? exported.default : exported;
    return { main: isMachine(main) ? main : undefined, all: await machinesIn([url]) };
  } catch (error) {
    const { code, message = String(error) } = Object(error) as { code?: string; message?: string };
    const advice =
      code === "ERR_UNKNOWN_FILE_EXTENSION"
        ? "; compile it to JavaScript, or use a runtime that loads TypeScript (NODE_OPTIONS='--import tsx')"
        : "";
    throw new UsageError(`${what} could not be loaded: ${message}${advice}`);
  }
}
