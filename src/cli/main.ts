#!/usr/bin/env node
/**
 * The whole `viewstamp` CLI. It runs on Node, Bun and Deno, from source and, through `launch.ts`, from dist.
 * @module
 */
import { lacksPermission } from "../kernel/protocol/permission-errors.ts";
import { exitCode } from "./exit-codes.ts";
import { endProcess } from "./exit-process.ts";
import { processTerminal } from "./output/terminal.ts";
import { runCli } from "./run.ts";

const args = process.argv.slice(2);
try {
  // Clients wait while a node restarts, so `serve` does not load the other commands.
  const commands =
    args[0] === "serve" ? [(await import("./commands/serve.ts")).serve] : (await import("./command-list.ts")).commands;

  // Exit explicitly, so that a handle that some library still holds cannot keep the process alive.
  await endProcess(await runCli(args, commands, processTerminal()));
} catch (error) {
  // Loading the commands and making the terminal read the environment, before `runCli` can report an error.
  if (!lacksPermission(String(error))) throw error;
  console.error(`viewstamp: ${(error as Error).message}`);
  process.exitCode = exitCode.usage;
}
