#!/usr/bin/env node
/**
 * The program `viewstamp`: runs on Node, Bun and Deno, from source and from dist.
 * @module
 */
import { commands } from "./command-list.ts";
import { endProcess } from "./ending.ts";
import { processTerminal } from "./output/terminal.ts";
import { runProgram } from "./program.ts";

// A command has closed what it opened; whatever a library may still hold must not keep the program alive.
await endProcess(await runProgram(process.argv.slice(2), commands, processTerminal()));
