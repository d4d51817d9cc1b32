/**
 * Combines the sources of options. A flag wins over an environment variable, which wins over the config file.
 * @module
 */

import { refuseHiddenVariables, variableOf, variableSwitch, variableText } from "../kernel/protocol/option-checks.ts";
import { refuseDoomedPath } from "../kernel/storage/file/doomed-paths.ts";
import { readConfigFile } from "./config-file.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpecs, Setting, Settings, Variables } from "./option-spec.ts";

/** @throws {UsageError} */
export function combineSettings(flags: Settings, specs: OptionSpecs, variables: Variables): Settings {
  refuseHiddenVariables(variables);
  const unset = Object.keys(specs).filter((name) => !isDecided(name, flags, specs));
  const direct = new Map([...fromEnvironment(unset, specs, variables), ...flags]);
  const path = direct.get("config")?.value;
  const file = typeof path === "string" ? [...readConfigFile(path, specs)] : [];
  const all = [...file.filter(([name]) => !isDecided(name, direct, specs)), ...direct];
  const settings = new Map(all.filter(([, { value }]) => value !== false));
  for (const [name, { label, value }] of settings) {
    if (specs[name]?.value === "DIR") refuseDoomedPath(String(value), label);
    const other = settings.get(specs[name]?.replaces ?? "");
    if (other !== undefined) throw new UsageError(`${label} and ${other.label} cannot be used together; remove one`);
  }
  return settings;
}

function isDecided(name: string, settings: Settings, specs: OptionSpecs): boolean {
  return [...settings].some(([one, { value }]) => one === name || (value !== false && specs[one]?.replaces === name));
}

function fromEnvironment(names: readonly string[], specs: OptionSpecs, variables: Variables): Settings {
  const settings = new Map<string, Setting>();
  for (const name of names) {
    const label = variableOf(name);
    const text = specs[name]?.environment ? variableText(name, variables[label]) : undefined;
    if (text === undefined) continue;
    const value = specs[name]?.type === "boolean" ? variableSwitch(name, text) : text;
    settings.set(name, { label, value });
  }
  return settings;
}
