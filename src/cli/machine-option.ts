/**
 * `--machine FILE`: the user's own machines beside the built-in ones.
 * @module
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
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
  help: "also run the machine that FILE exports by default; may be repeated",
};

/** The built-in machines and those of the given files. @throws {UsageError} */
export async function machinesOf(args: Arguments): Promise<readonly AnyMachine[]> {
  const machines = [...builtInMachines];
  for (const file of args.list("machine")) {
    const what = `${args.label("machine")} ${file}`;
    const exported = await defaultExportOf(file, what);
    if (!isMachine(exported))
      throw new UsageError(`${what}: its default export is not a machine; write export default defineMachine({ … })`);
    if (machines.some(({ name }) => name === exported.name))
      throw new UsageError(`${what}: this node already has a machine named "${exported.name}"; rename it`);
    machines.push(exported);
  }
  return machines;
}

async function defaultExportOf(file: string, what: string): Promise<unknown> {
  if (!existsSync(file)) throw new UsageError(`${what}: there is no such file`);
  try {
    const { default: exported } = await import(pathToFileURL(resolve(file)).href);
    // A module that was compiled to CommonJS has its default export one level down.
    return exported?.__esModule === true ? exported.default : exported;
  } catch (error) {
    const { code, message = String(error) } = Object(error) as { code?: string; message?: string };
    const advice =
      code === "ERR_UNKNOWN_FILE_EXTENSION"
        ? "; compile it to JavaScript, or use a runtime that loads TypeScript (NODE_OPTIONS='--import tsx')"
        : "";
    throw new UsageError(`${what} could not be loaded: ${message}${advice}`);
  }
}
