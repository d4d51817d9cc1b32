/**
 * The commands that scripts run often, which the build puts into one file. None of them loads a user's code.
 * @module
 */
import type { Command } from "../command.ts";
import { endProcess } from "../exit-process.ts";
import type { ClientCommand } from "../launch.ts";
import { processTerminal } from "../output/terminal.ts";
import { runCli } from "../run.ts";

/** Within the one file, `import()` leaves the other commands' modules unevaluated. */
const COMMANDS: Readonly<Record<ClientCommand, () => Promise<Command>>> = {
  status: async () => (await import("../commands/status.ts")).status,
  health: async () => (await import("../commands/health.ts")).health,
  put: async () => (await import("../commands/kv.ts")).put,
  get: async () => (await import("../commands/kv.ts")).get,
  delete: async () => (await import("../commands/kv.ts")).remove,
  list: async () => (await import("../commands/kv.ts")).list,
  call: async () => (await import("../commands/call.ts")).call,
  jobs: async () => (await import("../commands/jobs.ts")).jobs,
  locks: async () => (await import("../commands/locks.ts")).locks,
  lock: async () => (await import("../commands/lock.ts")).lock,
  elect: async () => (await import("../commands/elect.ts")).elect,
  once: async () => (await import("../commands/once.ts")).once,
};

export async function runClient(name: ClientCommand): Promise<void> {
  await endProcess(await runCli(process.argv.slice(2), [await COMMANDS[name]()], processTerminal()));
}
