import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../src/cli/command.ts";
import { UsageError } from "../../src/cli/exit-codes.ts";
import { columns } from "../../src/cli/output/table.ts";
import { makeStyle, wantsColor } from "../../src/cli/output/terminal.ts";
import { runCli } from "../../src/cli/run.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { VERSION } from "../../src/kernel/protocol/release.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { within } from "../harness/within.ts";
import { thisRuntime } from "../runtimes.ts";
import { recordingTerminal } from "./recording-terminal.ts";

function command(name: string, run: Command["run"]): Command {
  return { name, summary: `Does ${name}`, positionals: ["[WHAT]"], options: {}, takesCommand: false, run };
}

function failing(error: unknown): Command["run"] {
  return () => Promise.reject(error);
}

interface Run {
  readonly code: number;
  readonly data: string;
  readonly messages: string;
}

async function run(args: readonly string[], commands: readonly Command[]): Promise<Run> {
  const { terminal, data, messages } = recordingTerminal();
  const code = await runCli(args, commands, terminal);
  return { code, data: data.join("\n"), messages: messages.join("\n") };
}

const greet = command("greet", async (args, terminal) => {
  terminal.data(`hello ${args.positionals[0] ?? "all"}`);
  return 7;
});

const program = suite("the program");

program("runs a command and gives its exit code", async () => {
  assert.equal(await run(["greet", "bob"], [greet]), { code: 7, data: "hello bob", messages: "" });
});

program("has a separate exit code for incompatible machine versions", async () => {
  const old = command("old", async () => {
    throw new ViewstampError("WrongMachine", "start the newer program");
  });
  const { code, messages } = await run(["old"], [old]);
  assert.is(code, 7);
  assert.match(messages, "start the newer program");
});

program("explains itself and each command, on standard output", async () => {
  for (const args of [["--help"], ["-h"], ["help"]]) {
    const { code, data, messages } = await run(args, [greet]);
    assert.is(code, 0);
    assert.is(messages, "");
    assert.match(data, "greet  Does greet");
    assert.match(data, "Exit codes:");
  }
  for (const args of [
    ["greet", "--help"],
    ["help", "greet"],
    ["greet", "--wrong", "-h"],
  ]) {
    const { code, data } = await run(args, [greet]);
    assert.is(code, 0);
    assert.match(data, "Usage: viewstamp greet [WHAT] [options]");
  }
});

program("leaves --help after -- to the command that follows", async () => {
  const wrap: Command = {
    ...command("wrap", async (args, terminal) => {
      terminal.data(args.command.join(" "));
      return 0;
    }),
    takesCommand: true,
  };
  assert.is((await run(["wrap", "--", "ls", "--help"], [wrap])).data, "ls --help");
});

program("refuses unknown input on standard error, with exit code 2", async () => {
  for (const [args, text] of [
    [[], "a command is missing"],
    [["dance"], "unknown command dance; the commands are greet"],
    [["great"], "unknown command great; did you mean greet?"],
    [["--frobnicate"], "unknown option --frobnicate"],
    [["greet", "--loud"], "unknown option --loud"],
    [["greet", "a", "b"], 'too many arguments: "b"'],
  ] as const) {
    const { code, data, messages } = await run(args, [greet]);
    assert.is(code, 2);
    assert.is(data, "");
    assert.match(messages, text);
    assert.match(messages, "usage: viewstamp");
  }
});

program("turns each error into one message without a stack, and a documented code", async () => {
  const cases: readonly (readonly [error: unknown, code: number, text: string])[] = [
    [new UsageError("--id is missing"), 2, "viewstamp: --id is missing"],
    [new ViewstampError("InvalidOptions", "suspectMs is too small"), 2, "viewstamp: suspectMs is too small"],
    [
      new ViewstampError("Timeout", "no answer", { outcomeUnknown: true }),
      3,
      "no answer (the operation may still take effect)",
    ],
    [new ViewstampError("NoQuorum", "b and c are missing"), 3, "b and c are missing"],
    [new ViewstampError("LockLost", "the lock is lost"), 4, "the lock is lost"],
    [new ViewstampError("AddressInUse", "ws://h:1 is taken", { cause: new Error("EADDRINUSE") }), 1, "EADDRINUSE"],
    [new ViewstampError("Unauthorized", "it has expired"), 9, "it has expired"],
    [new ViewstampError("Forbidden", "it lacks a right"), 9, "it lacks a right"],
    [new ViewstampError("QuotaExceeded", "the state is full"), 10, "the state is full"],
    [new Error("a\x1b[2J\nb"), 1, "viewstamp: a\\u001b[2J\\nb"],
    [new Error("surprise"), 1, "viewstamp: surprise"],
    ["a string", 1, "viewstamp: a string"],
  ];
  for (const [error, code, text] of cases) {
    const outcome = await run(["fail"], [command("fail", failing(error))]);
    assert.is(outcome.code, code);
    assert.match(outcome.messages, text);
    assert.not.match(outcome.messages, /\n\s+at /);
  }
});

