/**
 * Parses a command line into typed values. Anything unknown, missing or out of range is a `UsageError`.
 * @module
 */
import { closeSync, openSync, readSync } from "node:fs";
import { parseArgs } from "node:util";
import type { Reached } from "../hosting/host/reach.ts";
import { noteOn } from "../hosting/setup/blame.ts";
import type { SettingSource } from "../hosting/setup/setting-source.ts";
import { variableOf } from "../kernel/protocol/option-checks.ts";
import { nearest } from "../kernel/util/spelling.ts";
import { UsageError } from "./exit-codes.ts";
import { flagsOf, type OptionSpecs, type Setting, type Settings, specOf, type Variables } from "./option-spec.ts";
import { combineSettings } from "./settings.ts";

export interface Shape {
  readonly options: OptionSpecs;
  /**
   * The required arguments, then the optional ones in brackets: `["KEY", "[VALUE]"]`. The last one may repeat:
   * `["NAME", "[NAME …]"]`. A first argument such as `"save|restore"` must be one of these words.
   */
  readonly positionals: readonly string[];
  /** How many arguments the usual form of the command has, given the first one. Default: the required ones. */
  readonly expects?: (first: string) => number;
  /** Whether `-- COMMAND` must follow. */
  readonly takesCommand?: boolean;
}

/** A command's arguments and options, from all sources. The readers throw a `UsageError` for a missing or bad value. */
export interface Arguments {
  readonly positionals: readonly string[];
  /** What follows `--` if the shape takes a command. Otherwise those words are positionals. */
  readonly command: readonly string[];
  /** The environment, for variables that other tools define, such as those of AWS. */
  readonly variables: Variables;
  /** The way to the node of `--data`, for a client command. */
  readonly reached?: Reached;
  has(name: string): boolean;
  /** Whether the option is on the command line itself. */
  hasFlag(name: string): boolean;
  /** The flag, variable or config key that set the option, for messages. */
  label(name: string): string;
  text(name: string, fallback?: string): string;
  /** The values of a flag that repeats. */
  list(name: string): readonly string[];
  number(name: string, fallback?: number, min?: number, max?: number): number;
  integer(name: string, fallback?: number, min?: number, max?: number): number;
}

export function sourceOf(args: Arguments): SettingSource {
  // A switch that is on has no value.
  return {
    text: (name) => (args.has(name) ? (args.list(name)[0] ?? "true") : undefined),
    label: args.label,
    files: { openSync, readSync, closeSync },
  };
}

/** For the end of a message that shows only the option's value. It is empty unless that came from a variable. */
export function variableNote(args: Arguments, name: string): string {
  return args.label(name) === variableOf(name) ? noteOn([variableOf(name)]) : "";
}

