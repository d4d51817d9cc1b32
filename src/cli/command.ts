/**
 * The interface of a CLI command, and its help text.
 * @module
 */

import { variableOf } from "../kernel/protocol/option-checks.ts";
import type { Arguments, Shape } from "./arguments.ts";
import { flagsOf, type OptionSpec } from "./option-spec.ts";
import { columns } from "./output/table.ts";
import type { Terminal } from "./output/terminal.ts";

export interface Command extends Shape {
  readonly name: string;
  /** One line, without a full stop. */
  readonly summary: string;
  /** The paragraphs that follow the options in the help. One that begins with a space is printed as it is. */
  readonly details?: readonly string[];
  /** Resolves to the exit code. */
  run(args: Arguments, terminal: Terminal): Promise<number>;
}

export const jsonOption: OptionSpec = { type: "boolean", help: "print the result as one JSON object" };

const WIDTH = 100;

/** The usage line, without the program's name. */
export function usageOf({ name, positionals, options, takesCommand }: Command): string {
  const required = Object.entries(options).filter((option) => option[1].required === true);
  const needed = required.map(([option, { value, or }]) =>
    or === undefined ? `--${option} ${value}` : `(--${option} ${value} | --${or} ${options[or]?.value})`,
  );
  return [name, ...positionals, ...needed, "[options]", ...(takesCommand ? ["-- COMMAND [ARGUMENT …]"] : [])].join(" ");
}

export function helpOf(command: Command): string[] {
  const flags = flagsOf(command.options).map(([name, { value, help }]) => [`--${name} ${value ?? ""}`.trim(), help]);
  const details = (command.details ?? []).flatMap((text) =>
    text.startsWith(" ") ? [text] : ["", ...wrapped(text, WIDTH)],
  );
  return [
    `Usage: viewstamp ${usageOf(command)}`,
    "",
    `${command.summary}.`,
    "",
    "Options:",
    ...definitions(flags),
    ...environmentHelp(command),
    ...details,
  ];
}

function environmentHelp({ options }: Command): string[] {
  const specs = Object.entries(options);
  const isEveryFlag = specs.every(([, { environment }]) => environment !== undefined);
  const rows = specs.flatMap(([name, { environment, help }]) => {
    if (environment === "only") return [[variableOf(name), help]];
    return environment === true && !isEveryFlag ? [[variableOf(name), `default for --${name}`]] : [];
  });
  if (rows.length === 0) return [];
  const every = ["VIEWSTAMP_…", "default for any option above, such as VIEWSTAMP_CLUSTER for --cluster"];
  return ["", "Environment:", ...definitions(isEveryFlag ? [...rows, every] : rows)];
}

/** Terms with their explanations, which wrap in the second column. */
export function definitions(rows: readonly (readonly string[])[]): string[] {
  const width = WIDTH - 4 - Math.max(...rows.map(([term = ""]) => term.length));
  const lines = rows.flatMap(([term = "", text = ""]) =>
    wrapped(text, width).map((line, index) => [index === 0 ? term : "", line]),
  );
  return columns(lines, "  ");
}

function wrapped(text: string, width: number): string[] {
  return text.match(new RegExp(String.raw`\S.{0,${width - 1}}(?= |$)|\S+`, "g")) ?? [""];
}
