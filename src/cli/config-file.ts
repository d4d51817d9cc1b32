/**
 * The file of `serve --config`: one JSON object whose keys are the names of the flags.
 * @module
 */
import { dirname, resolve } from "node:path";
import { variableOf } from "../protocol/option-checks.ts";
import { kebab, nearest } from "../util/spelling.ts";
import { UsageError } from "./exit-codes.ts";
import { lineOfSyntaxError } from "./json-syntax.ts";
import { type OptionSpec, type OptionSpecs, type Setting, type Settings, specOf } from "./option-spec.ts";
import { readTextFile } from "./text-file.ts";

/** @throws {UsageError} */
export function readConfigFile(path: string, specs: OptionSpecs): Settings {
  const settings = new Map<string, Setting>();
  for (const [key, value] of Object.entries(parseObject(readTextFile(path, `the config file ${path}`), path))) {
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

const STRING = String.raw`"(?:[^"\\\n]|\\.)*"`;

/** JSON with comments and trailing commas, as editors accept it in `tsconfig.json`. */
function parseObject(text: string, path: string): object {
  // Blanks of the same length keep the line numbers right.
  const blank = (match: string): string => (match.startsWith('"') ? match : match.replace(/[^\n]/g, " "));
  const json = text
    .replace(new RegExp(String.raw`${STRING}|//.*|/\*[^]*?\*/`, "g"), blank)
    .replace(new RegExp(String.raw`${STRING}|,(?=\s*[}\]])`, "g"), blank);
  const expected = 'it must hold one JSON object, such as {"id": "a", "data": "/var/lib/viewstamp"}';
  let parsed: unknown;
  try {
    parsed = JSON.parse(json);
  } catch {
    // The engine's message quotes the text, and a file named by mistake may hold a secret.
    throw new UsageError(`the config file ${path} is not valid JSON on line ${lineOfSyntaxError(json)}; ${expected}`);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed))
    throw new UsageError(`the config file ${path} has the wrong form; ${expected}`);
  refuseRepeatedKeys(json, path);
  return parsed;
}

/** `JSON.parse` would silently keep the last one, and so drop a node from `cluster`. */
function refuseRepeatedKeys(json: string, path: string): void {
  const open: Set<string>[] = [];
  for (const [token, text, colon] of json.matchAll(new RegExp(String.raw`(${STRING})(\s*:)?|[{}]`, "g"))) {
    if (token === "{") open.push(new Set());
    else if (token === "}") open.pop();
    else if (text !== undefined && colon !== undefined) {
      if (open.at(-1)?.has(text)) throw new UsageError(`${path} sets ${text} twice`);
      open.at(-1)?.add(text);
    }
  }
}
