#!/usr/bin/env node
/**
 * The entry point of the `viewstamp` CLI. It runs on Node, Bun and Deno, from source and from dist.
 * @module
 */
import { commands } from "./command-list.ts";
import { endProcess } from "./exit-process.ts";
import { processTerminal } from "./output/terminal.ts";
import { runCli } from "./run.ts";

// Exit explicitly, so that a handle that some library still holds cannot keep the process alive.
await endProcess(await runCli(process.argv.slice(2), commands, processTerminal()));
