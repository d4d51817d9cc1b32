/**
 * `--machine FILE`: the user's own machines beside the built-in ones.
 * @module
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { builtInMachines, isNamedIn, machinesIn, type UserMachines } from "../hosting/host/machines.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import type { Arguments } from "./arguments.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpec } from "./option-spec.ts";

export const machineOption: OptionSpec = {
  type: "string",
  value: "FILE",
  repeats: true,
  help: "also run the machine that FILE exports by default, or else all that it exports; may be repeated",
};

/**
 * Which exports of a file count if its default export is a machine. A node takes only that one, because
 * adding a machine to a cluster cannot be undone. A replay runs only the machines that the data names.
 */
type Exports = "default" | "all";

/** The built-in machines and those of the given files. @throws {UsageError} */
export async function machinesOf(args: Arguments, exports: Exports = "default"): Promise<readonly AnyMachine[]> {
  const machines = [...builtInMachines];
  const spare: AnyMachine[] = [];
  for (const file of args.list("machine")) {
    const what = `${args.label("machine")} ${file}`;
    const loaded = await exportsOf(file, what, exports);
    const taken = loaded.machines.find((machine) => isNamedIn(machines, machine));
    if (taken) throw new UsageError(`${what}: this node already has a machine named "${taken.name}"; rename it`);
    machines.push(...loaded.machines);
    if (exports === "all") spare.push(...loaded.passive);
  }
  for (const machine of spare) if (!isNamedIn(machines, machine)) machines.push(machine);
  return machines;
}

async function exportsOf(file: string, what: string, exports: Exports): Promise<UserMachines> {
  const isPath = existsSync(file);
  if (!isPath && !/^[a-z]{2,}:/.test(file)) throw new UsageError(`${what}: there is no such file`);
  const url = isPath ? pathToFileURL(resolve(file)).href : file;
  try {
    const loaded = await machinesIn(url);
    // A replay may need a newer version than the default export.
    return exports === "all" ? await machinesIn(url, loaded.machines) : loaded;
  } catch (error) {
    const { code, message = String(error) } = Object(error) as { code?: string; message?: string };
    const advice =
      code === "ERR_UNKNOWN_FILE_EXTENSION"
        ? "; compile it to JavaScript, or use a runtime that loads TypeScript (NODE_OPTIONS='--import tsx')"
        : "";
    throw new UsageError(`${what} could not be loaded: ${message}${advice}`);
  }
}