program("has the version of the package", async () => {
  assert.is(VERSION, JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version);
  assert.is((await run(["--version"], [greet])).data, VERSION);
});

program.run();

const looks = suite("output");

looks("uses colours only where they are enabled", () => {
  assert.ok(wantsColor(true, { TERM: "xterm" }));
  assert.not(wantsColor(false, {}));
  assert.not(wantsColor(true, { NO_COLOR: "1", FORCE_COLOR: "1" }));
  assert.ok(wantsColor(true, { NO_COLOR: "" }));
  assert.ok(wantsColor(false, { FORCE_COLOR: "1" }));
  assert.not(wantsColor(true, { FORCE_COLOR: "0" }));
  assert.not(wantsColor(true, { TERM: "dumb" }));
  assert.is(makeStyle(true).red("x"), "\x1b[31mx\x1b[39m");
  assert.is(makeStyle(false).red("x"), "x");
});

// Writes to a pipe always block on Windows.
needing(looks, POSIX)("never blocks a node's log, but waits for a slow reader of data", async () => {
  const terminal = new URL("../../src/cli/output/terminal.ts", import.meta.url);
  const [binary = "", ...flags] = thisRuntime().command;
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-terminal-"));
  const file = join(folder, "tells.ts");
  // More than any pipe holds.
  const tells = (kind: string): string =>
    `import { processTerminal } from ${JSON.stringify(terminal.href)};
    const terminal = processTerminal();
    for (let line = 0; line < 20_000; line++) terminal.${kind}("x".repeat(99));
    process.exit(0);`;
  try {
    writeFileSync(file, tells("jsonLog"));
    const unread = spawn(binary, [...flags, file], { stdio: ["ignore", "pipe", "inherit"] });
    // Deno waits in the system for a reader, and cannot be kept from it.
    if (thisRuntime().name === "deno") unread.stdout.resume();
    await within("it ends", once(unread, "exit"));
    writeFileSync(file, tells("data"));
    const read = spawn(binary, [...flags, file], { stdio: ["ignore", "pipe", "inherit"] });
    let bytes = 0;
    setTimeout(() => read.stdout.on("data", (chunk: Uint8Array) => void (bytes += chunk.length)), 300);
    await within("it ends, too", once(read, "close"));
    assert.is(bytes, 2_000_000);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

const hostile = "a\x1b[31m\x9b\x07\r\n\u202e\u2028\ud800é👩‍💻";

looks("escapes control characters in every kind of line, and keeps only its own colours", () => {
  const { terminal, data, messages } = recordingTerminal(true);
  for (const kind of ["data", "jsonLog", "finding", "message", "textLog"] as const)
    terminal[kind](terminal.dataStyle.green(hostile));
  const shown = "\x1b[32ma\\u001b[31m\\u009b\\u0007\\r\\n\\u202e\\u2028\\ud800é👩‍💻\x1b[39m";
  assert.equal([...data, ...messages], Array(5).fill(shown));
});

looks("leaves the meaning of JSON unchanged", () => {
  const { terminal, data } = recordingTerminal();
  terminal.data(JSON.stringify({ [hostile]: `\\${hostile}` }));
  assert.equal(JSON.parse(data[0]!), { [hostile]: `\\${hostile}` });
  assert.not.match(data[0]!, /\p{Cc}/u);
});

looks("writes a value exactly into a pipe, and escaped onto a terminal", () => {
  const text = "a\tb\n\x1b[2J";
  for (const value of [text, new TextEncoder().encode(text)]) {
    const [pipe, screen] = [recordingTerminal(false), recordingTerminal(true)];
    for (const { terminal } of [pipe, screen]) terminal.value(value);
    assert.equal([pipe.data, screen.data], [[text], ["a\tb\n\\u001b[2J"]]);
  }
});

looks("is aligned in columns", () => {
  assert.equal(
    columns(
      [
        ["a", "long", "x"],
        ["bbb", "c"],
      ],
      "  ",
    ),
    ["  a    long  x", "  bbb  c"],
  );
});

looks.run();
