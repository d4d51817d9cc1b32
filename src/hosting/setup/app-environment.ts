/**
 * The environment variables as the source of the settings of `open`.
 * @module
 */
import { builtin } from "../../../transports/builtin.ts";
import { invalidOption, refuseHiddenVariables, variableOf, variableText } from "../../kernel/protocol/option-checks.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import type { AppOptions } from "./app-client.ts";
import type { OriginOf } from "./blame.ts";
import { isGranted } from "./runtime.ts";
import { FILE_SETTINGS, readCredential, readSecrets, type SettingSource } from "./setting-source.ts";

/**
 * Tells whether an option came from the caller's `given` options or from an environment variable. `completed` are the
 * options after the variables were read, with a key for each option that has a variable.
 */
export function originsBehind(given: object, completed: object): OriginOf {
  return (flag, option) => {
    if (Object(given)[option] !== undefined) return "given";
    return option in completed && variable(flag) !== undefined ? "variable" : undefined;
  };
}

/** A variable that Deno may not read counts as unset. */
function variable(flag: string): string | undefined {
  return mayRead(flag) ? variableText(flag, globalThis.process?.env?.[variableOf(flag)]) : undefined;
}

function mayRead(flag: string): boolean {
  return isGranted({ name: "env", variable: variableOf(flag) });
}

/** A node that misses its cluster would start alone, and grant the locks that the cluster holds. */
export function requireVariables(flags: readonly string[]): void {
  const flag = flags.find((one) => !mayRead(one));
  if (flag !== undefined)
    throw invalidOption(flag, `a node must know whether ${variableOf(flag)} is set: run Deno with --allow-env`);
}

export function environmentSource(): SettingSource {
  if (isGranted({ name: "env" })) refuseHiddenVariables(globalThis.process?.env ?? {});
  // A runtime without files must fail only if a file is read.
  const isNamed = (flag: string): boolean => mayRead(flag) && Boolean(globalThis.process?.env?.[variableOf(flag)]);
  const files = FILE_SETTINGS.some(isNamed) ? unlessThrown(() => builtin("fs")) : undefined;
  return { text: variable, label: variableOf, files: files! };
}

/**
 * Fills in `cluster`, `secret` and `credential`.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function withEnvironment<Options extends Pick<AppOptions, "cluster" | "secret" | "credential">>(
  options: Options,
  source: SettingSource,
): Options {
  const { cluster = source.text("cluster"), secret, credential } = options;
  return {
    ...options,
    cluster,
    secret: secret ?? readSecrets(source),
    // A secret in the program wins over a credential that the shell has for the CLI.
    credential: credential ?? (secret === undefined ? readCredential(source, "InvalidOptions") : undefined),
  };
}
