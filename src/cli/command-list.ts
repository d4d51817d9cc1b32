/**
 * The commands of the CLI, in the order of the help.
 * @module
 */
import type { Command } from "./command.ts";
import { call } from "./commands/call.ts";
import { completionFor } from "./commands/completion.ts";
import { credential, secret } from "./commands/credentials.ts";
import { dev } from "./commands/dev.ts";
import { elect } from "./commands/elect.ts";
import { health } from "./commands/health.ts";
import { jobs } from "./commands/jobs.ts";
import { get, list, put, remove } from "./commands/kv.ts";
import { lock } from "./commands/lock.ts";
import { locks } from "./commands/locks.ts";
import { log } from "./commands/log.ts";
import { members } from "./commands/members.ts";
import { once } from "./commands/once.ts";
import { primary } from "./commands/primary.ts";
import { recover } from "./commands/recover.ts";
import { serve } from "./commands/serve.ts";
import { snapshot } from "./commands/snapshot.ts";
import { status } from "./commands/status.ts";
import { steal } from "./commands/steal.ts";
import { tables } from "./commands/tables.ts";
import { ui } from "./commands/ui.ts";
import { watch } from "./commands/watch.ts";

const main: readonly Command[] = [
  dev,
  serve,
  status,
  health,
  ui,
  members,
  primary,
  put,
  get,
  remove,
  list,
  watch,
  call,
  tables,
  jobs,
  locks,
  lock,
  elect,
  once,
  steal,
  snapshot,
  log,
  recover,
  secret,
  credential,
];

export const commands: readonly Command[] = [...main, completionFor(main)];
