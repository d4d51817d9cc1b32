/**
 * `viewstamp completion`: shell completion scripts, generated from the command table.
 * @module
 */
import { actionsOf } from "../arguments.ts";
import type { Command } from "../command.ts";
import { exitCode } from "../exit-codes.ts";
import { flagsOf, type OptionSpec } from "../option-spec.ts";

export function completionFor(others: readonly Command[]): Command {
  const completion: Command = {
    name: "completion",
    summary: "Print a completion script for a shell",
    positionals: ["bash|zsh|fish"],
    options: {},
    details: [
      "Load it from the shell's start-up file:",
      '  bash  eval "$(viewstamp completion bash)"',
      '  zsh   eval "$(viewstamp completion zsh)"     (after compinit)',
      "  fish  viewstamp completion fish | source",
    ],
    run: async ({ positionals: [shell] }, terminal) => {
      for (const line of scripts[shell as keyof typeof scripts]([...others, completion])) terminal.data(line);
      return exitCode.ok;
    },
  };
  return completion;
}

const scripts = { bash, zsh, fish };

function isPath({ value }: OptionSpec): boolean {
  return value === "FILE" || value === "DIR";
}

function takesPath({ positionals, takesCommand }: Command): boolean {
  return takesCommand === true || positionals.some((name) => /FILE|DIR/.test(name));
}

/** The same quoting works in all three shells, as long as the text has no backslash. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", `'"'"'`)}'`;
}

function bash(commands: readonly Command[]): string[] {
  const cases = commands.map((command) => {
    const flags = flagsOf(command.options);
    const names = (some: typeof flags): string => quoted(some.map(([name]) => `--${name}`).join(" "));
    const valued = flags.filter(([, { type }]) => type === "string");
    const actions = quoted(actionsOf(command).join(" "));
    return `    ${command.name}) flags=${names(flags)} valued=${names(valued)} actions=${actions} ;;`;
  });
  return [
    "_viewstamp() {",
    `  local word=\${COMP_WORDS[COMP_CWORD]} flags='--help --version' valued= actions=`,
    "  COMPREPLY=()",
    `  [[ " \${COMP_WORDS[*]:0:COMP_CWORD} " == *" -- "* ]] && return`,
    `  ((COMP_CWORD > 1)) && case \${COMP_WORDS[1]} in`,
    ...cases,
    "  esac",
    `  ((COMP_CWORD == 1)) && actions=${quoted(commands.map(({ name }) => name).join(" "))}`,
    `  [[ " $valued " == *" \${COMP_WORDS[COMP_CWORD-1]} "* ]] && return`,
    '  if [[ $word == -* ]]; then COMPREPLY=($(compgen -W "$flags" -- "$word"))',
    '  elif ((COMP_CWORD <= 2)); then COMPREPLY=($(compgen -W "$actions" -- "$word")); fi',
    "}",
    "complete -o default -F _viewstamp viewstamp",
  ];
}

function zsh(commands: readonly Command[]): string[] {
  const cases = commands.map((command) => {
    const flags = flagsOf(command.options).map(([name, spec]) => {
      const value = spec.type === "string" ? `:${spec.value}:${isPath(spec) ? "_files" : " "}` : "";
      return `${spec.repeats === true ? "*" : ""}--${name}[${spec.help.replace(/[[\]]/g, "\\$&")}]${value}`;
    });
    const actions = actionsOf(command);
    const first = actions.length > 0 ? [`1:action:(${actions.join(" ")})`] : [];
    const rest = `*:argument:${takesPath(command) ? "_files" : " "}`;
    return `    ${command.name}) _arguments -S ${[...flags, ...first, rest].map(quoted).join(" ")} ;;`;
  });
  return [
    "#compdef viewstamp",
    "_viewstamp() {",
    `  local -a subcommands=(${commands.map(({ name, summary }) => quoted(`${name}:${summary}`)).join(" ")})`,
    "  if ((CURRENT == 2)); then _describe command subcommands; return; fi",
    "  shift words",
    "  ((CURRENT--))",
    "  case $words[1] in",
    ...cases,
    "  esac",
    "}",
    'if [[ $funcstack[1] == _viewstamp ]]; then _viewstamp "$@"; else compdef _viewstamp viewstamp; fi',
  ];
}

function fish(commands: readonly Command[]): string[] {
  const rules = commands.flatMap((command) => {
    const within = `complete -c viewstamp -n '__viewstamp_in ${command.name}'`;
    const actions = actionsOf(command).join(" ");
    return [
      `complete -c viewstamp -n __fish_use_subcommand -a ${command.name} -d ${quoted(command.summary)}`,
      ...(actions === "" ? [] : [`${within} -n 'not __fish_seen_subcommand_from ${actions}' -a '${actions}'`]),
      ...(takesPath(command) ? [`${within} -F`] : []),
      ...flagsOf(command.options).map(([name, spec]) => {
        const value = spec.type === "boolean" ? "" : isPath(spec) ? " -rF" : " -x";
        return `${within} -l ${name}${value} -d ${quoted(spec.help)}`;
      }),
    ];
  });
  return [
    "function __viewstamp_in",
    "  set -l words (commandline -opc)",
    '  test "$words[2]" = $argv[1]',
    "end",
    "complete -c viewstamp -f",
    ...rules,
  ];
}
