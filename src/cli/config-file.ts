/**
 * The file of `serve --config`: one JSON object whose keys are the names of the flags.
 * @module
 */
import { closeSync, openSync, readSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { getNodeValue, type Node, parseTree } from "jsonc-parser";
import { jsonMistake } from "../hosting/http/api/json-mistake.ts";
import { readTextFile } from "../hosting/setup/text-file.ts";
import { variableOf } from "../kernel/protocol/option-checks.ts";
import { kebab, nearest } from "../kernel/util/spelling.ts";
import { UsageError } from "./exit-codes.ts";
import { type OptionSpec, type OptionSpecs, type Setting, type Settings, specOf } from "./option-spec.ts";

/** @throws {UsageError} */
export function readConfigFile(path: string, specs: OptionSpecs): Settings {
  const settings = new Map<string, Setting>();
  const text = readTextFile({ openSync, readSync, closeSync }, path, `the config file ${path}`);
  for (const [key, value] of Object.entries(parseObject(text, path))) {
    const name = kebab(key);
    const label = `${JSON.stringify(key)} in ${path}`;
    const spec = specOf(specs, name);
    if (spec === undefined) {
      const near = nearest(Object.keys(specs), key.toLowerCase().replaceAll("_", "-"));
      const hint = near === undefined ? "the keys are the flags in --help, without dashes" : `did you mean "${near}"?`;
      throw new UsageError(`unknown setting ${label}; ${hint}`);
    }
    if (name === "config") throw new UsageError(`${label} is not allowed: a config file cannot include another`);
    if (spec.environment === "only")
      throw new UsageError(`${label} is not allowed; use "${name}-file" or the variable ${variableOf(name)}`);
    if (settings.has(name)) throw new UsageError(`${path} sets "${name}" twice`);
    settings.set(name, { label, value: settingOf(value, spec, label, dirname(path)) });
  }
  return settings;
}

function settingOf(value: unknown, spec: OptionSpec, label: string, directory: string): Setting["value"] {
  const refuse = (expected: string): never => {
    throw new UsageError(`${label} must be ${expected}, not ${JSON.stringify(value)}`);
  };
  if (spec.type === "boolean") return typeof value === "boolean" ? value : refuse("true or false");
  if (spec.repeats === true && Array.isArray(value))
    return value.map((item) => String(settingOf(item, { ...spec, repeats: false }, label, directory)));
  if (spec.value === "LIST" && typeof value === "object" && value !== null) {
    const entries = Object.entries(value);
    if (entries.some(([, item]) => typeof item !== "string")) return refuse("a list of strings");
    if (entries.length === 0) return false;
    return entries.map(([key, item]) => (Array.isArray(value) ? item : `${key}=${item}`)).join(",");
  }
  if (spec.value === "FILE" || spec.value === "DIR")
    return typeof value === "string" && value !== "" ? resolve(directory, value) : refuse("a path");
  if (typeof value === "number" || (typeof value === "string" && value !== "")) return String(value);
  return refuse(spec.value === "N" ? "a number" : "a non-empty string");
}

/** JSON with comments and trailing commas, as editors accept it in `tsconfig.json`. */
function parseObject(text: string, path: string): object {
  const expected = 'it must hold one JSON object, such as {"id": "a", "data": "/var/lib/viewstamp"}';
  // The mistake is not quoted, because the file may hold a secret.
  const line = jsonMistake(text.trimEnd(), "jsonc")?.line;
  if (line !== undefined)
    throw new UsageError(`the config file ${path} is not valid JSON on line ${line}; ${expected}`);
  const root = parseTree(text, [], { allowTrailingComma: true });
  if (root?.type !== "object") throw new UsageError(`the config file ${path} has the wrong form; ${expected}`);
  refuseRepeatedKeys(root, path);
  return getNodeValue(root);
}

/** Only the last one would count, and so a node could be missing from `cluster`. */
function refuseRepeatedKeys({ type, children = [] }: Node, path: string): void {
  const keys = type === "object" ? children.map((property) => property.children?.[0]?.value) : [];
  const repeated = keys.find((key, index) => keys.indexOf(key) < index);
  if (repeated !== undefined) throw new UsageError(`${path} sets ${JSON.stringify(repeated)} twice`);
  for (const child of children) refuseRepeatedKeys(child, path);
}
