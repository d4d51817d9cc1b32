/**
 * `viewstamp serve` with only the built-in machines. The build gives it the files of the node's thread.
 * @module
 */
import { serve } from "../commands/serve.ts";
import { endProcess } from "../exit-process.ts";
import { processTerminal } from "../output/terminal.ts";
import { runCli } from "../run.ts";

await endProcess(await runCli(process.argv.slice(2), [serve], processTerminal()));