/** @throws {UsageError} */
export function parseArguments(args: readonly string[], shape: Shape, variables: Variables = {}): Arguments {
  const { tokens } = parseArgs({
    args: [...args],
    options: Object.fromEntries(Object.entries(shape.options).map(([name, { type }]) => [name, { type }])),
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const flags = new Map<string, Setting>();
  const positionals: string[] = [];
  const end = tokens.find((token) => token.kind === "option-terminator")?.index ?? args.length;
  for (const token of tokens) {
    if (token.index >= end) break;
    if (token.kind === "positional") positionals.push(token.value);
    if (token.kind === "option") flags.set(token.name, flagOf(token, flags.get(token.name), shape));
  }
  const rest = args.slice(end + 1);
  const command = shape.takesCommand === true ? rest : [];
  if (shape.takesCommand !== true) positionals.push(...rest);
  const at = tokens.findIndex((token) => token.kind === "option" && token.name === "cluster" && token.index < end);
  const [list, next] = [tokens[at], tokens[at + 1]];
  if (list?.kind === "option" && next?.kind === "positional" && hasSpareArgument(positionals, shape))
    refuseStrayAddress(list.value ?? "", next.value);
  checkPositionals(positionals, shape);
  const settings = combineSettings(flags, shape.options, variables);
  for (const [name, { required, or = name }] of Object.entries(shape.options))
    if (required === true && !settings.has(name) && !settings.has(or)) throw missing(name, shape.options);
  if (shape.takesCommand === true && command.length === 0)
    throw new UsageError("the command is missing: write it after --");
  return { positionals, command, variables, hasFlag: (name) => flags.has(name), ...readers(settings, shape.options) };
}

/** The words that the first argument must be one of; empty if it is free. */
export function actionsOf({ positionals: [first = ""] }: Shape): string[] {
  return first.includes("|") ? first.split("|") : [];
}

interface OptionToken {
  readonly name: string;
  readonly rawName: string;
  readonly value: string | undefined;
  readonly inlineValue: boolean | undefined;
}

function flagOf(token: OptionToken, earlier: Setting | undefined, shape: Shape): Setting {
  const { name, rawName: label, value, inlineValue } = token;
  const spec = specOf(shape.options, name);
  if (spec === undefined || !label.startsWith("--")) throw new UsageError(unknownOption(label, shape));
  if (spec.environment === "only") {
    const instead = `use --${name}-file FILE or set ${variableOf(name)}`;
    throw new UsageError(`there is no ${label} flag, because other users can read command lines; ${instead}`);
  }
  if (earlier !== undefined && spec.repeats !== true) throw new UsageError(`${label} is given twice`);
  if (spec.type === "boolean") {
    if (value !== undefined) throw new UsageError(`${label} takes no value`);
    return { label, value: true };
  }
  // A value that begins with a dash is usually the next flag. `--name=-x` still works.
  if (value === undefined || value === "" || (inlineValue !== true && value.startsWith("-")))
    throw new UsageError(`${label} needs a value: ${label} ${spec.value ?? "VALUE"}`);
  return { label, value: spec.repeats === true ? [...listOf(earlier), value] : value };
}

/**
 * Whether more arguments were given than the command usually takes. If not, an address after `--cluster LIST` is the
 * command's own argument, as in `members add d --cluster LIST URL`.
 */
function hasSpareArgument(given: readonly string[], { positionals, expects }: Shape): boolean {
  return given.length > (expects?.(given[0] ?? "") ?? positionals.filter((name) => !name.startsWith("[")).length);
}

/**
 * The shell splits an unquoted list at spaces, and the second address would become a lock name or a key. Names such as
 * `job:17` or a page's URL count as addresses only if the list is written in that form too.
 */
function refuseStrayAddress(list: string, next: string): void {
  const address = next.replace(/^[,;]?([\w.-]+=)?/, "");
  const isHostAndPort = /^([\w.-]+|\[[\da-f:]+\]):\d{1,5}[,;]?$/i.test(address);
  const isAddress =
    /^wss?:\/\//i.test(address) ||
    (/^https?:\/\//i.test(address) && /https?:\/\//i.test(list)) ||
    (isHostAndPort && (!list.includes("://") || /^(localhost|\[.*\]|(\d+\.){3}\d+):/.test(address)));
  if (!isAddress) return;
  const joined = `${list.replace(/[,;]$/, "")},${next.replace(/^[,;]/, "")}`;
  throw new UsageError(
    `the address ${next} follows the value of --cluster after a space, so it is not part of the list; ` +
      `separate addresses with commas (--cluster ${joined}), or put it before --cluster if it is an argument`,
  );
}

function unknownOption(flag: string, { options, positionals, takesCommand }: Shape): string {
  const names = flagsOf(options).map(([name]) => name);
  const near = flag.startsWith("--") ? nearest(names, flag.slice(2)) : undefined;
  if (near !== undefined) return `unknown option ${flag}; did you mean --${near}?`;
  const mayBeArgument = !flag.startsWith("--") && positionals.length > 0 && takesCommand !== true;
  return `unknown option ${flag}${mayBeArgument ? "; put arguments that begin with a dash after --" : ""}`;
}

function checkPositionals(given: readonly string[], shape: Shape): void {
  const { positionals: names, takesCommand } = shape;
  const actions = actionsOf(shape);
  if (actions.length > 0 && !actions.includes(given[0] ?? "")) {
    const instead = given[0] === undefined ? "" : `, not ${JSON.stringify(given[0])}`;
    throw new UsageError(`the first argument must be one of ${actions.join(", ")}${instead}`);
  }
  const absent = names.slice(given.length).find((name) => !name.startsWith("["));
  if (absent !== undefined) throw new UsageError(`${absent} is missing`);
  if (given.length <= names.length || names.at(-1)?.includes("…")) return;
  const hint = takesCommand === true ? "; write the command after --" : "";
  throw new UsageError(`too many arguments: ${JSON.stringify(given[names.length])}${hint}`);
}

function missing(name: string, specs: OptionSpecs): UsageError {
  const hint = specs[name]?.environment === true ? `; give the flag or set ${variableOf(name)}` : "";
  const other = specs[name]?.or;
  const instead = other === undefined ? "" : `, or give --${other} ${specs[other]?.value}`;
  return new UsageError(`--${name} is missing${hint}${instead}`);
}

function listOf(setting: Setting | undefined): readonly string[] {
  const { value = [] } = setting ?? {};
  return typeof value === "boolean" ? [] : [value].flat();
}

function readers(
  settings: Settings,
  specs: OptionSpecs,
): Omit<Arguments, "positionals" | "command" | "variables" | "hasFlag"> {
  const label = (name: string): string => settings.get(name)?.label ?? `--${name}`;
  const text = (name: string, fallback?: string): string => {
    const value = settings.get(name)?.value ?? fallback;
    if (typeof value !== "string") throw missing(name, specs);
    return value;
  };
  const numeric =
    (kind: string, fits: (value: number) => boolean): Arguments["number"] =>
    (name, fallback, min = 0, max = Number.POSITIVE_INFINITY) => {
      const given = text(name, fallback?.toString());
      const value = Number(given);
      if (given.trim() !== "" && fits(value) && value >= min && value <= max) return value;
      throw new UsageError(`${label(name)} must be ${kind}${rangeText(min, max)}, not ${JSON.stringify(given)}`);
    };
  return {
    has: (name) => settings.has(name),
    label,
    text,
    list: (name) => listOf(settings.get(name)),
    number: numeric("a number", Number.isFinite),
    integer: numeric("a whole number", Number.isInteger),
  };
}

function rangeText(min: number, max: number): string {
  if (Number.isFinite(max)) return ` from ${min} to ${max}`;
  return Number.isFinite(min) ? ` of at least ${min}` : "";
}
